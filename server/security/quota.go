package security

import (
	"math"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// quota returns the rate limit for a client, or 0 if there is none, and the entity to charge. Administrators
// are exempt so that they can always manage the cluster.
func (s *Service) quota(who *auth.Identity, clientID, kind string) (rate float64, entity quotaEntity) {
	a := s.accounts.Load()
	if who.Admin() {
		return 0, entity
	}
	rate, q := a.Quota(who.User(), clientID, kind)
	if q == nil {
		return 0, entity
	}
	entity.kind, entity.creator, entity.anyID = kind, who.User(), q.ClientID == auth.DefaultEntity
	if q.User != "" {
		entity.user = who.User()
	}
	if q.ClientID != "" {
		entity.clientID = clientID
	}
	return rate, entity
}

// Allowance returns a client's limit per second for a quota kind, or 0 if it is unlimited.
func (s *Service) Allowance(who *auth.Identity, clientID, kind string) int {
	rate, _ := s.quota(who, clientID, kind)
	return int(min(math.Ceil(rate), math.MaxInt32)) // round up, because 0 means unlimited
}

// Throttle charges n units of a quota kind and returns how long the client has to wait. An n of 0 only
// checks, and a negative n is a refund. HTTP and Kafka requests count against the same quota.
func (s *Service) Throttle(who *auth.Identity, clientID, kind string, n int) time.Duration {
	rate, entity := s.quota(who, clientID, kind)
	if rate == 0 {
		return 0
	}
	return s.usage.use(entity, float64(n), rate, s.o.Now())
}

// Queue returns the retry delay for an over-quota request that is rejected instead of delayed. Unlike Throttle,
// it reserves a time at which the retry is admitted. Later usage by other clients therefore cannot extend the
// wait. A caller that serves the request must call TakeTurn.
func (s *Service) Queue(who *auth.Identity, clientID, kind string) time.Duration {
	rate, entity := s.quota(who, clientID, kind)
	if rate == 0 {
		return 0
	}
	return s.usage.queue(entity, rate, s.o.Now())
}

// TakeTurn records that a request was served, which uses up the reservation that Queue made for it.
func (s *Service) TakeTurn(who *auth.Identity, clientID, kind string) {
	if rate, entity := s.quota(who, clientID, kind); rate != 0 {
		s.usage.takeTurn(entity, rate, s.o.Now())
	}
}

// EachQuota visits all quotas.
func (s *Service) EachQuota(visit func(user, clientID string, limits map[string]float64)) {
	for _, q := range s.accounts.Load().Quotas() {
		visit(q.User, q.ClientID, q.Limits)
	}
}
