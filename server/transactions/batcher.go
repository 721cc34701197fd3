package transactions

import (
	"context"
	"fmt"
	"sync"
)

const (
	// maxTogether bounds the questions of one message, and maxFlights the messages
	// on their way to one place.
	maxTogether = 1000
	maxFlights  = 4
)

// gather has questions that many ask of one place at the same time travel together.
// The first is sent at once; what comes while messages are on their way waits for
// one of them to return.
type gather[K comparable, Q, A any] struct {
	// run starts a message on a goroutine that somebody waits for; false: no more.
	run  func(func()) bool
	send func(to K, list []Q) ([]A, error)

	mu     sync.Mutex
	places map[K]*place[Q, A]
}

type place[Q, A any] struct {
	waiting []*question[Q, A]
	flights int
}

type question[Q, A any] struct {
	q      Q
	a      A
	err    error
	answer chan struct{}
}

func newGather[K comparable, Q, A any](run func(func()) bool, send func(K, []Q) ([]A, error)) *gather[K, Q, A] {
	return &gather[K, Q, A]{run: run, send: send, places: map[K]*place[Q, A]{}}
}

// ask puts a question and waits for the answer.
func (g *gather[K, Q, A]) ask(ctx context.Context, to K, q Q) (none A, err error) {
	x := &question[Q, A]{q: q, answer: make(chan struct{})}
	g.mu.Lock()
	p := g.places[to]
	if p == nil {
		p = &place[Q, A]{}
		g.places[to] = p
	}
	p.waiting = append(p.waiting, x)
	runs := true
	if p.flights < maxFlights {
		if runs = g.run(func() { g.fly(to, p) }); runs {
			p.flights++
		}
	}
	g.mu.Unlock()
	if !runs {
		return none, ErrUnavailable
	}
	select {
	case <-x.answer:
		return x.a, x.err
	case <-ctx.Done():
		return none, fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
}

// fly sends messages to a place as long as there is something to send.
func (g *gather[K, Q, A]) fly(to K, p *place[Q, A]) {
	for {
		list := g.take(to, p)
		if len(list) == 0 {
			return
		}
		questions := make([]Q, len(list))
		for i, x := range list {
			questions[i] = x.q
		}
		answers, err := g.send(to, questions)
		if err == nil && len(answers) != len(list) {
			err = fmt.Errorf("%w: %d results for %d queries", ErrUnavailable, len(answers), len(list))
		}
		for i, x := range list {
			if x.err = err; err == nil {
				x.a = answers[i]
			}
			close(x.answer)
		}
	}
}

// take is what the next message has; nothing ends the flight.
func (g *gather[K, Q, A]) take(to K, p *place[Q, A]) []*question[Q, A] {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := min(len(p.waiting), maxTogether)
	list := p.waiting[:n:n]
	if p.waiting = p.waiting[n:]; n > 0 {
		return list
	}
	if p.flights--; p.flights == 0 {
		delete(g.places, to)
	}
	return nil
}
