package server

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// soleMeta is the metadata of a cluster of one, without a log under it.
type soleMeta struct {
	mu      sync.RWMutex
	image   *meta.Image
	index   uint64
	applied func(uint64, []meta.Event)
	now     func() time.Time

	voters     []NodeID
	removed    []NodeID // by RemoveNode
	controller NodeID   // by TransferController
	refuse     error    // of both
}

func (m *soleMeta) Propose(_ context.Context, c meta.Command) (meta.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.index++
	r := meta.Request{TimeMs: m.now().UnixMilli(), Seq: m.image.Seq()}
	_, _ = rand.Read(r.ID[:])
	res, _, events, err := m.image.Apply(m.index, meta.Encode(r, c))
	m.applied(m.index, events)
	return res, err
}

// Await has nothing to wait for: Propose applies.
func (*soleMeta) Await(context.Context, uint64) error { return nil }

func (m *soleMeta) View(f func(*meta.Image)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.image)
}

func (m *soleMeta) Status() raft.Status {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return raft.Status{Term: 1, Commit: m.index, Applied: m.index, LastIndex: m.index, Leader: 1, Voters: m.voters}
}

// setVoters takes the lock because the broker's goroutines call Status.
func (m *soleMeta) setVoters(voters ...NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.voters = voters
}

// setRefusal takes the lock because the broker's goroutines call Quorum.
func (m *soleMeta) setRefusal(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refuse = err
}

func (m *soleMeta) Quorum(context.Context) (raft.Quorum, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	self := raft.QuorumMember{Node: 1, Voter: true, Match: m.index, Active: true}
	return raft.Quorum{Controller: 1, Term: 1, Commit: m.index, Members: []raft.QuorumMember{self}}, m.refuse
}

func (m *soleMeta) RemoveNode(_ context.Context, node NodeID) error {
	m.removed = append(m.removed, node)
	return m.refuse
}

func (m *soleMeta) TransferController(_ context.Context, node NodeID) error {
	m.controller = node
	return m.refuse
}

func (m *soleMeta) Ready() <-chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}

// newBroker starts a broker of a cluster of one over a memory disk.
func newBroker(t testing.TB, change func(*Options)) *Broker {
	t.Helper()
	return startBroker(t, change, nil, func(m *soleMeta) Metadata { return m })
}

// startBroker is newBroker with peers, unless they are nil, and with metadata that the test wraps.
func startBroker(t testing.TB, change func(*Options), peers Peers, wrap func(*soleMeta) Metadata) *Broker {
	t.Helper()
	o := Options{
		Node: 1, Incarnation: [16]byte{1}, Directory: [16]byte{2}, HTTP: "127.0.0.1:1",
		Now: time.Now, Logger: slog.New(slog.DiscardHandler), Metrics: telemetry.NewMetrics(telemetry.NewRegistry("test")),
		AutoCreate: true, Partitions: 1, MaxPartitions: 100_000, MaxBatchRecords: 10_000, MaxDecompressed: 1 << 20,
	}
	if change != nil {
		change(&o)
	}
	store, err := plog.Open(t.Context(), plog.Options{
		FS: vfs.NewMem(), Dir: "logs", JournalFileBytes: 1 << 20, MaintenanceInterval: -1, ReserveBytes: -1,
		Fatal: func(err error) { t.Errorf("store: %v", err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	b := New(o)
	b.Join(peers)
	if err := b.Start(t.Context(), wrap(&soleMeta{image: meta.NewImage(), applied: b.Applied, now: o.Now}), store); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := errors.Join(b.Close(ctx), store.Close(ctx)); err != nil {
			t.Error(err)
		}
	})
	return b
}

func mustCreate(t testing.TB, b *Broker, spec TopicSpec) Topic {
	t.Helper()
	topic, err := b.CreateTopic(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	return topic
}

func appendOne(t testing.TB, b *Broker, topic string, p int32, r partition.RecordAppend) (partition.Appended, error) {
	t.Helper()
	pending, err := b.BeginRecord(t.Context(), topic, p, r)
	if err != nil {
		return partition.Appended{}, err
	}
	return pending.Wait(t.Context())
}

func plain(value string) partition.RecordAppend {
	return partition.RecordAppend{
		Value: []byte(value), Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
	}
}

func TestAttachedBrokerRespondsToPeersBeforeItStarts(t *testing.T) {
	started := newBroker(t, nil)
	b := New(started.o)
	defer b.cancel()
	local := b.Attach(&soleMeta{image: meta.NewImage(), applied: b.Applied, now: time.Now}, started.store)
	if got, want := local.Load().Free, started.Local().Load().Free; got != want || got == 0 {
		t.Errorf("%d bytes are free, want %d", got, want)
	}
	if use := local.DiskUse(); use.LogBytes != 0 {
		t.Errorf("the disk use is %+v", use)
	}
	if moving := local.Moving(t.Context(), 1); moving != 0 {
		t.Errorf("%d bytes are moving", moving)
	}
}
