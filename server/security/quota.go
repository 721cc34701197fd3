package security

import (
	"math"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// quota finds the limit that holds for a client, and whom it counts. There is none
// for administrators: they must be able to help.
func (s *Service) quota(who *auth.Identity, clientID, kind string) (rate float64, counted spender) {
	a := s.accounts.Load()
	if who.Admin() {
		return 0, counted
	}
	rate, q := a.Quota(who.User(), clientID, kind)
	if q == nil {
		return 0, counted
	}
	counted.kind, counted.creator, counted.anyID = kind, who.User(), q.ClientID == auth.DefaultEntity
	if q.User != "" {
		counted.user = who.User()
	}
	if q.ClientID != "" {
		counted.clientID = clientID
	}
	return rate, counted
}

// Allowance is how much of a kind a client may use in a second; 0: as much as it
// likes.
func (s *Service) Allowance(who *auth.Identity, clientID, kind string) int {
	rate, _ := s.quota(who, clientID, kind)
	return int(min(math.Ceil(rate), math.MaxInt32)) // less than one is not none
}

// Throttle charges n of a kind and returns how long the client has to wait now. With 0 it
// only checks; a negative n is a refund. Both protocols count together.
func (s *Service) Throttle(who *auth.Identity, clientID, kind string, n int) time.Duration {
	rate, counted := s.quota(who, clientID, kind)
	if rate == 0 {
		return 0
	}
	return s.used.use(counted, float64(n), rate, s.o.Now())
}

// Queue returns how long a client has to wait before a request that would be rejected, not
// delayed. Unlike with Throttle, what others use meanwhile does not prolong the wait. A caller
// that then serves the request calls TakeTurn.
func (s *Service) Queue(who *auth.Identity, clientID, kind string) time.Duration {
	rate, counted := s.quota(who, clientID, kind)
	if rate == 0 {
		return 0
	}
	return s.used.queue(counted, rate, s.o.Now())
}

// TakeTurn ends the wait that Queue has begun.
func (s *Service) TakeTurn(who *auth.Identity, clientID, kind string) {
	if rate, counted := s.quota(who, clientID, kind); rate != 0 {
		s.used.takeTurn(counted, rate, s.o.Now())
	}
}

// EachQuota visits all quotas.
func (s *Service) EachQuota(visit func(user, clientID string, limits map[string]float64)) {
	for _, q := range s.accounts.Load().Quotas() {
		visit(q.User, q.ClientID, q.Limits)
	}
}
