package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/raft/wire"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/peer"
)

// beatEvery is DESIGN's: six heartbeats in a session.
const beatEvery = 250 * time.Millisecond

// restTime leaves a node that stops most of its time to hand over.
const restTime = time.Second

// methodBeat carries a heartbeat.
const methodBeat peer.Method = 1

// beat tells the controller that this node lives.
func (c *Cluster) beat(ctx context.Context) {
	t := time.NewTicker(beatEvery)
	defer t.Stop()
	for last := time.Now(); ; {
		now := time.Now()
		if now.Sub(last) > 2*beatEvery {
			c.resumed.Store(&now)
		}
		last = now
		if epoch := c.o.Epoch(); epoch != 0 {
			c.tell(ctx, controller.Heartbeat{
				Broker: meta.NodeID(c.o.Node), Epoch: epoch, Healthy: c.o.Healthy() && !c.metadataStuck(), Reads: meta.CommandVersion(),
				Full: c.o.Full(), Speed: c.speed(),
			})
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// Rest ends the heartbeats: the node is about to stop, and wants to be taken
// for dead. It waits a little for the last one: behind the fencing, that would undo it.
func (c *Cluster) Rest() {
	c.heart.Lock()
	c.resting = true
	answered := c.answered
	c.heart.Unlock()
	if answered != nil {
		select {
		case <-answered:
		case <-time.After(restTime):
		}
	}
}

// tell sends one heartbeat, without waiting: a controller that does not answer
// must not delay the next one, which may go to another.
func (c *Cluster) tell(ctx context.Context, h controller.Heartbeat) {
	status := c.o.Metadata.Status()
	to := c.o.Controller()
	c.heart.Lock()
	defer c.heart.Unlock()
	if c.resting {
		return
	}
	if c.firstBeat.Load() == nil {
		now := time.Now()
		c.firstBeat.Store(&now)
	}
	switch to {
	case 0:
	case h.Broker:
		if c.controller.Heard(h) {
			// The controller's metadata is current only as of the last response from a majority.
			c.heard.Store(new(time.Now().Add(-status.UnconfirmedFor())))
			c.lag.Store(nil)
		}
	default:
		ctx, cancel := context.WithTimeout(ctx, beatEvery)
		defer cancel()
		answered := make(chan struct{})
		c.answered = answered
		sent := time.Now()
		c.caller(to, wire.ClassHeartbeat).Go(ctx, methodBeat, encodeBeat(h), func(response []byte, err error) {
			if err == nil {
				c.noteAccepted(decodeApplied(response), sent)
				c.noteFenced(response)
			}
			close(answered)
		})
	}
}

// metadataLag is an index that the controller had applied and this node has not.
type metadataLag struct {
	index uint64
	since time.Time

	applied   uint64    // by this node
	appliedAt time.Time // when that was first seen
}

// stuckAfter is how long a node that lags may apply nothing.
const stuckAfter = 5 * time.Second

// stuckSyncs extends stuckAfter on a slow disk, by the syncs of two rounds of the metadata log.
const stuckSyncs = 6

// metadataStuck reports whether the controller hears this node, but its metadata does not arrive.
// That happens to a learner that accepts no connections. Its followers cannot reach it either, so
// it must be fenced. A node with a full disk applies nothing, and still serves reads.
func (c *Cluster) metadataStuck() bool {
	lag := c.lag.Load()
	return lag != nil && time.Since(lag.appliedAt) > stuckAfter+stuckSyncs*c.syncTime() &&
		c.o.Metadata.Status().Applied == lag.applied && !c.o.Full()
}

// noteAccepted takes the index that the controller had applied when it accepted a heartbeat. The
// heartbeat counts once this node has applied it too, because it may contain a change of leader.
// It counts from when it was sent, because the response may have waited for a paused process.
func (c *Cluster) noteAccepted(index uint64, sent time.Time) {
	now, applied := time.Now(), c.o.Metadata.Status().Applied
	switch lag := c.lag.Load(); {
	case applied >= index:
		c.heard.Store(&sent)
		c.lag.Store(nil)
	case lag == nil:
		c.lag.Store(&metadataLag{index, sent, applied, now})
	case applied >= lag.index:
		c.heard.Store(&lag.since)
		c.lag.Store(&metadataLag{index, sent, applied, now})
	case applied != lag.applied:
		c.lag.Store(&metadataLag{lag.index, lag.since, applied, now})
	}
}

// The response to a heartbeat or an echo is the index that the receiver has applied, and then one byte
// that is 1 if the sender is fenced there.
const appliedSize = 8

// decodeApplied reads the response to a heartbeat, which is empty in earlier releases.
func decodeApplied(response []byte) uint64 {
	if len(response) < appliedSize {
		return 0
	}
	return binary.BigEndian.Uint64(response)
}

// isolatedAfter is how long a node goes without an accepted heartbeat before it counts as isolated.
const isolatedAfter = 2 * time.Second

// Isolated reports whether no controller has accepted a recent heartbeat. The metadata of such a
// node may be stale. Raft's status does not show this on a learner, which never forgets its leader.
// One that has just registered is not isolated: it has applied the metadata up to its registration.
func (c *Cluster) Isolated() bool { return c.IsolatedFor() > isolatedAfter || c.Excluded() }

// IsolatedFor returns for how long no controller has accepted this node's heartbeats.
func (c *Cluster) IsolatedFor() time.Duration {
	if since := cmp.Or(c.heard.Load(), c.firstBeat.Load()); since != nil {
		return time.Since(*since)
	}
	return 0
}

func encodeBeat(h controller.Heartbeat) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 64), uint32(h.Broker))
	b = binary.BigEndian.AppendUint64(b, h.Epoch)
	return appendSpeed(append(b, bit(h.Healthy), h.Reads, bit(h.Full)), h.Speed)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// beatSize is the least size of a heartbeat: the first release's has neither
// Reads nor Full.
const beatSize = 4 + 8 + 1

// decodeBeat ignores bytes behind those it knows: a newer release's.
func decodeBeat(b []byte) (h controller.Heartbeat, ok bool) {
	if len(b) < beatSize {
		return h, false
	}
	h = controller.Heartbeat{
		Broker: meta.NodeID(binary.BigEndian.Uint32(b)), Epoch: binary.BigEndian.Uint64(b[4:]), Healthy: b[12] == 1,
	}
	if len(b) > beatSize {
		h.Reads = b[beatSize]
	}
	if len(b) > beatSize+1 {
		h.Full = b[beatSize+1] == 1
		h.Speed = decodeSpeed(b[beatSize+2:])
	}
	return h, true
}

// listener takes heartbeats.
type listener struct {
	controller *controller.Controller
	metadata   controller.Metadata
	sender     meta.NodeID
	clock      func() []byte
}

// Begin implements peer.Handler.
func (l *listener) Begin(_ context.Context, m peer.Method, payload []byte, reply peer.Reply) func() {
	if m == methodEcho {
		reply(l.response(), false)
		return nil
	}
	if m == methodClock && l.clock != nil {
		reply(l.clock(), false)
		return nil
	}
	h, ok := decodeBeat(payload)
	accepted := m == methodBeat && ok && l.controller.Heard(h)
	// A node takes an accepted heartbeat as proof that its metadata is current.
	reply(l.response(), !accepted || l.metadata.Status().Unconfirmed())
	return nil
}

func (l *listener) response() []byte {
	var sender meta.Broker
	l.metadata.View(func(img *meta.Image) { sender, _ = img.Broker(l.sender) })
	return append(binary.BigEndian.AppendUint64(nil, l.metadata.Status().Applied), bit(sender.Fenced))
}

const (
	// probeTime is how long a connection that was accepted has to stay open
	// to be one of a process that lives: it waits for the dialler's greeting.
	probeTime = 50 * time.Millisecond
	// probePause lies between two attempts.
	probePause = 20 * time.Millisecond
)

// probe looks whether a process listens at an address. The listener of one that
// ends may outlive its connections by a moment, and a connection that it takes
// then is closed: the probe is repeated until the address refuses, or ctx ends.
func (c *Cluster) probe(ctx context.Context, addr string) error {
	for {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		if stays(conn) {
			return nil
		}
		if !retry.Sleep(ctx, probePause) {
			return ctx.Err()
		}
	}
}

// stays tells whether the other side leaves a new connection open for a while.
func stays(conn net.Conn) bool {
	defer conn.Close()
	if conn.SetReadDeadline(time.Now().Add(probeTime)) != nil {
		return false
	}
	_, err := conn.Read(make([]byte, 1))
	var timeout net.Error
	return err == nil || errors.As(err, &timeout) && timeout.Timeout()
}
