// Package wire implements connections between nodes: TCP or TLS, with a handshake
// and framed messages. One listener serves several traffic classes. Each class has
// its own connections, so bulk data never delays votes:
//
//	ep, err := wire.New(wire.Options{Listener: l, Identity: id})
//	ep.Handle(wire.ClassReplication, func(ctx context.Context, c *wire.Conn) { … })
//	ep.Serve()
//	c, err := ep.Dial(ctx, addr, wire.ClassReplication, wire.Identity{Node: 2})
//	err = c.Write(wire.Frame{Type: 1, Payload: b})
//
// # Handshake
//
// The dialer sends its identity, the identity that it expects, and the traffic
// class. Numbers are little-endian:
//
//	magic "CHKP", version u16, oldest version u16, length u16, CRC-32C u32, then
//	class u8, status u8, raft id u64, node u32, expected raft id u64, expected node u32,
//	cluster length u8, cluster, text length u8, text
//
// The response has the same format, with the negotiated version and a status. A
// node supports its own version and the previous one. Connections from another
// cluster, or to an unexpected incarnation of a node, are rejected, because a
// misdelivered raft message is worse than a lost one.
//
// # Frames
//
//	length u32 of the payload, CRC-32C u32 of what follows, type u8, 3 zero
//	bytes, stream u32, payload
//
// A frame with a bad checksum closes the connection.
package wire

import (
	"errors"
	"fmt"
	"time"
)

// Version is the protocol version of this release, which also accepts the previous version. A release that
// changes the meaning of a frame increments it.
const Version = 1

// Class is a kind of traffic. Numbers are never reused.
type Class uint8

// The classes. Each class has its own connections and its own handler.
const (
	ClassCall        Class = 1 // requests and responses of the metadata group
	ClassControl     Class = 2 // votes, heartbeats and acknowledgements
	ClassBulk        Class = 3 // log entries
	ClassSnapshot    Class = 4 // metadata snapshots
	ClassHeartbeat   Class = 5 // broker liveness
	ClassReplication Class = 6 // partition fetches
	ClassForward     Class = 7 // client requests, one hop
)

// Size limits (in bytes), connection limits and timeouts.
const (
	// MaxFrame limits a frame's payload.
	MaxFrame = 80 << 20
	// maxHello limits a handshake body, and thus what is read from an unidentified peer.
	maxHello = 1024
	// maxCluster limits the length of a cluster id.
	maxCluster = 64

	handshakeTimeout = 5 * time.Second
	// maxConns limits the open connections, accepted and dialed together.
	maxConns = 1024
)

var (
	// ErrRefused means that the peer rejected the handshake. The error text gives the reason.
	ErrRefused = errors.New("peer refused the connection")
	// ErrCluster means that the peer belongs to another cluster, which the error text names.
	ErrCluster = fmt.Errorf("%w: the peer belongs to another cluster", ErrRefused)
	// ErrVersion means that the two nodes have no protocol version in common.
	ErrVersion = errors.New("incompatible peer protocol version")
	// ErrFrame means that a frame is malformed or too large. The connection must not be used again.
	ErrFrame = errors.New("bad frame")
	// ErrUnreachable means that no connection was established, so nothing was sent.
	ErrUnreachable = errors.New("peer is unreachable")
	// ErrClosed means that the endpoint is closed.
	ErrClosed = errors.New("peer endpoint is closed")
)

// Identity identifies a node. A zero field is unknown or, in an expected identity, matches any value.
type Identity struct {
	Cluster string
	Node    int32
	Raft    uint64 // raft id, which changes when the node loses its metadata log
}

// Frame is one message. The reader of a frame owns its Payload.
type Frame struct {
	Type    uint8
	Stream  uint32
	Payload []byte
}
