package security

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/http1"
)

// Bounds of logins.
const (
	// provenFor is how long a password that was proved needs no derivation.
	provenFor = 10 * time.Minute
	maxProven = 10_000
	// maxWaiting bounds the logins that wait for a derivation.
	maxWaiting = 10_000
	// guessPause is how long a login waits for a name and address whose last
	// password was wrong. It does not add up: behind a balancer all have one address,
	// and guesses at somebody's password must not keep him out.
	guessPause = time.Second
	maxGuessed = 10_000
	// maxRejectWait bounds how long a rejection is withheld. With guessPause it stays below
	// the ten seconds after which some Kafka clients report a timeout instead of the cause.
	maxRejectWait = 8 * time.Second
	// maxGuessName bounds the remembered part of a name, in bytes. No user's is longer.
	maxGuessName = 256
)

// proof names a password of somebody without telling it.
type proof [sha256.Size]byte

func (s *Service) proof(name, password string, c *auth.Credentials) proof {
	h := hmac.New(sha256.New, s.process[:])
	h.Write([]byte(name))
	h.Write([]byte{0})
	h.Write([]byte(password))
	h.Write([]byte{0})
	for _, v := range [...]*auth.Verifier{c.SHA256, c.SHA512, c.Retained} { // a new password has new verifiers
		if v != nil {
			h.Write(v.StoredKey)
		}
	}
	return proof(h.Sum(nil))
}

// logins derive chosen passwords, which takes milliseconds: a few at once, each
// once for all who wait for the same, and the newest first, since whoever has
// waited for long has given up.
type logins struct {
	now func() time.Time

	mu      sync.Mutex
	free    int // derivations that may begin
	waiting []chan struct{}
	guesses []chan struct{}     // that wait behind all others
	proven  map[proof]time.Time // until when
	running map[proof]*derivation
	guessed map[guess]time.Time // until when logins wait
	// rejected is guessPause after the turn of a wrong password. Under the zero proof it is
	// that of the last one for the name and address.
	rejected map[wrongPassword]time.Time
}

type wrongPassword struct {
	guess
	id proof
}

// guess is who tries to be whom.
type guess struct {
	name string
	from netip.Addr
}

// guessOf copies the name, which may be part of a message with a password.
func guessOf(name string, from netip.Addr) guess {
	return guess{strings.Clone(name[:min(len(name), maxGuessName)]), from}
}

// derivation is one that others wait for, too.
type derivation struct {
	done   chan struct{}
	ended  bool // false at done: who was to derive has given up
	proved bool
}

func newLogins(atOnce int, now func() time.Time) *logins {
	return &logins{
		now: now, free: atOnce, proven: map[proof]time.Time{}, running: map[proof]*derivation{}, guessed: map[guess]time.Time{},
		rejected: map[wrongPassword]time.Time{},
	}
}

// prove tells whether derive proves a password, without calling it if somebody
// else is about to.
func (l *logins) prove(ctx context.Context, id proof, who guess, derive func() bool) (bool, error) {
	for {
		l.mu.Lock()
		if until, ok := l.proven[id]; ok && l.now().Before(until) {
			l.mu.Unlock()
			return true, nil
		}
		d := l.running[id]
		if d == nil {
			d = &derivation{done: make(chan struct{})}
			l.running[id] = d
			l.mu.Unlock()
			return l.lead(ctx, d, id, who, derive)
		}
		l.mu.Unlock()
		select {
		case <-d.done:
			if d.ended {
				return d.proved, nil
			}
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// lead derives for all who wait for d.
func (l *logins) lead(ctx context.Context, d *derivation, id proof, who guess, derive func() bool) (bool, error) {
	queue := &l.waiting
	guessing, err := l.pause(ctx, who)
	if guessing {
		queue = &l.guesses
	}
	if err == nil {
		err = l.acquire(ctx, queue)
	}
	if err == nil {
		d.proved, d.ended = derive(), true
		l.release()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, id)
	close(d.done)
	switch {
	case err != nil:
	case d.proved:
		delete(l.guessed, who)
		remember(l.proven, id, l.now(), provenFor, maxProven)
	default:
		remember(l.guessed, who, l.now(), guessPause, maxGuessed)
	}
	return d.proved, err
}

// attempt applies the delay after a failure to a check that needs no derivation. The
// result is withheld for the same time whether it is a success or not.
func (l *logins) attempt(ctx context.Context, who guess, proved bool) error {
	guessing, err := l.pause(ctx, who)
	if err != nil || proved && !guessing {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if proved {
		delete(l.guessed, who)
	} else {
		remember(l.guessed, who, l.now(), guessPause, maxGuessed)
	}
	return nil
}

// awaitRejection spaces the rejections for one name and address by guessPause, so that
// parallel guesses take turns. Correct passwords never join this queue. Attempts with
// the same password share a turn; id is zero where that cannot be told, as in SCRAM.
func (l *logins) awaitRejection(ctx context.Context, who guess, id proof) {
	last, own := wrongPassword{guess: who}, wrongPassword{who, id}
	l.mu.Lock()
	now := l.now()
	wait := min(max(l.rejected[last].Sub(now), 0), maxRejectWait)
	if until := l.rejected[own]; own != last && now.Before(until) {
		wait = min(until.Sub(now)-guessPause, maxRejectWait)
	} else {
		remember(l.rejected, last, now, wait+guessPause, maxGuessed)
		remember(l.rejected, own, now, wait+guessPause, maxGuessed)
	}
	l.mu.Unlock()
	if wait > 0 {
		http1.Leave(ctx)
		_ = sleep(ctx, wait) // the login is rejected either way
	}
}

// remember keeps a key for a while; where there is no room, some other goes.
func remember[K comparable](m map[K]time.Time, k K, now time.Time, d time.Duration, most int) {
	for other, until := range m {
		if len(m) < most && now.Before(until) {
			break // looking at one of them each time is enough
		}
		delete(m, other)
	}
	m[k] = now.Add(d)
}

// pause lets logins wait for a name from an address whose last password was
// wrong. Others don't wait for them.
func (l *logins) pause(ctx context.Context, who guess) (guessing bool, err error) {
	l.mu.Lock()
	wait := l.guessed[who].Sub(l.now())
	l.mu.Unlock()
	if wait <= 0 {
		return false, nil
	}
	http1.Leave(ctx)                               // other connections must not wait
	return true, sleep(ctx, min(wait, guessPause)) // the clock may have been set back
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// acquire waits in a queue for room to derive: ErrTooManyLogins.
func (l *logins) acquire(ctx context.Context, queue *[]chan struct{}) error {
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
	if i < 0 { // it was our turn by then
		l.release()
	}
	return context.Cause(ctx)
}

// release gives the room to the newest who waits.
func (l *logins) release() {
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
