package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/test/internal/httpcall"
	"github.com/chroniklog/chronik/test/internal/proc"
	"github.com/chroniklog/chronik/test/loopback"
)

const (
	members   = 3
	readyWait = time.Minute
	stopWait  = 30 * time.Second
)

// demo is one run: three nodes, one record, two traces.
type demo struct {
	binary       string
	jaeger, otlp string
	sampled      float64 // the share of the requests without a trace context

	hook  string // the address of the webhook endpoint
	dir   string
	nodes []*process
}

// process is a node that runs.
type process struct {
	*proc.Process
	http string
}

// result is what a run has shown.
type result struct {
	front, leader      int
	produced, consumed *jaegerTrace
}

// run starts the nodes, produces and consumes, and asks Jaeger for the traces.
func (d *demo) run(ctx context.Context) (r *result, err error) {
	if d.binary, err = filepath.Abs(d.binary); err != nil {
		return nil, err
	}
	if d.dir, err = os.MkdirTemp("", "tracedemo-"); err != nil {
		return nil, err
	}
	defer os.RemoveAll(d.dir)
	endpoint := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer endpoint.Close()
	d.hook = endpoint.Listener.Addr().String()
	defer d.stop()
	if err := d.start(ctx); err != nil {
		return nil, err
	}
	return d.show(ctx)
}

func (d *demo) show(ctx context.Context) (*result, error) {
	leader, err := d.topic(ctx)
	if err != nil {
		return nil, err
	}
	queue := fmt.Sprintf(`{"topics":["demo"],"push":{"url":"http://%s/hook"}}`, d.hook)
	if _, err := d.ask(ctx, request{node: 1, what: "PUT /v1/queues/demo", body: queue}); err != nil {
		return nil, err
	}
	r := &result{leader: leader, front: leader%members + 1}
	producing, consuming := newTrace(), newTrace()
	if _, err := d.ask(ctx, request{
		node: r.front, what: "POST /v1/topics/demo/records?acks=all", body: "hello", trace: producing,
	}); err != nil {
		return nil, err
	}
	if _, err := d.ask(ctx, request{
		node: r.leader, what: "GET /v1/topics/demo/partitions/0/records?offset=0", trace: consuming,
	}); err != nil {
		return nil, err
	}
	r.produced, err = d.await(ctx, producing, func(t *jaegerTrace) bool {
		return t.count("commit") == 1 && t.count("replicate") == members-1 && t.count("forward") == 1 &&
			t.count("POST /v1/topics/{topic}/records") == 1 && t.count("append") == 1 && t.count("peer/append") == 1 && t.count("push") == 1
	})
	if err != nil {
		return nil, err
	}
	r.consumed, err = d.await(ctx, consuming, func(t *jaegerTrace) bool { return len(t.Spans) == 2 })
	return r, err
}

// topic creates topic demo and tells which node leads its only partition, once
// every replica is in sync.
func (d *demo) topic(ctx context.Context) (leader int, err error) {
	body := fmt.Sprintf(`{"name":"demo","partitions":1,"replication_factor":%d}`, members)
	if _, err = d.ask(ctx, request{node: 1, what: "POST /v1/topics", body: body}); err != nil {
		return 0, err
	}
	answer, err := d.ask(ctx, request{node: 1, what: "GET /v1/topics/demo/partitions"})
	if err != nil {
		return 0, err
	}
	var list struct {
		Partitions []struct {
			Leader int `json:"leader"`
		} `json:"partitions"`
	}
	if err := json.Unmarshal(answer, &list); err != nil {
		return 0, err
	}
	if len(list.Partitions) != 1 || list.Partitions[0].Leader < 1 || list.Partitions[0].Leader > members {
		return 0, fmt.Errorf("who leads demo/0? %s", answer)
	}
	return list.Partitions[0].Leader, nil
}

type request struct {
	node       int
	what, body string
	trace      string // id; empty: the client has none
}

// ask sends a request to a node.
func (d *demo) ask(ctx context.Context, r request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	method, path, _ := strings.Cut(r.what, " ")
	var headers []string
	if r.body != "" {
		headers = append(headers, httpcall.JSON)
	}
	if r.trace != "" { // as a client that traces would send it
		headers = append(headers, "Traceparent: 00-"+r.trace+"-"+newTrace()[:16]+"-01")
	}
	return httpcall.Send(ctx, http.DefaultClient, method+" "+d.nodes[r.node-1].http+path, strings.NewReader(r.body), headers...)
}

func newTrace() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

// start runs the nodes and waits until all are ready.
func (d *demo) start(ctx context.Context) error {
	addrs, err := loopback.New().Addresses(2 * members)
	if err != nil {
		return err
	}
	var peers []string
	for i := range members {
		peers = append(peers, fmt.Sprintf("%d@%s", i+1, addrs[members+i]))
	}
	for i := range members {
		cmd := exec.Command(d.binary, "serve", "--node-id", fmt.Sprint(i+1), "--http", addrs[i],
			"--peer", addrs[members+i], "--kafka", "127.0.0.1:0", "--peers", strings.Join(peers, ","),
			"--data-dir", filepath.Join(d.dir, fmt.Sprint(i+1)), "--push-allow", d.hook)
		cmd.Env = append(os.Environ(), "OTEL_EXPORTER_OTLP_ENDPOINT="+d.otlp, fmt.Sprint("OTEL_SERVICE_NAME=chronik-", i+1),
			"OTEL_TRACES_SAMPLER=parentbased_traceidratio", fmt.Sprint("OTEL_TRACES_SAMPLER_ARG=", d.sampled), "OTEL_BSP_SCHEDULE_DELAY=100")
		p, err := proc.Start(cmd, filepath.Join(d.dir, fmt.Sprintf("node%d.log", i+1)))
		if err != nil {
			return err
		}
		d.nodes = append(d.nodes, &process{p, "http://" + addrs[i]})
	}
	for _, p := range d.nodes {
		if err := p.AwaitHTTP(ctx, readyWait, p.http+"/readyz"); err != nil {
			return err
		}
	}
	return nil
}

// stop ends the nodes at the same time.
func (d *demo) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopWait)
	defer cancel()
	var stopping sync.WaitGroup
	for _, p := range d.nodes {
		stopping.Go(func() { _ = p.Stop(ctx) }) // it may have ended
	}
	stopping.Wait()
}
