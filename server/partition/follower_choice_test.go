package partition

import (
	"slices"
	"testing"
)

func TestFollowersWith(t *testing.T) {
	// Node 1 leads. Node 4 is not in the ISR, and node 5 has not reported yet.
	s := &State{node: 1, role: RoleLeader, logStart: 10, hw: 20, end: 30, isr: isrState{
		committed: []int32{1, 2, 3, 5, 6},
		followers: []follower{
			{node: 2, flushed: 20}, {node: 3, flushed: 25}, {node: 4, flushed: 30}, {node: 5, flushed: unknownOffset}, {node: 6, flushed: 19},
		},
	}}
	for offset, want := range map[int64][]int32{9: nil, 10: {3, 2}, 20: {3, 2}, 21: {3}, 26: nil, 31: nil} {
		if got := s.FollowersWith(offset); !slices.Equal(got, want) {
			t.Errorf("offset %d: followers %v, want %v", offset, got, want)
		}
	}
	s.role = RoleFollower
	if got := s.FollowersWith(10); got != nil {
		t.Errorf("a follower has chosen %v", got)
	}
}
