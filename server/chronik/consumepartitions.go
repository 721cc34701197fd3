package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// maxPartitionsAtOnce limits the requests that one consume holds open.
	maxPartitionsAtOnce = 256
	// topicCheckInterval is how often --follow looks for added partitions.
	topicCheckInterval = 2 * time.Second
)

// part is a partition of a topic.
type part struct {
	topic      string
	topicID    string // an offset means nothing in a later topic of the same name
	number     int32
	begin, end int64 // of its log
}

func recreatedError(topic string) error {
	return fmt.Errorf("topic %s was deleted and re-created during the read: run the command again with --from earliest to read the new topic", topic)
}

// describeTopics returns the command's topics, and checks that it can read their partitions.
func (c ConsumeCmd) describeTopics(ctx context.Context, api *client.Client, patience *client.Retrier) ([]client.Topic, error) {
	topics, total := make([]client.Topic, len(c.Topics)), 0
	for i, name := range c.Topics {
		err := patience.Do(ctx, func(context.Context) (err error) {
			topics[i], err = api.Topic(ctx, name)
			return err
		})
		if err != nil {
			return nil, err
		}
		if int32(c.Partition) >= topics[i].Partitions {
			return nil, fmt.Errorf("topic %s has partitions 0 to %d", name, topics[i].Partitions-1)
		}
		total += int(topics[i].Partitions)
	}
	if c.Partition < 0 && total > maxPartitionsAtOnce {
		return nil, fmt.Errorf("%s: %d partitions, but consume reads at most %d at a time: choose one with --partition",
			strings.Join(c.Topics, ", "), total, maxPartitionsAtOnce)
	}
	return topics, nil
}

// partitions runs one reader per partition. The first failure stops the others.
func (r *reader) partitions(ctx context.Context, topics []client.Topic) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var readers sync.WaitGroup
	launch := func(t client.Topic, p int32, from start) {
		one := *r
		one.start = from
		read := one.partition
		if r.cmd.Decode {
			read = one.decodedPartition
		}
		readers.Go(func() {
			if err := read(ctx, part{topic: t.Name, topicID: t.ID, number: p}); err != nil {
				cancel(err)
			}
		})
	}
	for _, t := range topics {
		for p := range t.Partitions {
			if r.cmd.Partition < 0 || p == int32(r.cmd.Partition) {
				launch(t, p, r.start)
			}
		}
	}
	if r.cmd.Follow && r.cmd.Partition < 0 {
		cancel(r.watchTopics(ctx, topics, func(t client.Topic, p int32) { launch(t, p, start{}) }))
	}
	readers.Wait()
	return context.Cause(ctx)
}

// watchTopics calls added once for each new partition, until ctx is done or a topic cannot be followed.
func (r *reader) watchTopics(ctx context.Context, known []client.Topic, added func(client.Topic, int32)) error {
	for retry.Sleep(ctx, topicCheckInterval) {
		current, err := r.cmd.describeTopics(ctx, r.api, r.patience)
		if err != nil {
			return err
		}
		for i, t := range current {
			if t.ID != known[i].ID {
				return recreatedError(t.Name)
			}
			for ; known[i].Partitions < t.Partitions; known[i].Partitions++ {
				added(t, known[i].Partitions)
			}
		}
	}
	return ctx.Err()
}
