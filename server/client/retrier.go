package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// DeduplicationTime is the longest time for which nodes recognize the retry of a write.
const DeduplicationTime = 24 * time.Hour

const (
	// firstPause grows to lastPause while the failures continue.
	firstPause = 20 * time.Millisecond
	lastPause  = time.Second
	// tellAfter hides failures that end by themselves, as when another node takes over.
	tellAfter = time.Second
	maxAsked  = 10 * time.Second
	// learnEvery is how old the list of nodes may be.
	learnEvery = 10 * time.Second
)

// ErrGaveUp accompanies the last error of a request whose time for retries has ended.
var ErrGaveUp = errors.New("gave up waiting")

// Retrier retries requests that fail temporarily, and fails over between nodes. An [App] has its own; tools that need
// another policy create one. It is safe for concurrent use, and its fields must not change after the first use.
type Retrier struct {
	Client *Client
	// For is how long to retry after the first failure. With 0, there is one attempt.
	For time.Duration
	// FailFast retries nothing until a node has responded once, so that a wrong address is reported immediately.
	FailFast bool
	// Discover also fails over to the addresses that the nodes advertise, which bypasses a proxy. The retries then
	// end with [ErrOtherCluster] if another cluster takes over the client's addresses.
	Discover bool
	// FinishAttempts keeps a canceled context from interrupting a request in flight, so that its outcome is known.
	FinishAttempts bool
	Observer       RetryObserver // optional

	strictTLS bool // TLS errors are permanent until a node has responded

	mu      sync.Mutex
	met     bool // a node has responded
	learned time.Time
}

// RetryObserver follows the requests that a [Retrier] retries. Its methods are called concurrently.
type RetryObserver interface {
	// Begin is called after a request's first failure, and End when its retries are over.
	Begin()
	End(succeeded bool)
	// Retrying is called before each retry, once the request has failed for a second.
	Retrying(err error)
}

// errorObserver reports only the errors.
type errorObserver func(error)

func (errorObserver) Begin()                    {}
func (errorObserver) End(bool)                  {}
func (report errorObserver) Retrying(err error) { report(err) }

// Do calls try until it succeeds or fails permanently, or the time for retries ends. try must be safe to repeat, and
// return only the errors of its requests, because any unknown error is taken for a network failure.
func (r *Retrier) Do(ctx context.Context, try func(context.Context) error) error {
	return r.doFor(ctx, r.For, try)
}

func (r *Retrier) doFor(ctx context.Context, limit time.Duration, try func(context.Context) error) (err error) {
	var at string // the node of the last attempt
	pause, throttled := firstPause, false
	attempt := func() bool {
		at, err = r.Client.Server(), nil
		if r.Discover && !throttled { // it would use up the request that the quota allows now
			err = r.learn(ctx)
		}
		if err == nil {
			err = try(r.attemptContext(ctx))
		}
		throttled = overQuota(err)
		if throttled {
			pause = firstPause // or as long as the node asks
		}
		return r.again(err)
	}
	if !attempt() {
		return err
	}
	observer := r.Observer
	if observer == nil {
		observer = errorObserver(func(error) {})
	}
	since, interrupted := time.Now(), false
	wait := func(context.Context) bool { // a pause may exceed the limit, so that one more attempt follows it
		if time.Since(since) >= tellAfter {
			observer.Retrying(err)
		}
		interrupted = !retry.Sleep(ctx, max(pause, asked(err)))
		return !interrupted
	}
	observer.Begin()
	finished := retry.Loop(ctx, limit, wait, func() bool {
		if !throttled { // a node that throttles is healthy
			pause = min(2*pause, lastPause)
			// A node of a new cluster may have the address of the one that it replaces.
			if other := r.turn(ctx, at); other != nil {
				err = other
				return !errors.Is(other, errReplaced)
			}
		}
		return attempt()
	})
	observer.End(finished && err == nil)
	switch waited := time.Since(since); {
	case finished:
		return err
	case waited >= limit && !interrupted:
		return fmt.Errorf("%w\n%w after %v", err, ErrGaveUp, waited.Round(time.Second))
	}
	return fmt.Errorf("interrupted while waiting (%w): %w", context.Cause(ctx), err)
}

func (r *Retrier) attemptContext(ctx context.Context) context.Context {
	if r.FinishAttempts {
		return context.WithoutCancel(ctx)
	}
	return ctx
}

// turn leaves a node that has failed. It returns an error only if another cluster has responded.
func (r *Retrier) turn(ctx context.Context, failed string) error {
	if r.Discover {
		return foreign(r.Client.Turn(ctx, failed))
	}
	r.Client.nodes.skip(failed)
	return nil
}

// learn asks now and then which nodes there are: when ours is gone, it is too
// late. The error is that ours has become one of another cluster.
func (r *Retrier) learn(ctx context.Context) error {
	r.mu.Lock()
	due := time.Since(r.learned) > learnEvery
	if due {
		r.learned = time.Now()
	}
	r.mu.Unlock()
	if !due {
		return nil
	}
	return foreign(r.Client.Learn(ctx))
}

// foreign is err if a node of another cluster has answered: that must not get
// what was meant for ours. Any other trouble the next request meets, too.
func foreign(err error) error {
	if errors.Is(err, ErrOtherCluster) {
		return err
	}
	return nil
}

// again tells whether the error is one of a node or of a moment, not of the
// request.
func (r *Retrier) again(err error) bool {
	var problem *Problem
	answered := err == nil || errors.As(err, &problem) && (problem.Code != "" || problem.RegistryCode != 0)
	r.mu.Lock()
	r.met = r.met || answered
	met := r.met
	r.mu.Unlock()
	switch {
	case err == nil, !met && r.FailFast, errors.Is(err, errReplaced):
		return false
	case answered:
		return problem.Retryable
	case problem != nil: // something between us and the node
		return problem.Status == http.StatusTooManyRequests || problem.Status >= http.StatusBadGateway
	case !met && r.strictTLS:
		return isUnavailable(err) && !errors.Is(err, ErrRedirect) && !errors.Is(err, ErrDowngrade)
	}
	return true
}

// asked is the pause that a node with too much to do wants.
func asked(err error) time.Duration {
	if problem, ok := errors.AsType[*Problem](err); ok && problem.Status == http.StatusTooManyRequests {
		return min(problem.RetryAfter, maxAsked)
	}
	return 0
}

// withGrace returns a context that ends some time after its parent.
func withGrace(parent context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { time.AfterFunc(grace, cancel) })
	return ctx, func() {
		stop()
		cancel()
	}
}
