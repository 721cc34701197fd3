package meta

import (
	"encoding/hex"
	"reflect"
	"testing"
)

// The command also applies to topic a, which appears after its proposer has prepared the leaders.
func TestCommandLeavesAnUnpreparedLeaderInPlace(t *testing.T) {
	for name, c := range map[string]Command{
		"drain":        &DrainBroker{ID: 2, Draining: true},
		"stop":         &FenceBroker{ID: 2},
		"election":     &ElectLeaders{Partition: -1},
		"one election": &ElectLeaders{TopicID: ID{2}},
		"reassignment": &ReassignPartition{TopicID: ID{2}, Target: []NodeID{1}},
	} {
		w := newWorld(t)
		w.apply(&RegisterBroker{ID: 1, Incarnation: ID{1}})
		w.apply(&RegisterBroker{ID: 2, Incarnation: ID{2}})
		create := func(id byte, name string) {
			w.apply(&CreateTopic{ID: ID{id}, Name: name, Assignments: [][]NodeID{{2, 1}}})
			w.apply(&ReassignPartition{TopicID: ID{id}, Target: []NodeID{1, 2}})
		}
		leader := func(id byte) NodeID { return w.image.topics[ID{id}].Partitions[0].Leader }
		create(1, "b")
		prepared := PrepareHandovers(w.image, c)
		create(2, "a")

		if r, _ := w.apply(c); !r.More || leader(2) != 2 || (leader(1) == 1) != (len(prepared) == 1) {
			t.Errorf("%s: %+v with the leaders %d and %d, after preparing %v", name, r, leader(1), leader(2), prepared)
		}
		PrepareHandovers(w.image, c)
		if r, _ := w.apply(c); r.More || leader(2) != 1 {
			t.Errorf("%s, repeated: %+v with leader %d", name, r, leader(2))
		}
	}
}

// The sample is a stored format.
func TestPreparationFormat(t *testing.T) {
	c := &DrainBroker{ID: 2, Draining: true, prepared: &preparation{[]Handover{{ID{1}, 3, 2}}}}
	raw := Encode(Request{Version: preparedVersion}, c)
	if got, want := hex.EncodeToString(raw[20:]), "0401"+"0101"+"01000000000000000000000000000000"+"0604"; got != want {
		t.Errorf("the fields are %s, want %s", got, want)
	}
	if _, got, err := Decode(raw); err != nil || !reflect.DeepEqual(got, c) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	if _, got, err := Decode(Encode(Request{Version: preparedVersion - 1}, c)); err != nil || got.(*DrainBroker).prepared != nil {
		t.Errorf("in the version of 0.5.0: %+v, %v", got, err)
	}
}
