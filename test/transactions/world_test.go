package transactions_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is a node with a topic "t" of three partitions, whose coordinator is
// replaced at will: the next one has only the log.
type world struct {
	testing.TB
	ctx    context.Context
	n      *servertest.Node
	c      *transactions.Coordinator
	f      *transactions.Front
	marks  *gate
	passed atomic.Int64 // by the steady clock
	// behind is how far the wall clock is behind when nothing has passed; 0: it stands
	// when time passes. The log takes no times that are to come.
	behind time.Duration
	// epoch is the node's; the process of one that is lost is gone.
	epoch, lost atomic.Uint64
	// mixed is set while some node can't read owners.
	mixed atomic.Bool
	// absent is Options.Absent of the next coordinator.
	absent func(context.Context, string, int32) bool
	// logs, if set, is Options.Logs of the next coordinator.
	logs shard.Logs
	// appender is Options.Appender of the next coordinator.
	appender transactions.Appender
}

func newWorld(t testing.TB, opts ...servertest.Option) *world {
	w := &world{TB: t, n: servertest.Start(t, append(opts, servertest.Unchecked())...)}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	w.ctx = ctx
	if _, err := w.n.Broker.CreateTopic(ctx, server.TopicSpec{Name: "t", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	w.reopen()
	return w
}

// gate lets markers through, or not.
type gate struct {
	transactions.Marks
	mu    sync.Mutex
	shut  bool
	shutP map[int32]bool // some partitions only
	sent  []record.Marker
}

var errShut = errors.New("the partition takes no markers")

func (g *gate) Mark(ctx context.Context, topic string, p int32, m record.Marker) (*replica.Pending, error) {
	g.mu.Lock()
	g.sent = append(g.sent, m)
	shut := g.shut || g.shutP[p]
	g.mu.Unlock()
	if shut {
		return nil, errShut
	}
	return g.Marks.Mark(ctx, topic, p, m)
}

func (g *gate) count() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.sent)
}

func (g *gate) setPartitions(shut ...int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shutP = map[int32]bool{}
	for _, p := range shut {
		g.shutP[p] = true
	}
}

func (g *gate) set(shut bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut = shut
}

// open makes another coordinator, which may work beside the present one.
func (w *world) open(marks transactions.Marks) *transactions.Coordinator {
	began, behind := time.Now(), w.behind
	c := transactions.New(transactions.Options{
		Owners: func() bool { return !w.mixed.Load() }, Absent: w.absent, Appender: w.appender,
		Topics: w.n.Broker, Logs: cmp.Or[shard.Logs](w.logs, w.n.Broker.LedLogs()), Marks: marks, Node: 1, Partitions: 2, MaxRequests: 16,
		Epoch: w.epoch.Load, Gone: func(epoch uint64) bool { return epoch == w.lost.Load() },
		Now: func() time.Time {
			if behind == 0 {
				return time.Now()
			}
			return time.Now().Add(time.Duration(w.passed.Load()) - behind)
		},
		Monotonic: func() time.Duration { return time.Since(began) + time.Duration(w.passed.Load()) },
	})
	w.Cleanup(c.Close)
	return c
}

// reopen replaces the coordinator.
func (w *world) reopen() {
	w.Helper()
	w.n.CloseTransactionCoordinator()
	if w.c != nil {
		w.c.Close()
	}
	w.marks = &gate{Marks: w.n.Broker.LedLogs()}
	w.c = w.open(w.marks)
	w.front()
	if _, err := w.c.Find(w.ctx, "id"); err != nil {
		w.Fatal(err)
	}
}

// front has the broker ask the present coordinator.
func (w *world) front() {
	w.f = transactions.NewFront(w.c, w.n.Broker)
	w.n.Broker.Coordinate(w.f)
}

func (w *world) init(id string, p txn.Producer) txn.Producer {
	w.Helper()
	p, err := w.c.InitProducer(w.ctx, id, txn.Init{Producer: p, Timeout: 10 * time.Second})
	if err != nil {
		w.Fatal(err)
	}
	return p
}

// send writes a record of a transaction to a partition, as a v2 client does.
func (w *world) send(id string, who txn.Producer, p int32, value string) error {
	return write(w.ctx, w.n, &partition.Transaction{ID: id, Fresh: true}, who, p, value)
}

// write writes a record of a transaction from any node to any partition.
func write(ctx context.Context, n *servertest.Node, in *partition.Transaction, who txn.Producer, p int32, value string) error {
	b := record.NewBuilder(record.CodecNone)
	b.SetTransactional()
	b.SetProducer(who.ID, who.Epoch, 0)
	b.Append(time.Now().UnixMilli(), nil, []byte(value), nil)
	batch := b.Build(nil)
	h, err := record.ParseHeader(batch)
	if err != nil {
		return err
	}
	pending, err := n.Broker.BeginBatch(ctx, "t", p, partition.BatchAppend{
		Batch: batch, Header: h, Acks: partition.AcksAll, Cond: partition.NoConditions, Transaction: in,
	})
	if err == nil {
		_, err = pending.Wait(ctx)
	}
	return err
}

// spread writes a record to each partition.
func (w *world) spread(id string, who txn.Producer, value string) {
	w.Helper()
	for p := range int32(3) {
		if err := w.send(id, who, p, value); err != nil {
			w.Fatalf("%s/%d: %v", id, p, err)
		}
	}
}

func (w *world) end(id string, who txn.Producer, commit bool) (txn.Producer, error) {
	return w.c.End(w.ctx, id, txn.End{Producer: who, Commit: commit, V2: true})
}

// mustEnd is end that must succeed.
func (w *world) mustEnd(id string, who txn.Producer, commit bool) txn.Producer {
	w.Helper()
	next, err := w.end(id, who, commit)
	if err != nil {
		w.Fatal(err)
	}
	return next
}

// begin begins a request that must be new.
func (w *world) begin(r transactions.Request) transactions.Begun {
	w.Helper()
	b, err := w.f.Begin(w.ctx, r)
	if err != nil || b.Committed {
		w.Fatalf("begin %s: %+v, %v", r.ID, b, err)
	}
	return b
}

// reads waits until a reader of committed records who goes through every partition
// has read these, and nothing is left that is undecided.
func (w *world) reads(want ...string) {
	w.Helper()
	slices.Sort(want)
	var got []string
	for {
		var open bool
		got, open = w.committed()
		if !open && slices.Equal(got, want) {
			return
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-w.ctx.Done():
			w.Fatalf("readers have %v, undecided %v; want %v", got, open, want)
		}
	}
}

func (w *world) committed() (values []string, open bool) {
	w.Helper()
	for p := range int32(3) {
		o, err := w.n.Broker.Offsets(w.ctx, "t", p)
		if err != nil {
			w.Fatal(err)
		}
		open = open || o.LastStable < o.HighWatermark
		for at := o.LogStart; at < o.LastStable; {
			res, err := w.n.Broker.Read(w.ctx, server.ReadRequest{
				Topic: "t", Partition: p, Offset: at, MaxBytes: 1 << 20, Isolation: partition.ReadCommitted,
			})
			if err != nil {
				w.Fatal(err)
			}
			next := w.values(res.Batches, func(v string) { values = append(values, fmt.Sprintf("%s/%d", v, p)) })
			if at = max(next, at+1); next == 0 {
				break
			}
		}
	}
	slices.Sort(values)
	return values, open
}

func (w *world) values(batches []byte, see func(string)) (next int64) {
	w.Helper()
	for len(batches) > 0 {
		one, rest, err := record.Split(batches)
		if err != nil {
			w.Fatal(err)
		}
		var r record.Reader
		h, err := r.Reset(one, 0)
		if err != nil {
			w.Fatal(err)
		}
		for rec := (record.Record{}); !h.Control() && r.Next(&rec); {
			see(string(rec.Value))
		}
		next, batches = h.NextOffset(), rest
	}
	return next
}

// everywhere is a value in each partition.
func everywhere(values ...string) (list []string) {
	for _, v := range values {
		for p := range 3 {
			list = append(list, fmt.Sprintf("%s/%d", v, p))
		}
	}
	return list
}

// refused requires an error.
func (w *world) refused(err, want error) {
	w.Helper()
	if !errors.Is(err, want) {
		w.Fatalf("%v, want %v", err, want)
	}
}

func (w *world) state(id string) string {
	w.Helper()
	d, err := w.f.Describe(w.ctx, id)
	if err != nil {
		w.Fatal(err)
	}
	return strings.TrimSpace(fmt.Sprint(d.State, " ", len(d.Partitions)))
}
