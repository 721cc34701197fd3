package security

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// guessPause is how long the next login attempt waits after a wrong password. It does not grow with more
	// failures. Behind a load balancer the real user has the attacker's address, and would be locked out.
	guessPause = time.Second
	// maxTurnWait limits how long a login waits behind other attempts for the same user and address, so that an
	// attacker cannot lock the user out. Some Kafka clients time out after 10s; this plus guessPause must be less.
	maxTurnWait = 8 * time.Second
	// wrongPasswordTTL is how long a rejected password is remembered.
	wrongPasswordTTL   = 8 * time.Second
	maxThrottleEntries = 10_000
	// maxThrottledName limits the bytes of a name that the throttle stores. No valid user name is longer.
	maxThrottledName = 256
)

// throttleKey is a user name and the address that tries to log in with it.
type throttleKey struct {
	name string
	from netip.Addr
}

// newThrottleKey copies name, which may be a substring of a login message, so that the key retains no password.
func newThrottleKey(name string, from netip.Addr) throttleKey {
	return throttleKey{strings.Clone(name[:min(len(name), maxThrottledName)]), sourceOf(from)}
}

// sourceOf reduces an IPv6 address to its /64 network, because one host can use all of its addresses.
func sourceOf(from netip.Addr) netip.Addr {
	if from = from.Unmap(); from.Is6() {
		return netip.PrefixFrom(from, 64).Masked().Addr()
	}
	return from
}

type wrongPassword struct {
	throttleKey
	id passwordID
}

// throttle slows password guessing. Login attempts with the same user name and address take turns, and a wrong
// password delays the next attempt. That attempt waits before its password is checked, even if the result is
// cached. An attacker who disconnects during the wait therefore learns nothing about the guess.
type throttle struct {
	queues      map[throttleKey]*attemptQueue // only keys with attempts in flight
	pausedUntil map[throttleKey]time.Time     // earliest start of the next attempt
	wrong       map[wrongPassword]time.Time   // until this time, the same password is rejected without queuing
}

// attemptQueue serializes the in-flight attempts of one name and address.
type attemptQueue struct {
	turn     chan struct{} // a lock with capacity 1; the running attempt holds it by sending
	attempts int
}

// throttled reports whether a new login attempt for this user name and address would have to wait.
func (l *passwordChecker) throttled(key throttleKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queues[key] != nil || l.now().Before(l.pausedUntil[key])
}

// attempt calls check, which tests a password, once earlier logins with the same key have finished. If the previous
// password was wrong, attempt first waits out the rest of guessPause, and then calls check with guessing set.
// id identifies the password. It is zero for SCRAM, where the server never sees the password.
func (l *passwordChecker) attempt(ctx context.Context, key throttleKey, id passwordID, check func(guessing bool) (bool, error)) (bool, error) {
	began, own := time.Now(), wrongPassword{key, id} // not l.now, because sleep uses the real clock
	wait, retry := l.retryDelay(own)
	if !retry {
		leave, err := l.awaitTurn(ctx, key)
		if err != nil {
			return false, err
		}
		if wait, retry = l.retryDelay(own); !retry {
			defer leave()
			return l.takeTurn(ctx, own, check)
		}
		leave()
	}
	// This password was recently found wrong. Reject it without taking a turn, so that a client that keeps
	// retrying an outdated password does not delay other logins.
	return false, sleep(ctx, wait-time.Since(began))
}

// delayResult applies the delays against password guessing to a login whose result (correct) is already known.
func (l *passwordChecker) delayResult(ctx context.Context, who throttleKey, id passwordID, correct bool) error {
	_, err := l.attempt(ctx, who, id, func(bool) (bool, error) { return correct, nil })
	return err
}

// retryDelay reports whether p repeats a recently rejected password. If so, the caller must reject it again after
// wait, which keeps the rejections guessPause apart. Each repeat extends how long the password is remembered.
func (l *passwordChecker) retryDelay(p wrongPassword) (wait time.Duration, retry bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, until := l.now(), l.wrong[p]
	if !now.Before(until) {
		return 0, false
	}
	rejected := until.Add(-wrongPasswordTTL)
	wait = min(max(guessPause-now.Sub(rejected), 0), guessPause)
	l.wrong[p] = now.Add(wait + wrongPasswordTTL)
	return wait, true
}

// awaitTurn waits until earlier login attempts with the same key have finished, but at most for
// maxTurnWait. If it returns no error, the caller must call leave when its attempt is done.
func (l *passwordChecker) awaitTurn(ctx context.Context, key throttleKey) (leave func(), err error) {
	l.mu.Lock()
	q := l.queues[key]
	if q == nil {
		q = &attemptQueue{turn: make(chan struct{}, 1)}
		l.queues[key] = q
	}
	q.attempts++
	l.mu.Unlock()
	leaveQueue := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if q.attempts--; q.attempts == 0 {
			delete(l.queues, key)
		}
	}
	endTurn := func() {
		<-q.turn
		leaveQueue()
	}
	select {
	case q.turn <- struct{}{}:
		return endTurn, nil
	default:
	}
	http1.Leave(ctx) // move off the shared HTTP event loop before blocking
	timer := time.NewTimer(maxTurnWait)
	defer timer.Stop()
	select {
	case q.turn <- struct{}{}:
		return endTurn, nil
	case <-timer.C:
		return leaveQueue, nil
	case <-ctx.Done():
		leaveQueue()
		return nil, context.Cause(ctx)
	}
}

// takeTurn waits out any delay from an earlier wrong password, and calls check. Unless check succeeds, the next
// attempt is delayed. A canceled check counts as a failure too. The correct password is usually cached and
// accepted immediately, so an attacker could treat a slow check as a wrong guess and cancel it.
func (l *passwordChecker) takeTurn(ctx context.Context, p wrongPassword, check func(guessing bool) (bool, error)) (bool, error) {
	guessing, err := l.pause(ctx, p.throttleKey)
	if err != nil {
		return false, err
	}
	correct, err := check(guessing)
	l.mu.Lock()
	defer l.mu.Unlock()
	if correct {
		delete(l.pausedUntil, p.throttleKey)
		return true, nil
	}
	putExpiring(l.pausedUntil, p.throttleKey, l.now(), guessPause, maxThrottleEntries)
	if err == nil && p.id != (passwordID{}) {
		putExpiring(l.wrong, p, l.now(), wrongPasswordTTL, maxThrottleEntries)
	}
	return false, err
}

// pause waits for the rest of the delay after a wrong password, and reports whether there was one.
func (l *passwordChecker) pause(ctx context.Context, key throttleKey) (guessing bool, err error) {
	l.mu.Lock()
	wait := l.pausedUntil[key].Sub(l.now())
	l.mu.Unlock()
	return wait > 0, sleep(ctx, min(wait, guessPause)) // cap the wait, in case the clock was set back
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	http1.Leave(ctx) // move off the shared HTTP event loop before blocking
	if !retry.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}
