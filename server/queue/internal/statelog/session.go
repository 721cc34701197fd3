package statelog

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/shard"
)

// Session is the right to write one state.
type Session struct {
	// Number is higher than that of all earlier sessions of the key.
	Number uint32

	store *Store
	key   staterecord.Key
	route string // the encoded key
	head  staterecord.Head
}

// Open durably fences all earlier sessions of a key, and returns its pages in order. It fails with
// ErrFenced if the key has been opened in a later leader epoch. The pages belong to the caller.
func (s *Store) Open(ctx context.Context, key Key, leaderEpoch int32) (*Session, []Page, error) {
	session := &Session{store: s, key: key.stored(), head: staterecord.Head{LeaderEpoch: leaderEpoch}}
	session.route = routeOf(session.key)
	var pages []Page
	for q := (request{op: opOpen, from: fromAdditions}); ; {
		r, err := session.send(ctx, &q)
		if err != nil {
			return nil, nil, fmt.Errorf("open the queue's state: %w", err)
		}
		session.Number, session.head.Session = r.session, r.session
		for _, p := range r.pages {
			pages = append(pages, Page{Number: p.Number, Data: append([]byte{}, p.Data...)})
		}
		if !r.more {
			return session, pages, nil
		}
		// Only this session can write, so the remaining pages do not change.
		q = request{op: opRead, from: pages[len(pages)-1].Number + 1}
	}
}

// Write replaces pages atomically and returns when that is durable. Calls must not overlap. It
// retries during a failover. After an error the write may still be applied, but never after a
// later write. It does not retain pages.
func (s *Session) Write(ctx context.Context, pages []Page) error {
	size := 0
	for _, p := range pages {
		size += len(p.Data)
	}
	if size > MaxWriteBytes {
		return fmt.Errorf("write the queue's state: %w: %d bytes, the limit is %d", server.ErrTooLarge, size, MaxWriteBytes)
	}
	s.head.Sequence++
	if _, err := s.send(ctx, &request{op: opWrite, pages: pages}); err != nil {
		return fmt.Errorf("write the queue's state: %w", err)
	}
	return nil
}

// Partition returns the partition that has the state, in a topic with so many.
func (s *Session) Partition(count int32) int32 { return partitionOf(s.route, count) }

func (s *Session) send(ctx context.Context, q *request) (r response, err error) {
	q.key, q.head = s.key, s.head
	err = s.store.router.DoFunc(ctx, s.route, func(node server.NodeID) (err error) {
		if node == s.store.o.Node {
			r, err = s.store.execute(ctx, q)
		} else {
			r, err = s.store.sendToPeer(ctx, node, q)
		}
		return err
	})
	return r, err
}

// sendToPeer makes one attempt. It does not wait for a node that hangs and may no longer lead.
func (s *Store) sendToPeer(ctx context.Context, node server.NodeID, q *request) (response, error) {
	attempt, cancel := context.WithTimeout(ctx, server.FailoverTime)
	defer cancel()
	b, err := s.o.Peers.Send(attempt, node, q.encode())
	if err != nil && attempt.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("%w: node %d did not respond: %w", shard.ErrUnavailable, node, err)
	}
	if err != nil {
		return response{}, err
	}
	return decodeResponse(b)
}

func routeOf(k staterecord.Key) string {
	var b [staterecord.KeyLen]byte
	return string(k.Append(b[:0]))
}
