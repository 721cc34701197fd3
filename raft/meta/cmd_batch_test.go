package meta

import (
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestBatchDecidesEachCommand(t *testing.T) {
	w, id := racked(t, "---"), nameID("t")
	w.apply(&CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{1, 2}, {1, 2}, {1, 2}}})
	w.apply(&ReassignPartition{TopicID: id, Partition: 2, Target: []NodeID{3}})
	shrink := &AlterPartition{TopicID: id, Leader: 1, ISR: []NodeID{1}}
	batch := &Batch{Commands: []PartitionCommand{
		shrink, shrink, &LeaveISR{TopicID: id, Partition: 3}, &DemoteReplica{TopicID: id, Partition: 1, Broker: 1},
		&AlterPartition{TopicID: id, Partition: 2, Leader: 1, PartitionEpoch: 1, ISR: []NodeID{1, 2, 3}},
	}}
	if got := Handovers(w.image, batch); !slices.Equal(got, []Handover{{id, 2, 1}}) {
		t.Errorf("handovers: %v", got)
	}
	if r, _ := w.apply(&Batch{Commands: slices.Repeat(batch.Commands[:1], MaxBatch+1)}); !errors.Is(r.Of(0), ErrInvalidCommand) {
		t.Errorf("too many commands: %+v", r)
	}
	r, _ := w.apply(batch)
	r, _ = ParseResult(AppendResult(nil, r))
	for i, want := range []error{nil, ErrStalePartitionEpoch, ErrUnknownPartition, nil, nil} {
		if !errors.Is(r.Of(i), want) {
			t.Errorf("command %d: %v, want %v", i, r.Of(i), want)
		}
	}
	for i, p := range w.load().topics[id].Partitions {
		if !slices.Equal(p.ISR, []NodeID{NodeID(i + 1)}) {
			t.Errorf("partition %d: %+v", i, p)
		}
	}
}

func TestBatchEncoding(t *testing.T) {
	batch := &Batch{Commands: []PartitionCommand{&LeaveISR{TopicID: ID{9}, Partition: 1, Broker: 2, BrokerEpoch: 3}}}
	raw, _ := hex.DecodeString("081a" + strings.Repeat("00", 18) + "010b09" + strings.Repeat("00", 15) + "020403")
	if _, got, err := Decode(raw); err != nil || !reflect.DeepEqual(got, batch) || !slices.Equal(raw, Encode(Request{Version: 8}, batch)) {
		t.Errorf("%+v, %v", got, err)
	}
	for _, k := range []kind{0, kindBatch, kindDeleteTopic, kindEnd} {
		raw[21] = byte(k)
		if _, _, err := Decode(raw); !errors.Is(err, ErrCorrupt) {
			t.Errorf("kind %d in a batch: %v", k, err)
		}
	}
}
