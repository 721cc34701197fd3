package replica

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
)

// leasedBench is the leader of a partition that node 2 follows.
type leasedBench struct {
	*bench
	leased    bool
	discarded int64
	logged    bytes.Buffer
}

func leadWithLease(t *testing.T) *leasedBench {
	b := &leasedBench{leased: true}
	b.bench = openBench(t, &fakeLog{}, func(o *Options) {
		o.Leased = func() bool { return b.leased }
		o.OnDiscarded = func(records int64) { b.discarded += records }
		o.Logger = slog.New(slog.NewTextHandler(&b.logged, nil))
	})
	b.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1, 2})
	return b
}

func (b *leasedBench) beginWith(acks partition.Acks) *Pending {
	a := rec("v")
	a.Acks = acks
	return b.begin(a)
}

func (b *leasedBench) followerHas(end int64) {
	_, err := b.r.Fetched(partition.Fetch{Node: 2, LeaderEpoch: 1, Offset: end, Flushed: end}, 1)
	b.must(err)
}

func TestLeaderAckNeedsEvidenceOfLeadership(t *testing.T) {
	for name, tc := range map[string]struct {
		then func(*leasedBench)
		want error
	}{
		"the follower has the record": {then: func(b *leasedBench) { b.followerHas(1) }},
		"the lease returns":           {then: func(b *leasedBench) { b.leased = true; b.r.Tick() }},
		"the leader is replaced":      {func(b *leasedBench) { b.r.BecomeFollower(2, 2) }, partition.ErrOutcomeUnknown},
		"the node gives up":           {func(b *leasedBench) { b.r.FailAppends(errors.New("cut off")) }, partition.ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			b := leadWithLease(t)
			p := b.beginWith(partition.AcksLeader)
			b.leased = false // during the sync, as in a process that is paused
			b.log.cycle()
			if b.r.Tick(); ready(p) {
				t.Fatal("acknowledged without a lease")
			}
			if tc.then(b); tc.want != nil {
				b.fails(p, tc.want)
			} else {
				b.wait(p)
			}
		})
	}
}

func TestLeaderThatCannotBeReplacedNeedsNoLease(t *testing.T) {
	b := leadWithLease(t)
	config := b.r.Config()
	config.MinISR = 2 // nothing is committed
	b.r.SetConfig(config)
	b.r.BecomeLeader(1, 2, []int32{1, 2}, []int32{1})
	b.leased = false
	p := b.beginWith(partition.AcksLeader)
	b.log.cycle()
	b.wait(p)
}

func TestFailAppendsEndsWaitsForTheDisk(t *testing.T) {
	b := leadWithLease(t)
	waiting := []*Pending{b.beginWith(partition.AcksLeader), b.beginWith(partition.AcksAll)}
	b.r.FailAppends(errors.New("cut off"))
	for _, p := range waiting {
		b.fails(p, partition.ErrOutcomeUnknown)
	}
	next := b.beginWith(partition.AcksAll)
	b.log.cycle()
	b.followerHas(3)
	if got := b.wait(next).Offset; got != 2 {
		t.Errorf("the next record has offset %d", got)
	}
}

func TestDiscardedAcknowledgmentsAreReported(t *testing.T) {
	// Offset 0 is committed. The acknowledged offsets are 1, 2 and 4.
	for kept, want := range map[int64]int64{1: 3, 2: 2, 3: 1, 4: 1, 5: 0} {
		b := leadWithLease(t)
		for _, acks := range []partition.Acks{1, 1, 1, partition.AcksAll, 1} {
			b.beginWith(acks)
			b.log.cycle()
		}
		b.followerHas(1)
		b.leased = false
		b.beginWith(partition.AcksLeader)
		b.log.cycle()
		b.r.BecomeFollower(2, 2)
		b.must(b.r.Diverged(t.Context(), 2, partition.EpochEnd{Epoch: 1, End: kept}))
		warned := strings.Contains(b.logged.String(), "level=WARN msg=\"discarded acknowledged records")
		if b.discarded != want || warned != (want > 0) {
			t.Errorf("the new leader has %d records: %d discarded, want %d: %s", kept, b.discarded, want, &b.logged)
		}
	}
}

func TestUncommittedAcknowledgmentsHaveALimit(t *testing.T) {
	b := leadWithLease(t)
	for range maxUncommittedAcks + 10 {
		for _, acks := range []partition.Acks{partition.AcksLeader, partition.AcksNone} {
			b.beginWith(acks)
			b.log.cycle()
		}
	}
	if n := len(b.r.uncommittedAcks); n != maxUncommittedAcks {
		t.Errorf("%d ranges", n)
	}
	if b.followerHas(b.log.EndOffset()); len(b.r.uncommittedAcks) != 0 {
		t.Errorf("%d ranges remain after the commit", len(b.r.uncommittedAcks))
	}
}
