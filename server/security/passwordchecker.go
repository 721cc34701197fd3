package security

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Limits of password checks.
const (
	// loginCacheTTL is how long a successful authentication is cached.
	loginCacheTTL = 10 * time.Minute
	maxVerified   = 10_000
	// maxWaiting is the maximum length of each queue of logins that wait to run a key derivation (PBKDF2).
	maxWaiting = 10_000
)

// passwordID identifies a user's password in caches without revealing it. It is an HMAC.
type passwordID [sha256.Size]byte

func (s *Service) passwordID(name, password string, c *auth.Credentials) passwordID {
	h := hmac.New(sha256.New, s.passwordIDKey[:])
	h.Write([]byte(name))
	h.Write([]byte{0})
	h.Write([]byte(password))
	h.Write([]byte{0})
	for _, v := range [...]*auth.Verifier{c.SHA256, c.SHA512, c.Retained} { // a password change must alter the ID
		if v != nil {
			h.Write(v.StoredKey)
		}
	}
	return passwordID(h.Sum(nil))
}

// passwordChecker throttles logins and checks user-chosen passwords. Each check is a key derivation (PBKDF2) that
// takes milliseconds, so only a few run at a time. Concurrent logins with the same name and password share one check.
// The newest waiting login goes first, because clients that have waited long have probably timed out.
type passwordChecker struct {
	now func() time.Time

	mu sync.Mutex
	throttle
	free     int // how many more key derivations may start right now
	waiting  []chan struct{}
	guesses  []chan struct{}          // low-priority queue for attempts that follow a wrong password
	verified map[passwordID]time.Time // correct passwords, with the expiry of each cache entry
	running  map[passwordID]*derivation
}

// derivation is a password check in progress, whose result concurrent logins share.
type derivation struct {
	done      chan struct{}
	completed bool // set before done is closed, unless the login gave up or was rejected before the check ran
	correct   bool
}

func newPasswordChecker(slots int, now func() time.Time) *passwordChecker {
	return &passwordChecker{
		now: now, free: slots, verified: map[passwordID]time.Time{}, running: map[passwordID]*derivation{},
		throttle: throttle{queues: map[throttleKey]*attemptQueue{}, pausedUntil: map[throttleKey]time.Time{}, wrong: map[wrongPassword]time.Time{}},
	}
}

// verifyThrottled is like verify, but first waits for earlier attempts with the same key and for any failure delay.
func (l *passwordChecker) verifyThrottled(ctx context.Context, id passwordID, key throttleKey, derive func() bool) (bool, error) {
	return l.attempt(ctx, key, id, func(guessing bool) (bool, error) { return l.verify(ctx, id, guessing, derive) })
}

// verify reports whether the password identified by id is correct. It calls derive, the slow check, unless a
// success is cached or another login is already checking that password. If guessing is set, the check has to
// wait behind the checks of other logins.
func (l *passwordChecker) verify(ctx context.Context, id passwordID, guessing bool, derive func() bool) (bool, error) {
	for {
		l.mu.Lock()
		if until, ok := l.verified[id]; ok && l.now().Before(until) {
			l.mu.Unlock()
			return true, nil
		}
		d := l.running[id]
		if d == nil {
			d = &derivation{done: make(chan struct{})}
			l.running[id] = d
			l.mu.Unlock()
			return l.runDerivation(ctx, d, id, guessing, derive)
		}
		l.mu.Unlock()
		select {
		case <-d.done:
			if d.completed {
				return d.correct, nil
			}
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// runDerivation calls derive once the concurrency limit allows, and shares the result with the logins waiting on d.
func (l *passwordChecker) runDerivation(ctx context.Context, d *derivation, id passwordID, guessing bool, derive func() bool) (bool, error) {
	queue := &l.waiting
	if guessing {
		queue = &l.guesses
	}
	err := l.acquire(ctx, queue)
	if err == nil {
		d.correct, d.completed = derive(), true
		l.release()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, id)
	close(d.done)
	if d.correct {
		putExpiring(l.verified, id, l.now(), loginCacheTTL, maxVerified)
	}
	return d.correct, err
}

// putExpiring adds k to m with an expiry of now+d. If m already has limit keys, it evicts an arbitrary one.
func putExpiring[K comparable](m map[K]time.Time, k K, now time.Time, d time.Duration, limit int) {
	for other, until := range m {
		if len(m) < limit && now.Before(until) {
			break // stop at the first live key; later calls remove other expired keys
		}
		delete(m, other)
	}
	m[k] = now.Add(d)
}

// acquire waits in queue until a key derivation may start. It returns ErrTooManyLogins if the queue is full.
func (l *passwordChecker) acquire(ctx context.Context, queue *[]chan struct{}) error {
	l.mu.Lock()
	switch {
	case l.free > 0:
		l.free--
		l.mu.Unlock()
		return nil
	case len(*queue) >= maxWaiting:
		l.mu.Unlock()
		return ErrTooManyLogins
	}
	turn := make(chan struct{})
	*queue = append(*queue, turn)
	l.mu.Unlock()
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
	}
	l.mu.Lock()
	i := slices.Index(*queue, turn)
	if i >= 0 {
		*queue = slices.Delete(*queue, i, i+1)
	}
	l.mu.Unlock()
	if i < 0 { // release gave us a slot concurrently with the cancellation, so pass it on
		l.release()
	}
	return context.Cause(ctx)
}

// release ends a key derivation and passes its slot to the newest waiter, if any. l.waiting goes before l.guesses.
func (l *passwordChecker) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, queue := range [...]*[]chan struct{}{&l.waiting, &l.guesses} {
		if n := len(*queue); n > 0 {
			close((*queue)[n-1])
			*queue = (*queue)[:n-1]
			return
		}
	}
	l.free++
}
