package group_test

import (
	"testing"

	"github.com/chroniklog/chronik/server/group"
)

func TestStoredFormOfKnownPartitions(t *testing.T) {
	t.Parallel()
	const stored = "\x00\x04" + // version
		"\x00\x00\x00\x00\x00\x00\x00\x07\xff\xff\xff\xff\x01" + // offset, leader epoch, metadata
		"\x00\x00\x00\x00\x00\x00\x00\x09" + // time
		"\x02\x00\x10a topic's own id" + // two tags: the topic id
		"\x91\x4e\x04\x00\x00\x00\x05" // and 10001
	want := group.Commit{Offset: 7, LeaderEpoch: -1, At: 9, TopicID: [16]byte([]byte("a topic's own id")), KnownPartitions: 5}
	if got := string(want.Value()); got != stored {
		t.Errorf("encoded as %q, want %q", got, stored)
	}
	e, _, err := group.Parse(group.OffsetKey("g", group.TopicPartition{Topic: "t"}), []byte(stored))
	if err != nil || *e.Commit != want {
		t.Errorf("decoded as %+v, %v", e.Commit, err)
	}
}
