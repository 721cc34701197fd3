package queue

import "github.com/chroniklog/chronik/server/queue/internal/delivery"

// outdate ends a candidate that exceeds the queue's maximum age, and reports whether it did.
func (p *ledPartition) outdate(it delivery.Item, r located) bool {
	return p.queue.Settings.MaxAge > 0 && r.batch != nil && p.state.Outdate(r.summary(it.Offset))
}

// outdateBacklog ends old records while no worker asks for them, so that they do not pile up. It stops at the first one that stays.
func (p *ledPartition) outdateBacklog(x *examination) {
	for p.queue.Settings.MaxAge > 0 && p.mayDeliver() {
		if p.state.Ready() == 0 {
			x.ready = max(x.ready, 1)
			_ = p.examine(x) // a failure becomes LastFailure
		}
		it, ok := p.state.Candidate(&delivery.Request{MaxRecords: 1})
		if !ok {
			return
		}
		r, found, _ := p.locateIn(p.source(), it.Offset) // the record's delivery reports an error
		if !found || !p.outdate(it, r) || p.outOfTime(x) {
			return
		}
	}
}
