package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/internal/proc"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/wait"
)

// jaegerBinary is what "make jaeger-test" has built.
const jaegerBinary = "CHRONIK_JAEGER"

func freeAddresses(t *testing.T, n int) []string {
	t.Helper()
	addrs, err := loopback.Usual().Addresses(n)
	if err != nil {
		t.Fatal(err)
	}
	return addrs
}

// startProcess runs a program until the test ends, and shows its output if the test has failed.
func startProcess(t *testing.T, env []string, name string, args ...string) {
	t.Helper()
	var output bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = append(os.Environ(), env...), &output, &output, time.Second
	p, err := proc.Start(cmd, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections() // a server would wait for them
		ctx, cancel := context.WithTimeout(context.Background(), stopWait)
		defer cancel()
		if errors.Is(p.Stop(ctx), context.DeadlineExceeded) {
			t.Errorf("%s does not stop on SIGTERM", cmd)
		}
		if t.Failed() {
			t.Logf("%s:\n%s", cmd, &output)
		}
	})
}

func awaitServer(t *testing.T, url string) {
	t.Helper()
	wait.UntilState(t, url+" responds", func() (bool, any) {
		resp, err := http.Get(url)
		return err == nil && resp.Body.Close() == nil, err
	})
}

// startJaeger returns a demo whose Jaeger runs on free ports until the test ends.
func startJaeger(t *testing.T) *demo {
	t.Helper()
	if os.Getenv(jaegerBinary) == "" {
		t.Skip(`"make jaeger-test" builds a Jaeger and runs this`)
	}
	binary, err := filepath.Abs("../../bin/chronik") // make has built it
	if err != nil {
		t.Fatal(err)
	}
	addrs := freeAddresses(t, 3)
	env := []string{"JAEGER_HTTP=" + addrs[0], "JAEGER_OTLP=" + addrs[1], "JAEGER_GRPC=" + addrs[2], "JAEGER_PAGES=../../deploy/jaeger-pages"}
	startProcess(t, env, os.Getenv(jaegerBinary), "--config", "../../deploy/jaeger.yaml")
	d := &demo{binary: binary, jaeger: "http://" + addrs[0], otlp: "http://" + addrs[1]}
	awaitServer(t, d.jaeger+"/api/services")
	return d
}

// The trace of one produce through three nodes, as a real Jaeger answers it.
func TestTraceInJaeger(t *testing.T) {
	d := startJaeger(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	r, err := d.run(ctx)
	if err != nil {
		t.Fatal(err)
	}
	third := 6 - r.front - r.leader
	want := fmt.Sprintf(`POST /v1/topics/{topic}/records %d
 forward %[1]d
  peer/append %[2]d
   append %[2]d
    commit %[2]d
    push %[2]d
    replicate %[3]d
    replicate %[4]d
`, r.front, r.leader, min(r.front, third), max(r.front, third))
	if got := outline(r.produced); got != want {
		t.Errorf("produced:\n%swant:\n%s", got, want)
	}
	want = fmt.Sprintf("GET /v1/topics/{topic}/partitions/{partition}/records %d\n receive %[1]d\n", r.leader)
	if got := outline(r.consumed); got != want {
		t.Errorf("consumed:\n%swant:\n%s", got, want)
	}
	var appended string
	r.produced.walk(func(_ int, s *jaegerSpan) {
		switch s.Operation {
		case "append":
			appended = s.SpanID
		case "POST /v1/topics/{topic}/records":
			if got := tag(s.Tags, "http.route"); got != "/v1/topics/{topic}/records" {
				t.Errorf("http.route is %q", got)
			}
		}
	})
	r.consumed.walk(func(_ int, s *jaegerSpan) {
		if s.Operation != "receive" {
			return
		}
		if l := r.consumed.links(s); len(l) != 1 || l[0].TraceID != r.produced.TraceID || l[0].SpanID != appended {
			t.Errorf("the reader's span links to %v, not to the append %s of %s", l, appended, r.produced.TraceID)
		}
	})
}

// outline is a trace's spans and the nodes that made them.
func outline(t *jaegerTrace) string {
	var b strings.Builder
	t.walk(func(depth int, s *jaegerSpan) {
		fmt.Fprintf(&b, "%s%s %s\n", strings.Repeat(" ", depth), s.Operation, t.node(s))
	})
	return b.String()
}
