package raft

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/long"
)

//test:norace
//test:long
func TestCommandsWithoutEventsNeverExpire(t *testing.T) {
	long.Only(t)
	inVirtualTime(t, func(t *testing.T) {
		n := openSole(t, soleOptions(t, t.TempDir()))
		const writers = 512
		var wg sync.WaitGroup
		for range writers {
			wg.Go(func() {
				for range meta.DedupWindow / writers {
					if _, err := n.Propose(t.Context(), &meta.AllocateProducerIDs{Count: 1}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		propose(t, n, register(1))
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestStallIsReported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, disks := newTestCluster(t, 1, 2, 3), map[NodeID]*smallDisk{}
		c.tune = func(o *Options) {
			disks[o.NodeID] = &smallDisk{FS: vfs.OS()}
			disks[o.NodeID].free.Store(1 << 30)
			o.FS, o.MinFree = disks[o.NodeID], DefaultMinFree
		}
		c.static(1, 2, 3)
		id := c.leader()
		n := c.nodes[id]
		expect := func(when string, stalled bool) {
			t.Helper()
			time.Sleep(3 * time.Second)
			if d := n.StalledFor(); stalled && d < 3*time.Second || !stalled && d > testTick {
				t.Errorf("%s: stalled for %v", when, d)
			}
		}
		setFollowersFree := func(free int64) {
			disks[id%3+1].free.Store(free)
			disks[(id+1)%3+1].free.Store(free)
		}
		setFollowersFree(2*DefaultMinFree - 1)
		expect("idle", false)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := n.Propose(ctx, register(1)); !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		expect("the followers store no entries", true)
		setFollowersFree(1 << 30)
		expect("they have space again", false)
		resume := hang(n)
		expect("the event loop hangs", true)
		resume()
		expect("it has resumed", false)
	})
}

func TestFailingCommandsAreAStall(t *testing.T) {
	var p progress
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	expect := func(second int64, want time.Duration) {
		t.Helper()
		if got := p.stalledFor(at(second)); got != want {
			t.Errorf("at %d: stalled for %v, want %v", second, got, want)
		}
	}
	p.noteFailure(at(0))
	expect(29, 0)
	p.noteFailure(at(30))
	expect(90, 30*time.Second)
	expect(91, 0)
	p.noteFailure(at(100))
	p.noteFailure(at(101))
	expect(101, time.Second)
	p.clearFailures()
	p.noteFailure(at(102))
	expect(102, 0)
}
