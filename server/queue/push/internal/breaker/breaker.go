// Package breaker decides whether a webhook request failed because of the record that it carried or because of the
// endpoint. Only the former counts as a delivery, so an outage moves no record toward the dead letters.
//
// A single failure does not show which it is. A failure counts if the record has failed before, and the
// endpoint has accepted another record in between. Within one outage, that cannot happen. If nothing
// else can be sent, time decides: see MaxWait.
//
// If several different records fail in a row, the breaker opens, and one probe is sent at a time until
// one succeeds. If the failures may be those of bad records, a new record does not wait for that probe.
//
// A status that calls a record invalid needs less evidence: once the endpoint has accepted a new record in between, all
// further failures of the bad record count, as long as only a few known records have failed since the last success.
//
// The package is pure.
package breaker

import (
	"maps"
	"time"
)

// MaxWait is how long a record must be Rejected before its failures count without a success of another.
const MaxWait = 24 * time.Hour

const (
	// threshold is how many different records must fail in a row.
	threshold = 3
	// maxInvalid is how many records one success can show to be Invalid. More of them are taken for a bad deployment.
	maxInvalid = 10
	// overloadSuccesses is for how many successes the endpoint counts as overloaded, once it has accepted
	// a record that was Unavailable.
	overloadSuccesses = 20

	firstRetry = 500 * time.Millisecond
	firstProbe = 100 * time.Millisecond
	maxDelay   = 30 * time.Second
	// idleSearch is how often an open breaker looks for a new record while there is none.
	idleSearch = time.Second
	// retryGrace is how late a retry may be before the failing records are taken to have left the queue.
	retryGrace = time.Minute

	// maxHistories limits each of the two generations of histories.
	maxHistories = 10_000
)

// Kind selects the rule by which a failure counts.
type Kind uint8

// The kinds of failure.
const (
	// Unprocessed means that the endpoint has not looked at the record. It never counts.
	Unprocessed Kind = iota + 1
	// Unavailable is typical of an outage or an overload. It counts if another record was accepted since
	// the previous failure, unless the endpoint is overloaded.
	Unavailable
	// Rejected counts if another record was accepted since the previous failure, or after MaxWait.
	Rejected
)

// Failure is why a request failed.
type Failure struct {
	Kind       Kind
	Reason     string
	RetryAfter time.Duration // 0: none
	// Search limits the delay of the next probe after a record's first failure, so that probes pass
	// through a run of bad records. 0: no limit.
	Search time.Duration
	// Invalid means that the endpoint has blamed the record. The Kind is Rejected.
	Invalid bool
}

// Attempt is one request.
type Attempt struct {
	Record string // the same in every attempt
	// Uncountable means that the queue cannot count a failure of this attempt.
	Uncountable bool

	number      uint64 // in the order of sending
	lastSuccess uint64 // when it was sent
	probe       bool
}

// Verdict says what to do with the record of a failed attempt.
type Verdict struct {
	Counts bool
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
	kind     Kind      // of its last failure
	since    time.Time // of the first failure in a row of that kind
	failedAt uint64    // the number of the newest attempt at its last failure
	inOutage bool      // its last failure was part of an outage, so it says nothing about the record
	suspect  bool      // it has failed again after a success, so its failures do not open the breaker
	retries  int       // failures since the last one that counted
}

// Breaker is the state of one endpoint.
type Breaker struct {
	// These are attempt numbers. Results arrive in any order, so only the order of sending shows
	// whether a request came after an event.
	sent, lastSuccess uint64
	lastFailure       uint64 // the newest that the endpoint may be to blame for

	inFlight int
	overload int // what remains of overloadSuccesses

	// run has the records that were sent after the last success and failed, with their attempt numbers.
	run           map[string]uint64
	recent, older map[string]history

	reason       string
	since, until time.Time // of the failures after the last success

	probes    int
	nextProbe time.Time
	overdue   bool // the last failure would have counted, but was Uncountable
	// nextSearch is when a new record may be sent before nextProbe. It is zero unless the last failure had a Search.
	nextSearch time.Time
	// consistent means that the last accepted record had not failed before. Otherwise the endpoint has rejected a good record.
	consistent bool
	// failing has the records that have failed since the last success, up to one more than maxInvalid.
	failing map[string]bool
}

// New returns a closed breaker.
func New() *Breaker {
	return &Breaker{run: map[string]uint64{}, recent: map[string]history{}, failing: map[string]bool{}}
}

// Open reports whether only probes may be sent.
func (b *Breaker) Open() bool { return len(b.run) >= threshold }

// ProbeDue reports whether an open breaker allows a probe.
func (b *Breaker) ProbeDue(now time.Time) bool { return b.inFlight == 0 && !now.Before(b.nextProbe) }

// SearchDue reports whether an open breaker allows a record that has had no attempt. Start or FoundNothing follows.
func (b *Breaker) SearchDue(now time.Time) bool {
	return b.Searching() && b.inFlight == 0 && !b.nextSearch.IsZero() && !now.Before(b.nextSearch)
}

// FoundNothing ends a search without a new record.
func (b *Breaker) FoundNothing(now time.Time) { b.nextSearch = now.Add(idleSearch) }

// Searching reports whether the next attempt should try another record, which makes it Uncountable.
// Otherwise it takes the oldest.
func (b *Breaker) Searching() bool { return b.Open() && !b.overdue }

// State returns the state of the endpoint.
func (b *Breaker) State(now time.Time) State {
	if b.lastFailure <= b.lastSuccess || b.abandoned(now) {
		return State{}
	}
	return State{Reason: b.reason, Since: b.since, Open: b.Open()}
}

// abandoned reports whether the failing records have left the queue: as dead letters, or by retention.
func (b *Breaker) abandoned(now time.Time) bool { return b.inFlight == 0 && now.After(b.until) }

// Start registers an attempt. Succeeded or Failed must follow.
func (b *Breaker) Start(now time.Time, a *Attempt) {
	if b.abandoned(now) {
		b.lastFailure = 0
	}
	b.sent++
	b.inFlight++
	a.number, a.lastSuccess, a.probe = b.sent, b.lastSuccess, b.Open()
}

// Succeeded ends an attempt.
func (b *Breaker) Succeeded(a *Attempt) {
	b.inFlight--
	b.lastSuccess = max(b.lastSuccess, a.number)
	b.overload = max(b.overload-1, 0)
	kind := b.history(a.Record).kind
	b.consistent = kind == 0
	clear(b.failing)
	if kind == Unavailable {
		b.overload = overloadSuccesses
	}
	delete(b.recent, a.Record)
	delete(b.older, a.Record)
	// A slow request from before an outage says nothing about those that were sent after it.
	maps.DeleteFunc(b.run, func(_ string, number uint64) bool { return number < a.number })
	if !b.Open() {
		b.probes, b.nextProbe = 0, time.Time{}
	}
}

// Failed ends an attempt.
func (b *Breaker) Failed(now time.Time, a *Attempt, f Failure) Verdict {
	b.inFlight--
	past := b.history(a.Record)
	h := history{kind: f.Kind, since: now, failedAt: b.sent, suspect: past.suspect, retries: past.retries + 1}
	var singledOut bool
	if f.Kind == past.kind && f.Kind != Unprocessed {
		singledOut = a.lastSuccess > past.failedAt
		h.since, h.suspect = past.since, past.suspect || singledOut
	}
	if !a.probe && a.number > b.lastSuccess && (!h.suspect || f.Kind == Unprocessed) {
		b.extendRun(a)
	}
	h.inOutage = b.Open()

	overloaded := f.Kind == Unavailable && b.overload > 0
	// A record's first failure after the success does not count, so that the other records can fail first.
	invalid := f.Invalid && h.suspect && b.consistent && len(b.run) == 0 && b.failing[a.Record] && len(b.failing) <= maxInvalid
	if len(b.failing) <= maxInvalid {
		b.failing[a.Record] = true
	}
	atFault := (singledOut && !overloaded && !past.inOutage || invalid) && !h.inOutage
	overdue := f.Kind == Rejected && now.Sub(h.since) >= MaxWait
	b.overdue = overdue && a.Uncountable

	v := Verdict{Counts: (atFault || overdue) && !a.Uncountable, Delay: f.RetryAfter}
	if v.Counts {
		h.retries = 0
	} else if !b.Open() { // otherwise the probes set the pace
		v.Delay = max(v.Delay, backoff(firstRetry, past.retries))
	}
	if b.Open() {
		b.scheduleProbe(now, a, f, past.kind == 0)
	}
	if !atFault && a.number > b.lastSuccess {
		b.report(now, a, f)
	}
	b.remember(a.Record, h)
	return v
}

// extendRun adds a failure to the run. If that opens the breaker, the whole run was an outage.
func (b *Breaker) extendRun(a *Attempt) {
	b.run[a.Record] = a.number
	if len(b.run) != threshold {
		return
	}
	for record := range b.run {
		if h := b.history(record); h.kind != 0 {
			h.inOutage = true
			b.recent[record] = h
		}
	}
}

// report shows a failure in State.
func (b *Breaker) report(now time.Time, a *Attempt, f Failure) {
	if b.lastFailure <= b.lastSuccess {
		b.since, b.until = now, now
	}
	b.lastFailure, b.reason = max(b.lastFailure, a.number), f.Reason
	b.until = later(b.until, now.Add(max(f.RetryAfter, maxDelay)+retryGrace))
}

func (b *Breaker) history(record string) history {
	if h, ok := b.recent[record]; ok {
		return h
	}
	return b.older[record]
}

func (b *Breaker) remember(record string, h history) {
	if len(b.recent) >= maxHistories {
		b.older, b.recent = b.recent, map[string]history{}
	}
	b.recent[record] = h
}

func (b *Breaker) scheduleProbe(now time.Time, a *Attempt, f Failure, firstFailure bool) {
	if a.probe {
		b.probes++
	}
	delay := backoff(firstProbe, b.probes)
	if firstFailure && f.Search > 0 {
		delay = min(delay, f.Search)
	}
	b.nextProbe = later(b.nextProbe, now.Add(max(delay, f.RetryAfter)))
	b.nextSearch = time.Time{}
	if f.Invalid { // The endpoint is up, and each record gets only one such request.
		b.nextSearch = now.Add(f.RetryAfter)
	} else if f.Search > 0 {
		b.nextSearch = now.Add(max(f.Search, f.RetryAfter))
	}
}

func backoff(first time.Duration, doublings int) time.Duration {
	return min(first<<min(doublings, 16), maxDelay)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
