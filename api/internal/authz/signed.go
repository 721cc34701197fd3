package authz

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/signedurl"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// urlIssuers knows the keys and issuers of signed URLs; *security.Service implements it.
type urlIssuers interface {
	SigningKeys() [][]byte
	IssuerOf(who *auth.Identity, state *tls.ConnectionState, expires time.Time) (security.Issuer, time.Time, error)
	HolderOf(issuer security.Issuer, key []byte, expires time.Time, from netip.Addr) *auth.Identity
	CatchUp(ctx context.Context, issuer security.Issuer) error
}

var _ urlIssuers = (*security.Service)(nil)

// Sign returns the path and query of a signed URL, and when it expires, which can be before scope.Expires.
// The caller has checked who's permission.
func (z *Authorizer) Sign(r *http.Request, who *auth.Identity, scope signedurl.Scope) (path string, expires time.Time, err error) {
	var issuer security.Issuer
	var key []byte
	switch {
	case who == nil || !who.Known():
		key = z.anonymousKey()
	case z.issuers != nil:
		if issuer, scope.Expires, err = z.issuers.IssuerOf(who, r.TLS, scope.Expires); err != nil {
			return "", expires, err
		}
		if keys := z.issuers.SigningKeys(); len(keys) > 0 {
			key = keys[0]
		}
	}
	if len(key) == 0 {
		return "", expires, problem.Errorf(problem.CodeNotFound, "this node has no key to sign URLs with")
	}
	path, err = signedurl.Sign(key, issuer, scope)
	return path, scope.Expires.Truncate(time.Second), err
}

// SignedGuard is Guard for requests with a signed URL. It rewrites the request, which must therefore be a copy.
func (z *Authorizer) SignedGuard(a Access) func(w http.ResponseWriter, r *http.Request) error {
	recheck := z.recheckOf(a)
	return func(w http.ResponseWriter, r *http.Request) error {
		middleware.SetRecheck(w, &recheck, z.version())
		query, err := url.ParseQuery(r.URL.RawQuery)
		if err != nil {
			return problem.Errorf(problem.CodeInvalidSignature, "the query of the signed URL is malformed: "+
				"separate its parameters with & instead of &amp;, and percent-encode the values that you add")
		}
		claims, who := z.verify(query[signedurl.SignatureParam], remoteAddr(r))
		if claims == nil {
			return invalidSignature(query.Get(signedurl.SignatureParam))
		}
		middleware.SetIdentity(w, who) // so that a denial is attributed to the issuer
		current := z.current(who)
		if who.Known() && !z.signedURLExpired(who) && !z.mayUse(r, current, &a) {
			// EventSource never retries a denial, so it must not come from a node that is only behind.
			if z.issuers.CatchUp(r.Context(), claims.Issuer) != nil {
				return problem.Errorf(problem.CodeNoController, "this node may not know the issuer of the signed URL yet; retry, or use another node")
			}
			current = z.current(who)
		}
		if current == nil || !who.Known() && z.LoginRequired() {
			return z.ended(who)
		}
		if err := claims.Restrict(r, query); err != nil {
			if _, invalid := errors.AsType[*problem.Error](err); invalid {
				return err
			}
			return forbidden(err.Error(), auth.ReasonSignedURL, 0, auth.Resource{})
		}
		// Decoded paths are ambiguous, so another route could match the path of a key with slashes.
		if !a.signed && (a.On != auth.Topic || a.Op != auth.Read && a.Op != auth.Write) {
			return forbidden("the signed URL was changed: keep its path", auth.ReasonSignedURL, 0, auth.Resource{})
		}
		if z.security == nil {
			return nil
		}
		return z.admitAs(w, r, current, &a)
	}
}

func (z *Authorizer) mayUse(r *http.Request, who *auth.Identity, a *Access) bool {
	on, err := a.resource(r)
	return err == nil && z.May(who, a.Op, on)
}

func (z *Authorizer) signedURLExpired(who *auth.Identity) bool {
	return who.Signed() && z.now().UnixMilli() >= who.SignedUntilMs
}

// verify returns the claims of a signature and the identity of its holder, or nil.
func (z *Authorizer) verify(signatures []string, from netip.Addr) (*signedurl.Claims, *auth.Identity) {
	if len(signatures) != 1 {
		return nil, nil
	}
	if z.issuers != nil {
		for _, key := range z.issuers.SigningKeys() {
			if c := signedurl.Verify(key, signatures[0]); c != nil {
				return c, z.issuers.HolderOf(c.Issuer, key, time.Unix(c.Expires, 0), from)
			}
		}
	}
	// This key is less protected than the secret file, so the issuer in its claims is ignored.
	if c := signedurl.Verify(z.anonymousKey(), signatures[0]); c != nil {
		return c, &auth.Identity{Principal: auth.Anonymous, Host: from, ExpiresMs: c.Expires * 1000, SignedUntilMs: c.Expires * 1000}
	}
	return nil, nil
}

// invalidSignature must not quote the signature, because errors appear in traces.
func invalidSignature(signature string) error {
	if strings.Contains(signature, "?") {
		return problem.Errorf(problem.CodeInvalidSignature, "the signed URL already has a query: add parameters with & instead of ?")
	}
	return problem.Errorf(problem.CodeInvalidSignature,
		"the signature is incomplete, was changed, or is from another cluster or a replaced secret file; request a new URL")
}

// signedURLEnded says why the signed URL of who is no longer valid.
func (z *Authorizer) signedURLEnded(who *auth.Identity) error {
	if z.signedURLExpired(who) {
		at := time.UnixMilli(who.SignedUntilMs).UTC().Format(time.RFC3339)
		return problem.Errorf(problem.CodeCredentialsExpired, "the signed URL expired at %s; request a new one", at)
	}
	return problem.Errorf(problem.CodeCredentialsExpired, "the credentials that issued the signed URL are no longer valid; request a new URL")
}
