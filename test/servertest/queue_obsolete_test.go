package servertest

import (
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// storedStates replays the internal topic.
func storedStates(t *testing.T, b *server.Broker) staterecord.Table {
	t.Helper()
	states := staterecord.Table{}
	topic, _ := b.Topic(staterecord.Topic) // no partitions until it exists
	for p := range topic.Partitions {
		res, err := b.Read(t.Context(), server.ReadRequest{Topic: topic.Name, Partition: p, MaxBytes: 1 << 20})
		for batch, rest := []byte(nil), res.Batches; err == nil && len(rest) > 0; {
			var reader record.Reader
			if batch, rest, err = record.Split(rest); err == nil {
				_, err = reader.Reset(batch, 0)
			}
			if err == nil {
				err = states.Replay(&reader)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return states
}

//test:quick
//test:race
func TestOnlyObsoleteStateIsDeleted(t *testing.T) {
	parallel(t)
	n := Start(t)
	ctx, s := t.Context(), n.Node().Queues()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	configure := func(name string, topics ...string) *queue.Queue {
		q, _, err := s.Configure(ctx, name, func(*queue.Settings) (queue.Settings, error) {
			settings := queue.KafkaDefaults()
			settings.Topics = topics
			return settings, nil
		})
		must(err)
		return q
	}
	var kept server.Topic
	for _, name := range []string{"deleted", "unsubscribed", "kept"} {
		var err error
		kept, err = n.Broker.CreateTopic(ctx, server.TopicSpec{Name: name, Partitions: 2})
		must(err)
	}
	configure("deleted", "kept")
	configure("q", "deleted", "kept", "unsubscribed")
	wait.Until(t, "every partition has a state", func() bool { return len(storedStates(t, n.Broker)) == 8 })

	must(s.Delete(ctx, "deleted"))
	must(n.Broker.DeleteTopic(ctx, "deleted"))
	must(s.Reset(ctx, "q", map[string]map[int32]int64{"kept": {1: 0}}))
	q := configure("q", "deleted", "kept")
	wait.Until(t, "the reset partition has a new state", func() bool { return len(storedStates(t, n.Broker)) == 9 })
	must(s.SweepStates(ctx))

	var partitions []int32
	for key := range storedStates(t, n.Broker) {
		if origin, _ := q.Origin(kept, key.Partition); key.Queue != q.ID || key.Topic != kept.ID || key.Generation != origin.Generation {
			t.Errorf("obsolete state remains: %+v", key)
		}
		partitions = append(partitions, key.Partition)
	}
	if slices.Sort(partitions); !slices.Equal(partitions, []int32{0, 1}) {
		t.Errorf("partitions with state: %v", partitions)
	}
}
