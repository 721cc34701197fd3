package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/kafka"
)

// consumer returns a franz-go client that joins group with the consumer group protocol of KIP-848.
func (b *broker) consumer(t *testing.T, group string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return b.client(t, append([]kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
	}, opts...)...)
}

// A group member joins, reads, commits and leaves. The next member resumes at the committed offsets.
func TestConsumerGroup(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.topic(t, "t", 3, nil)
	ctx, adm := within(t, 30*time.Second), b.admin(t)
	p := b.client(t, kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	read := func(c *kgo.Client, n int) (values []string) {
		for len(values) < n {
			fetches := c.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
			if err := c.CommitUncommittedOffsets(ctx); err != nil {
				t.Fatal(err)
			}
			c.AllowRebalance()
		}
		return values
	}
	for round := range 2 {
		for i := range 30 {
			if err := p.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(round, i))).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		c := b.consumer(t, "g", kgo.ConsumeTopics("t"))
		seen := make(map[string]bool)
		for _, v := range read(c, 30) {
			if seen[v] || v[:1] != fmt.Sprint(round) {
				t.Errorf("round %d: read %q", round, v)
			}
			seen[v] = true
		}
		list, err := adm.ListGroups(ctx)
		if err != nil || len(list) != 1 || list["g"].State != "Stable" {
			t.Errorf("%+v %v", list, err)
		}
		c.Close()
		list, err = adm.ListGroups(ctx)
		if err != nil || list["g"].State != "Empty" {
			t.Errorf("%+v %v", list, err)
		}
	}
}

//test:quick
//test:race
func TestConsumersSharePartitions(t *testing.T) {
	t.Parallel()
	b := start(t, kafka.Limits{})
	b.sharePartitions(t, func(int) *kgo.Client { return b.consumer(t, "g", kgo.ConsumeTopics("t")) })
}
