package replica

import (
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
)

// keyedAt stores a record with an idempotency key, and waits until it is synced on this node.
func (n *compactedNode) keyedAt(i int) partition.Appended {
	n.t.Helper()
	a := keyed(i)
	a.Key, a.Acks = []byte{byte(i)}, partition.AcksLeader
	p, err := n.r.BeginRecord(a)
	n.must(err)
	res, err := p.Wait(n.t.Context())
	n.must(err)
	return res
}

// fetchFrom runs rounds of replication, and waits for the sync after each.
func (n *compactedNode) fetchFrom(leader *compactedNode, rounds int) {
	for range rounds {
		exchange(n.t, leader.r, &n.m)
		n.committed(n.r.Synced(n.log.EndOffset()-1), nil)
	}
}

func (n *compactedNode) followInSync(epoch, leader int32) {
	n.r.Apply(partition.Leadership{Leader: leader, LeaderEpoch: epoch, PartitionEpoch: epoch, Replicas: []int32{1, 2, 3}, ISR: []int32{n.m.id, leader}})
	n.m.stated = 0
}

// A leader that has trimmed nothing sends no snapshot, although it has state.
func TestEmptyFollowerKeepsItsStateUnderAnUntrimmedLeader(t *testing.T) {
	a, b, c := openCompacted(t, 1), openCompacted(t, 2), openCompacted(t, 3)
	a.lead(1, b, c)
	for i := range 4 {
		a.keyedAt(i)
	}
	c.fetchFrom(a, 6)
	a.must(a.r.trim(t.Context(), 4))
	b.fetchFrom(a, 3)
	b.restart()
	c.r.BecomeLeader(2, 2, []int32{1, 2, 3}, []int32{2, 3})
	b.followInSync(2, 3)
	b.fetchFrom(c, 3)
	if b.lead(3); !b.keyedAt(0).Duplicate {
		t.Error("a retry was stored again")
	}
}

// A new leader whose log starts at the follower's end cannot compare their epochs. The follower is in sync, so it
// may be elected after any step of its repair.
func TestEmptiedFollowerKeepsItsState(t *testing.T) {
	for _, uncommitted := range []bool{false, true} {
		for rounds := range 5 {
			t.Run(fmt.Sprint(uncommitted, rounds), func(t *testing.T) {
				a, b := openCompacted(t, 1), openCompacted(t, 2)
				a.lead(1, b)
				for i := range 4 {
					a.keyedAt(i)
				}
				a.must(a.r.trim(t.Context(), 4))
				b.fetchFrom(a, 3)
				a.r.BecomeLeader(1, 2, []int32{1, 2, 3}, []int32{1, 2})
				if uncommitted {
					a.keyedAt(9)
				}
				b.lead(3)
				a.followInSync(3, 2)
				a.fetchFrom(b, rounds)
				a.restart()
				if a.lead(4); !a.keyedAt(0).Duplicate {
					t.Error("a retry was stored again")
				}
			})
		}
	}
}

// A follower with an older disk has other records below the leader's start.
func TestEmptiedFollowerAdoptsTheLeadersState(t *testing.T) {
	for _, leaderHasState := range []bool{false, true} {
		for _, inSync := range []bool{false, true} {
			t.Run(fmt.Sprint(leaderHasState, inSync), func(t *testing.T) {
				leader, stale := openCompacted(t, 1), openCompacted(t, 2)
				stale.lead(1)
				stale.keyedAt(100)
				if leader.lead(2, stale); leaderHasState {
					leader.keyedAt(200)
				} else {
					leader.put("k", []byte("v"))
				}
				leader.must(leader.r.trim(t.Context(), 1))
				if inSync {
					stale.followInSync(2, 1)
				}
				if stale.fetchFrom(leader, 1); stale.r.st.HasDerived() != inSync {
					t.Errorf("the state is kept: %t", !inSync)
				}
				stale.fetchFrom(leader, 3)
				stale.lead(3)
				if lost, kept := stale.keyedAt(100), stale.keyedAt(200); lost.Duplicate || kept.Duplicate != leaderHasState {
					t.Errorf("the discarded record: %+v; the leader's: %+v", lost, kept)
				}
			})
		}
	}
}
