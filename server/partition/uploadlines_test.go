package partition

import (
	"slices"
	"testing"
)

func TestUploadLines(t *testing.T) {
	s, key := New(1, DefaultConfig(), Limits{}), ScopedKey{Key: "file"}
	const now = 1000
	for _, lines := range [][]int64{{0, 9, LineSetSize - 1, LineSetSize, LineSetSize + 8}, {3}, {3 * LineSetSize}} {
		var b ManifestBuilder
		for _, line := range lines {
			b.Add(line, 0)
		}
		s.StageUpload(now, b.Build(key, Layout{Partitions: 1}, 0), 0, -1)
	}
	for _, c := range []struct {
		key        ScopedKey
		now, first int64
		want       []int64
	}{
		{key, now, 0, []int64{0, 3, 9, LineSetSize - 1}},
		{key, now, LineSetSize, []int64{0, 8}},
		{key, now, 2 * LineSetSize, nil},
		{key, now, -1, nil},
		{key, now + DefaultIdempotencyTTL.Milliseconds(), 0, nil},
		{ScopedKey{Key: "other"}, now, 0, nil},
	} {
		var got []int64
		set := s.UploadLines(c.now, c.key, c.first)
		for i := range int64(LineSetSize) {
			if set.Has(i) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
