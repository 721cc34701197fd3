package continuous

import (
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

// pointNeeds is what the listed points need. A controller keeps it between sweeps, so that it need not read them again.
type pointNeeds struct {
	logs   map[string][]logNeed // by directory
	points map[string]readPoint // by key
	ends   map[string][]logEnd  // by directory, also for the logs that need no object
}

// logEnd is the restorepoint.Log.Boundary of some points.
type logEnd struct{ boundary, newest int64 }

// newestBoundary returns the highest offset if no point has the directory.
func (n *pointNeeds) newestBoundary(dir string) int64 {
	if ends := n.ends[dir]; len(ends) > 0 {
		return ends[len(ends)-1].boundary
	}
	return math.MaxInt64
}

type logNeed struct {
	logobject.Ref
	newest int64   // point with that Ref
	copy   [4]byte // tells the copies of a compacted log apart
}

type readPoint struct {
	other     bool // it is from an abandoned takeover
	dataBytes int64
}

func newPointNeeds() *pointNeeds {
	return &pointNeeds{logs: map[string][]logNeed{}, points: map[string]readPoint{}, ends: map[string][]logEnd{}}
}

func (n *pointNeeds) add(p *restorepoint.Point, other bool) {
	n.points[p.Key()] = readPoint{other, p.DataBytes()}
	for dir, l := range p.Logs {
		if ends := n.ends[dir]; n.newestBoundary(dir) == l.Boundary {
			ends[len(ends)-1].newest = max(ends[len(ends)-1].newest, p.Number)
		} else {
			n.ends[dir] = append(ends, logEnd{l.Boundary, p.Number})
		}
		list, need := n.logs[dir], logNeed{Ref: l.Ref, newest: p.Number}
		if l.Identity != nil {
			copy(need.copy[:], l.Sums)
		}
		if last := len(list) - 1; last >= 0 && list[last].Ref == l.Ref {
			list[last].newest = max(list[last].newest, p.Number)
		} else if !l.Empty() {
			n.logs[dir] = append(list, need)
		}
	}
}

// dropExpired forgets the points before the oldest listed one.
func (n *pointNeeds) dropExpired(listed []restorepoint.ID) {
	points := make(map[string]readPoint, len(listed))
	for _, id := range listed {
		if p, ok := n.points[id.Key()]; ok {
			points[id.Key()] = p
		}
	}
	n.points = points
	for dir, ends := range n.ends {
		n.ends[dir] = slices.DeleteFunc(ends, func(end logEnd) bool { return len(listed) == 0 || end.newest < listed[0].Number })
		if len(n.ends[dir]) == 0 {
			delete(n.ends, dir)
		}
	}
	for dir, list := range n.logs {
		n.logs[dir] = slices.DeleteFunc(list, func(need logNeed) bool { return len(listed) == 0 || need.newest < listed[0].Number })
		if len(n.logs[dir]) == 0 {
			delete(n.logs, dir)
		}
	}
}

func (n *pointNeeds) isOther(id restorepoint.ID) bool { return n.points[id.Key()].other }

func (n *pointNeeds) refs(dir string) (refs []logobject.Ref) {
	for _, need := range n.logs[dir] {
		refs = append(refs, need.Ref)
	}
	return refs
}

// origin is where the needed records of a directory begin. Its objects expire only when that changes.
type origin struct {
	start, remoteStart int64
	copy               [4]byte
	inPoints, tiered   bool
}

func (n *pointNeeds) origins(remote map[string]logobject.Ref) map[string]origin {
	origins := make(map[string]origin, len(n.logs))
	for dir, list := range n.logs {
		origins[dir] = origin{start: list[0].Start, copy: list[0].copy, inPoints: true}
	}
	for dir, ref := range remote {
		o := origins[dir]
		o.remoteStart, o.tiered = ref.Start, true
		origins[dir] = o
	}
	return origins
}
