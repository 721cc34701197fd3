package meta

import "testing"

// A former name passes its id to one new name, and only in commands that can say so.
func TestMapProducerRenames(t *testing.T) {
	for _, version := range []byte{renameVersion - 1, renameVersion} {
		img, index := NewImage(), uint64(0)
		id := func(name, former string) int64 {
			t.Helper()
			index++
			req := Request{Version: version, TimeMs: 1}
			req.ID[0] = byte(index)
			res, _, _, err := img.Apply(index, Encode(req, &MapProducer{Name: name, Former: former, TTLMs: 100}))
			if err != nil || res.Err() != nil {
				t.Fatal(err, res.Err())
			}
			return res.Value
		}
		shared := id("shared", "")
		first, second := id("first", "shared"), id("second", "shared")
		_, kept := img.Producer("shared", 1)
		if renamed := version == renameVersion; (first == shared) != renamed || kept == renamed || second == shared {
			t.Errorf("version %d: ids %d, %d, %d; the former name is kept: %v", version, shared, first, second, kept)
		}
		if id("shared", ""); id("first", "shared") != first {
			t.Errorf("version %d: a mapped name has changed its id", version)
		}
	}
}
