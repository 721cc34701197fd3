package write

import (
	"slices"
	"testing"
)

// A large file of the wrong type must not fill the memory with results: consecutive lines
// with the same error are one result.
func TestRejectedLinesAreMerged(t *testing.T) {
	var merged []Result
	a, b, written := &appendOp{complete: true}, &appendOp{complete: true}, &appendOp{}
	for line, op := range []*appendOp{1: a, a, a, nil /* blank */, a, b, written, written} {
		if res := (Result{op: op, Line: int64(line)}); op != nil && (merged == nil || !merged[len(merged)-1].Merge(&res)) {
			merged = append(merged, res)
		}
	}
	var got []int64
	for _, res := range merged {
		got = append(got, res.Line, res.Repeats)
	}
	want := []int64{1, 2, 5, 0, 6, 0, 7, 0, 8, 0}
	if !slices.Equal(got, want) {
		t.Errorf("lines and repeats %v, want %v", got, want)
	}
}
