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

	// Reason, Token, Protocol and Request are set only for a denied request.
	Reason   auth.Reason `json:"reason,omitempty"`
	Token    string      `json:"token,omitempty"` // the token's ID
	Protocol string      `json:"protocol,omitempty"`
	Request  string      `json:"request,omitempty"`
	// SignedURL is set if the denied request used a signed URL. Principal and Token are then those of its issuer.
	SignedURL bool `json:"signed_url,omitempty"`

	// Outcome is "unknown" for a change that may or may not have been applied.
	Outcome string `json:"outcome,omitempty"`
	// Suppressed is set in an event of kind "suppressed". It counts the events that were dropped by rate limits.
	Suppressed int `json:"suppressed,omitempty"`
}

func (s *Service) audit(e Event) {
	if s.o.Audit != nil {
		e.Time = s.o.Now().UTC()
		s.o.Audit(e)
	}
}

// RecordChange audits a user's change to something other than security data, such as a queue.
func (s *Service) RecordChange(who *auth.Identity, detail string, outcomeUnknown bool) {
	e := Event{Event: "change", Principal: who.Principal, Host: who.Host, Detail: detail}
	if outcomeUnknown {
		e.Outcome = "unknown"
	}
	s.audit(e)
}

// Any client can trigger audit events, such as failed logins and denials, and the audit log keeps them for
// months. These constants limit how many such events are written per auditWindow.
const (
	auditWindow = time.Minute
	// maxCallerEvents limits the distinct events of one kind from one caller.
	maxCallerEvents = 50
	// maxPoolEvents limits the events of all callers in one eventPool. Each caller's first event is exempt.
	maxPoolEvents = 500
	// maxPoolCallers limits the callers that an eventPool tracks.
	maxPoolCallers = 500
)

// eventSource identifies a caller for the rate limits on audit events. An authenticated caller is identified by
// its principal. An unauthenticated caller could claim any name, so it is identified by its address. Once a pool
// tracks maxPoolCallers callers, all further callers share the zero eventSource.
type eventSource struct {
	kind      string
	principal string
	host      netip.Addr
}

type eventBudget struct{ written, suppressed int }

// eventPool counts the audit events in the current auditWindow, for all authenticated or all anonymous callers.
type eventPool struct {
	written map[Event]struct{}
	callers map[eventSource]*eventBudget
}

// admit reports whether e is within the rate limits and should be written. If not, it counts e as suppressed.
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

// eventLimiter rate-limits audit events in fixed windows of auditWindow. Authenticated callers have a
// separate budget, which unauthenticated callers cannot exhaust. The zero value is ready to use.
type eventLimiter struct {
	mu                             sync.Mutex
	start                          time.Time // start of the current window, or zero if none is open
	authenticated, unauthenticated eventPool
}

// admit reports whether e is within the rate limits and should be written to the audit log.
func (l *eventLimiter) admit(e *Event, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.start.IsZero() {
		l.start = now
	}
	// Holders of signed URLs can be anyone, so they must not use up their issuer's budget.
	if e.Event == "login_failed" || e.Principal == auth.Anonymous || e.SignedURL {
		return l.unauthenticated.admit(e, eventSource{kind: e.Event, host: e.Host})
	}
	return l.authenticated.admit(e, eventSource{kind: e.Event, principal: e.Principal})
}

// close ends the window once auditWindow has elapsed, or if force is set. It returns suppressed counts by caller.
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

// auditLimited writes an event that any client can trigger to the audit log, subject to rate limits.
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

// FlushAudit immediately writes the counts of events that rate limits have kept out of the audit log.
// Normally they are written once per auditWindow. A node calls FlushAudit when it shuts down.
func (s *Service) FlushAudit() { s.auditSuppressed(true) }

// auditLoginFailure audits a failed login. It omits an invalid user name, which may be a token or password
// that was entered in the wrong field.
func (s *Service) auditLoginFailure(name string, from netip.Addr) {
	if auth.CheckUser(name) != nil {
		name = ""
	}
	s.auditLimited(Event{Event: "login_failed", Principal: "User:" + name, Host: from})
}
