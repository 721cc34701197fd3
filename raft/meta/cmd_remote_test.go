package meta

import "testing"

func TestRemoteRangesAreFenced(t *testing.T) {
	w, id := racked(t, "--"), nameID("t")
	w.apply(&CreateTopic{ID: id, Name: "t", Assignments: [][]NodeID{{1, 2}, {1, 2}}})
	stored := func(p int32) Entry { e, _ := w.load().Entry(RemoteSpace, RemoteKey(id, p)); return e }
	set := func(want int64, changes ...RemoteChange) {
		t.Helper()
		if r, _ := w.apply(&SetRemoteRanges{Changes: changes}); r.Err() != nil || r.Value != want {
			t.Fatalf("%v: %d were applied, want %d: %v", changes, r.Value, want, r.Err())
		}
	}
	set(1, RemoteChange{id, 0, 0, 0, []byte("a")}, RemoteChange{id, 1, 1, 0, []byte("b")}, RemoteChange{id, 2, 0, 0, []byte("c")})
	set(0, RemoteChange{id, 0, 0, 0, []byte("late")}, RemoteChange{nameID("other"), 0, 0, 0, []byte("d")})
	w.apply(&FenceBroker{ID: 1, Epoch: w.image.brokers[1].Epoch})
	set(0, RemoteChange{id, 0, 0, stored(0).Version, []byte("deposed")})
	if string(stored(0).Value) != "a" || stored(1).Version != 0 {
		t.Fatalf("%+v, %+v", stored(0), stored(1))
	}
	w.apply(&AlterConfig{ID: id, Set: map[string]string{RemoteStorageConfig: "true"}})
	set(0, RemoteChange{id, 0, 1, stored(0).Version, nil})
	w.apply(&AlterConfig{ID: id, Remove: []string{RemoteStorageConfig}})
	if set(1, RemoteChange{id, 0, 1, stored(0).Version, nil}); stored(0).Version != 0 {
		t.Error("the entry was not deleted")
	}
}

func FuzzRemoteKey(f *testing.F) {
	f.Add(RemoteKey(ID{1}, 7))
	f.Add("01/7")
	f.Fuzz(func(t *testing.T, key string) {
		if topic, p, ok := ParseRemoteKey(key); ok != (RemoteKey(topic, p) == key) || p < 0 {
			t.Errorf("%q: %x, %d, %t", key, topic, p, ok)
		}
	})
}
