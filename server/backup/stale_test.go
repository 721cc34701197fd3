package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// oneCoordinator is a cluster whose groups are all in partition 0.
type oneCoordinator struct{ pointCluster }

func (oneCoordinator) GroupPartition(string, int32) int32 { return 0 }

func TestPreviousGroupsStartRecreatedTopics(t *testing.T) {
	at := func(topic string, p int32, offset int64) client.GroupOffset {
		return client.GroupOffset{TopicPartition: client.TopicPartition{Topic: topic, Partition: p}, Offset: offset}
	}
	now := &taking{m: new(Manifest), point: &pointTaking{cluster: oneCoordinator{}}, byName: map[string]*topicTaking{
		offsetsTopic: {},
		"kept":       {TopicBackup: client.TopicBackup{ID: "1", Partitions: 2}},
		"recreated":  {TopicBackup: client.TopicBackup{ID: "4", Partitions: 2}},
	}}
	var previous previousPoint
	previous.manifest.Cluster.Topics = []client.TopicBackup{{Name: "kept", ID: "1"}, {Name: "deleted", ID: "2"}, {Name: "recreated", ID: "3"}}
	previous.manifest.Groups = []Group{{Group: "g", Offsets: []client.GroupOffset{
		at("deleted", 0, 5), at("kept", 0, 6), at("recreated", 0, 7), at("recreated", 2, 8),
	}}}
	want := []Group{{Group: "g", Offsets: []client.GroupOffset{at("kept", 0, 6), at("recreated", 0, 0), at("recreated", 1, 0)}}}
	if diff := cmp.Diff(want, now.previousGroups(&previous, 0)); diff != "" {
		t.Error(diff)
	}

	// Rewind 7 has happened since the previous point, and has given the offsets from 4 on to new records.
	previous.manifest.Began = time.UnixMilli(6)
	now.m.Cluster.Entries = []client.EntryBackup{{Space: "rewinds", Key: strings.Repeat("0", 32) + "/0", Value: []byte{7, 4, 1, 0}}}
	want[0].Offsets[0].Offset = 4
	if diff := cmp.Diff(want, now.previousGroups(&previous, 0)); diff != "" {
		t.Error(diff)
	}
}

func TestMirrorMayReplaceTheStartOfARecreatedTopic(t *testing.T) {
	topic := client.TopicBackup{Partitions: 1, Configs: map[string]string{topicconfig.Mirror: "m"}}
	now := &taking{byName: map[string]*topicTaking{"t": {TopicBackup: topic}}}
	if got := now.startRecreated(nil, []string{"t"}); len(got) != 1 || !got[0].Mirrored {
		t.Errorf("the offsets are %+v, want one that is mirrored", got)
	}
}
