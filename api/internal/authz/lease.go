package authz

import (
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/auth"
)

// Lease is the permission of a long-running request. It is checked again when the
// security data changes or the credentials expire.
type Lease struct {
	Who     *auth.Identity // nil: authentication is not enabled, and the URL is not signed
	Op      auth.Operation
	On      auth.Resource
	version uint64 // of the security data at the last successful check

	previewed time.Time // when previewStream last recorded it
}

// Check returns an error if the permission or the credentials are no longer valid. It repeats
// the error on every call, because a caller may continue with another partition.
func (l *Lease) Check(z *Authorizer) error {
	if l.Who == nil {
		return nil
	}
	version, ok := z.unchanged(l.Who, l.version)
	if ok {
		z.previewStream(l)
		return nil
	}
	now := z.current(l.Who)
	if now == nil {
		return z.ended(l.Who)
	}
	l.Who, l.previewed = now, time.Time{}
	if z.security != nil && !z.security.Allowed(now, l.Op, l.On) {
		return z.Forbid(now, l.Op, l.On)
	}
	l.version = version
	z.previewStream(l)
	return nil
}

// unchanged reports whether a check of who under an earlier version of the security data still holds.
func (z *Authorizer) unchanged(who *auth.Identity, checked uint64) (version uint64, ok bool) {
	version = z.version()
	return version, version == checked && (who.ExpiresMs == 0 || z.now().UnixMilli() < who.ExpiresMs)
}

// version identifies the security data. Without any, only the expiry of a signed URL can end a request.
func (z *Authorizer) version() uint64 {
	if z.security == nil {
		return 0
	}
	return z.security.Version()
}

// current returns who with up-to-date roles and scope, or nil if its credentials have expired or were revoked.
func (z *Authorizer) current(who *auth.Identity) *auth.Identity {
	switch {
	case z.signedURLExpired(who):
		return nil
	case z.security == nil:
		return who
	}
	return z.security.Current(who)
}

// ended returns the 401 for an identity that current has rejected.
func (z *Authorizer) ended(who *auth.Identity) error {
	if who.Signed() {
		return z.signedURLEnded(who)
	}
	return problem.Errorf(problem.CodeCredentialsExpired,
		"the credentials that started this request were revoked or have expired; authenticate again")
}
