package copier

import (
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/internal/mirror/convert"
	"github.com/chroniklog/chronik/storage/record"
)

func TestTailConfirm(t *testing.T) {
	batch := func(offset int64, value string) []byte {
		b := record.NewBuilder(record.CodecNone)
		b.Reset(offset, 0)
		b.AppendAt(offset, 1, nil, []byte(value), nil)
		return b.Build(nil)
	}
	hole := func(from, to int64) []byte { return record.AppendHole(nil, from, to, 0) }
	for name, c := range map[string]struct {
		end      int64
		fetched  [][]byte
		rest     int64 // -1: none
		expected bool
	}{
		"the same batch":           {6, [][]byte{batch(5, "a")}, -1, true},
		"another value":            {6, [][]byte{batch(5, "b")}, 5, false},
		"a later batch":            {6, [][]byte{batch(6, "a")}, 5, false},
		"holes, and then a record": {9, [][]byte{batch(5, "a"), hole(6, 9), batch(9, "b")}, -1, true},
		"some of the holes":        {9, [][]byte{batch(5, "a"), hole(6, 8)}, 8, true},
		"none of the holes":        {9, [][]byte{batch(5, "a")}, 6, true},
		"a record in place of one": {9, [][]byte{batch(5, "a"), hole(6, 8), batch(8, "b")}, 5, false},
	} {
		last := &tail{from: 5, batch: fingerprintOf(batch(5, "a")), holesAt: 6}
		rest, expected := last.confirm(convert.Input{Batches: slices.Concat(c.fetched...), MaxBatch: 1 << 20}, c.end)
		if expected != c.expected || (rest == nil) != (c.rest < 0) || rest != nil && rest.from != c.rest {
			t.Errorf("%s: %+v, %v", name, rest, expected)
		}
	}
}
