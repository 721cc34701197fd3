package compat

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// testShareGroupMigration moves a share group that has finished one partition, has no start offset in the second, and lags in the third.
func testShareGroupMigration(t *testing.T, source *brokers, target *processCluster) {
	const topic, group = "videos", "encoders"
	connect := func(b *brokers, opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(b.seed, ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		noError(t, err)
		t.Cleanup(cl.Close)
		return cl
	}
	work := func(b *brokers, count int) (cl *kgo.Client, values []string) {
		cl = connect(b, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for len(values) < count {
			for r := range cl.PollFetches(ctx).RecordsAll() {
				r.Ack(kgo.AckAccept)
				values = append(values, string(r.Value))
			}
			noError(t, cl.FlushAcks(ctx))
			noError(t, ctx.Err())
		}
		return cl, values
	}
	producer := connect(source)
	write := func(partition int32, prefix string, count int) (values []string) {
		for i := range count {
			values = append(values, fmt.Sprintf("%s %02d", prefix, i))
			noError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: partition, Value: []byte(values[i])}).FirstErr())
		}
		return values
	}
	source.createTopic(t, topic, 3)
	write(2, "before the start offset", 10)
	write(1, "before the group", 5)
	write(0, "finished", 10)
	eventually(t, func() error {
		req := alterShareOffsets(group, topic, 0, 0)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: 2, StartOffset: 10})
		resp, err := req.RequestWith(t.Context(), producer)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	worker, _ := work(source, 10)

	target.must(t, "mirror", "create", "shares", "--source", source.seed, "--topic", topic)
	target.awaitEnds(t, "shares", source.ends(t, topic))
	if out, _ := target.run(t, "mirror", "promote", "shares", "--dry-run"); !strings.Contains(out, "share groups have members at the source: "+group) {
		t.Errorf("the member is no blocker: %s", out)
	}
	worker.Close()
	want := append(write(2, "unfinished", 90), write(1, "without a start offset", 3)...)
	target.promote(t, "shares")
	if _, got := work(target.brokers, len(want)); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("delivered %q, want %q", got, want)
	}
}
