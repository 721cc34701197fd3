package partition

import (
	"cmp"
	"slices"
)

// FollowersWith returns the in-sync followers that can serve a read at offset, the most caught-up
// first. Each has reported to this leader that it has synced up to both offset and the high
// watermark. The result is empty if ReadEnd rejects the offset.
func (s *State) FollowersWith(offset int64) (nodes []int32) {
	if _, err := s.ReadEnd(offset); err != nil {
		return nil
	}
	for i := range s.isr.followers {
		if f := &s.isr.followers[i]; f.flushed >= max(offset, s.hw) && slices.Contains(s.isr.committed, f.node) {
			nodes = append(nodes, f.node)
		}
	}
	slices.SortStableFunc(nodes, func(a, b int32) int { return cmp.Compare(s.isr.follower(b).flushed, s.isr.follower(a).flushed) })
	return nodes
}
