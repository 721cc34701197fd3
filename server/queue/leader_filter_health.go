package queue

import (
	"fmt"

	"github.com/chroniklog/chronik/server/internal/broker/dispatch"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

// recentRecords is how many failures in a row show that a filter which has worked no longer does.
const recentRecords = 100

// exhaustiveOffsets is how much of the log's end is never prefiltered. It leaves room for transaction markers.
const exhaustiveOffsets = 3 * recentRecords

// filterHealth tells an expression that is wrong from one that fails for some records. It formats
// failures only for a status, because there can be millions.
type filterHealth struct {
	matched bool // a record
	worked  bool // the expression was true or false for a record
	streak  int  // failures since then

	failure  evaluation // the first of the latest streak
	failedAt int64

	mistyped     evaluation // the latest with a mismatch
	matchedSince int
}

func (h *filterHealth) note(v evaluation, now int64) {
	if v.mismatch != nil {
		h.mistyped, h.matchedSince = v, 0
	} else if v.result == deliverRecord {
		h.matchedSince++
	}
	switch {
	case v.result == awaitRecord:
	case v.cause == nil:
		h.matched, h.worked, h.streak = h.matched || v.result == deliverRecord, true, 0
	default:
		if h.streak++; h.streak == 1 {
			h.failure, h.failedAt = v, now
		}
	}
}

// noteSkipped is note for a skipped record. Unless it was evaluated in full, it may have failed without a cause.
func (h *filterHealth) noteSkipped(v evaluation, exhaustive bool, now int64) {
	if exhaustive || v.cause != nil || v.mismatch != nil || h.streak < recentRecords {
		h.note(v, now)
	}
}

// notePassed has the effect of note for each record that the dispatcher has evaluated.
func (h *filterHealth) notePassed(p *dispatch.Progress, now int64) {
	if p.Records > p.Failed+p.AfterStreak {
		h.note(evaluation{result: skipRecord}, now)
	}
	if p.Streak > 0 {
		h.note(evaluation{skipRecord, p.FailedAt, p.Cause, nil}, now)
		h.streak += int(p.Streak) - 1
	}
	if p.AfterStreak > 0 {
		h.note(evaluation{result: skipRecord}, now)
	}
}

func (h *filterHealth) failing() bool { return h.streak >= recentRecords || h.streak > 0 && !h.worked }

// persistentError is empty unless the expression has failed for all recent records, or has had a mismatch among its recent matches.
func (h *filterHealth) persistentError() string {
	switch {
	case h.failing():
		return h.failure.reason()
	case h.mistyped.mismatch != nil && h.matchedSince < recentRecords:
		return fmt.Sprintf("where compares different types at offset %d: %v", h.mistyped.offset, h.mistyped.mismatch)
	}
	return ""
}

// lastFailure also reports occasional failures until a record has matched: they may be those of all that should.
func (h *filterHealth) lastFailure() delivery.Failure {
	if h.failure.cause == nil || h.matched && !h.failing() {
		return delivery.Failure{}
	}
	return delivery.Failure{Reason: h.failure.reason(), At: h.failedAt}
}
