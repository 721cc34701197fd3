package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

const (
	// defaultPatience outlasts whatever needs no person: a restart of every
	// node, the recovery of a large log.
	defaultPatience = time.Hour
)

// Retry is the flag of commands that outlive their node.
type Retry struct {
	For *time.Duration `name:"retry-for" placeholder:"DURATION" help:"How long to retry while the cluster is unavailable. Default: 1h, but the first connection is retried only if this flag is set."`
}

// checkDeduplicated rejects a limit after which a retried write could be stored twice.
func (r Retry) checkDeduplicated() error {
	if r.For != nil && *r.For > client.DeduplicationTime {
		return usagef("--retry-for %v: the maximum is 24h, because nodes deduplicate retries for that long", *r.For)
	}
	return nil
}

func (r Retry) patience(api *client.Client, out io.Writer, quiet bool) *client.Retrier {
	return &client.Retrier{
		Client: api, For: *cmp.Or(r.For, new(defaultPatience)), FailFast: r.For == nil,
		Discover: true, FinishAttempts: true, Observer: &complaints{out: out, quiet: quiet},
	}
}

func isCode(err error, code string) bool {
	problem, ok := errors.AsType[*client.Problem](err)
	return ok && problem.Code == code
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

// Begin implements client.RetryObserver.
func (c *complaints) Begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting++
}

// Retrying implements client.RetryObserver.
func (c *complaints) Retrying(err error) { c.say(err, time.Now()) }

// Warned prints the warnings of a worker's receive.
func (c *complaints) Warned(warnings []string) { printWarnings(Streams{Err: c.out}, warnings...) }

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

// End implements client.RetryObserver.
func (c *complaints) End(well bool) {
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
