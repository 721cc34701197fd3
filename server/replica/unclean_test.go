package replica

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

func openNode(t *testing.T, node int32) *disk {
	return openDisk(t, vfs.NewMem(), "logs", 0, func(o *Options) {
		o.Node, o.PackRecords, o.Limits = node, 1, partition.Limits{}
	})
}

// An unclean election picks a leader whose log ends below the log start of a former ISR member. That
// replica must copy everything that the new leader writes, and forget its old high watermark.
func TestTrimmedFollowerOfAnUncleanLeaderCopiesAll(t *testing.T) {
	f, l := openNode(t, 1), openNode(t, 3)
	defer f.close()
	defer l.close()
	both := []int32{1, 3}
	put := func(r *Replica, v string) int64 {
		t.Helper()
		p, err := r.BeginRecord(rec(v))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		res, err := p.Wait(ctx)
		if err != nil {
			t.Fatalf("append %s: %v", v, err)
		}
		return res.Offset
	}
	copies := func(leader *Replica, m *member) {
		t.Helper()
		wait.UntilState(t, "the follower catches up", func() (bool, any) {
			exchange(t, leader, m)
			pos, _ := m.r.Position()
			end := leader.Offsets().LogEnd
			return pos.Offset == end && pos.Flushed == end, pos
		})
		exchange(t, leader, m) // reports the position to the leader
	}
	f.r.BecomeLeader(1, 2, both, []int32{1})
	l.r.BecomeFollower(1, 1)
	for i := range 3 {
		put(f.r, fmt.Sprint("old-", i))
	}
	copies(f.r, &member{id: 3, r: l.r, epoch: 1})
	f.r.BecomeLeader(1, 3, both, []int32{1}) // node 3 is down; the new partition epoch discards the proposal to add it
	for i := range 7 {
		put(f.r, fmt.Sprint("lost-", i))
	}
	if _, err := f.r.Trim(t.Context(), 8); err != nil {
		t.Fatal(err)
	}
	l.r.BecomeLeader(2, 4, both, []int32{3})
	f.r.BecomeFollower(2, 3)
	m := &member{id: 1, r: f.r, epoch: 1}
	copies(l.r, m)
	if hw := f.r.log.(*plog.Log).HighWatermark(); hw > 3 {
		t.Errorf("retention and compaction believe a watermark of %d, the log ends at 3", hw)
	}
	l.r.BecomeLeader(2, 5, both, []int32{3}) // discards the proposal to add node 1 to the ISR, so node 3 commits alone
	acked := map[int64]string{}
	for i := range 8 {
		v := fmt.Sprint("new-", i)
		acked[put(l.r, v)] = v
	}
	copies(l.r, m)
	f.r.BecomeLeader(3, 6, both, []int32{1})
	for o, v := range acked {
		if _, _, err := f.r.Read(o, 1<<20, partition.ReadUncommitted); errors.Is(err, partition.ErrOffsetTrimmed) {
			t.Errorf("%s was acknowledged at %d, and the follower that was in sync does not have it: %v", v, o, err)
		}
	}
}

// A former leader's log has diverged from the new leader's. The new leader has since trimmed its log to exactly
// the former leader's log end, which is inside a batch. The former leader must copy the log again from that batch.
func TestFollowerPartedBelowTheStart(t *testing.T) {
	f, l := openNode(t, 1), openNode(t, 3)
	defer f.close()
	defer l.close()
	appended := func(p *Pending, err error) {
		t.Helper()
		if err == nil {
			_, err = p.Wait(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	both := []int32{1, 3}
	f.r.BecomeLeader(1, 2, both, []int32{1})
	for range 4 {
		appended(f.r.BeginRecord(rec("lost")))
	}
	l.r.BecomeLeader(2, 3, both, []int32{3})
	appended(l.r.BeginBatch(batch(t, 3, nil)))
	appended(l.r.BeginBatch(batch(t, 3, nil)))
	if _, err := l.r.Trim(t.Context(), 4); err != nil {
		t.Fatal(err)
	}
	f.r.BecomeFollower(2, 3)
	// The leader must reject this fetch. Otherwise node 1 could join the ISR, be elected, and serve its diverged records.
	has := partition.Fetch{Node: 1, BrokerEpoch: 1, LeaderEpoch: 2, Offset: 4, Flushed: 4, Life: l.r.Life(1)}
	if a, err := l.r.Fetched(has, 1); !errors.Is(err, partition.ErrOffsetTrimmed) {
		t.Errorf("its last records count as those that were trimmed: %+v, %v", a, err)
	}
	m := &member{id: 1, r: f.r, epoch: 1}
	wait.UntilState(t, "the follower catches up", func() (bool, any) {
		exchange(t, l.r, m)
		pos, _ := f.r.Position()
		return pos.Flushed == 6, pos
	})
}

// A former leader has trimmed all its records. Its last record had a later epoch than the new leader's record at
// that offset, so the logs have diverged. It must still be able to follow, although it has nothing to truncate.
func TestEmptiedFollowerOfAnotherEpoch(t *testing.T) {
	f, l := openNode(t, 1), openNode(t, 3)
	defer f.close()
	defer l.close()
	put := func(r *Replica) {
		t.Helper()
		p, err := r.BeginRecord(rec("v"))
		if err == nil {
			_, err = p.Wait(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	m := &member{id: 1, r: f.r, epoch: 1}
	reaches := func(end int64) {
		t.Helper()
		wait.UntilState(t, "the follower catches up", func() (bool, any) {
			exchange(t, l.r, m)
			pos, _ := f.r.Position()
			return pos.Flushed == end, pos
		})
	}
	both := []int32{1, 3}
	l.r.BecomeLeader(1, 2, both, []int32{3})
	f.r.BecomeFollower(1, 3)
	put(l.r)
	reaches(1)
	l.r.BecomeLeader(1, 3, both, []int32{3}) // discards the proposal to add node 1 to the ISR, so node 3 commits alone
	put(l.r)
	f.r.BecomeLeader(2, 4, both, []int32{1})
	put(f.r)
	if _, err := f.r.Trim(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	l.r.BecomeLeader(3, 5, both, []int32{3})
	f.r.BecomeFollower(3, 3)
	put(l.r)
	reaches(3)
}
