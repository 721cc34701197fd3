package queue

import "github.com/chroniklog/chronik/server/queue/internal/delivery"

// detail says why the filter does not deliver a job.
func (v evaluation) detail() string {
	switch {
	case v.mismatch != nil:
		return "the queue's where compares different types for it: " + v.mismatch.Error()
	case v.cause == nil:
		return detailNoMatch
	case v.result == awaitRecord:
		return "the queue's where cannot be applied to it yet: " + v.cause.Error()
	}
	return "the queue's where fails for it: " + v.cause.Error()
}

// filteredJob completes the description of a job whose state holds only if its record matches.
func (p *ledPartition) filteredJob(j delivery.Job, r located) (delivery.Job, error) {
	if j.State.Unfinished() && j.Offset >= p.scan.inherited && j.Offset < p.state.Next() {
		return j, nil // the filter has selected it, and is not applied again
	}
	v, err := p.evaluateFilter(r)
	switch unfinished := j.State.Unfinished(); {
	case err != nil:
	case v.result == skipRecord && unfinished && p.queue.Settings.Paused:
		j.Detail = "the queue is paused, and will skip it, because " + v.detail()
	case j.State == delivery.Accepted && p.filter != nil && p.filter.undecoded, !unfinished && v.result == awaitRecord:
		// The result may have been another when the record was examined.
		j.State, j.Deliveries = delivery.Done, delivery.UnknownDeliveries
	case v.result == deliverRecord:
	case v.result == skipRecord:
		j = skippedJob(j.Offset, v.detail())
	case unfinished:
		j.Detail = v.detail()
	}
	return j, err
}

// whyNotResent returns why the filter prevents a resend, or "". A limit of the evaluation does not, as in a redrive.
func (p *ledPartition) whyNotResent(r located) (string, error) {
	switch v, err := p.evaluateFilter(r); {
	case err != nil, v.result == deliverRecord, v.result == failRecord:
		return "", err
	case v.result == skipRecord:
		return v.detail() + ", so change that first", nil
	default:
		return v.detail(), nil
	}
}
