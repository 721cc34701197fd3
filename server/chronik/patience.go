package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// defaultPatience outlasts whatever needs no person: a restart of every
	// node, the recovery of a large log.
	defaultPatience = time.Hour
	// mostPatience is how long nodes know a repeated record as one.
	mostPatience = 24 * time.Hour
	// firstPause grows to lastPause while nothing helps.
	firstPause = 20 * time.Millisecond
	lastPause  = time.Second
	// tellAfter spares people the news of what passes by itself, as when another
	// node takes over.
	tellAfter = time.Second
	maxAsked  = 10 * time.Second
	// learnEvery is how old the list of nodes may be.
	learnEvery = 10 * time.Second
)

// Retry is the flag of commands that outlive their node.
type Retry struct {
	For *time.Duration `name:"retry-for" placeholder:"DURATION" help:"How long to retry while the cluster is unavailable. Default: 1h, but the first connection is retried only if this flag is set."`
}

// checkDeduplicated rejects a limit after which a retried write could be stored twice.
func (r Retry) checkDeduplicated() error {
	if r.For != nil && *r.For > mostPatience {
		return usagef("--retry-for %v: the maximum is 24h, because nodes deduplicate retries for that long", *r.For)
	}
	return nil
}

// errImpatient is the end of waiting.
var errImpatient = errors.New("gave up waiting")

// patience repeats requests that a node did not answer, or not well, through
// whichever node does. Several goroutines may use it.
type patience struct {
	api   *client.Client
	limit time.Duration
	// early: it waits for a cluster that has never answered, too. Who mistypes
	// an address wants to know at once.
	early bool
	tell  *complaints

	mu      sync.Mutex
	met     bool // a node has answered
	learned time.Time
}

func (r Retry) patience(api *client.Client, out io.Writer, quiet bool) *patience {
	p := &patience{api: api, limit: defaultPatience, tell: &complaints{out: out, quiet: quiet}}
	if r.For != nil {
		p.limit, p.early = *r.For, true
	}
	return p
}

// insist calls try until it succeeds or fails permanently, or the limit has elapsed since the
// first failure. ctx cancels the waits but not try, because a request that was sent needs its
// response. A caller that only reads can use its own context instead.
func (p *patience) insist(ctx context.Context, try func(context.Context) error) (err error) {
	var at string // the node of the last attempt
	pause, throttled := firstPause, false
	attempt := func() bool {
		at, err = p.api.Server(), nil
		if !throttled { // it would use up the request that the quota allows now
			err = p.learn(ctx)
		}
		if err == nil {
			err = try(context.WithoutCancel(ctx))
		}
		if throttled = overQuota(err); throttled {
			pause = firstPause // or as long as the node asks
		}
		return p.again(err)
	}
	if !attempt() {
		return err
	}
	since, interrupted := time.Now(), false
	wait := func(context.Context) bool { // a pause may exceed the limit, so that one more attempt follows it
		if time.Since(since) >= tellAfter {
			p.tell.say(err, time.Now())
		}
		interrupted = !retry.Sleep(ctx, max(pause, asked(err)))
		return !interrupted
	}
	p.tell.waits()
	finished := retry.Loop(ctx, p.limit, wait, func() bool {
		if !throttled { // a node that throttles is healthy
			pause = min(2*pause, lastPause)
			// A node of a new cluster may have the address of the one that it replaces.
			if other := foreign(p.api.Turn(ctx, at)); other != nil {
				err = other
				return true
			}
		}
		return attempt()
	})
	p.tell.resumed(finished && err == nil)
	switch waited := time.Since(since); {
	case finished:
		return err
	case waited >= p.limit && !interrupted:
		return fmt.Errorf("%w\n%w after %v", err, errImpatient, waited.Round(time.Second))
	}
	return fmt.Errorf("interrupted while waiting (%w): %w", context.Cause(ctx), err)
}

// learn asks now and then which nodes there are: when ours is gone, it is too
// late. The error is that ours has become one of another cluster.
func (p *patience) learn(ctx context.Context) error {
	p.mu.Lock()
	due := time.Since(p.learned) > learnEvery
	if due {
		p.learned = time.Now()
	}
	p.mu.Unlock()
	if !due {
		return nil
	}
	return foreign(p.api.Learn(ctx))
}

// foreign is err if a node of another cluster has answered: that must not get
// what was meant for ours. Any other trouble the next request meets, too.
func foreign(err error) error {
	if errors.Is(err, client.ErrOtherCluster) {
		return err
	}
	return nil
}

// again tells whether the error is one of a node or of a moment, not of the
// request.
func (p *patience) again(err error) bool {
	var problem *client.Problem
	answered := err == nil || errors.As(err, &problem) && (problem.Code != "" || problem.RegistryCode != 0)
	p.mu.Lock()
	p.met = p.met || answered
	met := p.met
	p.mu.Unlock()
	switch {
	case err == nil, !met && !p.early:
		return false
	case answered:
		return problem.Retryable
	case problem != nil: // something between us and the node
		return problem.Status == http.StatusTooManyRequests || problem.Status >= http.StatusBadGateway
	}
	return true
}

// asked is the pause that a node with too much to do wants.
func asked(err error) time.Duration {
	if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Status == http.StatusTooManyRequests {
		return min(problem.RetryAfter, maxAsked)
	}
	return 0
}

// complainEvery is how long the same trouble is not told again.
const complainEvery = 30 * time.Second

// complaints tells of each trouble once in a while, however many wait for it to
// pass and however often they try again; and when all of them go on.
type complaints struct {
	out   io.Writer
	quiet bool

	mu      sync.Mutex
	last    map[string]time.Time // by the problem's code
	waiting int
	told    bool // since somebody began to wait
}

// waits counts one more who waits, until resumed.
func (c *complaints) waits() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting++
}

func (c *complaints) say(err error, now time.Time) {
	what := "" // no answer, in one way or another
	if problem, ok := errors.AsType[*client.Problem](err); ok {
		what = problem.Code // the sentence has a trace id
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if last, told := c.last[what]; c.quiet || told && now.Sub(last) < complainEvery {
		return
	}
	if c.last == nil {
		c.last = make(map[string]time.Time)
	}
	c.last[what], c.told = now, true
	fmt.Fprintf(c.out, "chronik: %v; retrying\n", err)
}

// resumed ends one's waiting, for the better if well.
func (c *complaints) resumed(well bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting--; c.waiting > 0 {
		return
	}
	if c.told && well {
		fmt.Fprintln(c.out, "chronik: the cluster is available again; resuming")
		clear(c.last) // the next trouble is news
	}
	c.told = false
}
