// Package security authenticates clients against the users and tokens in the cluster's metadata, and lets
// administrators change them. The HTTP and Kafka servers both call it. Package auth evaluates the ACLs.
//
// The security data (users, tokens, ACLs and quotas) is an immutable snapshot that each change replaces, so
// checks take no lock. In an "open" cluster, which does not enforce authentication, an unauthenticated client may
// do everything except read or change security data. Once authentication is enforced, it may do nothing.
package security

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/oidc"
)

// Errors of logins and changes.
var (
	// ErrUnauthenticated means that the request requires an authenticated client.
	ErrUnauthenticated = errors.New("authentication is required")
	// ErrExpired means that a token or session has expired or was revoked.
	ErrExpired = errors.New("the token or session has expired")
	// ErrTooManyLogins means that the queue of logins waiting to be checked is full.
	ErrTooManyLogins = fmt.Errorf("too many concurrent logins: %w", auth.ErrRetryLogin)
	// ErrForbidden means that the caller lacks a permission, which the wrapping error names.
	ErrForbidden = errors.New("permission denied")
	// ErrUnknownUser means that the user, token or ACL does not exist.
	ErrUnknownUser = errors.New("unknown user")
	// ErrNotReady means that a node is too old for a change or cannot use TLS with its peers.
	ErrNotReady = errors.New("not all nodes are ready for this change")
	// ErrNoProvider means that the node has no OIDC identity provider.
	ErrNoProvider = errors.New("no identity provider is configured")
	// ErrProvider means that the identity provider does not respond.
	ErrProvider = errors.New("the identity provider is unreachable")
	// ErrExists means that the user name is taken.
	ErrExists = errors.New("already exists")
)

// Metadata is the cluster's metadata log. *raft.Node implements it.
type Metadata interface {
	View(func(*meta.Image))
	Propose(ctx context.Context, cmd meta.Command) (meta.Result, error)
	Quorum(ctx context.Context) (raft.Quorum, error)
	Await(ctx context.Context, index uint64) error
}

// Options configures a Service. A field is required unless its comment describes the zero value.
type Options struct {
	Metadata Metadata
	Now      func() time.Time
	Logger   *slog.Logger
	// Keys derives keys from the node's secret files. label names their purpose, such as "login". The first key signs,
	// and all keys verify. Keys is nil if the node has no secret file; it then cannot create the first administrator.
	Keys func(label string) [][]byte
	// SecurePeers switches the connections between nodes to TLS before the first user is stored, or returns ErrNotReady.
	// The switch has phases, and SecurePeers calls set to store each one. The field is nil if no switch is needed.
	SecurePeers func(ctx context.Context, set func(auth.PeerPolicy) error) error
	// Confirm returns nil if the given node has applied the metadata log up to index. It does not retry. The
	// field is nil if this is the only node.
	Confirm func(ctx context.Context, node raft.NodeID, index uint64) error
	// Audit receives audit events and must not block. If it is nil, events are discarded.
	Audit func(Event)
	// Certificate returns the user name in a connection's client certificate, or an error if the certificate
	// identifies no user. If it is nil, client certificates are ignored. Call Rejudge whenever its results
	// may have changed.
	Certificate func(*tls.ConnectionState) (name string, err error)
	// Provider authenticates users by their JWTs. It is nil if there is no identity provider.
	Provider *oidc.Provider
	// Lenient makes this node serve unauthenticated clients as long as the cluster does not enforce authentication.
	Lenient bool
	// MaxTokens limits the tokens per user. 0 means 1,000.
	MaxTokens int
	// Derivations limits the concurrent password key derivations (PBKDF2). The default is 1.
	Derivations int
}

// Service authenticates and authorizes the clients of one node.
type Service struct {
	o                Options
	accounts         atomic.Pointer[auth.Accounts]
	passwordIDKey    [32]byte // random HMAC key with which passwords are hashed for use as cache keys
	passwords        *passwordChecker
	denials          denialTable
	identities       identityCache
	chosenIdentities identityCache // caches logins with user-chosen passwords; skipped after a failed login
	usage            buckets
	limiter          eventLimiter
	version          atomic.Uint64
	lastExpireMs     atomic.Int64 // time of the last call to Expire, in Unix milliseconds
	certExpiryMs     atomic.Int64 // earliest expiry of an accepted client certificate, in Unix milliseconds, or 0

	updateMu sync.Mutex // serializes updates of accounts

	mu          sync.Mutex // guards the fields below
	watchers    map[int]func()
	lastWatchID int
}

// New creates a Service from the current metadata. Call Applied to keep it up to date.
func New(o Options) *Service {
	s := &Service{o: o, watchers: map[int]func(){}}
	_, _ = rand.Read(s.passwordIDKey[:]) // never fails
	s.passwords = newPasswordChecker(max(o.Derivations, 1), o.Now)
	s.Reload()
	return s
}

func isSecuritySpace(space string) bool { return slices.Contains(auth.Spaces(), space) }

func entryOf(e meta.Entry) auth.Entry {
	return auth.Entry{Space: e.Space, Key: e.Key, Value: e.Value, Version: e.Version}
}

// Reload rereads all security data from the metadata, and runs the callbacks registered with Watch.
func (s *Service) Reload() {
	s.updateMu.Lock()
	defer s.updateMu.Unlock()
	s.load()
	s.notifyWatchers()
}

func (s *Service) load() {
	var entries []auth.Entry
	var index uint64
	s.o.Metadata.View(func(img *meta.Image) {
		for _, space := range auth.Spaces() {
			for _, e := range img.Entries(space) {
				entries, index = append(entries, entryOf(e)), max(index, e.Version)
			}
		}
	})
	a, err := auth.NewAccounts(index, entries)
	s.replace(a, err)
}

func (s *Service) replace(a *auth.Accounts, err error) {
	if err != nil {
		s.o.Logger.Error("a part of the security data can't be read; what it names is denied", "error", err)
	}
	s.accounts.Store(a)
}

// Applied updates this node's copy of the security data with the events of an applied metadata log entry.
// It must be called for every change, in log order.
func (s *Service) Applied(index uint64, events []meta.Event) {
	var changed []auth.Entry
	reload := false
	for _, event := range events {
		switch e := event.(type) {
		case meta.ImageReplaced:
			reload = true
		case meta.EntryChanged:
			if isSecuritySpace(e.Space) {
				changed = append(changed, auth.Entry{Space: e.Space, Key: e.Key})
			}
		case meta.EntriesChanged:
			if isSecuritySpace(e.Space) {
				for _, c := range e.Changes {
					changed = append(changed, auth.Entry{Space: e.Space, Key: c.Key})
				}
			}
		}
	}
	s.updateMu.Lock() // lock before reading the metadata, so that an older read cannot overwrite a newer one
	defer s.updateMu.Unlock()
	switch {
	case reload:
		s.load()
	case len(changed) == 0:
		return
	default:
		s.o.Metadata.View(func(img *meta.Image) {
			for i := range changed {
				if e, ok := img.Entry(changed[i].Space, changed[i].Key); ok {
					changed[i] = entryOf(e)
				}
			}
		})
		s.replace(s.accounts.Load().With(index, changed))
	}
	s.notifyWatchers()
}

// Watch calls f whenever clients must be rechecked, as after a change to the security data. f must not block.
func (s *Service) Watch(f func()) (cancel func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastWatchID++
	id := s.lastWatchID
	s.watchers[id] = f
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watchers, id)
	}
}

// HasSecret reports whether the node has a secret file, without which it offers no users and ACLs.
func (s *Service) HasSecret() bool { return s.o.Keys != nil }

// Accounts returns this node's current snapshot of the security data.
func (s *Service) Accounts() *auth.Accounts { return s.accounts.Load() }

// Version returns a counter that increases whenever earlier authentication results may have become invalid.
func (s *Service) Version() uint64 { return s.version.Load() }

// Expire must be called periodically. It runs the Watch callbacks if a token or an accepted client certificate has
// expired since the previous call. About once a minute, it also audits how many events the rate limits dropped.
func (s *Service) Expire() {
	s.auditSuppressed(false)
	now := s.o.Now().UnixMilli()
	before := s.lastExpireMs.Swap(now)
	if expiry := s.certExpiryMs.Load(); expiry != 0 && expiry <= now {
		s.certExpiryMs.Store(0) // reset before notifying, because rechecking a valid certificate sets it again
		s.notifyWatchers()
		return
	}
	for _, t := range s.accounts.Load().Tokens() {
		if t.ExpiresMs > before && t.ExpiresMs <= now {
			s.notifyWatchers()
			return
		}
	}
}

// notifyWatchers invalidates the cached identities and runs the Watch callbacks, which recheck connected clients.
func (s *Service) notifyWatchers() {
	s.version.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.watchers {
		f()
	}
}

// Rejudge forces all clients to be rechecked, even though the security data has not changed.
func (s *Service) Rejudge() { s.notifyWatchers() }

// Current returns who with up-to-date roles and scope, or nil if the identity is no longer valid.
func (s *Service) Current(who *auth.Identity) *auth.Identity {
	return s.current(s.accounts.Load(), who)
}

func (s *Service) current(a *auth.Accounts, who *auth.Identity) *auth.Identity {
	if !who.Known() && a.Policy.Enforced {
		return nil
	}
	if t := a.Token(who.Token); t != nil {
		if expires := earlierExpiry(t.ExpiresMs, who.SignedUntilMs); expires != who.ExpiresMs { // a delegation token was renewed
			renewed := *who
			renewed.ExpiresMs = expires
			who = &renewed
		}
	}
	if who.Trusted != nil && !who.Trusted() {
		return nil
	}
	return a.Current(who, s.o.Now().UnixMilli())
}

// Fresh waits until this node has applied every change that was acknowledged before the call.
func (s *Service) Fresh(ctx context.Context) error {
	if err := raft.AwaitCommitted(ctx, s.o.Metadata); err != nil {
		return fmt.Errorf("fetch the latest security data: %w", err)
	}
	return nil
}
