package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// pushConcurrency is the default of a queue.
const pushConcurrency = 16

func pushGoals() []goal {
	return []goal{{
		id: "push", what: "push to an endpoint, 16 requests in flight, over a Go client in its own process",
		over: "push chronik /s", under: "push client /s", want: 0.7, unit: "req/s",
	}}
}

// endpoint accepts webhooks, and reports when it has received as many as expected.
type endpoint struct {
	server  *http.Server
	address string
	left    atomic.Int64
	done    chan struct{}
}

func startEndpoint() (*endpoint, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	e := &endpoint{address: listener.Addr().String(), done: make(chan struct{}, 1)}
	e.server = &http.Server{Handler: e, ReadHeaderTimeout: time.Minute}
	go func() { _ = e.server.Serve(listener) }() // ends with Close
	return e, nil
}

func (e *endpoint) url() string { return "http://" + e.address + "/hook" }

func (e *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.WriteHeader(http.StatusNoContent)
	if e.left.Add(-1) == 0 {
		e.done <- struct{}{}
	}
}

// receive returns the records per second with which a new queue pushes all records of a topic.
func (e *endpoint) receive(ctx context.Context, node *process, topic, queue string, records int) (float64, error) {
	e.left.Store(int64(records))
	settings := map[string]any{"topics": []string{topic}, "push": map[string]any{"url": e.url(), "concurrency": pushConcurrency}}
	began := time.Now()
	if err := putQueue(ctx, node, queue, settings); err != nil {
		return 0, err
	}
	select {
	case <-e.done:
		return float64(records) / time.Since(began).Seconds(), nil
	case <-time.After(time.Minute):
		return 0, fmt.Errorf("%d records were not pushed", e.left.Load())
	}
}

// awaitHistory fails unless the node has kept attempts of a queue.
func awaitHistory(ctx context.Context, node *process, queue string) error {
	return await(ctx, "the webhook history", func(ctx context.Context) (bool, error) {
		var page struct{ Attempts []struct{} }
		err := getJSON(ctx, queueURL(node, queue)+"/attempts", &page)
		return len(page.Attempts) > 0, err
	})
}

// pushes delivers the same number of records from a queue and from a plain client.
func (b *bench) pushes(ctx context.Context, _ servers) error {
	records := 50_000
	if b.short {
		records = 5000
	}
	hook, err := startEndpoint()
	if err != nil {
		return err
	}
	defer hook.server.Close()
	node, err := b.startNode(ctx, "push", "--push-allow", hook.address)
	if err != nil {
		return err
	}
	defer node.kill()
	topic := backlog{name: "jobs", partitions: 1, batch: batchRecords, records: records, codec: "producer"}
	if err := topic.write(ctx, []*process{node}); err != nil {
		return err
	}
	for round := range b.rounds {
		rate, err := hook.receive(ctx, node, "jobs", fmt.Sprint("hook", round), records)
		if err != nil {
			return err
		}
		b.add("push chronik /s", rate)
		if err := child(ctx, &rate, "post", hook.url(), fmt.Sprint(records)); err != nil {
			return err
		}
		b.add("push client /s", rate)
	}
	return nil
}

// postMain posts events with net/http, and prints the requests per second. Its arguments are a URL and a count.
func postMain(ctx context.Context, args []string) error {
	var count int64
	if _, err := fmt.Sscan(args[len(args)-1], &count); err != nil || len(args) != 2 {
		return errors.Join(err, errors.New("usage: post URL COUNT"))
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: pushConcurrency}}
	body := event(rand.New(rand.NewPCG(1, 2)))
	var sent atomic.Int64
	senders, ctx := errgroup.WithContext(ctx)
	began := time.Now()
	for range pushConcurrency {
		senders.Go(func() error {
			for sent.Add(1) <= count && ctx.Err() == nil {
				resp, err := client.Post(args[0], "application/json", bytes.NewReader(body))
				if err != nil {
					return err
				}
				resp.Body.Close()
			}
			return nil
		})
	}
	if err := senders.Wait(); err != nil {
		return err
	}
	_, err := fmt.Println(float64(count) / time.Since(began).Seconds())
	return err
}
