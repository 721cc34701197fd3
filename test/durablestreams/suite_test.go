package durablestreams

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/chaos"
	"github.com/chroniklog/chronik/test/internal/httpcall"
	"github.com/chroniklog/chronik/test/internal/proc"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/wait"
)

const (
	messages = 10_000
	// testTimeout ends a test that hangs. It is no assertion about speed.
	testTimeout = 6 * time.Minute
)

var (
	chronikBinary chaos.SharedBinary
	installation  = sync.OnceValues(func() ([]byte, error) {
		install := exec.Command("./install")
		install.Stderr = os.Stderr
		return install.Output()
	})
)

func TestMain(m *testing.M) {
	m.Run()
	chronikBinary.Remove()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// world is a cluster of three nodes, and the directory with the programs that use it.
type world struct {
	*testing.T
	ctx     context.Context
	cluster *chaos.Cluster
	dir     string
}

func newWorld(t *testing.T, args ...string) *world {
	if os.Getenv("CHRONIK_TEST_STREAMS") == "" {
		t.Skip("needs python3, npm and HAProxy: make durable-streams")
	}
	t.Parallel()
	dir, err := installation()
	check(t, err)
	bin, err := chronikBinary.Path()
	check(t, err)
	cluster, err := chaos.NewDirectCluster(bin, t.TempDir(), 3, args...)
	check(t, err)
	t.Cleanup(func() {
		if m := cluster.Died(); m != nil {
			t.Errorf("node %d exited", m.ID)
		}
		if t.Failed() {
			t.Log(cluster.Logs())
		}
		cluster.Close()
	})
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	check(t, cluster.Start(ctx))
	check(t, cluster.Healthy(ctx))
	return &world{t, ctx, cluster, strings.TrimSpace(string(dir))}
}

func (w *world) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(w.ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = w.dir, append(os.Environ(), "no_proxy=*", "NO_COLOR=1"), time.Second
	return cmd
}

// startProxy returns the URL of HAProxy, which has the shipped configuration and all nodes.
func (w *world) startProxy(balance string) string {
	shipped, err := os.ReadFile("../../deploy/proxy/haproxy.cfg")
	check(w.T, err)
	front, err := loopback.New().Address()
	check(w.T, err)
	config := regexp.MustCompile(`(?m)^ +server node1 .*\n`).ReplaceAllStringFunc(string(shipped), func(line string) (lines string) {
		for _, m := range w.cluster.Members {
			lines += strings.NewReplacer("node1", fmt.Sprint("node", m.ID), "127.0.0.1:8080", strings.TrimPrefix(m.URL, "http://")).Replace(line)
		}
		return lines
	})
	file := filepath.Join(w.TempDir(), "haproxy.cfg")
	check(w.T, os.WriteFile(file, []byte(strings.NewReplacer("bind :80", "bind "+front, "leastconn", balance).Replace(config)), 0o600))
	program, err := exec.LookPath("haproxy")
	if err != nil {
		program = "/usr/sbin/haproxy" // not in the PATH of ordinary users
	}
	p, err := proc.Start(exec.Command(program, "-db", "-f", file), file+".log")
	check(w.T, err)
	w.Cleanup(p.Kill)
	check(w.T, p.AwaitHTTP(w.ctx, time.Minute, "http://"+front+"/readyz"))
	return "http://" + front
}

// Consecutive requests go to different nodes.
func TestConformance(t *testing.T) {
	const inScope = 250
	w := newWorld(t, "--allowed-origins", "https://example.com", "--default-partitions", "3")
	report := filepath.Join(t.TempDir(), "report.json")
	cmd := w.command("node", "node_modules/vitest/vitest.mjs", "run", "conformance.test.mjs", "--testNamePattern", "^(?!Fork)", "--testTimeout", "30000",
		"--reporter", "dot", "--reporter", "json", "--outputFile", report)
	cmd.Env = append(cmd.Env, "STREAMS_URL="+w.startProxy("roundrobin")+"/v1/topics/conformance/streams")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text, err := os.ReadFile(report)
	check(t, err)
	var result struct{ NumPassedTests int }
	check(t, json.Unmarshal(text, &result))
	if result.NumPassedTests != inScope {
		t.Errorf("%d tests have passed, want %d", result.NumPassedTests, inScope)
	}
}

func TestGuide(t *testing.T) {
	w := newWorld(t)
	page, err := os.ReadFile("../../docs/guides/DURABLE-STREAMS.md")
	check(t, err)
	dir := t.TempDir()
	for _, block := range regexp.MustCompile("(?s)```js\n(// (\\w+\\.mjs).*?)```").FindAllStringSubmatch(string(page), -1) {
		check(t, os.WriteFile(filepath.Join(dir, block[2]), []byte(strings.ReplaceAll(block[1], "http://localhost:8080", w.cluster.Members[0].URL)), 0o600))
	}
	driver, err := os.ReadFile("testdata/guide.mjs")
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "guide.mjs"), driver, 0o600))
	check(t, os.Symlink(filepath.Join(w.dir, "node_modules"), filepath.Join(dir, "node_modules")))
	if out, err := w.command("node", filepath.Join(dir, "guide.mjs")).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// The clients do not retry a refused connection, so they need a load balancer.
func TestClientsThroughARollingRestart(t *testing.T) {
	w := newWorld(t, "--shutdown-delay", "3s")
	w.createTopic()
	clients := w.startClients(w.startProxy("leastconn"))
	for _, m := range w.cluster.Members {
		w.awaitProgress(clients)
		check(t, w.cluster.StopNode(w.ctx, m))
		check(t, w.cluster.StartNode(w.ctx, m))
		check(t, w.cluster.Healthy(w.ctx, "t"))
	}
	w.finish(clients)
}

func TestClientsThroughTheKillOfALeader(t *testing.T) {
	w := newWorld(t)
	w.createTopic()
	leader, err := w.cluster.Leader(w.ctx, "t", 0)
	check(t, err)
	clients := w.startClients(w.cluster.Members[leader.ID%len(w.cluster.Members)].URL)
	w.awaitProgress(clients)
	w.cluster.Kill(leader)
	w.awaitProgress(clients)
	w.finish(clients)
}

func (w *world) createTopic() {
	_, err := httpcall.Send(w.ctx, http.DefaultClient, "PUT "+w.cluster.Members[0].URL+"/v1/topics/t", strings.NewReader(`{"partitions":1}`), httpcall.JSON)
	check(w.T, err)
	check(w.T, w.cluster.Healthy(w.ctx, "t"))
}

// client is a program that writes one stream and follows it.
type client struct {
	name, url string
	input     io.Closer
	read      atomic.Int64 // messages so far
	ended     chan struct{}
	err       error // set before ended is closed
}

func (w *world) startClients(base string) (clients []*client) {
	for name, program := range map[string][]string{
		"producer": {"node", "client.mjs"}, "append": {"node", "client.mjs"}, "python": {"venv/bin/python", "client.py"},
	} {
		c := &client{name: name, url: base + "/v1/topics/t/streams/" + name, ended: make(chan struct{})}
		cmd, log := w.command(program[0], program[1], c.url, strconv.Itoa(messages), name), new(strings.Builder)
		output, err := cmd.StdoutPipe()
		check(w.T, err)
		c.input, err = cmd.StdinPipe()
		check(w.T, err)
		cmd.Stderr = log
		check(w.T, cmd.Start())
		go func() {
			defer close(c.ended)
			for lines := bufio.NewScanner(output); lines.Scan(); {
				if want := c.read.Add(1) - 1; lines.Text() != fmt.Sprint(want) && c.err == nil {
					c.err = fmt.Errorf("%s has read %s instead of %d", name, lines.Text(), want)
				}
			}
			if err := cmd.Wait(); c.err == nil && (err != nil || c.read.Load() != messages) {
				c.err = fmt.Errorf("%s has ended after %d messages: %v: %s", name, c.read.Load(), err, log)
			}
		}()
		w.Cleanup(func() { <-c.ended }) // The end of the test's context kills it.
		clients = append(clients, c)
	}
	return clients
}

// awaitProgress returns once every client has written and read further messages.
func (w *world) awaitProgress(clients []*client) {
	for _, c := range clients {
		goal := c.read.Load() + 100
		wait.Until(w.T, c.name+" reads new messages", func() bool {
			select {
			case <-c.ended:
				w.Fatal(c.err)
			default:
			}
			return c.read.Load() >= goal
		})
	}
}

func (w *world) finish(clients []*client) {
	for _, c := range clients {
		w.Logf("%s has read %d messages by the end of the faults", c.name, c.read.Load())
		check(w.T, c.input.Close())
	}
	for _, c := range clients {
		<-c.ended
		check(w.T, c.err)
		var stored []json.RawMessage
		check(w.T, httpcall.GetJSON(w.ctx, http.DefaultClient, c.url, &stored))
		if len(stored) != messages {
			w.Errorf("the stream of %s has %d messages", c.name, len(stored))
		}
	}
}
