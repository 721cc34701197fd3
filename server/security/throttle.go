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
	// guessPause is how long the next attempt waits after a wrong password. It does not grow:
	// behind a load balancer, an attacker has the same address as the user.
	guessPause = time.Second
	// maxTurnWait limits the wait for a turn, so that an attacker cannot lock a user out. Added to
	// guessPause, it stays below the ten seconds after which some Kafka clients time out.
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

// throttle slows password guessing. Login attempts with the same name and address run one at a time (they
// take turns), and a wrong password delays the next turn. The wait comes before the password check, even a
// cached one, so a client learns nothing by giving up early.
type throttle struct {
	queues      map[throttleKey]*attemptQueue // only keys with attempts in flight
	pausedUntil map[throttleKey]time.Time     // earliest start of the next attempt
	wrong       map[wrongPassword]time.Time   // until this time, the same password is rejected without queuing
}

// attemptQueue serializes the in-flight attempts of one name and address.
type attemptQueue struct {
	turn     chan struct{} // full while an attempt has the turn
	attempts int
}

// throttled reports whether a new attempt would have to wait.
func (l *passwordChecker) throttled(key throttleKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queues[key] != nil || l.now().Before(l.pausedUntil[key])
}

// attempt waits for the turn of key and then calls check. guessing is true if the attempt was delayed by a
// previous wrong password. id is zero if the server does not see the password, as in SCRAM.
func (l *passwordChecker) attempt(ctx context.Context, key throttleKey, id passwordID, check func(guessing bool) (bool, error)) (bool, error) {
	began, own := time.Now(), wrongPassword{key, id} // the real clock, which timers use, instead of l.now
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
	// Clients that still have an old password must not delay those with the new one.
	return false, sleep(ctx, wait-time.Since(began))
}

// delayResult throttles an attempt whose result is already known.
func (l *passwordChecker) delayResult(ctx context.Context, who throttleKey, id passwordID, correct bool) error {
	_, err := l.attempt(ctx, who, id, func(bool) (bool, error) { return correct, nil })
	return err
}

// retryDelay reports whether a password was rejected recently. If so, it returns the rest of the pause that
// followed the rejection, and remembers the password for wrongPasswordTTL after that.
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

// awaitTurn waits until earlier attempts have finished, or for maxTurnWait. If it succeeds, the caller must
// call leave.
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
	http1.Leave(ctx) // do not block the HTTP event loop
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

// takeTurn waits out any pause and calls check. Unless check succeeds, it starts a new pause. A canceled
// check counts as a failure, because the client has learned that the password is not cached.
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
	return wait > 0, sleep(ctx, min(wait, guessPause)) // the clock may have been set back
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	http1.Leave(ctx) // other connections must not wait
	if !retry.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}
