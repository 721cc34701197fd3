package queue

import (
	"errors"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/plog"
)

// bulkLookahead limits the ready records that a change of many jobs examines. Beyond it, each change needs one of a
// partition's limited marks.
const bulkLookahead = 100_000

// isNoJob reports whether findJob has failed because an offset has no readable record.
func isNoJob(err error) bool {
	return errors.Is(err, ErrUnknownJob) || errors.Is(err, server.ErrOffsetTrimmed) || errors.Is(err, plog.ErrCorrupt)
}

// listJobs returns the first selected jobs that it finds within a time slice, and where to continue, or -1 at the end.
func (p *ledPartition) listJobs(r *listRequest) (jobs []delivery.Job, next int64, err error) {
	next = max(r.From, 0)
	for slice := (timeSlice{length: requestSlice}); len(jobs) < min(r.Limit, maxDeadFetch) && !slice.step(); next++ {
		next = p.state.NextOf(r.Selection, next)
		if next >= p.state.Next() {
			if next >= p.end || r.Selection == delivery.SelectLocked || r.Selection == delivery.SelectRetrying {
				return jobs, -1, nil
			}
			var found bool
			next, found, err = p.nextRecord(next, r.Selection)
			if err != nil {
				return nil, 0, p.unavailable("read", err)
			} else if !found {
				continue
			}
		}
		j, err := p.findJob(next)
		if err != nil && !isNoJob(err) {
			return nil, 0, err
		}
		if err == nil && r.Selection.Has(&j.Job) {
			jobs = append(jobs, p.explain(j.Job))
		}
	}
	return jobs, next, nil
}

// nextRecord returns the first record from an unexamined offset on that may be selected, or else the last offset of its batch.
func (p *ledPartition) nextRecord(from int64, sel delivery.Selection) (offset int64, found bool, _ error) {
	c, err := p.chunkAt(p.source(), from, examineReadBytes)
	if isNoJob(err) {
		return max(from, p.state.Next()-1), false, nil
	} else if err != nil {
		return 0, false, err
	}
	b := &c.from(from)[0]
	if err := p.cache.index(b); err != nil {
		p.cache.clear()
		return 0, false, err
	}
	for _, slot := range b.from(from) {
		if slot.Offset < p.end && (sel != delivery.SelectDelayed || slot.DeliverAt > p.now) {
			return slot.Offset, true, nil
		}
	}
	return b.header.LastOffset(), false, nil
}

// changeJobs returns how many jobs it has changed. It leaves those that are not selected any longer, or that the change does not apply to.
func (p *ledPartition) changeJobs(r *changeRequest) (changed int64, _ error) {
	for _, offset := range r.Offsets {
		if ready := int64(p.state.Ready()) + offset + 1 - p.state.Next(); offset >= p.state.Next() && ready <= bulkLookahead && !r.Check {
			_ = p.examine(&examination{ready: int(ready), through: -1, budget: backgroundBudget}) // After a failure, the job gets a mark.
		}
		j, err := p.findJob(offset)
		if err != nil && (r.Check || !isNoJob(err)) {
			return changed, err
		}
		applies := j.State == delivery.Delayed || r.Change == CancelJob && (j.State.Unfinished() || j.State == delivery.Dead)
		if err != nil || r.Check || !applies || r.Selection != nil && !r.Selection.Has(&j.Job) {
			continue
		}
		if _, _, err := p.changeJob(&j, r.Change); err != nil {
			return changed, err
		}
		changed++
	}
	return changed, nil
}
