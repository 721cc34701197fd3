package sdk

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// goDriverVariable makes the test binary run as the Go client's driver.
const goDriverVariable = "CHRONIK_SDK_GO_DRIVER"

// goClient is the Go client with the retries that it leaves to applications.
type goClient struct {
	*client.Client
	turns bool // false for a single address: Turn would find the nodes behind a proxy
}

func connect(servers, caFile string, credentials client.Credentials) (goClient, error) {
	options := client.Options{Credentials: credentials}
	if caFile != "" {
		pem, err := os.ReadFile(caFile)
		if err != nil {
			return goClient{}, err
		}
		options.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		options.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	c, err := client.Connect(servers, options)
	return goClient{c, strings.Contains(servers, ",")}, err
}

func runGoDriver() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var credentials client.Credentials
	if token := os.Getenv("CHRONIK_TOKEN"); token != "" {
		credentials = client.Bearer(token)
	}
	out := json.NewEncoder(os.Stdout)
	emit := func(e event) { _ = out.Encode(e) } // fails only if the test has ended
	c, err := connect(os.Getenv("CHRONIK_SERVER"), os.Getenv("CHRONIK_CA"), credentials)
	for in := json.NewDecoder(os.Stdin); err == nil; {
		var cmd command
		if err = in.Decode(&cmd); err == io.EOF {
			return 0
		}
		if err == nil {
			err = c.execute(ctx, cmd, func(r record) { emit(event{Record: &r}) })
		}
		emit(event{Done: err == nil})
	}
	f := failure{Message: err.Error()}
	if p, ok := errors.AsType[*client.Problem](err); ok {
		f.Status, f.Retryable = p.Status, p.Retryable
	}
	emit(event{Error: &f})
	return 1
}

func (c goClient) execute(ctx context.Context, cmd command, each func(record)) error {
	handle := func(g *client.GroupRecord) error {
		r, err := g.Record()
		out := record{Partition: g.Partition, Offset: g.Offset, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			if h.Key == headerName {
				out.Header = h.Value
			}
		}
		each(out)
		return err
	}
	switch cmd.Op {
	case "write":
		return c.write(ctx, cmd.Topic, cmd.Records)
	case "batch", "send": // there is no batching producer
		return c.batch(ctx, cmd.Topic, cmd.Records)
	case "flush":
		return nil
	case "transaction":
		return c.transaction(ctx, cmd.Topic, cmd.Records)
	case "increment":
		return c.increment(ctx, cmd.Topic, cmd.Key)
	case "read", "follow":
		return c.read(ctx, cmd.Topic, cmd.Op == "follow", handle)
	case "consume":
		return c.consume(ctx, cmd, handle)
	case "work":
		return c.work(ctx, cmd, handle)
	}
	return fmt.Errorf("unknown command %q", cmd.Op)
}

// retry calls attempt until it succeeds or fails permanently, for at most a minute of consecutive failures.
func (c goClient) retry(ctx context.Context, attempt func() error) error {
	const attempts, pause = 600, 100 * time.Millisecond
	for n := 1; ; n++ {
		at := c.Server()
		err := attempt()
		p, isProblem := errors.AsType[*client.Problem](err)
		permanent := isProblem && !p.Retryable && (p.Code != "" || p.Status < http.StatusBadGateway) // a proxy's error has no code
		if err == nil || permanent || n == attempts || ctx.Err() != nil {
			return err
		}
		time.Sleep(pause)
		if c.turns {
			_ = c.Turn(ctx, at) // if no node responds, the next attempt fails too
		}
	}
}

func (r record) out() client.OutRecord {
	out := client.OutRecord{Key: r.Key, Value: r.Value}
	if r.Header != nil {
		out.Headers = []client.Header{{Name: headerName, Value: r.Header}}
	}
	return out
}

func (c goClient) write(ctx context.Context, topic string, records []record) error {
	for _, r := range records {
		options := client.ProduceOptions{Partition: -1, IdempotencyKey: rand.Text()}
		if err := c.retry(ctx, func() error {
			_, err := c.Append(ctx, topic, r.out(), "", options)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// batch writes the records in requests that stay below nginx's default body limit.
func (c goClient) batch(ctx context.Context, topic string, records []record) error {
	const maxBytes = 256 << 10
	for len(records) > 0 {
		var batch []client.OutRecord
		for size := 0; len(records) > 0 && size < maxBytes; records = records[1:] {
			batch, size = append(batch, records[0].out()), size+len(records[0].Value)
		}
		options := client.ProduceOptions{Partition: -1, IdempotencyKey: rand.Text()}
		if err := c.retry(ctx, func() error {
			_, err := c.AppendBatch(ctx, topic, batch, options)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

func (c goClient) transaction(ctx context.Context, topic string, records []record) error {
	var produce []map[string]any
	for _, r := range records {
		line := map[string]any{"topic": topic, "key": r.Key, "key_encoding": "base64", "value": r.Value, "encoding": "base64"}
		if r.Header != nil {
			line["headers"] = []map[string]any{{"name": headerName, "value": r.Header, "encoding": "base64"}}
		}
		produce = append(produce, line)
	}
	request := map[string]any{"id": rand.Text(), "produce": produce}
	return c.retry(ctx, func() error { return c.Call(ctx, http.MethodPost, client.Path("transactions"), request, nil) })
}

// roundTripper adds conditional requests, for which the client has no method.
type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (c goClient) increment(ctx context.Context, topic, key string) error {
	path := client.Path("topics", topic, "keys", key)
	for {
		var etag string
		id := rand.Text()
		conditional := c.Through(roundTripper(func(r *http.Request) (*http.Response, error) {
			if r = r.Clone(ctx); r.Method == http.MethodPut {
				r.Header.Set("If-Match", etag)
				r.Header.Set("Idempotency-Key", id)
			}
			resp, err := http.DefaultTransport.RoundTrip(r)
			if err == nil && r.Method == http.MethodGet {
				etag = resp.Header.Get("ETag")
			}
			return resp, err
		}))
		var value counter
		if err := c.retry(ctx, func() error { return conditional.Call(ctx, http.MethodGet, path, nil, &value) }); err != nil {
			return err
		}
		value.N++
		err := c.retry(ctx, func() error { return conditional.Call(ctx, http.MethodPut, path, value, nil) })
		if !client.IsStatus(err, http.StatusPreconditionFailed) {
			return err
		}
	}
}

// read resumes at the last cursor. Only heartbeats have one, so it skips the records that it has seen since.
func (c goClient) read(ctx context.Context, topic string, follow bool, handle func(*client.GroupRecord) error) error {
	query, next := url.Values{"from": {"earliest"}}, map[int32]int64{}
	return c.retry(ctx, func() error {
		query.Set("follow", fmt.Sprint(follow))
		err := c.Lines(ctx, []string{topic}, -1, query, func(line *client.Line) error {
			switch {
			case line.Heartbeat != nil:
				query = url.Values{"cursor": {line.Heartbeat.Cursor}}
			case line.End == nil && line.Offset >= next[line.Partition]:
				next[line.Partition] = line.Offset + 1
				return handle(&line.GroupRecord)
			}
			return nil
		})
		if err == nil && follow {
			return io.ErrUnexpectedEOF
		}
		return err
	})
}

// consume finishes and commits its page when stop ends.
func (c goClient) consume(stop context.Context, cmd command, handle func(*client.GroupRecord) error) error {
	ctx := context.WithoutCancel(stop)
	poll := struct {
		client.Poll
		SessionMs int `json:"session_ms,omitempty"`
	}{client.Poll{Topics: []string{cmd.Topic}, Member: client.NewMember(), Limit: pollLimit, WaitMs: 500}, cmd.SessionMs}
	for {
		var page client.GroupPage
		stopping := stop.Err() != nil
		err := c.retry(ctx, func() error {
			return c.Call(ctx, http.MethodPost, client.Path("groups", cmd.Group, "poll"), poll, &page)
		})
		if p, ok := errors.AsType[*client.Problem](err); err != nil && (!ok || p.Code != "fenced_generation") {
			return err
		}
		if stopping {
			return c.LeaveGroup(ctx, cmd.Group, poll.Member)
		}
		for i := range page.Records {
			if err := handle(&page.Records[i]); err != nil {
				return err
			}
			time.Sleep(time.Duration(cmd.PauseMs) * time.Millisecond)
		}
		poll.Ack = page.Ack
	}
}

func (c goClient) work(stop context.Context, cmd command, handle func(*client.GroupRecord) error) error {
	ctx := context.WithoutCancel(stop)
	for stop.Err() == nil {
		var got client.Received
		if err := c.retry(ctx, func() (err error) {
			got, err = c.Receive(ctx, cmd.Topic, client.Receive{Limit: concurrency, WaitMs: 500})
			return err
		}); err != nil {
			return err
		}
		var acks client.Acks
		for i := range got.Records {
			if err := handle(&got.Records[i].GroupRecord); err != nil {
				return err
			}
			acks.Accept = append(acks.Accept, got.Records[i].Receipt)
		}
		if len(acks.Accept) == 0 {
			continue
		}
		time.Sleep(time.Duration(cmd.PauseMs) * time.Millisecond)
		if _, err := c.Ack(ctx, cmd.Topic, acks); err != nil { // Ack retries by itself
			return err
		}
	}
	return nil
}
