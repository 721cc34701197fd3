package meta

import (
	"errors"
	"testing"
)

func TestTopicRestore(t *testing.T) {
	w, id := racked(t, "---"), nameID("t")
	topic := RestoreTopic{Topic: CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{1, 2}, {2, 3}}}, Epochs: []int32{1, 1}}
	end := func(checkedAt uint64, epoch int32, isr ...NodeID) Command {
		return &EndTopicRestore{ID: id, CheckedAt: checkedAt, Partitions: []RestoredPartition{{ISR: []NodeID{2}}, {PartitionEpoch: epoch, ISR: isr}}}
	}
	for i, step := range []struct {
		cmd              Command
		err              error
		state            RestoreState
		leaders, offline int
	}{
		{&BeginTopicRestore{RestoreTopic: topic, While: []EntryAt{{"s", "k", 1}}}, ErrOvertaken, 0, 0, 0},
		{&BeginTopicRestore{RestoreTopic: topic}, nil, RestoreRunning, 0, 0},
		{&EndTopicRestore{ID: id}, nil, RestoreFailed, 0, 2},
		{end(99, 0, 2), ErrConflict, RestoreFailed, 0, 2},
		{&ElectLeaders{TopicID: id, Unclean: true, Leader: 2}, ErrIneligibleReplica, RestoreFailed, 0, 2},
		{&DeleteTopic{ID: id}, nil, 0, 0, 0},
		{&BeginTopicRestore{RestoreTopic: topic}, nil, RestoreRunning, 0, 0},
		{end(99, 0), ErrIneligibleReplica, RestoreRunning, 0, 0},
		{end(99, 0, 1), ErrIneligibleReplica, RestoreRunning, 0, 0},
		{end(3, 0, 2, 3), ErrIneligibleReplica, RestoreRunning, 0, 0}, // node 3 registered later
		{&ReassignPartition{TopicID: id, Partition: 1, Target: []NodeID{1}}, nil, RestoreRunning, 0, 0},
		{end(99, 0, 2, 3), ErrStalePartitionEpoch, RestoreRunning, 0, 0},
		{end(99, 1, 1, 2, 3), nil, RestoreComplete, 2, 0},
		{&EndTopicRestore{ID: id}, ErrConflict, RestoreComplete, 2, 0},
	} {
		r, _ := w.apply(step.cmd)
		img := w.load()
		state, _ := img.TopicRestore(id)
		offline, _ := img.Health()
		leaders := img.Tally(1).Leaders + img.Tally(2).Leaders
		if !errors.Is(r.Err(), step.err) || state != step.state || leaders != step.leaders || offline != step.offline {
			t.Fatalf("step %d: %v, state %d, %d leaders, %d offline", i, r.Err(), state, leaders, offline)
		}
	}
	if w.image.Moving() != 0 {
		t.Error("the reassignment is incomplete")
	}
}
