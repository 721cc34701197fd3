package authz

import (
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
)

// Lease is the permission of a long-running request. It is checked again when the
// security data changes or the credentials expire.
type Lease struct {
	Who     *auth.Identity // nil: authentication is not enabled
	Op      auth.Operation
	On      auth.Resource
	version uint64 // of the security data at the last check

	previewed time.Time // when previewStream last recorded it
}

// Check returns an error if the permission or the credentials are no longer valid.
func (l *Lease) Check(z *Authorizer) error {
	if z.security == nil || l.Who == nil {
		return nil
	}
	version, ends := z.security.Version(), l.Who.ExpiresMs
	if version == l.version && (ends == 0 || z.now().UnixMilli() < ends) {
		z.previewStream(l)
		return nil
	}
	now := z.security.Current(l.Who)
	if now == nil {
		return credentialsEnded()
	}
	l.Who, l.version, l.previewed = now, version, time.Time{}
	if !z.security.Allowed(now, l.Op, l.On) {
		return z.Forbid(now, l.Op, l.On)
	}
	z.previewStream(l)
	return nil
}

// Reauthenticate updates the identity of a request that has waited for its client, and fails if the credentials are no longer valid.
func (z *Authorizer) Reauthenticate(w http.ResponseWriter) error {
	who := middleware.Identity(w)
	if z.security == nil || who == nil {
		return nil
	}
	if who = z.security.Current(who); who == nil {
		return credentialsEnded()
	}
	middleware.SetIdentity(w, who)
	return nil
}

func credentialsEnded() error {
	return problem.Errorf(problem.CodeCredentialsExpired,
		"the credentials that started this request were revoked or have expired; authenticate again")
}
