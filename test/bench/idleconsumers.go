package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	idleConsumerCount = 1000
	// idleWait is the length of a long poll. A measurement covers a multiple of it, and so as many renewals each time.
	idleWait = 30 * time.Second
)

func idleConsumerGoals() (goals []goal) {
	for _, kind := range []string{"queues", "groups"} {
		id := "idle/" + kind
		goals = append(goals,
			goal{id: id, what: "CPU of a node with 1,000 idle " + kind, over: id + " %", want: 2, atMost: true, unit: "% of a core"},
			goal{id: id, what: "… each with a long poll of 30 s", over: id + " waiting %", want: 2, atMost: true, unit: "% of a core"})
	}
	return goals
}

func (b *bench) idleQueues(ctx context.Context, _ servers) error {
	return b.idleConsumers(ctx, "queues", "receive")
}

func (b *bench) idleGroups(ctx context.Context, _ servers) error {
	return b.idleConsumers(ctx, "groups", "poll")
}

// idleConsumer is a worker of a queue or a member of a group, with a topic of its own.
type idleConsumer struct {
	url     string
	request map[string]any
}

// next acknowledges the previous records, and waits for more.
func (c *idleConsumer) next(ctx context.Context, wait time.Duration) error {
	c.request["wait_ms"] = wait.Milliseconds()
	body, _ := json.Marshal(c.request)
	text, err := send(ctx, http.MethodPost, c.url, "application/json", body)
	if err != nil {
		return err
	}
	var page struct {
		Member, Ack string
		Records     []struct{ Receipt string }
	}
	if err := json.Unmarshal(text, &page); err != nil {
		return err
	}
	delete(c.request, "ack")
	delete(c.request, "accept")
	switch {
	case page.Member != "":
		c.request["member"] = page.Member
		if page.Ack != "" {
			c.request["ack"] = page.Ack
		}
	case len(page.Records) > 0:
		c.request["accept"] = []string{page.Records[0].Receipt}
	}
	return nil
}

// idleConsumers measures a node whose queues or groups have each consumed a record, with and without long polls.
func (b *bench) idleConsumers(ctx context.Context, kind, operation string) error {
	node, err := b.startNode(ctx, "idle-"+kind, "--group-initial-delay", "0s")
	if err != nil {
		return err
	}
	defer node.kill()
	consumers := make([]idleConsumer, idleConsumerCount)
	clients, setup := errgroup.WithContext(ctx)
	clients.SetLimit(createClients)
	for i := range consumers {
		clients.Go(func() error {
			c, topic := &consumers[i], fmt.Sprint("t", i)
			c.url = fmt.Sprintf("http://%s/v1/%s/c%d/%s", node.address, kind, i, operation)
			c.request = map[string]any{"topics": []string{topic}}
			if kind == "groups" { // the members must outlast the time without polls
				c.request["session_ms"] = (15 * time.Minute).Milliseconds()
			}
			if err := createTopic(setup, node.address, topic, 1); err != nil {
				return err
			}
			_, err := send(setup, http.MethodPost, fmt.Sprintf("http://%s/v1/topics/%s/records", node.address, topic), "", []byte("x"))
			if err == nil {
				err = c.next(setup, idleWait)
			}
			if err == nil {
				err = c.next(setup, 0)
			}
			return err
		})
	}
	if err := clients.Wait(); err != nil {
		return err
	}
	measure := func(ctx context.Context, name string) error {
		const settle = 8 * time.Second
		var cpu float64
		for _, period := range []time.Duration{settle, idleWait} {
			cpu = threadsCPU(node.PID())
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(period):
			}
		}
		b.add(name, 100*(threadsCPU(node.PID())-cpu)/idleWait.Seconds())
		return nil
	}
	if err := measure(ctx, "idle/"+kind+" %"); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	polls, ctx := errgroup.WithContext(ctx)
	for i := range consumers {
		polls.Go(func() (err error) {
			// The first waits differ, which spreads the renewals over the period.
			for wait := idleWait * time.Duration(i) / idleConsumerCount; err == nil; wait = idleWait {
				err = consumers[i].next(ctx, wait)
			}
			return err
		})
	}
	err = measure(ctx, "idle/"+kind+" waiting %")
	stop()
	_ = polls.Wait() // a failure has ended the measurement
	return err
}
