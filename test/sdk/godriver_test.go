package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// goDriverVariable makes the test binary run as the Go client's driver.
const goDriverVariable = "CHRONIK_SDK_GO_DRIVER"

// goDriver executes commands with the Go client.
type goDriver struct {
	app       *client.App
	producers map[string]*client.BatchProducer
	print     func(record)
}

func runGoDriver() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var mu sync.Mutex
	emit := func(e event) {
		mu.Lock()
		defer mu.Unlock()
		_ = json.NewEncoder(os.Stdout).Encode(e) // fails only if the test has ended
	}
	app, err := client.Open(client.AppOptions{})
	d := goDriver{app, map[string]*client.BatchProducer{}, func(r record) { emit(event{Record: &r}) }}
	for in := json.NewDecoder(os.Stdin); err == nil; {
		var cmd command
		if err = in.Decode(&cmd); err == io.EOF {
			return 0
		}
		if err == nil {
			err = d.execute(ctx, cmd)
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

func (d goDriver) execute(ctx context.Context, cmd command) (err error) {
	topic, batch := d.app.Topic(cmd.Topic), batchOf(cmd.Topic, cmd.Records)
	handle := func(_ context.Context, r *client.Record) error {
		d.print(recordOf(r))
		time.Sleep(time.Duration(cmd.PauseMs) * time.Millisecond)
		return nil
	}
	switch cmd.Op {
	case "write":
		err = eachMessage(ctx, batch, topic.Write)
	case "batch":
		_, err = topic.WriteBatch(ctx, batch)
	case "send":
		err = eachMessage(ctx, batch, d.producer(cmd.Topic).Send)
	case "flush":
		err = d.producer(cmd.Topic).Flush(ctx)
	case "transaction":
		_, err = d.app.Transact(ctx, batch)
	case "increment":
		_, err = topic.Key(cmd.Key).Update(ctx, func(old *client.Record) (any, error) {
			var value counter
			err := old.JSON(&value)
			return counter{value.N + 1}, err
		})
	case "read":
		err = d.printAll(topic.Read(ctx, client.ReadOptions{}))
	case "follow":
		err = d.printAll(topic.Follow(ctx, client.ReadOptions{From: "earliest"}))
	case "consume":
		o := client.ConsumeOptions{Topics: []string{cmd.Topic}, Limit: pollLimit, Session: time.Duration(cmd.SessionMs) * time.Millisecond}
		err = d.app.Group(cmd.Group).Consume(ctx, o, handle)
	case "work":
		err = d.app.Queue(cmd.Topic).Work(ctx, client.WorkOptions{Concurrency: concurrency}, func(ctx context.Context, job *client.Delivery) error {
			return handle(ctx, &job.Record)
		})
	default:
		err = fmt.Errorf("unknown command %q", cmd.Op)
	}
	return err
}

func (d goDriver) producer(topic string) *client.BatchProducer {
	if d.producers[topic] == nil {
		d.producers[topic] = d.app.Topic(topic).Producer(client.ProducerOptions{})
	}
	return d.producers[topic]
}

func (d goDriver) printAll(records iter.Seq2[*client.Record, error]) error {
	for r, err := range records {
		if err != nil {
			return err
		}
		d.print(recordOf(r))
	}
	return nil
}

func eachMessage[T any](ctx context.Context, b client.Batch, write func(context.Context, client.Message) (T, error)) error {
	for _, m := range b.Messages {
		if _, err := write(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

func batchOf(topic string, records []record) (b client.Batch) {
	for _, r := range records {
		m := client.Message{Topic: topic, Key: string(r.Key), Value: r.Value}
		if r.Header != nil {
			m.Headers = []client.Header{{Name: headerName, Value: r.Header}}
		}
		b.Messages = append(b.Messages, m)
	}
	return b
}

func recordOf(r *client.Record) record {
	out := record{Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		if h.Name == headerName {
			out.Header = h.Value
		}
	}
	return out
}
