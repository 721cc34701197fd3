package controller

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// machine is the hardware of a node.
type machine struct {
	syncMs, linkMs, writeRate int64
	hung                      bool

	meter   Meter
	written int64
}

// fleet runs the meters and heartbeats of three nodes. Node 3 is the preferred leader of a partition.
type fleet struct {
	*world
	nodes [4]machine // by id
	reads byte
	part  meta.ID
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{world: newWorld(t, 3), reads: meta.CommandVersion()}
	f.part = f.topic(1, true, 3, 1, 2)
	f.core.Lead(f.now, f.img)
	return f
}

func (f *fleet) probe(p *Probe, takes int64) {
	if p.running && f.now >= p.began+takes {
		p.End(max(p.began+takes, f.now-250), true)
	}
	if f.now%500 == 0 {
		p.Begin(f.now)
	}
}

func (f *fleet) run(seconds int) {
	for range 4 * seconds {
		f.now += 250
		brokers := f.img.Brokers()
		for _, b := range brokers {
			n := &f.nodes[b.ID]
			if n.hung {
				continue
			}
			f.probe(&n.meter.Disk, n.syncMs)
			for _, peer := range brokers {
				if peer.ID != b.ID {
					f.probe(n.meter.Link(peer.ID), max(n.linkMs, f.nodes[peer.ID].linkMs))
				}
			}
			n.written += n.writeRate / 4
			f.core.Heard(f.now, Heartbeat{
				Broker: b.ID, Epoch: b.Epoch, Healthy: true, Reads: f.reads, Speed: n.meter.Sample(f.now, n.written, brokers),
			})
		}
		f.settle()
	}
}

func (f *fleet) expect(state meta.HealthState, failures int32) {
	f.t.Helper()
	if h := f.img.BrokerHealth(3); h.State != state || h.Failures != failures || (h.Reason == "") != (state == meta.Healthy) {
		f.t.Fatalf("node 3 is %+v, want %v after %d failures", h, state, failures)
	}
}

func (f *fleet) expectLeader(id meta.NodeID) {
	f.t.Helper()
	if p := f.partition(f.part); p.Leader != id {
		f.t.Fatalf("%+v, want leader %d", p, id)
	}
}

func (f *fleet) hang() {
	f.nodes[3].hung = true
	f.run(3)
	f.nodes[3].hung = false
	f.run(1)
}

func TestSlowNodeLosesLeadershipUntilItHasRecovered(t *testing.T) {
	for _, c := range []struct {
		syncMs, linkMs int64
		want           meta.HealthState
	}{{150, 0, meta.SlowDisk}, {500, 0, meta.SlowDisk}, {2000, 0, meta.SlowDisk}, {0, 250, meta.SlowNetwork}} {
		f := newFleet(t)
		f.run(5)
		n := &f.nodes[3]
		n.syncMs, n.linkMs = c.syncMs, c.linkMs
		f.run(4)
		f.expect(c.want, 1)
		f.expectLeader(1)
		if to := f.core.Successor(f.now, 3, []meta.NodeID{1, 2, 3}, f.img); to != 1 {
			t.Errorf("the slow controller's successor is %d", to)
		}
		f.core.Lead(f.now, f.img)
		f.run(60)
		f.expect(c.want, 1)
		n.syncMs, n.linkMs = 0, 0
		f.run(15)
		f.expect(meta.Probation, 1)
		f.expectLeader(1)
		f.run(7)
		f.expect(meta.Healthy, 1)
		f.expectLeader(3)
	}
}

func TestNodesThatAreNotSlow(t *testing.T) {
	for name, change := range map[string]func(*fleet){
		"all slow down and recover, a second apart": func(f *fleet) {
			for _, ms := range []int64{2000, 0} {
				f.run(10)
				for id := range f.nodes {
					f.nodes[id].syncMs = ms
					f.run(min(id, 1))
				}
			}
		},
		"a majority is slow": func(f *fleet) { f.nodes[2].syncMs, f.nodes[3].syncMs = 500, 500 },
		"somewhat slower":    func(f *fleet) { f.nodes[1].syncMs, f.nodes[3].syncMs = 50, 200 },
		"slower but fast":    func(f *fleet) { f.nodes[3].syncMs = 80 },
		"distant":            func(f *fleet) { f.nodes[3].linkMs = 300 },
		"busier":             func(f *fleet) { f.nodes[3].syncMs, f.nodes[3].writeRate, f.nodes[1].writeRate = 500, 90<<20, 60<<20 },
		"one long sync":      func(f *fleet) { f.nodes[3].syncMs = 9000; f.run(8); f.nodes[3].syncMs = 0 },
		"turned off":         func(f *fleet) { f.core.rules.ProbationMs, f.nodes[3].syncMs = 0, 500 },
		"during an upgrade":  func(f *fleet) { f.reads, f.nodes[3].syncMs = meta.HealthVersion-1, 500 },
	} {
		f := newFleet(t)
		change(f)
		f.run(20)
		for _, b := range f.img.Brokers() {
			if h := f.img.BrokerHealth(b.ID); h.Failures > 0 || f.core.Successor(f.now, b.ID, []meta.NodeID{1, 2, 3}, f.img) != 0 {
				t.Errorf("%s: node %d is avoided: %+v", name, b.ID, h)
			}
		}
	}
}

func TestSlowNodeLeadsIfNoOtherCan(t *testing.T) {
	f := newFleet(t)
	f.nodes[3].syncMs = 500
	f.run(6)
	f.nodes[1].hung = true
	f.run(30)
	f.expect(meta.SlowDisk, 1)
	f.expectLeader(2)
	f.apply(&meta.DrainBroker{ID: 2, Draining: true})
	f.run(2)
	f.expectLeader(3)
	f.apply(&meta.DrainBroker{ID: 2})
	f.run(2)
	f.expectLeader(2)

	f.core.rules.ProbationMs = 0
	f.run(2)
	f.expect(meta.Healthy, 0)
	f.expectLeader(3)
}

func TestSlowLinksDoNotRecoverWhenAPeerDies(t *testing.T) {
	f := newFleet(t)
	f.run(5)
	f.nodes[3].linkMs = 500
	f.run(5)
	f.nodes[1].hung = true
	f.run(30)
	f.expect(meta.SlowNetwork, 1)
}

func TestBrokenLinkIsNotFast(t *testing.T) {
	var m Meter
	m.Link(1).End(1, false)
	m.Link(2).End(maxDistanceMs+500, true)
	if got, _ := m.readLinks(1000, []meta.Broker{{ID: 1}, {ID: 2}}); got != 500 {
		t.Errorf("a delay of %d ms, want 500", got)
	}
}

func TestProbationGrowsAndDecays(t *testing.T) {
	f := newFleet(t)
	f.run(1)
	f.hang()
	f.expect(meta.Healthy, 1)
	for i, seconds := range []int{30, 60, 120, 240, 480, 960, 960} {
		failures := min(int32(i+2), maxFailures)
		f.core.Lead(f.now, f.img)
		f.hang()
		f.run(seconds - 2)
		f.expect(meta.Probation, failures)
		f.run(2)
		f.expect(meta.Healthy, failures)
	}
	f.run(600)
	f.expect(meta.Healthy, maxFailures-1)
}

func TestPlannedRestartsAreNotFailures(t *testing.T) {
	f := newFleet(t)
	for range 3 {
		f.run(1)
		f.apply(&meta.FenceBroker{ID: 3})
		f.hang()
		f.register(3)
	}
	f.expect(meta.Healthy, 0)
}

func TestRestartOnProbationEndsOnlyTheEviction(t *testing.T) {
	f := newFleet(t)
	f.run(1)
	f.hang()
	f.hang()
	before, _ := f.img.Evictions()
	f.register(3)
	f.run(1)
	f.expect(meta.Probation, 2)
	if after, _ := f.img.Evictions(); len(before) != 1 || len(after) != 0 {
		t.Errorf("evicted: %v before the restart, and %v after it", before, after)
	}
	f.apply(&meta.DeleteTopic{ID: f.part})
	f.apply(&meta.FenceBroker{ID: 3})
	f.apply(&meta.RemoveBroker{ID: 3})
	f.expect(meta.Healthy, 0)
}

func TestFencingIsNotRepeatedWhileASlowVoterSyncs(t *testing.T) {
	f, fence := newFleet(t), &meta.FenceBroker{ID: 2}
	f.run(5)
	if got := timeoutOf(f.img, fence); got != proposeTimeout {
		t.Errorf("timeout %v on healthy disks", got)
	}
	f.nodes[3].syncMs = 2000
	f.run(10)
	if got, twoRounds := timeoutOf(f.img, fence), 20*time.Second; got < twoRounds {
		t.Errorf("timeout %v, but the slow voter may need %v", got, twoRounds)
	}
}

func TestSlowDiskStateEndsWhenTheDiskRecovers(t *testing.T) {
	for linkMs, want := range map[int64]meta.HealthState{0: meta.Healthy, 450: meta.SlowNetwork} {
		f := newFleet(t)
		f.nodes[3].syncMs = 2000
		f.run(15)
		f.expect(meta.SlowDisk, 1)
		f.nodes[3].linkMs = linkMs
		f.run(10)
		f.nodes[3].syncMs = 0
		f.run(30)
		if h := f.img.BrokerHealth(3); h.State != want {
			t.Errorf("with round trips of %d ms, node 3 is %+v, want %v", linkMs, h, want)
		}
	}
}

func TestControllerWithAHungDiskHandsOver(t *testing.T) {
	for name, tc := range map[string]struct {
		hung        []meta.NodeID
		otherSyncMs int64
		want        meta.NodeID
	}{
		"its own disk":         {hung: []meta.NodeID{3}, want: 1},
		"another disk too":     {hung: []meta.NodeID{1, 3}, want: 2},
		"all disks":            {hung: []meta.NodeID{1, 2, 3}},
		"the others are slow":  {hung: []meta.NodeID{3}, otherSyncMs: 500},
		"only another's hangs": {hung: []meta.NodeID{1}},
	} {
		f := newFleet(t)
		f.nodes[1].syncMs, f.nodes[2].syncMs = tc.otherSyncMs, tc.otherSyncMs
		f.run(5)
		for _, id := range tc.hung {
			b, _ := f.img.Broker(id)
			f.core.Heard(f.now, Heartbeat{Broker: id, Epoch: b.Epoch, Reads: f.reads})
		}
		if to := f.core.Successor(f.now, 3, []meta.NodeID{1, 2, 3}, f.img); to != tc.want {
			t.Errorf("%s: the successor is %d, want %d", name, to, tc.want)
		}
	}
}
