package cluster

import (
	"encoding/binary"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
)

// appliedUpTo is metadata with a fixed status.
type appliedUpTo struct {
	*registry
	voters  []meta.NodeID
	applied uint64
}

func (m appliedUpTo) Status() raft.Status { return raft.Status{Applied: m.applied, Voters: m.voters} }

func newNodeOne(t *testing.T, voters ...meta.NodeID) (*Cluster, *registry) {
	md := &registry{image: meta.NewImage()}
	md.must(t, &meta.RegisterBroker{ID: 1, Incarnation: meta.ID{1}, Directory: meta.ID{1}, Peer: "p"})
	c := New(Options{
		Node: 1, Endpoint: silentEndpoint{}, Metadata: appliedUpTo{md, voters, 10}, Logger: slog.New(slog.DiscardHandler),
		Healthy: func() bool { return true },
	})
	t.Cleanup(c.Close)
	return c, md
}

func TestLeaseEndsBeforeTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newNodeOne(t, 1, 2, 3)
		want := func(when string, leased bool) {
			t.Helper()
			if c.Leased() != leased {
				t.Errorf("%s: leased is %t", when, !leased)
			}
		}
		want("before any heartbeat", false)
		c.noteAccepted(11, time.Now())
		want("the controller's metadata is missing", false)
		c.noteAccepted(10, time.Now())
		time.Sleep(999 * time.Millisecond)
		want("within a second", true)
		time.Sleep(time.Millisecond)
		want("after a second", false)

		sent := time.Now()
		time.Sleep(time.Minute)
		c.noteAccepted(10, sent)
		want("the response has waited for a paused process", false)
		c.resumed.Store(new(time.Now()))
		c.noteAccepted(10, time.Now())
		want("a controller has read its voters' old responses", false)
		time.Sleep(beatEvery)
		c.noteAccepted(10, time.Now())
		want("the next heartbeat", true)
	})
}

func TestExclusion(t *testing.T) {
	type result struct{ fenced, excluded bool }
	three, isolated := []meta.NodeID{1, 2, 3}, 3*time.Second
	for name, tc := range map[string]struct {
		voters, reached        []meta.NodeID
		heardAgo               time.Duration
		fencedAt               uint64 // as a peer reports
		knowsFencing, diskHung bool
		first, second          result // of two checks
	}{
		"connected":                     {voters: three, reached: []meta.NodeID{2, 3}},
		"only heartbeats pass":          {voters: three},
		"a controller is being elected": {voters: three, reached: []meta.NodeID{2}, heardAgo: isolated},
		"cut off":                       {voters: three, heardAgo: isolated, first: result{false, true}, second: result{false, true}},
		"a minority of five": {
			voters: []meta.NodeID{1, 2, 3, 4, 5}, reached: []meta.NodeID{2}, heardAgo: isolated, first: result{false, true}, second: result{false, true},
		},
		"a learner without its voter":  {voters: []meta.NodeID{2}, heardAgo: isolated, first: result{false, true}, second: result{false, true}},
		"the only voter":               {voters: []meta.NodeID{1}, heardAgo: isolated},
		"an old report":                {voters: three, reached: []meta.NodeID{2}, fencedAt: 10},
		"a report that is not applied": {voters: three, reached: []meta.NodeID{2}, fencedAt: 11, second: result{true, true}},
		"the same with a hung disk": {
			voters: three, reached: []meta.NodeID{2}, fencedAt: 11, diskHung: true, first: result{true, true}, second: result{true, true},
		},
		"a node that shuts down": {voters: three, reached: []meta.NodeID{2}, fencedAt: 11, knowsFencing: true},
	} {
		c, md := newNodeOne(t, tc.voters...)
		c.exclusion.applied, c.exclusion.idle = 10, idleChecks
		c.o.Healthy = func() bool { return !tc.diskHung }
		c.heard.Store(new(time.Now().Add(-tc.heardAgo)))
		c.noteFenced(append(binary.BigEndian.AppendUint64(nil, tc.fencedAt), 1))
		c.noteFenced(binary.BigEndian.AppendUint64(nil, 99)) // from an earlier release
		if tc.knowsFencing {
			md.must(t, &meta.FenceBroker{ID: 1})
		}
		reached := map[int32]reach{}
		for id := range int32(6) {
			reached[id] = reach{caller: c.caller(id, wire.ClassForward), quiet: unreachableChecks}
		}
		for _, id := range tc.reached {
			reached[id] = reach{}
		}
		for i, want := range []result{tc.first, tc.second} {
			c.exclusion.verdict.Store(c.findExclusion(reached))
			if got := (result{c.KnownFenced(), c.Excluded()}); got != want {
				t.Errorf("%s, check %d: %+v", name, i+1, got)
			}
		}
		c.o.Metadata = appliedUpTo{md, tc.voters, 11}
		if c.Excluded() || c.findExclusion(reached) != nil {
			t.Errorf("%s: still excluded after new metadata", name)
		}
	}
}
