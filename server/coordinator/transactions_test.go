package coordinator

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/group"
	shards "github.com/chroniklog/chronik/server/shard"
)

// unchanged are topics of which no search for deleted ones is due.
type unchanged struct{ others }

type others = Topics // the interface has a method of its name

func (unchanged) TopicsVersion() uint64 { return 0 }

// A group that has nothing but what an open transaction has committed is kept until
// that is decided: the offset counts if the transaction commits.
func TestPromisedOffsetsKeepTheirGroup(t *testing.T) {
	const producer = 7
	of := offsetOf{"movers", group.TopicPartition{Topic: "in"}}
	for _, commit := range []bool{true, false} {
		now := time.UnixMilli(1e12)
		clock := shards.NewClock(func() time.Time { return now }, nil)
		s := newShard(&Coordinator{o: Options{Topics: unchanged{}, MaxGroups: 1}, clock: clock, shards: shards.New[*shard](shards.Options{}, nil)}, &shards.Log{})
		s.prune = pruning{}
		if _, err := s.entry(of.group, true); err != nil {
			t.Fatal(err)
		}
		s.promise(s.promisedBy(producer), of, group.Kept{Commit: group.Commit{Offset: 7}, Place: 3})
		now = now.Add(365 * 24 * time.Hour)
		s.Tick()
		s.expire(now.UnixMilli())
		s.decide(producer, commit, 4)
		s.forgetKept(producer)
		at := int64(-1)
		if e := s.groups[of.group]; e != nil {
			if k, ok := e.offsets[of.TopicPartition]; ok {
				at = k.Offset
			}
		}
		if want := map[bool]int64{true: 7, false: -1}[commit]; at != want {
			t.Errorf("commit %v: %d is committed, want %d", commit, at, want)
		}
		if s.Tick(); (s.groups[of.group] != nil) != commit {
			t.Errorf("commit %v: is the group there: %v", commit, !commit)
		}
		if len(s.active) != 0 {
			t.Errorf("commit %v: ticks still visit the idle group", commit)
		}
		if len(s.undecided) != 0 {
			t.Errorf("commit %v: %d producers are remembered", commit, len(s.undecided))
		}
	}
}
