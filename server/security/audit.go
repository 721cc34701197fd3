package security

import (
	"net/netip"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Event is one entry of the audit log. It contains no record data and no secrets.
type Event struct {
	Time      time.Time  `json:"time"`
	Event     string     `json:"event"` // login_failed, root, refused, change or suppressed
	Principal string     `json:"principal"`
	Host      netip.Addr `json:"host"`
	Detail    string     `json:"detail,omitempty"`

	// The following describe a denial.
	Reason   auth.Reason `json:"reason,omitempty"`
	Token    string      `json:"token,omitempty"` // its ID
	Protocol string      `json:"protocol,omitempty"`
	Request  string      `json:"request,omitempty"`

	// Outcome is "unknown" for a change that may or may not have been applied.
	Outcome string `json:"outcome,omitempty"`
	// Suppressed is the number of events that a "suppressed" event stands for.
	Suppressed int `json:"suppressed,omitempty"`
}

func (s *Service) audit(e Event) {
	if s.o.Audit != nil {
		e.Time = s.o.Now().UTC()
		s.o.Audit(e)
	}
}

// RecordChange audits a change that a user has made outside the security data, such as that of a queue.
func (s *Service) RecordChange(who *auth.Identity, detail string, outcomeUnknown bool) {
	e := Event{Event: "change", Principal: who.Principal, Host: who.Host, Detail: detail}
	if outcomeUnknown {
		e.Outcome = "unknown"
	}
	s.audit(e)
}

// Limits of the events that clients can cause at will, for each auditWindow. Every event
// is kept for months.
const (
	auditWindow = time.Minute
	// maxCallerEvents bounds the distinct events of one kind from one caller.
	maxCallerEvents = 50
	// maxPoolEvents bounds the events of a pool. A caller's first event is exempt.
	maxPoolEvents = 500
	// maxPoolCallers bounds the callers of a pool.
	maxPoolCallers = 500
)

// eventSource is whose budget an event uses: a principal's, or an address's if the client
// is not authenticated and so can claim any name. The zero value stands for all callers
// beyond maxPoolCallers.
type eventSource struct {
	kind      string
	principal string
	host      netip.Addr
}

type eventBudget struct{ written, suppressed int }

// eventPool is the state of one window for a class of callers.
type eventPool struct {
	written map[Event]struct{}
	callers map[eventSource]*eventBudget
}

// admit reports whether to write an event, and counts it otherwise.
func (p *eventPool) admit(e *Event, source eventSource) bool {
	if p.callers == nil {
		p.written, p.callers = map[Event]struct{}{}, map[eventSource]*eventBudget{}
	}
	full := p.callers[source] == nil && len(p.callers) >= maxPoolCallers
	if full {
		source = eventSource{}
	}
	b := p.callers[source]
	if b == nil {
		b = &eventBudget{}
		p.callers[source] = b
	}
	_, repeated := p.written[*e]
	if full || repeated || b.written >= maxCallerEvents || b.written > 0 && len(p.written) >= maxPoolEvents {
		b.suppressed++
		return false
	}
	b.written++
	p.written[*e] = struct{}{}
	return true
}

// eventLimiter limits events in fixed windows. Authenticated callers have a pool of their
// own, which strangers cannot exhaust. The zero value is ready.
type eventLimiter struct {
	mu                       sync.Mutex
	start                    time.Time // of the window; zero: none is open
	authenticated, strangers eventPool
}

// admit reports whether to write an event.
func (l *eventLimiter) admit(e *Event, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.start.IsZero() {
		l.start = now
	}
	if e.Event == "login_failed" || e.Principal == auth.Anonymous {
		return l.strangers.admit(e, eventSource{kind: e.Event, host: e.Host})
	}
	return l.authenticated.admit(e, eventSource{kind: e.Event, principal: e.Principal})
}

// close ends the window if it is over, or if forced, and returns one event for each caller
// with suppressed events.
func (l *eventLimiter) close(now time.Time, force bool) (summaries []Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if age := now.Sub(l.start); l.start.IsZero() || !force && age >= 0 && age < auditWindow {
		return nil
	}
	for _, p := range [...]*eventPool{&l.authenticated, &l.strangers} {
		for source, b := range p.callers {
			if b.suppressed > 0 {
				summaries = append(summaries, Event{
					Event: "suppressed", Principal: source.principal, Host: source.host, Detail: source.kind, Suppressed: b.suppressed,
				})
			}
		}
		*p = eventPool{}
	}
	l.start = time.Time{}
	return summaries
}

// seldom audits an event that clients can cause at will, within the limits above.
func (s *Service) seldom(e Event) {
	if s.o.Audit == nil {
		return
	}
	s.summarize(false)
	if s.limiter.admit(&e, s.o.Now()) {
		s.audit(e)
	}
}

func (s *Service) summarize(force bool) {
	for _, e := range s.limiter.close(s.o.Now(), force) {
		s.audit(e)
	}
}

// FlushAudit audits the counts of suppressed events without waiting for the end of their
// minute. A node calls it when it shuts down.
func (s *Service) FlushAudit() { s.summarize(true) }

// failed audits a login that failed. What can't be a user's name may be a token or a
// password in the wrong place.
func (s *Service) failed(name string, from netip.Addr) {
	if auth.CheckUser(name) != nil {
		name = ""
	}
	s.seldom(Event{Event: "login_failed", Principal: "User:" + name, Host: from})
}
