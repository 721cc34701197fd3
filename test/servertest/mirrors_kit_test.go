package servertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/node"
	"github.com/chroniklog/chronik/test/loopback"
	"github.com/chroniklog/chronik/test/wait"
)

// withMirrors lets nodes mirror other test nodes, and synchronize often. It also keeps their Kafka
// addresses across restarts, so that they can be sources.
func withMirrors(t *testing.T) Option {
	fixAddress := withFixedKafkaAddress(t)
	return func(o *options) {
		fixAddress(o)
		o.cfg.MirrorAllow = []string{"127.0.0.0/8"}
		WithTuning(node.Tuning{MirrorInterval: 100 * time.Millisecond})(o)
	}
}

// withFixedKafkaAddress keeps each node's Kafka address across restarts.
func withFixedKafkaAddress(t *testing.T) Option {
	host := loopback.New()
	return func(o *options) {
		address, err := host.Address()
		if err != nil {
			t.Fatal(err)
		}
		o.cfg.Kafka = address
	}
}

func mirrorSettings(sources []*Node, topics ...string) client.MirrorSettings {
	s := client.MirrorSettings{Topics: topics}
	for _, n := range sources {
		s.Source = append(s.Source, n.Kafka)
	}
	return s
}

// createMirror creates the mirror m.
func createMirror(t *testing.T, n *Node, s client.MirrorSettings) client.Mirror {
	t.Helper()
	m, err := checked(t, n).CreateMirror(t.Context(), "m", s)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func awaitMirror(t *testing.T, n *Node, what string, cond func(client.Mirror) bool) (m client.Mirror) {
	t.Helper()
	wait.UntilState(t, what, func() (bool, any) {
		var err error
		m, err = checked(t, n).Mirror(t.Context(), "m")
		return err == nil && cond(m), fmt.Sprintf("%+v %+v %v", m, m.Promotion, err)
	})
	return m
}

func mirroredTopic(m client.Mirror, name string) client.MirrorTopic {
	if i := slices.IndexFunc(m.Topics, func(t client.MirrorTopic) bool { return t.Name == name }); i >= 0 {
		return m.Topics[i]
	}
	return client.MirrorTopic{}
}

func awaitStop(t *testing.T, n *Node, topic, reason string) client.MirrorTopic {
	t.Helper()
	return mirroredTopic(awaitMirror(t, n, topic+" stops with "+reason, func(m client.Mirror) bool {
		return mirroredTopic(m, topic).Reason == reason
	}), topic)
}

// awaitCopied waits until n has all that the source has of a topic.
func awaitCopied(t *testing.T, source, n *Node, topic string) {
	t.Helper()
	wait.UntilState(t, "the copy of "+topic, func() (bool, any) {
		there, err := source.Broker.Topic(topic)
		for p := int32(0); err == nil && p < there.Partitions; p++ {
			want, errThere := source.Broker.Offsets(t.Context(), topic, p)
			got, errHere := n.Broker.Offsets(t.Context(), topic, p)
			if err = errors.Join(errThere, errHere); err == nil && got.HighWatermark != want.HighWatermark {
				err = fmt.Errorf("partition %d ends at %d instead of %d", p, got.HighWatermark, want.HighWatermark)
			}
		}
		if err != nil {
			m, _ := checked(t, n).Mirror(t.Context(), "m")
			return false, fmt.Sprintf("%v: %+v", err, m)
		}
		return true, nil
	})
}

func verifyMirror(t *testing.T, n *Node, topics ...string) (results []client.MirrorVerification) {
	t.Helper()
	_, err := checked(t, n).VerifyMirror(t.Context(), "m", topics, func(v client.MirrorVerification) error {
		results = append(results, v)
		return nil
	})
	if err != nil || len(results) == 0 {
		t.Fatalf("verify: %v, %v", results, err)
	}
	return results
}

func wantVerified(t *testing.T, n *Node, topics ...string) {
	t.Helper()
	for _, v := range verifyMirror(t, n, topics...) {
		if v.Result != "equal" {
			t.Errorf("verify: %+v", v)
		}
	}
}

// beginPromotion starts one that needs no quiet period, unless o sets one.
func beginPromotion(t *testing.T, n *Node, o client.MirrorPromoteOptions) {
	t.Helper()
	if o.QuietForMs == nil && !o.Force {
		o.QuietForMs = new(int64(0))
	}
	if _, err := checked(t, n).PromoteMirror(t.Context(), "m", o); err != nil {
		t.Fatal(err)
	}
}

func awaitPromotion(t *testing.T, n *Node, state string) client.MirrorPromotion {
	t.Helper()
	p := awaitMirror(t, n, "the end of the promotion", func(m client.Mirror) bool { return m.Promotion.State != "running" }).Promotion
	if p.State != state {
		t.Fatalf("promotion: %+v, want %s", p, state)
	}
	return *p
}

func createSourceTopic(t *testing.T, n *Node, name string, partitions int32, configs map[string]string) {
	t.Helper()
	if _, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: name, Partitions: partitions, Configs: configs}); err != nil {
		t.Fatal(err)
	}
}

// produceValues writes each value to partition 0, in its own batch and with itself as the key.
func produceValues(t *testing.T, n *Node, topic string, values ...string) {
	t.Helper()
	cl := kafkaClient(t, []*Node{n}, kgo.ProducerLinger(0), kgo.DisableIdempotentWrite())
	defer cl.Close()
	for _, v := range values {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(v), Value: []byte(v)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// describeRecords describes the first count records of partition 0, as a Kafka client gets them without filtering.
func describeRecords(t *testing.T, n *Node, topic string, count int, opts ...kgo.Opt) (records []string) {
	t.Helper()
	cl := kafkaClient(t, []*Node{n}, append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))...)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), endTimeout)
	defer cancel()
	for len(records) < count {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %q: %v", records, err)
		}
		for r := range fetches.RecordsAll() {
			records = append(records, fmt.Sprintf("%d %d/%d codec %d %#v %#v %v",
				r.Offset, r.Timestamp.UnixMilli(), r.Attrs.TimestampType(), r.Attrs.CompressionType(), r.Key, r.Value, r.Headers))
		}
	}
	return records
}
