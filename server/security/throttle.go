package security

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/internal/retry"
)

const (
	// guessPause is how long the next login attempt waits after a wrong password. There is no exponential
	// backoff, because behind a load balancer an attacker has the same address as the real user.
	guessPause = time.Second
	// maxTurnWait limits how long a login waits behind other attempts for the same user and address, so that an
	// attacker cannot lock the user out. Even with guessPause added, it is below some Kafka clients' 10s timeout.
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

// newThrottleKey copies the name, so that the key does not retain a message that contains a password.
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

// throttle slows password guessing. Login attempts with the same user name and address run one at a time
// (they take turns), and a wrong password delays the next attempt. The wait comes before the password
// check, even if the result is cached, so a client that disconnects early learns nothing about its guess.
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

// attempt runs check, a password check, after earlier logins with the same key and after any delay for a wrong
// password. guessing tells check whether there was such a delay. id is zero for SCRAM, which hides the password.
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
	// Reject a known wrong password outside the queue, so that clients with an old password do not delay others.
	return false, sleep(ctx, wait-time.Since(began))
}

// delayResult applies the delays against password guessing to a login whose result (correct) is already known.
func (l *passwordChecker) delayResult(ctx context.Context, who throttleKey, id passwordID, correct bool) error {
	_, err := l.attempt(ctx, who, id, func(bool) (bool, error) { return correct, nil })
	return err
}

// retryDelay reports whether the same wrong password was rejected recently. If so, wait is what remains of the
// guessPause since that rejection, and the password is remembered for another wrongPasswordTTL after the wait.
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
// attempt is delayed. That includes a canceled check, because its slowness showed that the password is not cached.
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
