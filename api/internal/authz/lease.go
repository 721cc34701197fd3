package authz

import (
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/auth"
)

// Lease is the permission of a long-running request. It is checked again when the
// security data changes or the credentials expire.
type Lease struct {
	Who     *auth.Identity // nil: authentication is not enabled
	Op      auth.Operation
	On      auth.Resource
	version uint64 // of the security data at the last successful check

	previewed time.Time // when previewStream last recorded it
}

// Check returns an error if the permission or the credentials are no longer valid. It repeats
// the error on every call, because a caller may continue with another partition.
func (l *Lease) Check(z *Authorizer) error {
	if z.security == nil || l.Who == nil {
		return nil
	}
	version, ok := z.unchanged(l.Who, l.version)
	if ok {
		z.previewStream(l)
		return nil
	}
	now := z.security.Current(l.Who)
	if now == nil {
		return credentialsEnded()
	}
	l.Who, l.previewed = now, time.Time{}
	if !z.security.Allowed(now, l.Op, l.On) {
		return z.Forbid(now, l.Op, l.On)
	}
	l.version = version
	z.previewStream(l)
	return nil
}

// unchanged reports whether a check of who under an earlier version of the security data still holds.
func (z *Authorizer) unchanged(who *auth.Identity, checked uint64) (version uint64, ok bool) {
	version = z.security.Version()
	return version, version == checked && (who.ExpiresMs == 0 || z.now().UnixMilli() < who.ExpiresMs)
}

func credentialsEnded() error {
	return problem.Errorf(problem.CodeCredentialsExpired,
		"the credentials that started this request were revoked or have expired; authenticate again")
}
