package model

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

const (
	requestTimeout = 10 * time.Second
	jsonType       = httpcall.JSON
)

var errNotSent = errors.New("not sent")

type dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// client reaches the nodes of one cluster.
type client struct {
	ctx                   context.Context
	httpAddrs, kafkaAddrs []string // of node i+1 at index i
	topics                []string // those whose partitions are checked
	dial                  dialer
	transport             *http.Transport
	inspect               func(res *response, sent time.Time) // gets each error response, unless it is nil
}

func newClient(r *run, httpAddrs, kafkaAddrs []string, dial dialer) *client {
	transport := &http.Transport{MaxIdleConnsPerHost: 16, DisableCompression: true}
	transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errNotSent, err)
		}
		return conn, nil
	}
	r.t.Cleanup(transport.CloseIdleConnections)
	topics := []string{events, expiring, table, input, feed, resized, jobs, deadJobs, jobResults, groupOffsets, transactions, queueStates}
	for _, spec := range r.optionalTopics() {
		topics = append(topics, spec.Name)
	}
	return &client{ctx: r.ctx, topics: topics, httpAddrs: httpAddrs, kafkaAddrs: kafkaAddrs, dial: dial, transport: transport}
}

// response is an HTTP response, or a failure to get one.
type response struct {
	request string
	node    int32
	status  int // 0: no response
	header  http.Header
	body    []byte
	problem struct{ Code, Outcome, Detail string }
}

// send sends a request, "METHOD /path", exactly once. header is "Name: value" lines.
func (c *client) send(ctx context.Context, node int32, request, body string, header ...string) *response {
	return c.sendFrom(ctx, node, request, strings.NewReader(body), header...)
}

func (c *client) sendFrom(ctx context.Context, node int32, request string, body io.Reader, header ...string) *response {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	res, sent := &response{request: request, node: node}, time.Now()
	method, path, _ := strings.Cut(request, " ")
	req := httpcall.New(ctx, method+" http://"+c.httpAddrs[node-1]+path, body, header...)
	if sized, ok := body.(*io.LimitedReader); ok {
		req.ContentLength = sized.N
	}
	req.GetBody = nil // or net/http would silently retry a request with an Idempotency-Key
	resp, err := c.transport.RoundTrip(req)
	if err == nil {
		defer resp.Body.Close()
		res.body, err = io.ReadAll(resp.Body)
	}
	if err != nil {
		res.problem.Detail = err.Error()
		if errors.Is(err, errNotSent) {
			res.problem.Outcome = "not_applied"
		}
		return res
	}
	res.status, res.header = resp.StatusCode, resp.Header
	if !res.ok() {
		_ = json.Unmarshal(res.body, &res.problem) // without an outcome, it is unknown
		if c.inspect != nil {
			c.inspect(res, sent)
		}
	}
	return res
}

// get decodes the response to a GET request.
func (c *client) get(node int32, path string, v any) error {
	return c.send(c.ctx, node, "GET "+path, "").decode(v)
}

func (res *response) ok() bool { return res.status/100 == 2 }

func (res *response) err() error {
	if res.ok() {
		return nil
	}
	return fmt.Errorf("%s: %s", res.request, res)
}

func (res *response) decode(v any) error {
	if !res.ok() {
		return res.err()
	}
	return json.Unmarshal(res.body, v)
}

func (res *response) outcome() outcome {
	switch {
	case res.ok():
		return acknowledged
	case res.problem.Outcome == "not_applied":
		return notApplied
	}
	return unknown
}

func (res *response) String() string {
	p := res.problem
	return strings.Join(strings.Fields(fmt.Sprintf("node %d: %d %s %s %s", res.node, res.status, p.Code, p.Outcome, p.Detail)), " ")
}

// kafka returns a client that retries quickly. The caller closes it.
func (c *client) kafka(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.kafkaAddrs...), kgo.Dialer(c.dial), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 40 * time.Millisecond }), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableClientMetrics(),
		kgo.StopProducerOnDataLossDetected(), // or it would resend with new sequence numbers
	}, opts...)...)
	if err != nil {
		panic(err)
	}
	return cl
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

type object = map[string]any
