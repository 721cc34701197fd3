package dispatch

import (
	"slices"
	"sort"
)

// keptRuns limits how far behind the dispatcher a subscriber can park, if the log has many holes or failures.
const keptRuns = 256

// offsetSet counts offsets, which are added in ascending order.
type offsetSet struct {
	runs      []run
	total     int64
	knownFrom int64 // the lowest argument of below
}

type run struct{ from, to, before int64 }

func (s *offsetSet) add(from, to int64) {
	if last := len(s.runs) - 1; last >= 0 && s.runs[last].to == from {
		s.runs[last].to = to
	} else {
		s.runs = append(s.runs, run{from, to, s.total})
	}
	s.total += to - from
}

// below counts the members that are less than an offset.
func (s *offsetSet) below(offset int64) int64 {
	i := sort.Search(len(s.runs), func(i int) bool { return s.runs[i].to > offset })
	if i == len(s.runs) {
		return s.total
	}
	return s.runs[i].before + max(offset-s.runs[i].from, 0)
}

func (s *offsetSet) shorten() {
	if old := len(s.runs) - keptRuns; old >= keptRuns {
		s.knownFrom, s.runs = s.runs[old-1].to, slices.Clone(s.runs[old:])
	}
}
