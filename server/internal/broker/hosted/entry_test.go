package hosted

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// Records are also spread at a low rate.
func TestStickyTurnsEnd(t *testing.T) {
	now := time.Unix(1, 0)
	var s stickyCounter
	turns := map[uint32]int{}
	for range 10 {
		turns[s.Turn(now)]++
		now = now.Add(stickyTime / 2)
	}
	if len(turns) != 4 {
		t.Errorf("turns of %v records", turns)
	}
	first := s.Turn(now)
	for range stickiness - 1 {
		s.Turn(now)
	}
	if next := s.Turn(now); next-first > 1 {
		t.Errorf("turn %d follows %d", next, first)
	}
}

func TestLineKeysSettleAtOnceOnlyInNewTopics(t *testing.T) {
	mirrored := TopicEntry{OnlyUploads: true}
	mirrored.Values.Mirror = "source"
	for name, c := range map[string]struct {
		topic        TopicEntry
		any, settled bool
	}{
		"new":      {topic: TopicEntry{OnlyUploads: true}, settled: true},
		"restored": {topic: TopicEntry{OnlyUploads: true}, any: true},
		"older":    {},
		"mirrored": {topic: mirrored},
	} {
		var p PartitionEntry
		c.topic.NoteLineKeys(time.Unix(1, 0), &p, partition.UploadInfo{AnyLineKeys: c.any})
		if p.LineKeys.Settled.Load() != c.settled {
			t.Errorf("%s: settled: %t", name, !c.settled)
		}
	}
}
