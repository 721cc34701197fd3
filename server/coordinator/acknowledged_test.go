package coordinator

import (
	"testing"

	"github.com/chroniklog/chronik/server/group"
)

// The commit that skips a marker may arrive after the next poll has read the group's offset.
func TestOffsetUpToTheFirstRecordIsNoAcknowledgement(t *testing.T) {
	tp, first := group.TopicPartition{Topic: "t"}, int64(5)
	in := (&transactional{From: []placed{{TopicPartition: tp, From: 3, First: &first}}}).of()
	for committed, want := range map[int64]bool{-1: true, 2: true, 3: false, 4: false, 5: false, 6: true} {
		if got := in.acknowledged(tp, committed); got != want {
			t.Errorf("committed %d: acknowledged %v, want %v", committed, got, want)
		}
	}
}
