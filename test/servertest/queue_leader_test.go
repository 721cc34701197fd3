package servertest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// ledQueue calls the Leader of queue "q", which reads the only partition of topic "jobs".
type ledQueue struct {
	t  *testing.T
	n  *Node
	id queue.Partition
}

func newLedQueue(t *testing.T, n *Node, change func(*queue.Settings)) *ledQueue {
	t.Helper()
	topic, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "jobs", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	q := &ledQueue{t: t, n: n, id: queue.Partition{Queue: "q", TopicID: topic.ID}}
	q.configure(change)
	return q
}

func (q *ledQueue) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *ledQueue) leader() *queue.Leader { return q.n.Node().Queues().Leader() }

func (q *ledQueue) configure(change func(*queue.Settings)) {
	q.t.Helper()
	_, _, err := q.n.Node().Queues().Configure(q.t.Context(), "q", func(current *queue.Settings) (queue.Settings, error) {
		s := queue.Defaults("q")
		if s.Topics, s.Backoff = []string{"jobs"}, nil; current != nil {
			s = *current
		}
		if change != nil {
			change(&s)
		}
		return s, nil
	})
	q.must(err)
}

func (q *ledQueue) write(r partition.RecordAppend) {
	q.t.Helper()
	r.Timestamp, r.Acks, r.Cond = -1, partition.AcksAll, partition.NoConditions
	pending, err := q.n.Broker.BeginRecord(q.t.Context(), "jobs", 0, r)
	q.must(err)
	_, err = pending.Wait(q.t.Context())
	q.must(err)
}

// writeBatch stores n records, whose values do not compress away, in one batch.
func (q *ledQueue) writeBatch(codec record.Codec, n int) {
	q.t.Helper()
	b := record.NewBuilder(codec)
	for i := range uint64(n) {
		b.Append(time.Now().UnixMilli(), nil, fmt.Appendf(nil, "%d %x", i, i*0x9e3779b97f4a7c15), nil)
	}
	batch := b.Build(nil)
	h, err := record.Validate(batch, record.Limits{})
	q.must(err)
	r := partition.BatchAppend{Batch: batch, Header: h, Acks: partition.AcksAll, Cond: partition.NoConditions}
	pending, err := q.n.Broker.BeginBatch(q.t.Context(), "jobs", 0, r)
	q.must(err)
	_, err = pending.Wait(q.t.Context())
	q.must(err)
}

func (q *ledQueue) receive(want ...int64) []queue.Delivery {
	q.t.Helper()
	list, err := q.leader().Acquire(q.t.Context(), q.id, queue.AcquireRequest{MaxRecords: 100, MaxBytes: 8 << 20})
	q.must(err)
	if !slices.EqualFunc(list, want, func(d queue.Delivery, offset int64) bool { return d.Offset == offset }) {
		q.t.Fatalf("received %+v, want the offsets %v", list, want)
	}
	return list
}

func (q *ledQueue) ack(o queue.Outcome, list ...queue.Delivery) error {
	q.t.Helper()
	var acks []queue.Ack
	for _, d := range list {
		acks = append(acks, queue.Ack{First: d.Offset, Last: d.Offset, Lease: d.Lease, Generation: d.Generation, Outcome: o})
	}
	pending, err := q.leader().Acknowledge(q.t.Context(), q.id, "", acks)
	q.must(err)
	results, err := pending.Wait(q.t.Context())
	q.must(err)
	return errors.Join(results...)
}

// expect waits until the partition is available, and compares its counts.
func (q *ledQueue) expect(want queue.Counts) (status queue.PartitionStatus) {
	q.t.Helper()
	wait.UntilState(q.t, "the partition is available", func() (bool, any) {
		var err error
		status, err = q.leader().Status(q.t.Context(), q.id)
		return err == nil, err
	})
	if want.Oldest = status.Oldest; status.Counts != want {
		q.t.Fatalf("status %+v, want %+v", status, want)
	}
	return status
}

func (q *ledQueue) letters() (list []record.Record) {
	q.t.Helper()
	topic, err := q.n.Broker.Topic("q.dead")
	q.must(err)
	for p := range topic.Partitions {
		res, err := q.n.Broker.Read(q.t.Context(), server.ReadRequest{Topic: "q.dead", Partition: p, MaxBytes: 8 << 20})
		q.must(err)
		list = append(list, q.decode(res.Batches)...)
	}
	return list
}

func (q *ledQueue) decode(batches []byte) (list []record.Record) {
	q.t.Helper()
	for len(batches) > 0 {
		var reader record.Reader
		h, err := reader.Reset(batches, 0)
		q.must(err)
		q.must(record.CheckCRC(batches[:h.Size()]))
		for r := (record.Record{}); reader.Next(&r); {
			partition.HideIdempotency(&h, &r)
			list = append(list, r.Clone())
		}
		batches = batches[h.Size():]
	}
	return list
}

func (q *ledQueue) trim(topic string) {
	q.t.Helper()
	t, err := q.n.Broker.Topic(topic)
	q.must(err)
	for p := range t.Partitions {
		_, err := q.n.Broker.Trim(q.t.Context(), topic, p, partition.NoOffset)
		q.must(err)
	}
}

func ledHeaders(r record.Record) (text string) {
	for _, h := range r.Headers {
		text += fmt.Sprintf("%s=%s ", h.Key, h.Value)
	}
	return text
}

func ledClock() (Option, func(time.Duration)) {
	var ahead atomic.Int64
	return WithClock(func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }), func(d time.Duration) { ahead.Add(int64(d)) }
}

func TestQueueLeaderDelaysAndExpiresWithoutWorkers(t *testing.T) {
	parallel(t)
	clock, advance := ledClock()
	q := newLedQueue(t, Start(t, clock), func(s *queue.Settings) { s.MaxDeliveries = 1 })
	inAnHour := strconv.FormatInt(time.Now().Add(time.Hour).UnixMilli(), 10)
	for _, at := range []string{" " + inAnHour + "\r\n", "tomorrow", "9223372036854775807"} {
		q.write(partition.RecordAppend{Headers: []record.HeaderKV{{Key: queue.DeliverAtHeader, Value: []byte(at)}}})
	}
	q.expect(queue.Counts{Waiting: 1, Delayed: 2})
	q.receive(1)
	var woken atomic.Bool
	cancel, err := q.leader().Watch(t.Context(), q.id, func() { woken.Store(true) })
	q.must(err)
	defer cancel()

	advance(time.Hour)
	wait.Until(t, "the watcher wakes, and the expired lock becomes a dead letter", func() bool {
		return woken.Load() && q.leader().Totals("q").DeadLettered == 1
	})
	q.receive(0)
	q.write(partition.RecordAppend{})
	q.trim("jobs")
	q.expect(queue.Counts{Dead: 1, Expired: 3})
}

func TestQueueLeaderRedrivesFromDeadLetters(t *testing.T) {
	parallel(t)
	q := newLedQueue(t, Start(t), nil)
	q.write(partition.RecordAppend{Key: []byte("k"), Value: []byte("v"), IdempotencyKey: "once", Headers: []record.HeaderKV{
		{Key: "a", Value: []byte("b")}, {Key: queue.DeliverAtHeader, Value: []byte("1")},
	}})
	q.must(q.n.Broker.DeleteTopic(t.Context(), "q.dead"))
	first := q.receive(0)
	q.must(q.ack(queue.Outcome{Action: queue.Reject, Reason: "bad"}, first...))
	want := "a=b chronik-dead-queue=q chronik-dead-topic=jobs chronik-dead-partition=0 chronik-dead-offset=0 " +
		"chronik-dead-deliveries=1 chronik-dead-reason=bad "
	if letters := q.letters(); len(letters) != 1 || ledHeaders(letters[0]) != want {
		t.Fatalf("dead letters %+v", letters)
	}
	if err := q.ack(queue.Outcome{Action: queue.Accept}, first...); !errors.Is(err, queue.ErrLockExpired) {
		t.Fatalf("accept of a dead record: %v", err)
	}
	redrive := func(want int64) {
		t.Helper()
		if n, err := q.leader().Redrive(t.Context(), q.id); n != want || err != nil {
			t.Fatalf("redrove %d records, want %d: %v", n, want, err)
		}
	}

	q.trim("jobs")
	redrive(1)
	q.n.Kill()
	q.n.Restart()
	q.expect(queue.Counts{Waiting: 1})
	d := q.receive(0)[0]
	if string(d.Key) != "k" || string(d.Value) != "v" || ledHeaders(d.Record) != "a=b " || d.Count != 1 || d.Redrives != 1 {
		t.Fatalf("redriven record %+v", d)
	}
	q.must(q.ack(queue.Outcome{Action: queue.Reject}, d))
	if letters := q.letters(); len(letters) != 2 {
		t.Fatalf("dead letters %+v", letters)
	}
	q.trim("q.dead")
	redrive(0)
	q.expect(queue.Counts{})
}

func TestQueueLeaderKeepsARecordWhoseLetterFails(t *testing.T) {
	parallel(t)
	clock, advance := ledClock()
	q := newLedQueue(t, Start(t, clock), nil)
	limit := func(size string) {
		_, err := q.n.Broker.AlterConfigs(t.Context(), "q.dead", map[string]*string{"max.message.bytes": &size})
		q.must(err)
	}
	limit("1000")
	q.write(partition.RecordAppend{Value: bytes.Repeat([]byte("x"), 1000)})
	q.write(partition.RecordAppend{})
	q.must(q.ack(queue.Outcome{Action: queue.Reject}, q.receive(0, 1)...))
	if s := q.expect(queue.Counts{Waiting: 1, Dead: 1}); s.Blocked != queue.BlockedByDeadLetter || s.LastFailure == "" {
		t.Fatalf("status %+v", s)
	}
	q.receive()
	limit("10000")
	advance(time.Second)
	wait.Until(t, "the letter is written", func() bool { return q.leader().Totals("q").DeadLettered == 2 })
	if s := q.expect(queue.Counts{Dead: 2}); s.Blocked != "" || len(q.letters()) != 2 {
		t.Fatalf("status %+v", s)
	}
}

func TestQueueLeaderSendsStoredBatchesUnlessMostlyUnwanted(t *testing.T) {
	parallel(t)
	q := newLedQueue(t, Start(t), nil)
	q.writeBatch(record.CodecZstd, 500)
	q.writeBatch(record.CodecNone, 500)
	stored, err := q.n.Broker.Read(t.Context(), server.ReadRequest{Topic: "jobs", MaxBytes: 1 << 20})
	q.must(err)
	r := queue.AcquireRequest{Member: "m", MaxRecords: 501, MaxBytes: 1 << 20, WholeBatches: true}
	got, err := q.leader().AcquireBatches(t.Context(), q.id, r)
	q.must(err)
	if !bytes.Equal(got.Data, stored.Batches) || !slices.Equal(got.Runs, []queue.Run{{First: 0, Last: 999, Count: 1}}) {
		t.Fatalf("%d of %d bytes, runs %+v", len(got.Data), len(stored.Batches), got.Runs)
	}
	release := queue.Outcome{Action: queue.Release}
	_, err = q.leader().Acknowledge(t.Context(), q.id, "m", []queue.Ack{
		{First: 7, Last: 8, Outcome: release}, {First: 700, Last: 700, Outcome: release},
	})
	q.must(err)
	got, err = q.leader().AcquireBatches(t.Context(), q.id, r)
	q.must(err)
	list := q.decode(got.Data)
	if len(list) != 3 || list[2].Offset != 700 || !bytes.HasPrefix(list[1].Value, []byte("8 ")) ||
		!slices.Equal(got.Runs, []queue.Run{{First: 7, Last: 8, Count: 2}, {First: 700, Last: 700, Count: 2}}) {
		t.Fatalf("records %+v, runs %+v", list, got.Runs)
	}
	q.leader().ReleaseMember(q.id, "m")
	q.expect(queue.Counts{Waiting: 1000})
}

func TestQueueLeaderSkipsCompactedRecords(t *testing.T) {
	parallel(t)
	q := newLedQueue(t, Start(t, WithConfig(func(c *config.Config) { c.RetentionCheckInterval = 50 * time.Millisecond })), nil)
	alter := func(name, value string) {
		_, err := q.n.Broker.AlterConfigs(t.Context(), "jobs", map[string]*string{name: &value})
		q.must(err)
	}
	alter("segment.bytes", "65536")
	alter("min.cleanable.dirty.ratio", "0")
	const records = 40
	for range records {
		q.write(partition.RecordAppend{Key: []byte("k"), Value: make([]byte, 4000)})
	}
	q.configure(func(s *queue.Settings) { s.MaxLocked = 2 })
	q.must(q.ack(queue.Outcome{Action: queue.Release}, q.receive(0, 1)...)) // these are stored, and the others are not
	alter("cleanup.policy", "compact")
	q.n.Restart() // moves the records from the journal to segments
	var first int64
	wait.Until(t, "the log is compacted", func() bool {
		res, err := q.n.Broker.Read(t.Context(), server.ReadRequest{Topic: "jobs", MaxBytes: 1 << 20})
		if err == nil {
			first = q.decode(res.Batches)[0].Offset
		}
		return first > 1
	})
	q.n.Restart() // drops the cached batches
	var list []queue.Delivery
	wait.UntilState(t, "the partition is available", func() (bool, any) {
		var err error
		list, err = q.leader().Acquire(t.Context(), q.id, queue.AcquireRequest{MaxRecords: 1})
		return err == nil, err
	})
	status, err := q.leader().Status(t.Context(), q.id)
	if err != nil || len(list) != 1 || list[0].Offset < first || status.Start != list[0].Offset || status.Expired != 0 {
		t.Fatalf("%d records, the log starts at %d, status %+v: %v", len(list), first, status, err)
	}
}

func TestQueueLeaderAppliesSettingsAndResets(t *testing.T) {
	parallel(t)
	q := newLedQueue(t, Start(t), func(s *queue.Settings) { s.Paused, s.MaxLocked = true, 1 })
	q.writeBatch(record.CodecNone, 3)
	q.receive()
	q.configure(func(s *queue.Settings) { s.Paused = false })
	held := q.receive(0)
	if s := q.expect(queue.Counts{Waiting: 2, Locked: 1}); s.Blocked != queue.BlockedByLocked {
		t.Fatalf("status %+v", s)
	}
	q.must(q.n.Node().Queues().Reset(t.Context(), "q", map[string]map[int32]int64{"jobs": {0: 0}}))
	if err := q.ack(queue.Outcome{Action: queue.Accept}, held...); !errors.Is(err, queue.ErrLockExpired) {
		t.Fatalf("accept from before the reset: %v", err)
	}
	q.receive(0)
}

func TestQueueLeaderThatIsCutOffStopsDelivering(t *testing.T) {
	parallel(t)
	network := new(Network)
	c := StartCluster(t, 3, WithNetwork(network))
	q := newLedQueue(t, c.Nodes[0], nil)
	leaderSeenBy := func(n *Node, not server.NodeID) (id server.NodeID) {
		wait.Until(t, "the partition has a leader", func() bool {
			l, _ := n.Broker.Leader("jobs", 0)
			id = l.Node
			return id != 0 && id != not
		})
		return id
	}
	oldID := leaderSeenBy(q.n, 0)
	q.n = c.Nodes[oldID-1]
	q.writeBatch(record.CodecNone, 3)
	q.expect(queue.Counts{Waiting: 3})
	held := q.receive(0, 1, 2)
	q.must(q.ack(queue.Outcome{Action: queue.Accept}, held[0]))
	q.must(q.ack(queue.Outcome{Action: queue.Return}, held[2]))
	old := q.leader()

	network.CutOff(q.n)
	q.n = c.Nodes[leaderSeenBy(c.Nodes[oldID%3], oldID)-1]
	wait.UntilState(t, "the new leader takes late accepts", func() (bool, any) {
		_, err := q.leader().Acknowledge(t.Context(), q.id, "", nil)
		return err == nil, err
	})
	q.must(q.ack(queue.Outcome{Action: queue.Accept}, held[0], held[2]))
	running := q.receive(1)
	renewal := []queue.Ack{{First: 1, Last: 1, Lease: running[0].Lease, Outcome: queue.Outcome{Action: queue.Renew}}}
	if _, err := old.Acknowledge(t.Context(), q.id, "", renewal); err == nil {
		t.Error("the replaced leader decided on a lease of its successor")
	}
	if list, err := old.Acquire(t.Context(), q.id, queue.AcquireRequest{MaxRecords: 3}); len(list) > 0 || err == nil {
		t.Fatalf("the replaced leader delivered %+v: %v", list, err)
	}
	network.Mend()
}
