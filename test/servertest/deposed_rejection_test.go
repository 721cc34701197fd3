package servertest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

// uncommitted is a cluster whose leader, node 1, has a record that only its own stalled
// disk keeps from being committed: offset 1, which is sequence 1 of producer 7.
type uncommitted struct {
	*diskCluster
	disk *vfs.Armed
}

func sequenced(seq int32) partition.RecordAppend {
	return partition.RecordAppend{
		Key: []byte("k"), Value: []byte("v"), Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
		Producer: &partition.ProducerSeq{ID: 7, Seq: seq},
	}
}

func startUncommitted(t *testing.T) uncommitted {
	disk := vfs.NewFault(vfs.NewMem())
	c := uncommitted{diskCluster: &diskCluster{t: t, Cluster: StartCluster(t, 3, WithNetwork(new(Network)), PerNode(func(id int32) []Option {
		if id == 1 {
			// The tests cover the time before a leader notices that it is cut off, which is otherwise too short to rely on.
			return []Option{WithFS(disk), WithMutation(server.Mutation{AcknowledgesWithoutLease: true})}
		}
		return []Option{WithFS(vfs.NewMem())}
	}))}}
	leader := c.Nodes[0]
	t.Cleanup(func() {
		disk.Clear()
		for _, n := range c.Nodes {
			n.Kill()
		}
	})
	wait.Until(t, "the cluster agrees on its version", leader.Broker.Upgraded)
	_, err := leader.Broker.CreateTopic(t.Context(), server.TopicSpec{
		Name: "t", Assignment: [][]server.NodeID{{1, 2, 3}}, Configs: map[string]string{"cleanup.policy": "compact"},
	})
	leader.must(err)
	c.awaitISR(leader, 1, 2, 3)
	first := sequenced(0)
	first.Cond.IfKeyAbsent = true // builds the key index
	_, err = c.begun(leader.Broker.BeginRecord(t.Context(), "t", 0, first)).Wait(t.Context())
	leader.must(err)
	c.disk = disk.Add(vfs.Rule{Op: vfs.OpSync, Glob: "journal/*", Block: true})
	c.begun(leader.Broker.BeginRecord(t.Context(), "t", 0, sequenced(1)))
	wait.Until(t, "the followers report the record", func() bool {
		lags := leader.Broker.State().Lags
		return c.disk.Waiting() > 0 && len(lags) == 2 && !slices.ContainsFunc(lags, func(l telemetry.Lag) bool { return l.Records > 0 })
	})
	return c
}

func (c uncommitted) begun(p *replica.Pending, err error) *replica.Pending {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	return p
}

func (c uncommitted) batch(producer int64, seq int32) partition.BatchAppend {
	b := record.NewBuilder(record.CodecNone)
	if producer != record.NoProducerID {
		b.SetProducer(producer, 0, seq)
	}
	b.Append(time.Now().UnixMilli(), []byte("k"), []byte("v"), nil)
	batch := b.Build(nil)
	h, err := record.Validate(batch, record.Limits{})
	c.Nodes[0].must(err)
	return partition.BatchAppend{Batch: batch, Header: h, Acks: partition.AcksAll, Cond: partition.NoConditions}
}

// afterOffset2 sends node 1 appends that are valid only if sequence 2 is stored at offset 2.
// The result has the rejection that each gets otherwise.
func (c uncommitted) afterOffset2() map[*replica.Pending]error {
	ctx, b := c.t.Context(), c.Nodes[0].Broker
	topic, err := b.Topic("t")
	c.Nodes[0].must(err)
	gap, expect := c.batch(7, 3), c.batch(record.NoProducerID, record.NoSequence)
	expect.Cond.ExpectOffset = 3
	match := sequenced(0)
	match.Producer, match.Cond.IfKeyOffset = nil, 2
	id := plog.ID{Topic: topic.ID}
	return map[*replica.Pending]error{
		c.begun(b.BeginRecord(ctx, "t", 0, sequenced(3))):     partition.ErrSequenceGap,
		c.begun(b.BeginRecord(ctx, "t", 0, match)):            partition.ErrKeyPrecondition,
		c.begun(b.Local().BeginRecord(ctx, id, sequenced(3))): partition.ErrSequenceGap, // forwarded
		c.begun(b.Local().BeginBatch(ctx, id, expect)):        partition.ErrOffsetConflict,
		c.begun(b.LedLogs().BeginBatch(ctx, "t", 0, gap)):     partition.ErrSequenceGap, // Kafka
	}
}

// The high watermark of a replaced leader can still advance, by offsets that its followers reported earlier.
func TestDeposedLeaderSendsNoDeferredRejection(t *testing.T) {
	parallel(t)
	c := startUncommitted(t)
	old, survivor := c.Nodes[0], c.Nodes[1]
	old.o.network.CutOff(old)
	wait.Until(t, "a new leader acknowledges sequence 2", func() bool {
		if p, err := survivor.Broker.PartitionState("t", 0); err != nil || p.Leader < 2 {
			return false
		}
		p, err := survivor.Broker.BeginRecord(t.Context(), "t", 0, sequenced(2))
		if err == nil {
			_, err = p.Wait(t.Context())
		}
		return err == nil
	})
	appends := c.afterOffset2()
	duplicate := c.begun(old.Broker.BeginRecord(t.Context(), "t", 0, sequenced(1)))
	c.disk.Remove()
	for p, stale := range appends {
		if _, err := p.Wait(t.Context()); !server.LeaderMoved(err) || errors.Is(err, stale) {
			t.Errorf("got %v, want a retryable error instead of %q", err, stale)
		}
	}
	if a, err := duplicate.Wait(t.Context()); err != nil || !a.Duplicate || a.Offset != 1 {
		t.Errorf("the retry of a committed record: %+v, %v", a, err)
	}
}

func TestLeaderSendsDeferredRejections(t *testing.T) {
	parallel(t)
	c := startUncommitted(t)
	appends := c.afterOffset2()

	// Batches behind a retryable rejection stay retryable, however many there are.
	logs, throttled := c.Nodes[0].Broker.LedLogs(), c.batch(7, 2)
	logs.NoteRejected("t", server.TopicID{}, 0, &throttled.Header, partition.ErrThrottled)
	pipelined := []*replica.Pending{
		c.begun(logs.BeginBatch(t.Context(), "t", 0, c.batch(7, 3))),
		c.begun(logs.BeginBatch(t.Context(), "t", 0, c.batch(7, 4))),
	}
	c.disk.Remove()
	for p, want := range appends {
		if _, err := p.Wait(t.Context()); !errors.Is(err, want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for i, p := range pipelined {
		_, err := p.Wait(t.Context())
		if gap, ok := errors.AsType[*partition.SequenceGapError](err); !ok || !gap.Retriable {
			t.Errorf("pipelined batch %d: got %v, want a retryable gap", i, err)
		}
	}
}
