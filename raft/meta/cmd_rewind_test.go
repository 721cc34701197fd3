package meta

import "testing"

func TestRewindsAreOrderedAndLimited(t *testing.T) {
	w, id := racked(t, "--"), nameID("t")
	w.apply(&CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{1}}})
	for i := range int64(maxRewinds + 1) {
		p := &w.image.topics[id].Partitions[0]
		cmd := &RewindLog{TopicID: id, PartitionEpoch: p.PartitionEpoch, Leader: 1, End: 10 + i, MinID: 100}
		if r, _ := w.apply(cmd); r.Code == 0 {
			t.Fatal("a partition with a leader was rewound")
		}
		w.apply(&FenceBroker{ID: 1, Epoch: w.image.brokers[1].Epoch})
		w.image.brokers[1].Fenced = false // so that it is live, and not elected
		if r, _ := w.apply(cmd); r.Code == 0 {
			t.Fatal("a partition was rewound to the end that it had in an earlier state")
		}
		cmd.PartitionEpoch = w.image.topics[id].Partitions[0].PartitionEpoch
		if r, _ := w.apply(cmd); r.Code != 0 {
			t.Fatal(r.Err())
		}
	}
	e, _ := w.image.Entry(RewindSpace, RemoteKey(id, 0))
	list := decodeRewinds(e.Value)
	if len(list) != maxRewinds || list[0].ID != 101 || list[0].End != 10 || w.image.LastRewind() != 100+maxRewinds {
		t.Errorf("the last rewind is %d of %+v", w.image.LastRewind(), list)
	}
}

func FuzzRewinds(f *testing.F) {
	f.Add([]byte{5, 100, 2, 1, 6})
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, w := range decodeRewinds(value) {
			if w.ID < 0 || w.End < 0 || w.Epoch < 0 {
				t.Errorf("decoded %+v", w)
			}
		}
	})
}
