package raft

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
)

// Timeouts of a link.
const (
	linkDialTimeout  = time.Second
	linkWriteTimeout = 5 * time.Second
	// linkPause is the wait after a failed dial or write. The messages that were queued are dropped.
	linkPause = 100 * time.Millisecond
)

// link sends raft messages to one member over two connections: bulk for MsgApp, control for the rest.
type link struct {
	t      *WireTransport
	member meta.Member
	ctx    context.Context
	stop   context.CancelFunc

	control, bulk chan *pb.Message
	dialFailed    atomic.Bool // the last dial failed
}

func newLink(t *WireTransport, m meta.Member) *link {
	l := &link{t: t, member: m, control: make(chan *pb.Message, controlQueue), bulk: make(chan *pb.Message, bulkQueue)}
	l.ctx, l.stop = context.WithCancel(t.ctx)
	t.group.Go(func() { l.run(wire.ClassControl, l.control) })
	t.group.Go(func() { l.run(wire.ClassBulk, l.bulk) })
	return l
}

// send queues a message, or drops it if the queue is full. Raft resends lost messages as needed.
func (l *link) send(m *pb.Message) {
	queue := l.control
	if m.GetType() == pb.MsgApp {
		queue = l.bulk
	}
	select {
	case queue <- m:
	default:
	}
}

// run writes the queued messages to a connection. It dials on demand, and again after the connection breaks.
func (l *link) run(class wire.Class, queue chan *pb.Message) {
	var c *wire.Conn
	var ended <-chan struct{} // closed when c is closed
	defer func() {
		if c != nil {
			_ = c.Close()
		}
	}()
	for {
		var m *pb.Message
		select {
		case <-l.ctx.Done():
			return
		case m = <-queue:
		}
		select {
		case <-ended: // the peer closed c, for example in a restart; redial instead of losing m
			c, ended = nil, nil
		default:
		}
		if c == nil {
			c, ended = l.dial(class)
		}
		if c != nil && l.write(c, m, queue) == nil {
			continue
		}
		if c != nil {
			_ = c.Close()
			c, ended = nil, nil
		}
		l.handleSendFailure(queue)
	}
}

func (l *link) handleSendFailure(queue chan *pb.Message) {
	l.t.h.Unreachable(l.member.RaftID)
	for range cap(queue) {
		select {
		case <-queue:
			continue
		default:
		}
		break
	}
	sleep(l.ctx, linkPause)
}

// dial connects to the member, and returns nil on failure. ended is closed when the connection closes.
func (l *link) dial(class wire.Class) (c *wire.Conn, ended <-chan struct{}) {
	ctx, cancel := context.WithTimeout(l.ctx, linkDialTimeout)
	defer cancel()
	c, err := l.t.ep.Dial(ctx, l.member.Addr, class, wire.Identity{Node: l.member.Node, Raft: l.member.RaftID})
	if err != nil {
		l.logDialFailure(err)
		l.reportIfGone(err)
		return nil, nil
	}
	if l.dialFailed.Swap(false) {
		l.t.logger.Info("the node can be reached again", "node", l.member.Node, "addr", l.member.Addr)
	}
	closed := make(chan struct{})
	// The peer never writes to this connection. The read only detects when the peer closes it, so that the
	// next message is not lost on a dead connection.
	l.t.group.Go(func() {
		defer context.AfterFunc(l.ctx, func() { _ = c.Close() })()
		_, _ = c.Read(0)
		_ = c.Close()
		close(closed)
		if class == wire.ClassControl {
			l.probeGone()
		}
	})
	return c, closed
}

// logDialFailure logs the first failed dial as a warning, and later ones at debug level until one succeeds.
func (l *link) logDialFailure(err error) {
	if l.ctx.Err() != nil {
		return // the link was stopped
	}
	level := slog.LevelDebug
	if !l.dialFailed.Swap(true) {
		level = slog.LevelWarn
	}
	l.t.logger.Log(l.ctx, level, "can't reach a node of the metadata group",
		"node", l.member.Node, "addr", l.member.Addr, "error", err)
}

// write sends m and all other queued messages with a single flush.
func (l *link) write(c *wire.Conn, m *pb.Message, queue chan *pb.Message) error {
	if err := c.SetWriteDeadline(time.Now().Add(linkWriteTimeout)); err != nil {
		return err
	}
	for {
		b, err := proto.Marshal(m)
		if err != nil {
			return err
		}
		if err := c.Buffer(wire.Frame{Payload: b}); err != nil {
			return err
		}
		select {
		case m = <-queue:
			continue
		default:
		}
		return c.Flush()
	}
}
