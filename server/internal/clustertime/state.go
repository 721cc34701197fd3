package clustertime

import (
	"cmp"
	"slices"
	"time"
)

const (
	// slewDivisor limits corrections to 2% of the elapsed time, which the margin of a client's lease covers.
	slewDivisor = 50
	// maxSlew is the largest difference that is corrected gradually, which takes about four hours.
	maxSlew = 5 * time.Minute
	// agreement is the largest difference between clocks that agree.
	agreement = time.Second
	// foundAfter is how long a controller waits for more clocks to decide between those that disagree.
	foundAfter = 2 * time.Second
)

// span is the range of a clock's offset from this node's steady clock. The width is the round trip of the request,
// so a slow response says less, and never something wrong.
type span struct{ low, high time.Duration }

func (s span) clamp(d time.Duration) time.Duration { return min(max(d, s.low), s.high) }

// reading has the clocks of one node.
type reading struct {
	node    int32
	wall    span
	cluster *span // nil if the node has no cluster time
}

// round is the result of reading the clocks of all nodes.
type round struct {
	uptime        time.Duration
	controller    int32
	nodes, voters []int32
	readings      []reading // this node's comes first
}

// state is the cluster time as an offset from the steady clock. It uses no clock and no I/O.
type state struct {
	known  bool
	offset time.Duration
	uptime time.Duration // of the last round
}

func (s state) next(r round) state {
	own, elapsed := r.readings[0], max(r.uptime-s.uptime, 0)
	s.uptime = r.uptime
	if !s.known {
		s.offset = own.wall.low
	}
	if source := r.source(s.known); source != nil {
		s.known, s.offset = true, source.clamp(s.offset)
		return s
	}
	if own.node != r.controller {
		return s
	}
	majority, ok := r.majority(r.nodes)
	waited := r.uptime >= foundAfter
	if !ok && !s.known && waited { // the cluster also runs without its learners
		majority, ok = r.majority(r.voters)
	}
	switch diff := majority.clamp(s.offset) - s.offset; {
	case !ok:
	case !s.known && majority.high-majority.low <= agreement, s.known && diff.Abs() > maxSlew:
		s.known, s.offset = true, s.offset+diff
	case s.known:
		s.offset += span{-elapsed / slewDivisor, elapsed / slewDivisor}.clamp(diff)
	case waited || len(r.readings) == len(r.nodes):
		s.known, s.offset = true, majority.low // the earlier clock lets no stored value expire early
	}
	return s
}

// source returns the cluster time to follow, or nil. That is the controller's, or any for a node that has none.
func (r round) source(known bool) (found *span) {
	for _, peer := range r.readings[1:] {
		if peer.cluster != nil && (peer.node == r.controller || !known && found == nil) {
			found = peer.cluster
		}
	}
	return found
}

// majority returns the times that no majority of the nodes' wall clocks contradicts. With all of three clocks, that is
// their median, and with two it is the range between them.
func (r round) majority(nodes []int32) (s span, ok bool) {
	var lows, highs []time.Duration
	for _, v := range r.readings {
		if slices.Contains(nodes, v.node) {
			lows, highs = append(lows, v.wall.low), append(highs, v.wall.high)
		}
	}
	quorum := len(nodes)/2 + 1
	if len(lows) < quorum {
		return s, false
	}
	slices.Sort(lows)
	slices.Sort(highs)
	return span{lows[len(lows)-quorum], highs[quorum-1]}, true
}

// differences returns by how much each wall clock is at least ahead of their median, or behind it.
func (r round) differences() map[int32]time.Duration {
	sorted := slices.SortedFunc(slices.Values(r.readings), func(a, b reading) int {
		return cmp.Compare(a.wall.low+a.wall.high, b.wall.low+b.wall.high)
	})
	median, found := sorted[(len(sorted)-1)/2].wall, map[int32]time.Duration{}
	for _, v := range sorted {
		found[v.node] = span{v.wall.low - median.high, v.wall.high - median.low}.clamp(0)
	}
	return found
}
