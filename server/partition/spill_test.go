package partition

import "testing"

func TestEntriesAddedDuringASpillStayInMemory(t *testing.T) {
	l := newUploadLog(t, Limits{})
	add := func(key string) {
		l.StageRecord(l.now, &RecordAppend{IdempotencyKey: key}, 0)
		l.send(key, 1, NoConditions, 0)
	}
	add("before")
	sp := l.BeginSpill()
	add("during")
	l.EndSpill(sp)
	for key, want := range map[string]bool{"before": false, "during": true} {
		if l.Remembers(l.now, key) != want || l.UploadLines(l.now, ScopedKey{Key: key}, 0).Has(0) != want {
			t.Errorf("%q: want in memory: %v", key, want)
		}
	}
}

func FuzzSpilledEntry(f *testing.F) {
	var lines ManifestBuilder
	lines.Add(3, 7)
	k := ScopedKey{Key: "k"}
	f.Add(byte(SpilledKeys), (&idemEntry{key: k.Key}).append(nil, snapshotVersion))
	f.Add(byte(SpilledBatches), (&uploadBatch{Manifest: lines.Build(k, Layout{Partitions: 1}, 0)}).append(nil))
	f.Add(byte(SpilledEvictions), eviction{below: 2}.append(nil, k, snapshotVersion))
	f.Fuzz(func(_ *testing.T, kind byte, value []byte) {
		s := New(1, DefaultConfig(), Limits{})
		r := s.NewRecalled(0, LinesQuery(k, 0))
		if _, err := r.Add(SpillKind(kind)%SpillKinds, value); err == nil {
			s.Recall(r)
			s.UploadLines(0, k, 0)
		}
	})
}
