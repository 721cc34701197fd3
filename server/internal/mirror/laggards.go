package mirror

import (
	"time"

	"github.com/chroniklog/chronik/server/internal/mirror/source"
)

// shortfall is a partition whose copy lacks records that a checkpoint may refer to.
type shortfall struct {
	source.Partition
	have, want int64  // the local and the source's high watermark; want is -1 if the source does not know it
	fault      string // why the copy cannot advance, if that is known
	required   bool   // a checkpoint is never stored without it
}

// waitLimits say how long state waits for a partition whose copy stands still, and for a partition whose copy advances.
type waitLimits struct{ stalled, slow time.Duration }

// laggard is a partition that has not reached goal, which was its source's end at the time since.
type laggard struct {
	goal, have     int64
	since, movedAt time.Time
}

// laggards outlive a checkpoint, so that the next ones do not wait again for the same records.
type laggards map[source.Partition]laggard

// split divides the shortfalls into those that a checkpoint waits for and those that it leaves out. It is pure.
func (known laggards) split(now time.Time, shortfalls []shortfall, limit waitLimits) (next laggards, awaited, leftOut []shortfall) {
	next = laggards{}
	for _, s := range shortfalls {
		l, found := known[s.Partition]
		recovered := s.fault == "" && s.have >= l.goal
		if !found || recovered {
			l = laggard{goal: s.want, have: s.have, since: now, movedAt: now}
		} else if s.have > l.have {
			l.have, l.movedAt = s.have, now
		}
		next[s.Partition] = l
		if s.required || now.Sub(l.movedAt) < limit.stalled && now.Sub(l.since) < limit.slow {
			awaited = append(awaited, s)
		} else {
			leftOut = append(leftOut, s)
		}
	}
	return next, awaited, leftOut
}
