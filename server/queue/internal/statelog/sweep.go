package statelog

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	sweepEvery = time.Minute
	// OpenGrace is how long a state is kept after it was opened, even if it is obsolete. A copy is written before its
	// queue is defined, which must take less time.
	OpenGrace = 45 * time.Second
	// deletionsPerBatch keeps a batch of tombstones below MaxWriteBytes.
	deletionsPerBatch = 4096
)

func (s *Store) sweepPeriodically() {
	ctx := s.shards.Context()
	retry.Every(ctx, sweepEvery, func() {
		if err := s.Sweep(ctx); err != nil && ctx.Err() == nil && !route.Retryable(err) {
			s.o.Logger.Warn("the state of deleted queues was not removed; retrying in a minute", "error", err)
		}
	})
}

// Sweep deletes the obsolete states among those whose log this node leads. It considers only states that an earlier
// sweep has seen in the same session, so the queue of each state was defined before Options.Obsolete is called.
func (s *Store) Sweep(ctx context.Context) error {
	return s.shards.Each(ctx, s.router.Topic.Partitions(), func(sh *stateShard) error {
		obsolete, err := s.o.Obsolete(ctx, sh.settledKeys(s.o.Now()))
		if err != nil {
			return err
		}
		for _, key := range obsolete {
			if err := sh.remove(ctx, key.stored()); err != nil {
				return err
			}
		}
		return nil
	})
}

// seenSession is a state's session, and when a sweep first saw it.
type seenSession struct {
	number uint32
	since  time.Time
}

// settledKeys returns the keys that have not been opened for OpenGrace.
func (s *stateShard) settledKeys(now time.Time) (keys []Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	earlier := s.sessions
	s.sessions = make(map[staterecord.Key]seenSession, len(s.states))
	for k, state := range s.states {
		seen, known := earlier[k]
		if !known || seen.number != state.Head.Session {
			seen = seenSession{state.Head.Session, now}
		}
		s.sessions[k] = seen
		if now.Sub(seen.since) >= OpenGrace {
			keys = append(keys, Key{Queue: k.Queue, Topic: k.Topic, Partition: k.Partition, Generation: k.Generation})
		}
	}
	return keys
}

// remove deletes a state, and waits until that is committed.
func (s *stateShard) remove(ctx context.Context, key staterecord.Key) error {
	s.mu.Lock()
	err := s.writeTombstones(key)
	last := s.last
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return s.await(ctx, last)
}

// writeTombstones deletes the head last, so that a later sweep finds an interrupted deletion.
func (s *stateShard) writeTombstones(key staterecord.Key) error {
	state := s.states[key]
	if state == nil {
		return nil
	}
	for numbers := range slices.Chunk(state.Numbers(), deletionsPerBatch) {
		pages := make([]Page, len(numbers))
		for i, n := range numbers {
			pages[i].Number = n
		}
		if err := s.write(key, state.Head, pages); err != nil {
			return err
		}
	}
	pending, err := s.log.Write(func(b *record.Builder, now int64) { staterecord.AddHead(b, now, key, nil) })
	if err == nil {
		s.last = pending
		delete(s.states, key)
	}
	return err
}
