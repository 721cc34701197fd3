// Package breaker decides whether a failed request is the fault of its record or of the endpoint.
// Only the former counts as a delivery, so an outage moves no record toward the dead letters.
//
// A single failure does not show which it is. The breaker therefore holds a failure that might
// count until a later request has succeeded, or until there is nothing else to send. If several
// different records fail in a row first, it opens: no held failure counts, and one probe is sent
// at a time until one succeeds. Records that are known to fail on a working endpoint do not open it.
//
// The package is pure.
package breaker

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// threshold is how many different records must fail in a row.
	threshold = 3
	// settleTime is how long a failure is held for records that are about to be written.
	settleTime = 500 * time.Millisecond

	firstRetry = 500 * time.Millisecond
	firstProbe = 100 * time.Millisecond
	maxDelay   = 30 * time.Second
	// maxSearchDelay replaces maxDelay while probes may be passing through a run of bad records.
	maxSearchDelay = time.Second
	// maxStall is how long probes may find no new record while the endpoint rejects the old ones.
	// With ordering by key, no other record might ever show that the endpoint works.
	maxStall = 6 * time.Hour
	// recoveryDoubt is how many successes are outweighed by a record that succeeds after it has failed.
	recoveryDoubt = 10

	// maxHistories limits each of the two generations of histories.
	maxHistories = 10_000
)

// Kind says how likely it is that a record has caused a failure. A higher one is more likely.
type Kind uint8

// The kinds of failure.
const (
	// Unprocessed means that the endpoint has not looked at the record. It never counts.
	Unprocessed Kind = iota + 1
	// Unavailable is typical of an outage. It counts once it keeps recurring between successes.
	Unavailable
	// Misconfigured is typical of a wrong URL or secret. It is like Rejected, but needs a success of another record to count.
	Misconfigured
	// Rejected is typical of a bad record. It counts unless several different records fail in a row.
	Rejected
	// Invalid is like Rejected, but the endpoint says that the record is at fault.
	Invalid
)

// Failure is why a request failed.
type Failure struct {
	Kind       Kind
	Reason     string
	RetryAfter time.Duration // 0: none
}

// Attempt is one request. T is what the caller needs to acknowledge its record.
type Attempt[T any] struct {
	Record string // the same in every attempt
	// Counted means that an earlier failure of the record has counted.
	Counted bool
	Probe   bool
	Ticket  T

	number uint64 // in the order of sending
}

// Verdict says what to do with the record of a failed attempt.
type Verdict[T any] struct {
	Ticket T
	Counts bool
	Dead   bool // the record gets no further attempt
	Reason string
	// Delay is the time until the next attempt. If the failure counts, 0 means the queue's backoff.
	Delay time.Duration
}

// State describes an endpoint. The zero value means that it is not known to be failing.
type State struct {
	Reason string
	Since  time.Time
	Open   bool
}

// history is what is known about a record that has failed.
type history struct {
	kind     Kind
	reason   string
	failures int
	failedAt uint64 // the number of the newest attempt at its last failure
	// recurrences counts how often in a row it failed in the same way again while the endpoint worked.
	recurrences int
	credit      int64  // of reason, at its last failure
	counted     string // the reason of its last failure that counted
}

// heldFailure is a failure whose verdict is pending.
type heldFailure[T any] struct {
	Failure
	record   string
	ticket   T
	retry    time.Duration // the delay if nothing shows whose fault it is
	knownBad bool
	at       time.Time
	failedAt uint64
}

// Breaker is the state of one endpoint.
type Breaker[T any] struct {
	maxHold time.Duration

	sent, lastSuccess uint64 // attempt numbers
	inFlight          int
	// run has the records that were sent after the last success and failed, with their attempt numbers.
	run           map[string]uint64
	held          []heldFailure[T] // oldest first
	recent, older map[string]history
	last          Failure
	since         time.Time // of the first failure after the last success

	successes int64
	// doubt weighs the signs that a reason hits records at random, as when an endpoint sheds load. It has
	// a key for each reason that can count.
	doubt map[string]int64

	probes     int
	nextProbe  time.Time
	lastProbed string
	stalled    time.Time // since when probes have been rejected without finding a new record
}

// New returns a closed breaker that holds no failure for longer than maxHold.
func New[T any](maxHold time.Duration) *Breaker[T] {
	return &Breaker[T]{maxHold: maxHold, run: map[string]uint64{}, recent: map[string]history{}, doubt: map[string]int64{}}
}

// Open reports whether only probes may be sent.
func (b *Breaker[T]) Open() bool { return len(b.run) >= threshold }

// ProbeDue reports whether an open breaker allows a probe.
func (b *Breaker[T]) ProbeDue(now time.Time) bool { return b.inFlight == 0 && !now.Before(b.nextProbe) }

// Holding reports whether Tick has verdicts to give later.
func (b *Breaker[T]) Holding() bool { return len(b.held) > 0 }

// State returns the state of the endpoint.
func (b *Breaker[T]) State() State {
	if b.Open() || len(b.run) > 0 && b.last.Kind < Rejected {
		return State{Reason: b.last.Reason, Since: b.since, Open: b.Open()}
	}
	return State{}
}

// Start registers an attempt. Succeeded or Failed must follow.
func (b *Breaker[T]) Start(a *Attempt[T]) {
	b.sent++
	b.inFlight++
	a.number = b.sent
}

// Succeeded ends an attempt. The failures that preceded its start count.
func (b *Breaker[T]) Succeeded(a *Attempt[T]) []Verdict[T] {
	b.inFlight--
	b.lastSuccess = max(b.lastSuccess, a.number)
	b.successes++
	past := b.history(a.Record)
	if past.kind > Unprocessed {
		b.doubt[past.reason] += recoveryDoubt
	}
	delete(b.recent, a.Record)
	delete(b.older, a.Record)
	// A slow request from before an outage says nothing about those that were sent after it.
	maps.DeleteFunc(b.run, func(_ string, number uint64) bool { return number < a.number })
	if b.Open() {
		return nil
	}
	b.endProbing()
	return b.decide(func(h *heldFailure[T]) (due, counts bool) {
		repaired := h.Kind == Misconfigured && h.Reason == past.reason
		return h.failedAt < a.number, !repaired
	})
}

// Failed ends an attempt. Its verdict is either returned or held.
func (b *Breaker[T]) Failed(now time.Time, a *Attempt[T], f Failure) []Verdict[T] {
	b.inFlight--
	h, recurred := b.remember(a.Record, f)
	countedAlike := a.Counted && b.lastSuccess > 0 && cmp.Or(h.counted, f.Reason) == f.Reason
	knownBad := f.Kind == Unavailable && h.recurrences >= 2 || f.Kind > Unavailable && (h.recurrences >= 1 || countedAlike)
	if !knownBad && !a.Probe && a.number > b.lastSuccess {
		if len(b.run) == 0 {
			b.since = now
		}
		b.run[a.Record] = a.number
	}
	b.last = f
	if b.Open() {
		if a.Probe && b.stalledTooLong(now, a, f, h.failures == 1) {
			clear(b.run)
			b.endProbing()
			return []Verdict[T]{{Ticket: a.Ticket, Dead: f.Kind == Invalid, Reason: f.Reason, Delay: f.RetryAfter}}
		}
		b.scheduleProbe(now, f, h.failures == 1)
	}
	retry := max(f.RetryAfter, backoff(firstRetry, h.failures-1))
	if !a.Probe && (f.Kind > Unavailable || knownBad && recurred) {
		b.held = append(b.held, heldFailure[T]{
			Failure: f, record: a.Record, ticket: a.Ticket, retry: retry, knownBad: knownBad, at: now, failedAt: b.sent,
		})
		return nil
	}
	v := Verdict[T]{Ticket: a.Ticket, Reason: f.Reason, Delay: f.RetryAfter}
	if !b.Open() { // otherwise the probes set the pace
		v.Delay = retry
	}
	return []Verdict[T]{v}
}

func (b *Breaker[T]) history(record string) history {
	if h, ok := b.recent[record]; ok {
		return h
	}
	return b.older[record]
}

// credit grows while the endpoint works, apart from records that always fail for this reason.
func (b *Breaker[T]) credit(reason string) int64 { return b.successes - b.doubt[reason] }

// remember adds a failure to a record's history, and reports whether it is a recurrence.
func (b *Breaker[T]) remember(record string, f Failure) (h history, recurred bool) {
	switch h = b.history(record); {
	case h.reason != f.Reason:
		if h.recurrences = 0; f.Kind == Unavailable {
			b.doubt[f.Reason]++
		}
	case b.lastSuccess <= h.failedAt: // nothing new is known
	case b.credit(f.Reason) > h.credit:
		h.recurrences, recurred = h.recurrences+1, true
	default:
		h.recurrences = 0
	}
	h.kind, h.reason, h.failedAt, h.credit = f.Kind, f.Reason, b.sent, b.credit(f.Reason)
	h.failures++
	if len(b.recent) >= maxHistories {
		b.older, b.recent = b.recent, map[string]history{}
	}
	b.recent[record] = h
	return h, recurred
}

// stalledTooLong notes a failed probe. Delivery is stalled while the only record that can be sent is
// Rejected, or all of them are Invalid.
func (b *Breaker[T]) stalledTooLong(now time.Time, a *Attempt[T], f Failure, firstFailure bool) bool {
	stalled := f.Kind == Rejected && a.Record == b.lastProbed || f.Kind == Invalid && !firstFailure
	if !stalled || b.probes == 0 {
		b.stalled = now
	}
	b.probes++
	b.lastProbed = a.Record
	return now.Sub(b.stalled) >= maxStall
}

func (b *Breaker[T]) scheduleProbe(now time.Time, f Failure, firstFailure bool) {
	delay := backoff(firstProbe, b.probes)
	switch {
	case firstFailure && f.Kind == Invalid:
		delay = firstProbe
	case firstFailure && f.Kind > Unavailable:
		delay = min(delay, maxSearchDelay)
	}
	if next := now.Add(max(delay, f.RetryAfter)); next.After(b.nextProbe) {
		b.nextProbe = next
	}
}

func (b *Breaker[T]) endProbing() { b.probes, b.nextProbe, b.lastProbed = 0, time.Time{}, "" }

func backoff(first time.Duration, doublings int) time.Duration {
	return min(first<<min(doublings, 16), maxDelay)
}

// Tick returns the verdicts that are due. exhausted means that no other record is ready to be sent.
func (b *Breaker[T]) Tick(now time.Time, exhausted bool) []Verdict[T] {
	quiet := b.inFlight == 0
	if b.Open() && quiet {
		return b.Abandon()
	}
	return b.decide(func(h *heldFailure[T]) (due, counts bool) {
		age := now.Sub(h.at)
		if quiet && exhausted && age >= settleTime {
			if counts = h.knownBad || h.Kind >= Rejected; !counts {
				h.RetryAfter = h.retry
			}
			return true, counts
		}
		return age >= b.maxHold, h.knownBad && !b.Open()
	})
}

// Abandon returns a verdict that does not count for every held failure.
func (b *Breaker[T]) Abandon() []Verdict[T] {
	return b.decide(func(*heldFailure[T]) (due, counts bool) { return true, false })
}

// decide gives verdicts on the oldest held failures, up to the first that is not due.
func (b *Breaker[T]) decide(rule func(*heldFailure[T]) (due, counts bool)) (verdicts []Verdict[T]) {
	for i := range b.held {
		h := &b.held[i]
		due, counts := rule(h)
		if !due {
			break
		}
		if counts {
			past := b.history(h.record)
			past.counted = h.Reason
			b.recent[h.record] = past
		}
		verdicts = append(verdicts, Verdict[T]{Ticket: h.ticket, Counts: counts, Reason: h.Reason, Delay: h.RetryAfter})
	}
	b.held = slices.Delete(b.held, 0, len(verdicts))
	return verdicts
}
