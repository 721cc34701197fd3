package raft

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	etcd "go.etcd.io/raft/v3"
)

// readRetry is the interval for resending a ReadIndex request, which raft silently drops without a stable leader.
const readRetry = 200 * time.Millisecond

// ReadIndex returns a log index that covers everything committed before the call. Unlike Node.Quorum, it
// requires a majority to confirm that the controller is still the leader, so a deposed controller cannot
// return a stale index. It writes nothing, and waits for a controller until ctx is done.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	id, result := rand.Text(), make(chan uint64, 1)
	n.reads.waiting.Store(id, result)
	defer n.reads.waiting.Delete(id)
	retry := time.NewTicker(readRetry)
	defer retry.Stop()
	for control := n.control; ; {
		select {
		case control <- func(c *Core) { c.readIndex(id) }:
			control = nil
		case <-retry.C:
			control = n.control
		case index := <-result:
			return index, nil
		case <-ctx.Done():
			return 0, fmt.Errorf("%w: %v", n.noController(), ctx.Err())
		case <-n.ctx.Done():
			return 0, ErrClosed
		}
	}
}

// Log is the part of *Node that AwaitCommitted needs.
type Log interface {
	Quorum(ctx context.Context) (Quorum, error)
	Await(ctx context.Context, index uint64) error
}

// AwaitCommitted waits until log has applied everything that was committed before the call. It
// waits through an election, and returns ErrNoController if no majority confirms a controller.
//
// AwaitCommitted uses log's ReadIndex method if there is one. The public interfaces that wrap a Node lack that
// method. For those, AwaitCommitted trusts the controller's commit index without confirmation by a majority.
func AwaitCommitted(ctx context.Context, log Log) error {
	limited, cancel := context.WithTimeout(ctx, leaderlessTimeout)
	defer cancel()
	var q Quorum
	var err error
	if reader, ok := log.(interface {
		ReadIndex(context.Context) (uint64, error)
	}); ok {
		q.Commit, err = reader.ReadIndex(limited)
	} else {
		q, err = log.Quorum(limited)
	}
	if err != nil {
		return err
	}
	return log.Await(ctx, q.Commit)
}

func (c *Core) readIndex(id string) {
	if c.err == nil && c.soft.Lead != 0 {
		c.rn.ReadIndex([]byte(id))
	}
}

// pendingReads maps the id of each call of ReadIndex to the channel for its result.
type pendingReads struct{ waiting sync.Map }

func (p *pendingReads) resolve(read etcd.ReadState) {
	if result, ok := p.waiting.LoadAndDelete(string(read.RequestCtx)); ok {
		result.(chan uint64) <- read.Index
	}
}
