package raft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
)

// ErrUnreachable means that the request of a Call was not sent.
var ErrUnreachable = wire.ErrUnreachable

// Capacities of one member's outgoing queues, in messages. etcd raft also limits the bytes (maxInflightBytes).
const (
	controlQueue = 256
	bulkQueue    = 512
	// maxWireMessage limits a received message. One large entry can make a message exceed maxMessageBytes.
	maxWireMessage = 4 << 20
)

// WireTransport implements Transport on a wire.Endpoint. Each member has one connection for votes, heartbeats
// and acknowledgments, and one for entries. Snapshots and RPCs use further connections. The transport does
// not close the endpoint, which also carries other traffic. The caller must do that after closing the node.
type WireTransport struct {
	ep     *wire.Endpoint
	logger *slog.Logger
	caller *wire.Caller

	mu      sync.Mutex
	self    Self
	h       Handler
	members map[uint64]*link

	ctx   context.Context
	stop  context.CancelFunc
	group sync.WaitGroup
}

// NewWireTransport returns a transport on ep, which may already be serving. It rejects raft connections until Start.
func NewWireTransport(ep *wire.Endpoint, logger *slog.Logger) *WireTransport {
	logger = cmp.Or(logger, slog.New(slog.DiscardHandler))
	t := &WireTransport{ep: ep, logger: logger, caller: ep.NewCaller(wire.ClassCall), members: map[uint64]*link{}}
	t.ctx, t.stop = context.WithCancel(context.Background())
	return t
}

// Start implements Transport.
func (t *WireTransport) Start(self Self, h Handler) error {
	t.mu.Lock()
	t.self = self
	if t.h == nil {
		t.h = h
	}
	t.mu.Unlock()
	id := t.ep.Identity()
	id.Node, id.Raft = self.Node, self.RaftID
	t.ep.SetIdentity(id)
	t.ep.Handle(wire.ClassControl, t.receive)
	t.ep.Handle(wire.ClassBulk, t.receive)
	t.ep.Handle(wire.ClassSnapshot, t.receiveSnapshot)
	t.ep.Handle(wire.ClassCall, wire.ServeCalls(
		func(ctx context.Context, _ wire.Identity, request []byte) ([]byte, error) {
			return h.Answer(ctx, request)
		}))
	return nil
}

// SetMembers implements Transport.
func (t *WireTransport) SetMembers(clusterID string, members []meta.Member) {
	t.ep.SetCluster(clusterID)
	t.mu.Lock()
	defer t.mu.Unlock()
	next := map[uint64]*link{}
	for _, m := range members {
		if m.RaftID == t.self.RaftID {
			continue
		}
		if l := t.members[m.RaftID]; l != nil && l.member == m {
			next[m.RaftID] = l
			continue
		}
		next[m.RaftID] = newLink(t, m)
	}
	for id, l := range t.members {
		if next[id] != l {
			l.stop()
		}
	}
	t.members = next
}

func (t *WireTransport) link(id uint64) *link {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.members[id]
}

// Send implements Transport.
func (t *WireTransport) Send(m *pb.Message) {
	if l := t.link(m.GetTo()); l != nil {
		l.send(m)
	}
}

// Call implements Transport.
func (t *WireTransport) Call(ctx context.Context, addr string, request []byte) ([]byte, error) {
	return t.caller.Call(ctx, addr, request)
}

// Close implements Transport. The endpoint stays open for other traffic, but rejects raft's connections.
func (t *WireTransport) Close() error {
	for _, c := range []wire.Class{wire.ClassControl, wire.ClassBulk, wire.ClassSnapshot, wire.ClassCall} {
		t.ep.Handle(c, nil)
	}
	t.stop()
	t.caller.Close()
	t.group.Wait()
	return nil
}

// receive passes the raft messages from one incoming connection to the handler.
func (t *WireTransport) receive(_ context.Context, c *wire.Conn) {
	defer context.AfterFunc(t.ctx, func() { _ = c.Close() })()
	for {
		f, err := c.Read(maxWireMessage)
		if err != nil {
			return
		}
		m := &pb.Message{}
		if err := proto.Unmarshal(f.Payload, m); err != nil {
			t.logger.Warn("malformed raft message", "node", c.Remote().Node, "error", err)
			return
		}
		if err := t.check(m, c.Remote()); err != nil {
			t.logger.Warn("misdelivered raft message", "node", c.Remote().Node, "error", err)
			return
		}
		t.h.Message(m)
	}
}

// check rejects a message with the wrong recipient, sender or cluster. etcd raft does not verify these.
func (t *WireTransport) check(m *pb.Message, from wire.Identity) error {
	switch {
	case m.GetTo() != t.ep.Identity().Raft:
		return fmt.Errorf("message is for %x", m.GetTo())
	case m.GetFrom() != from.Raft || from.Raft == 0:
		return fmt.Errorf("message is from %x, the connection from %x", m.GetFrom(), from.Raft)
	case from.Cluster != "" && t.ep.Identity().Cluster != "" && from.Cluster != t.ep.Identity().Cluster:
		return errors.New("message is from another cluster")
	}
	return nil
}
