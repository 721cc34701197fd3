package statelog

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// testCluster has two nodes and a topic of one partition, which node 2 leads at first.
type testCluster struct {
	stores map[server.NodeID]*Store

	mu        sync.Mutex
	info      server.PartitionInfo
	batches   [][]byte
	committed int  // batches
	holding   bool // appends are not committed
	pending   []func(partition.Appended, error)
	sent      [][]byte // requests between the nodes
	obsolete  []Key
}

func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{stores: map[server.NodeID]*Store{}, info: server.PartitionInfo{Leader: 2}}
	for _, id := range []server.NodeID{1, 2} {
		c.stores[id] = New(Options{
			Cluster: c, Logs: c, Node: id, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Peers: c, Obsolete: c.isObsolete,
		})
		t.Cleanup(c.stores[id].Close)
	}
	return c
}

func (c *testCluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *testCluster) isObsolete(_ context.Context, keys []Key) ([]Key, error) {
	c.locked(func() { keys = slices.DeleteFunc(keys, func(k Key) bool { return !slices.Contains(c.obsolete, k) }) })
	return keys, nil
}

func (c *testCluster) Send(ctx context.Context, node server.NodeID, request []byte) ([]byte, error) {
	c.locked(func() { c.sent = append(c.sent, request) })
	return c.stores[node].Serve(ctx, request)
}

func (c *testCluster) lastSent() (request []byte) {
	c.locked(func() { request = c.sent[len(c.sent)-1] })
	return request
}

func (c *testCluster) AwaitLeader(ctx context.Context) bool {
	time.Sleep(100 * time.Millisecond)
	return ctx.Err() == nil
}

func (c *testCluster) EnsureInternalTopic(_ context.Context, spec server.TopicSpec) (server.Topic, error) {
	return c.Topic(spec.Name)
}

func (c *testCluster) Topic(name string) (server.Topic, error) {
	return server.Topic{Name: name, Partitions: 1}, nil
}

func (c *testCluster) PartitionState(string, int32) (info server.PartitionInfo, err error) {
	c.locked(func() { info = c.info })
	return info, nil
}

func (c *testCluster) end() int64 {
	if len(c.batches) == 0 {
		return 0
	}
	h, _ := record.ParseHeader(c.batches[len(c.batches)-1])
	return h.NextOffset()
}

func (c *testCluster) BeginBatch(_ context.Context, _ string, _ int32, r partition.BatchAppend) (*replica.Pending, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Pin != partition.PinTo(c.info.LeaderEpoch) {
		return nil, server.ErrNotLeader
	}
	record.Place(r.Batch, c.end(), c.info.LeaderEpoch)
	c.batches = append(c.batches, r.Batch)
	p, resolve := replica.NewRelayed()
	if c.pending = append(c.pending, resolve); !c.holding {
		c.settle(nil)
	}
	return p, nil
}

// settle commits the log, and completes the pending appends with err.
func (c *testCluster) settle(err error) {
	for _, resolve := range c.pending {
		resolve(partition.Appended{}, err)
	}
	c.pending, c.committed, c.holding = nil, len(c.batches), false
}

func (c *testCluster) Read(context.Context, server.ReadRequest) (r server.ReadResult, err error) {
	c.locked(func() { r.Batches = slices.Concat(c.batches...) })
	return r, nil
}

func (c *testCluster) Offsets(string, int32) (o partition.Offsets, err error) {
	c.locked(func() { o = partition.Offsets{HighWatermark: c.end(), LogEnd: c.end()} })
	return o, nil
}

func (c *testCluster) Subscribe(string, int32, chan<- struct{}) (func(), error) {
	return func() {}, nil
}

// failover elects a leader in the next epoch, which has the uncommitted batches only if keep is set.
func (c *testCluster) failover(leader server.NodeID, keep bool) {
	c.locked(func() {
		if !keep {
			c.batches = c.batches[:c.committed]
		}
		c.info = server.PartitionInfo{Leader: leader, LeaderEpoch: c.info.LeaderEpoch + 1}
		c.settle(partition.ErrOutcomeUnknown)
	})
}

// compact keeps the last record of each key unless it is a tombstone, and returns how many remain.
func (c *testCluster) compact(t *testing.T) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	var records []record.Record
	for _, batch := range c.batches {
		var reader record.Reader
		if _, err := reader.Reset(batch, 0); err != nil {
			t.Fatal(err)
		}
		for rec := (record.Record{}); reader.Next(&rec); {
			records = slices.DeleteFunc(records, func(r record.Record) bool { return string(r.Key) == string(rec.Key) })
			if rec.Value != nil {
				records = append(records, rec)
			}
		}
	}
	b := record.NewBuilder(record.CodecNone)
	b.Reset(0, 0)
	for _, rec := range records {
		b.AppendAt(rec.Offset, rec.Timestamp, rec.Key, rec.Value, nil)
	}
	c.batches, c.committed = [][]byte{b.Build(nil)}, 1
	return len(records)
}
