package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// logClientID names a client for quotas, as Kafka's client.id does.
const logClientID = "Log-Client-Id"

// charge counts a request for its quotas, and refuses it, before any of its body
// is read, while earlier ones have used them up.
func (s *Server) charge(r *http.Request, who *auth.Identity, a *access) error {
	client := r.Header.Get(logClientID)
	if wait := s.security.Throttle(who, client, auth.RequestRate, 1); wait > 0 {
		return overdrawn(auth.RequestRate, wait)
	}
	if len(a.rights) == 0 || a.rights[0].on != auth.Topic {
		return nil
	}
	kind, n := "", 0
	switch a.rights[0].op {
	case auth.Write:
		kind, n = auth.ProducerByteRate, int(max(r.ContentLength, 0))
	case auth.Read:
		kind = auth.ConsumerByteRate // counted as it is read
	case auth.Delete, auth.Alter:
		kind, n = auth.ControllerMutationRate, 1
	default:
		return nil
	}
	if wait := s.security.Throttle(who, client, kind, 0); wait > 0 {
		return overdrawn(kind, wait)
	}
	s.security.Throttle(who, client, kind, n)
	if kind == auth.ProducerByteRate && r.ContentLength < 0 {
		r.Body = &metered{ReadCloser: r.Body, s: s, who: who, client: client}
	}
	return nil
}

// metered counts a body whose size is not told before it comes. It gives at most a
// second's worth at once, so that who is slowed is slowed from the begin, however
// little he may.
type metered struct {
	io.ReadCloser
	s      *Server
	who    *auth.Identity
	client string
}

func (m *metered) Read(p []byte) (int, error) {
	if most := m.s.security.Allowance(m.who, m.client, auth.ProducerByteRate); most > 0 {
		p = p[:min(len(p), most)]
	}
	n, err := m.ReadCloser.Read(p)
	if n > 0 {
		m.s.security.Throttle(m.who, m.client, auth.ProducerByteRate, n)
	}
	return n, err
}

// refuseReader is an error while what somebody has read is over his quota.
func (s *Server) refuseReader(who *auth.Identity, client string) error {
	if s.security == nil || who == nil {
		return nil
	}
	if wait := s.security.Throttle(who, client, auth.ConsumerByteRate, 0); wait > 0 {
		return overdrawn(auth.ConsumerByteRate, wait)
	}
	return nil
}

func overdrawn(kind string, wait time.Duration) error {
	return &Error{Code: CodeQuotaExceeded, Detail: "the quota " + kind + " is used up for now", RetryAfter: wait}
}

// chargeCreation counts a topic that is about to be made, by its partitions.
func (s *Server) chargeCreation(ctx context.Context, partitions int32) error {
	if c, ok := ctx.Value(identityKey{}).(*caller); ok {
		return s.chargePartitions(c.who, c.client, partitions)
	}
	return nil
}

// chargePartitions counts partitions that are about to be made.
func (s *Server) chargePartitions(who *auth.Identity, client string, partitions int32) error {
	if s.security == nil || who == nil {
		return nil
	}
	if wait := s.security.Throttle(who, client, auth.ControllerMutationRate, 0); wait > 0 {
		return overdrawn(auth.ControllerMutationRate, wait)
	}
	s.security.Throttle(who, client, auth.ControllerMutationRate, int(max(partitions, 1)))
	return nil
}
