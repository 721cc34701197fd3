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

	// The next four fields are set only for a denial.
	Reason   auth.Reason `json:"reason,omitempty"`
	Token    string      `json:"token,omitempty"` // the token's ID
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

// Limits per auditWindow on the events that clients can trigger at will. They are needed because the audit
// log keeps every event for months.
const (
	auditWindow = time.Minute
	// maxCallerEvents limits the distinct events of one kind from one caller.
	maxCallerEvents = 50
	// maxPoolEvents limits the events of an eventPool. A caller's first event is exempt.
	maxPoolEvents = 500
	// maxPoolCallers limits the callers that an eventPool tracks.
	maxPoolCallers = 500
)

// eventSource identifies the budget that an event is charged to. That is the principal, or the address if the
// client is unauthenticated and so can claim any name. The zero value stands for all callers beyond
// maxPoolCallers.
type eventSource struct {
	kind      string
	principal string
	host      netip.Addr
}

type eventBudget struct{ written, suppressed int }

// eventPool tracks the events of either authenticated or unauthenticated callers in the current window.
type eventPool struct {
	written map[Event]struct{}
	callers map[eventSource]*eventBudget
}

// admit reports whether to write an event. If not, it counts the event as suppressed.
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

// eventLimiter limits audit events in fixed time windows. Authenticated callers have their own pool, which
// unauthenticated callers cannot exhaust. The zero value is ready.
type eventLimiter struct {
	mu                             sync.Mutex
	start                          time.Time // start of the current window, or zero if none is open
	authenticated, unauthenticated eventPool
}

// admit reports whether to write an event.
func (l *eventLimiter) admit(e *Event, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.start.IsZero() {
		l.start = now
	}
	if e.Event == "login_failed" || e.Principal == auth.Anonymous {
		return l.unauthenticated.admit(e, eventSource{kind: e.Event, host: e.Host})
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
	for _, p := range [...]*eventPool{&l.authenticated, &l.unauthenticated} {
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

// auditLimited audits an event that clients can trigger at will, unless the eventLimiter suppresses it.
func (s *Service) auditLimited(e Event) {
	if s.o.Audit == nil {
		return
	}
	s.auditSuppressed(false)
	if s.limiter.admit(&e, s.o.Now()) {
		s.audit(e)
	}
}

func (s *Service) auditSuppressed(force bool) {
	for _, e := range s.limiter.close(s.o.Now(), force) {
		s.audit(e)
	}
}

// FlushAudit audits the counts of suppressed events without waiting for the current window to end. A node
// calls it when it shuts down.
func (s *Service) FlushAudit() { s.auditSuppressed(true) }

// auditLoginFailure audits a failed login. It omits an invalid user name, which may be a token or password
// that was entered in the wrong field.
func (s *Service) auditLoginFailure(name string, from netip.Addr) {
	if auth.CheckUser(name) != nil {
		name = ""
	}
	s.auditLimited(Event{Event: "login_failed", Principal: "User:" + name, Host: from})
}
