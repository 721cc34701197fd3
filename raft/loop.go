package raft

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// run is the node's event loop, the only goroutine that uses n.core. While Core.Process writes to disk,
// messages and proposals queue up, and the next iteration handles them as one batch. Missed ticks are skipped.
func (n *Node) run() {
	defer n.group.Go(n.rejectQueuedProposals)
	defer func() {
		if r := recover(); r != nil {
			n.fail(fmt.Errorf("metadata log: %v\n%s", r, debug.Stack()))
		}
	}()
	ticker := time.NewTicker(n.opts.Tick)
	defer ticker.Stop()
	for {
		for n.core.HasReady() {
			if err := n.process(); err != nil {
				n.fail(err)
				return
			}
			n.publishStatus()
			n.waiters.setApplied(n.Status().Applied)
			n.drain()
			n.turns.Add(1)
		}
		n.publishStatus()
		n.waiters.setApplied(n.Status().Applied)
		n.dropSnapshots()
		n.turns.Add(1)
		select {
		case <-n.ctx.Done():
			return
		case <-ticker.C:
			if n.clock.due(n.core.State(), n.needsSlowVoter) {
				n.core.Tick()
			}
			n.maintain()
		case m := <-n.inbox:
			n.step(m)
		case p := <-n.proposals:
			n.propose(p)
		case f := <-n.control:
			f(n.core)
		}
		n.drain()
	}
}

// drain handles up to maxProposals queued messages, proposals and control functions without blocking.
func (n *Node) drain() {
	for range maxProposals {
		select {
		case m := <-n.inbox:
			n.step(m)
		case p := <-n.proposals:
			n.propose(p)
		case f := <-n.control:
			f(n.core)
		default:
			return
		}
	}
}

// rejectQueuedProposals fails the proposals that are still queued after the event loop has exited.
func (n *Node) rejectQueuedProposals() {
	for {
		select {
		case p := <-n.proposals:
			n.waiters.reject(p, ErrClosed)
		default:
			return
		}
	}
}

// step passes a message to the core. When the disk is full, a follower drops entries and snapshots as if the
// network had lost them, but it still votes and receives heartbeats.
func (n *Node) step(m *pb.Message) {
	if m.GetType() == pb.MsgSnap {
		n.membership.snapshotFiles = append(n.membership.snapshotFiles, string(m.GetSnapshot().GetData()))
	}
	read := m.GetType() == pb.MsgReadIndex || m.GetType() == pb.MsgReadIndexResp // their entries are never stored
	if len(m.GetEntries()) > 0 && !read || m.GetType() == pb.MsgSnap {
		if n.disk.CheckSpace(int(max(n.opts.MinFree, 0))) != nil {
			return
		}
	}
	n.appended = n.appended || m.GetType() == pb.MsgApp
	n.noteResponse(m)
	n.core.Step(m)
}

// dropSnapshots deletes the files of received snapshots. Raft must already have installed or ignored them.
func (n *Node) dropSnapshots() {
	for _, name := range n.membership.snapshotFiles {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			n.opts.Logger.Warn("remove received snapshot", "error", err)
		}
	}
	n.membership.snapshotFiles = n.membership.snapshotFiles[:0]
}

func (n *Node) propose(p *proposal) {
	if p.term != 0 && p.term != n.core.State().Term {
		n.waiters.reject(p, errNotLeader)
		return
	}
	if err := n.disk.CheckSpace(int(max(n.opts.MinFree, 0)) + len(p.cmd)); err != nil {
		n.waiters.reject(p, err)
		return
	}
	if err := n.core.Propose(p.cmd); err != nil {
		n.waiters.reject(p, err)
	}
}

// send passes outgoing raft messages to the transport. It runs on the event loop, so it must not block.
func (n *Node) send(msgs []*pb.Message) {
	if n.opts.Transport == nil {
		return
	}
	for _, m := range withoutRepeats(msgs) {
		if m.GetType() == pb.MsgSnap {
			n.sendSnapshot(m)
			continue
		}
		n.opts.Transport.Send(m)
	}
}

// sendSnapshot streams the current applied state to the recipient of m.
func (n *Node) sendSnapshot(m *pb.Message) {
	src := n.disk.openSnapshot()
	if src.meta.Index != m.GetSnapshot().GetMetadata().GetIndex() {
		// More entries were applied after raft created the message. Report a failure so that raft retries.
		// The report is queued, because this code runs inside a Core callback and must not call the Core.
		src.Close()
		n.runLater(func(c *Core) { c.SnapshotSent(m.GetTo(), false) })
		return
	}
	n.group.Add(1)
	n.opts.Transport.SendSnapshot(m, func(w io.Writer) error { return src.stream(w) }, func(ok bool) {
		defer n.group.Done()
		src.Close()
		n.runLater(func(c *Core) { c.SnapshotSent(m.GetTo(), ok) })
	})
}

// runLater queues f for the event loop without blocking. f is dropped if the node stops first.
func (n *Node) runLater(f func(*Core)) {
	select {
	case n.control <- f:
	default:
		n.group.Go(func() {
			select {
			case n.control <- f:
			case <-n.ctx.Done():
			}
		})
	}
}

// runOnLoop runs f on the event loop and returns its error, or ErrClosed if the node stops first.
// f never runs after that, so it may write to the caller's variables.
func (n *Node) runOnLoop(f func(*Core) error) error {
	done := make(chan error, 1)
	var claimed atomic.Bool // by the loop to run f, or by the caller to cancel it
	run := func(c *Core) {
		if claimed.CompareAndSwap(false, true) {
			err := ErrClosed // if f panics, which stops the node
			defer func() { done <- err }()
			err = f(c)
		}
	}
	select {
	case n.control <- run:
	case <-n.ctx.Done():
		return ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-n.ctx.Done():
		if claimed.CompareAndSwap(false, true) {
			return ErrClosed
		}
		return <-done
	}
}

var errLeadershipLost = errors.New("leadership was lost while the command was in flight")
