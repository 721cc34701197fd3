package coordinator

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/storage/record"
)

// Join takes a member into the next generation of a group and waits for it.
// The token of the request is given here. The error of the group is in the
// reply, with what goes with it.
func (c *Coordinator) Join(ctx context.Context, id string, j group.Join) (group.Reply, error) {
	return c.ask(ctx, id, j.MemberID == "", func(t group.Token) group.Event { j.Token = t; return j })
}

// Sync brings the leader's assignment and waits for the member's own.
func (c *Coordinator) Sync(ctx context.Context, id string, e group.Sync) (group.Reply, error) {
	return c.ask(ctx, id, false, func(t group.Token) group.Event { e.Token = t; return e })
}

// Heartbeat keeps a member alive.
func (c *Coordinator) Heartbeat(ctx context.Context, id string, e group.Heartbeat) (group.Reply, error) {
	return c.ask(ctx, id, false, func(t group.Token) group.Event { e.Token = t; return e })
}

// Leave takes a member out of a group.
func (c *Coordinator) Leave(ctx context.Context, id string, e group.Leave) (group.Reply, error) {
	return c.ask(ctx, id, false, func(t group.Token) group.Event { e.Token = t; return e })
}

// ask gives a group an event and waits for the reply to it. A request of a
// member of a group that does not exist is that of an unknown member.
func (c *Coordinator) ask(ctx context.Context, id string, create bool, event func(group.Token) group.Event,
) (group.Reply, error) {
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return group.Reply{}, err
	}
	s.mu.Lock()
	e, err := s.entry(id, create)
	if err != nil {
		s.mu.Unlock()
		if !create {
			err = fmt.Errorf("%w: %w", group.ErrUnknownMember, err)
		}
		return group.Reply{}, err
	}
	s.tokens++
	token := s.tokens
	ev := event(token)
	if err := s.suit(e, ev); err != nil {
		s.mu.Unlock()
		return group.Reply{}, err
	}
	answer := make(chan group.Reply, 1)
	e.waiting[token] = answer
	s.apply(e, e.g.Step(c.steady(), ev))
	s.mu.Unlock()
	select {
	case r := <-answer:
		return r, r.Err
	case <-s.Gone():
		return group.Reply{}, ErrNotCoordinator
	case <-ctx.Done():
		s.mu.Lock()
		delete(e.waiting, token)
		s.mu.Unlock()
		return group.Reply{}, fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
}

// apply does what a group wants done. Called with mu held.
func (s *shard) apply(e *entry, effects []group.Effect) {
	type stored struct {
		seq uint64
		err error
	}
	var refused []stored
	var led []group.Led
	for _, effect := range effects {
		switch x := effect.(type) {
		case group.Reply:
			if answer := e.waiting[x.Token]; answer != nil {
				delete(e.waiting, x.Token)
				answer <- x
			}
		case group.Store:
			if err := s.storeGroup(e, x); err != nil {
				refused = append(refused, stored{x.Seq, err})
			}
		case group.Assign:
			led = append(led, s.share(e, x))
		}
	}
	s.activate(e)
	e.notice(false)
	for _, l := range led {
		s.apply(e, e.g.Step(s.c.steady(), l))
	}
	for _, r := range refused {
		s.apply(e, e.g.Step(s.c.steady(), group.Stored{Seq: r.seq, Err: r.err}))
	}
	s.downgrade(e)
}

// storeGroup writes what a group asks for and tells the group how it went.
func (s *shard) storeGroup(e *entry, x group.Store) error {
	pending, err := s.Write(func(b *record.Builder, now int64) {
		if x.Metadata != nil {
			x.Metadata.Changed += now - s.c.steady() // the log has the wall clock's time
			b.Append(now, x.Metadata.Key(), x.Metadata.Value(), nil)
		}
		for _, r := range x.Records {
			b.Append(now, r.Key, r.Value, nil)
		}
	})
	if err != nil {
		s.logStore(e, err)
		return err
	}
	e.writes++
	g := e.g
	s.Go(func() {
		_, err := s.Await(pending)
		s.mu.Lock()
		defer s.mu.Unlock()
		e.wrote()
		s.logStore(e, err)
		effects := g.Step(s.c.steady(), group.Stored{Seq: x.Seq, Err: err})
		if e.g != g { // it has become a group of the other protocol
			effects = slices.DeleteFunc(effects, func(f group.Effect) bool { _, reply := f.(group.Reply); return !reply })
		}
		s.apply(e, effects)
		e.notice(true)
	})
	return nil
}

// logStore logs the first of a group's consecutive failed writes, because no request may be waiting for the
// result. Called with mu held.
func (s *shard) logStore(e *entry, err error) {
	if err != nil && !e.storeFailed && !errors.Is(err, ErrNotCoordinator) {
		s.c.o.Logger.Warn("a group's state was not stored", "group", e.g.ID(), "members", e.g.Size(), "error", err)
	}
	e.storeFailed = err != nil
}

// Tick implements shards.State: time passes for the groups whose deadline has
// come, and groups that hold nothing are forgotten.
func (s *shard) Tick() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.c.steady()
	s.startPruning(now)
	s.startReadingMarkers()
	s.activateDue(now)
	for e := range s.active {
		delete(s.timed, e)
		if at := e.g.Deadline(); at > 0 && at <= now {
			s.apply(e, e.g.Step(now, group.Tick{}))
		}
		s.activate(e)
		switch {
		case !e.g.Idle(): // only a request or its deadline changes that
			delete(s.active, e)
			if at := e.g.Deadline(); at > 0 {
				s.timed[e], s.due = at, min(s.due, at)
			}
		case !e.idle():
		case e.g.Generation() == 0 && len(e.offsets) == 0:
			s.remove(e) // nothing of it is stored
		default:
			delete(s.active, e)
		}
	}
}

// activateDue makes Tick visit the groups whose deadline has passed. The caller holds s.mu.
func (s *shard) activateDue(now int64) {
	if now < s.due {
		return
	}
	s.due = math.MaxInt64
	for e, at := range s.timed {
		if at <= now {
			s.active[e] = struct{}{}
		} else {
			s.due = min(s.due, at)
		}
	}
}
