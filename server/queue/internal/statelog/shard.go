package statelog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/record"
)

// readBytes is about how many bytes of pages one response has.
const readBytes = 1 << 20

// peekBytes limits a state that is copied. One response has all its pages, so that they are of the same moment.
const peekBytes = 32 << 20

// stateShard holds the states of one partition of the topic, in one leader epoch.
//
// A change is applied in memory when it is appended, so that writes do not wait for each other.
// In return, every response waits until the log is committed as far as it was written when the
// request was executed, and a failed append discards the shard.
type stateShard struct {
	log *shard.Log

	mu     sync.Mutex
	states staterecord.Table
	last   *replica.Pending // the latest append
	// sessions has the session of each state at the last sweep.
	sessions map[staterecord.Key]seenSession
}

func newStateShard(l *shard.Log) *stateShard { return &stateShard{log: l, states: staterecord.Table{}} }

// Replay implements shard.State.
func (s *stateShard) Replay() shard.Replay { return s }

// Batch implements shard.Replay.
func (s *stateShard) Batch(_ []byte, h *record.Header, r *record.Reader) error {
	if h.Control() { // an erasure marker
		return nil
	}
	return s.states.Replay(r)
}

// Finish implements shard.Replay. The table is complete after the last batch.
func (s *stateShard) Finish() {}

// Tick implements shard.State. Stored states have no deadlines.
func (s *stateShard) Tick() {}

// Settle implements shard.State.
func (s *stateShard) Settle() {
	s.mu.Lock()
	defer s.mu.Unlock()
}

// execute runs a request at the leader of its key.
func (s *Store) execute(ctx context.Context, q *request) (response, error) {
	p, err := s.router.Topic.Partition(routeOf(q.key))
	if err != nil {
		return response{}, err
	}
	sh, err := s.shards.Look(p)
	if errors.Is(err, shard.ErrLoading) {
		sh, err = s.shards.Get(ctx, p)
	}
	if err != nil {
		return response{}, err
	}
	sh.mu.Lock()
	r, err := sh.apply(q)
	last := sh.last
	sh.mu.Unlock()
	if failed := sh.await(ctx, last); failed != nil {
		return response{}, failed
	}
	return r, err
}

func (s *stateShard) apply(q *request) (response, error) {
	var head staterecord.Head
	state := s.states[q.key]
	if state != nil {
		head = state.Head
	}
	switch {
	case q.op == opPeek && state == nil:
		return response{}, nil
	case q.op == opPeek:
		return read(state, q.from, peekBytes), nil
	case q.op == opOpen && q.head.LeaderEpoch >= head.LeaderEpoch:
		if err := s.write(q.key, staterecord.Head{LeaderEpoch: q.head.LeaderEpoch, Session: head.Session + 1}, nil); err != nil {
			return response{}, err
		}
		return read(s.states[q.key], q.from, readBytes), nil
	case q.op == opOpen || state == nil || q.head.Session != head.Session || q.head.Sequence < head.Sequence:
		return response{}, fmt.Errorf("%w: session %d of leader epoch %d", ErrFenced, head.Session, head.LeaderEpoch)
	case q.op == opRead:
		return read(state, q.from, readBytes), nil
	case q.head.Sequence == head.Sequence: // a retry of the latest write
		return response{}, nil
	}
	return response{}, s.write(q.key, q.head, q.pages)
}

// write appends a head and pages as one batch, and applies them.
func (s *stateShard) write(key staterecord.Key, head staterecord.Head, pages []Page) error {
	pending, err := s.log.Write(func(b *record.Builder, now int64) {
		for _, p := range pages {
			staterecord.AddPage(b, now, key, p.Number, p.Data)
		}
		staterecord.AddHead(b, now, key, &head)
	})
	if err != nil {
		return err
	}
	state := s.states.Ensure(key)
	s.last, state.Head = pending, head
	for _, p := range pages {
		state.SetPage(p.Number, p.Data)
	}
	return nil
}

func read(state *staterecord.State, from int64, limit int) response {
	r := response{session: state.Head.Session}
	if from == fromAny {
		from = 0
	}
	numbers := state.Numbers()
	first, _ := slices.BinarySearch(numbers, from)
	size := 0
	for _, n := range numbers[first:] {
		r.more = size >= limit
		if r.more {
			break
		}
		r.pages = append(r.pages, Page{Number: n, Data: state.Pages[n]})
		size += pageOverhead + len(state.Pages[n])
	}
	return r
}

// await waits until an append, which may be nil, is committed. A caller that gives up leaves
// the shard in place: the next request waits for the same append or a later one.
func (s *stateShard) await(ctx context.Context, p *replica.Pending) error {
	if p == nil {
		return nil
	}
	done, err := s.log.Wait(ctx, p.Done(), time.After(server.FailoverTime))
	if err != nil {
		return err
	}
	if !done {
		return fmt.Errorf("%w: the replicas of %s/%d did not confirm a write", shard.ErrUnavailable, staterecord.Topic, s.log.Partition)
	}
	if _, err = s.log.Await(p); err != nil {
		s.log.Drop()
	}
	return err
}
