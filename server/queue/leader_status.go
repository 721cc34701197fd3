package queue

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

// Status describes a partition.
func (l *Leader) Status(ctx context.Context, id Partition) (PartitionStatus, error) {
	p, err := l.enter(ctx, id)
	if err != nil {
		return PartitionStatus{}, err
	}
	defer p.leave()
	if err := p.refresh(); err != nil {
		return PartitionStatus{}, err
	}
	// Only examined records are known to be delayed.
	p.examineInBackground(lookahead)
	s := p.state.Status()
	if failure := p.scan.health.lastFailure(); failure.At > s.LastFailure.At {
		s.LastFailure = failure
	}
	filterWait := cmp.Or(p.scan.recheckWait, p.scan.examineWait)
	status := PartitionStatus{
		Topic: p.topic, TopicID: id.TopicID, Index: id.Index, Start: s.Start, End: p.end, LeaderEpoch: p.epoch,
		Counts: Counts{
			Waiting: s.Waiting + max(p.end-p.state.Next(), 0), Locked: s.Locked, Delayed: s.Delayed, Dead: s.Dead, Expired: s.Expired,
		},
		LastFailure: s.LastFailure.Reason, LastFailureAt: s.LastFailure.At / int64(time.Millisecond),
		FilterError: cmp.Or(filterWait, p.scan.health.persistentError()),
	}
	if s.Oldest != delivery.Never {
		status.Oldest = s.Oldest / int64(time.Millisecond)
	}
	switch {
	case s.LetterFailing:
		status.Blocked = BlockedByDeadLetter
	case p.results.failure != nil:
		status.Blocked = blockedByResult
	case filterWait != "":
		status.Blocked = BlockedByFilter
	case !p.state.HasRoom():
		status.Blocked = BlockedByLocked
	case p.state.Stalled(), p.state.HoldsParked():
		status.Blocked = BlockedByDelayed
	}
	return status, nil
}

// queueTotals sums the events of a queue's partitions.
type queueTotals struct {
	mu  sync.Mutex
	sum Totals
	// minutes has those of the last hour in which a delivery has ended, in order.
	minutes []Minute
}

func (t *queueTotals) add(e delivery.Events, now int64) {
	if e == (delivery.Events{}) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Delivered += e.Delivered
	t.sum.Accepted += e.Accepted
	t.sum.Released += e.Released
	t.sum.Rejected += e.Rejected
	t.sum.LocksExpired += e.LocksExpired
	t.sum.DeadLettered += e.DeadLettered
	t.sum.Expired += e.Expired
	t.sum.TooOld += e.TooOld
	t.sum.superseded += e.Superseded
	if e.Accepted+e.Failed > 0 {
		t.minutes = addMinute(t.minutes, Minute{now / int64(time.Minute), e.Accepted, e.Failed})
	}
}

func (t *queueTotals) addSkipped(skipped, failed uint64) {
	if skipped == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sum.Skipped += skipped
	t.sum.FilterFailed += failed
}

// Totals returns the events of a queue on this node.
func (l *Leader) Totals(queue string) Totals {
	l.mu.RLock()
	q := l.queues[queue]
	l.mu.RUnlock()
	if q == nil {
		return Totals{}
	}
	q.totals.mu.Lock()
	defer q.totals.mu.Unlock()
	return q.totals.sum
}
