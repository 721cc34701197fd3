package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/storage/plog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// registry is metadata without a group.
type registry struct {
	mu    sync.Mutex
	image *meta.Image
	index uint64
}

func (r *registry) Propose(_ context.Context, c meta.Command) (meta.Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index++
	q := meta.Request{TimeMs: 1, Seq: r.image.Seq(), ID: [16]byte{byte(r.index)}}
	res, _, _, err := r.image.Apply(r.index, meta.Encode(q, c))
	return res, err
}

func (r *registry) View(f func(*meta.Image)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.image)
}

func (*registry) Status() raft.Status      { return raft.Status{} }
func (*registry) Changed() <-chan struct{} { return nil }

func (r *registry) must(t *testing.T, c meta.Command) {
	t.Helper()
	if res, err := r.Propose(t.Context(), c); err != nil || res.Err() != nil {
		t.Fatalf("%T: %v", c, errors.Join(err, res.Err()))
	}
}

// island is an endpoint that reaches nobody.
type island struct{}

var errNoRoute = errors.New("no route")

func (island) Dial(context.Context, string, wire.Class, wire.Identity) (*wire.Conn, error) {
	return nil, errNoRoute
}
func (island) Handle(wire.Class, wire.Handler) {}

// blank is a follower's partition that is empty.
type blank struct{}

func (blank) Position() (replication.Position, bool) { return replication.Position{}, true }
func (blank) Follow(context.Context, int32, partition.FetchAnswer, []byte) error {
	return nil
}
func (blank) Diverged(context.Context, int32, partition.EpochEnd) error { return nil }
func (blank) Reset(context.Context, int32, int64) error                 { return nil }
func (blank) TakeState(context.Context, int32, []byte) error            { return nil }
func (blank) Watch(func()) (cancel func())                              { return func() {} }

// Nothing is left of a node that was removed from the cluster, however late the
// last partition leaves it; and it is found again when it comes back.
func TestRemovedNodesAreForgotten(t *testing.T) {
	md := &registry{image: meta.NewImage()}
	c := New(Options{
		Node: 1, Endpoint: island{}, Metadata: md, Epoch: func() uint64 { return 1 },
		Healthy: func() bool { return true }, Logger: slog.New(slog.DiscardHandler), Errors: forward.Errors{},
	})
	defer c.Close()
	join := &meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}, Peer: "p"}
	id := plog.ID{Topic: [16]byte{7}}
	has := func(what string, fetchers, callers int) {
		t.Helper()
		c.forget()
		if len(c.fetchers) != fetchers || len(c.callers) != callers {
			t.Fatalf("%s: %d fetchers and %d callers, want %d and %d",
				what, len(c.fetchers), len(c.callers), fetchers, callers)
		}
	}
	ask := func() {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := c.Leader(2).Visible(ctx, 1); !errors.Is(err, peer.ErrUnreachable) {
			t.Fatalf("asked a node that can't be reached: %v", err)
		}
	}
	md.must(t, join)
	c.Follow(id, 2, blank{})
	ask()
	has("a member", 1, 1)
	c.Unfollow(id)
	has("a member that leads nothing", 1, 1)
	c.Follow(id, 2, blank{})
	md.must(t, &meta.FenceBroker{ID: 2})
	md.must(t, &meta.RemoveBroker{ID: 2})
	has("removed, and still followed", 1, 0)
	c.Unfollow(id)
	has("removed", 0, 0)
	md.must(t, join)
	c.Follow(id, 2, blank{})
	ask()
	has("it is back", 1, 1)
}

// ledBy2 is metadata whose controller is node 2.
type ledBy2 struct{ *registry }

func (ledBy2) Status() raft.Status { return raft.Status{Leader: 2} }

// farIsland takes a heartbeat's period to find that it reaches nobody.
type farIsland struct{ island }

func (farIsland) Dial(context.Context, string, wire.Class, wire.Identity) (*wire.Conn, error) {
	time.Sleep(beatEvery)
	return nil, errNoRoute
}

// Behind Rest no heartbeat is on its way, and none is sent.
func TestRestWaitsForTheLastHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		md := &registry{image: meta.NewImage()}
		md.must(t, &meta.RegisterBroker{ID: 2, Incarnation: meta.ID{2}, Directory: meta.ID{2}, Peer: "p"})
		c := New(Options{Node: 1, Endpoint: farIsland{}, Metadata: ledBy2{md}, Logger: slog.New(slog.DiscardHandler)})
		defer c.Close()
		for _, want := range []time.Duration{beatEvery, 0} {
			from := time.Now()
			c.tell(t.Context(), controller.Heartbeat{Broker: 1, Epoch: 1, Healthy: true})
			if c.Rest(); time.Since(from) != want {
				t.Errorf("waited for %v, want %v", time.Since(from), want)
			}
		}
	})
}

// Heartbeats of older releases are shorter, those of newer ones longer.
func TestHeartbeatOnTheWire(t *testing.T) {
	h := controller.Heartbeat{Broker: 3, Epoch: 9, Healthy: true, Reads: 7, Full: true}
	measured := h
	measured.Speed = controller.Speed{
		Measured: true, Disk: controller.Latency{LowMs: 1, HighMs: 2}, Network: controller.Latency{LowMs: 3, HighMs: 4}, WriteRate: 5,
	}
	b := encodeBeat(measured)
	first, second := h, h
	first.Reads, first.Full, second.Full = 0, false, false
	for n, want := range map[int]controller.Heartbeat{13: first, 14: second, 15: h, 55: h, 56: measured, 57: measured} {
		if got, ok := decodeBeat(append(b, 1)[:n]); !ok || got != want {
			t.Errorf("%d bytes: %+v, %v, want %+v", n, got, ok, want)
		}
	}
	if _, ok := decodeBeat(b[:12]); ok {
		t.Error("a heartbeat that was cut off")
	}
}
