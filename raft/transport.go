package raft

import (
	"context"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/chroniklog/chronik/raft/meta"
)

// Transport carries messages between nodes. Its methods are safe for concurrent use, and only Call and Close block.
type Transport interface {
	// Start begins delivering the messages that are addressed to self to the handler h. It may be called again
	// with the same handler, to change the node's raft id.
	Start(self Self, h Handler) error
	// SetMembers replaces the members that Send can reach, and sets the cluster id. Once the id is not empty,
	// connections with other clusters are rejected.
	SetMembers(clusterID string, members []meta.Member)
	// Send sends a message to the member m.To, or drops it.
	Send(m *pb.Message)
	// SendSnapshot sends a MsgSnap and the stream that write produces, in the background. It calls done
	// exactly once, with ok set if the receiver got the whole snapshot.
	SendSnapshot(m *pb.Message, write func(io.Writer) error, done func(ok bool))
	// Call sends a request to the node at addr and waits for the response. After an error, the request may or
	// may not have been handled, unless the error wraps ErrUnreachable.
	Call(ctx context.Context, addr string, request []byte) ([]byte, error)
	// Close stops the transport and waits for its goroutines.
	Close() error
}

// Self identifies the local node to a Transport.
type Self struct {
	RaftID uint64
	Node   NodeID
}

// Handler receives incoming traffic from a Transport. Its methods may be called concurrently.
type Handler interface {
	// Message accepts or drops a raft message without blocking.
	Message(m *pb.Message)
	// Snapshot receives a MsgSnap and reads its stream from r.
	Snapshot(m *pb.Message, r io.Reader) error
	// Answer returns the response to another node's Call.
	Answer(ctx context.Context, request []byte) ([]byte, error)
	// Unreachable reports that messages to a member were dropped.
	Unreachable(id uint64)
	// Gone reports that a member's address refuses connections, so its process has probably exited.
	Gone(id uint64)
}
