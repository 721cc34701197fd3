package raft

import "slices"

// entrySizes has the sizes of the log's entries that were applied since the core started. Older ones count as empty.
type entrySizes struct {
	first  uint64   // the index of starts[0]
	starts []uint64 // for each entry, the value of total before it
	total  uint64
}

// add notes the next entry.
func (s *entrySizes) add(index uint64, size int) {
	if len(s.starts) == 0 {
		s.first = index
	}
	s.starts, s.total = append(s.starts, s.total), s.total+uint64(size)
}

// count returns the number of known entries up to and including index.
func (s *entrySizes) count(index uint64) uint64 {
	return min(max(index+1, s.first)-s.first, uint64(len(s.starts)))
}

// after returns the size of the entries above index.
func (s *entrySizes) after(index uint64) uint64 {
	if rest := s.starts[s.count(index):]; len(rest) > 0 {
		return s.total - rest[0]
	}
	return 0
}

// cutKeeping returns the lowest index above which the entries have at most size bytes.
func (s *entrySizes) cutKeeping(size uint64) uint64 {
	if s.after(0) <= size {
		return 0
	}
	n, _ := slices.BinarySearch(s.starts, s.total-size)
	return s.first + uint64(n) - 1
}

// dropTo forgets the entries up to and including index.
func (s *entrySizes) dropTo(index uint64) {
	n := s.count(index)
	s.first, s.starts = s.first+n, slices.Delete(s.starts, 0, int(n))
}
