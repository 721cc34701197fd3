package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Leader is who leads a partition, as far as this node knows.
type Leader struct {
	Node  NodeID // 0: nobody
	Epoch int32
	// HTTP is the address that the node advertises for its API, host:port;
	// empty if it is not known.
	HTTP      string
	listeners packedListeners // see HTTPFor
	tls       TLSMode         // see TLSAt
	// Here: it is this node.
	Here bool
	// Proven: it is known to take appends in this epoch, since it is this node
	// or has answered one. Another node may be named before it knows of that
	// itself: it then refuses what comes first and takes what comes next.
	Proven bool
	// Resumed is how often it went on in this epoch after it had yielded, as far as
	// this node knows.
	Resumed int32
}

// Pin is the partition.Pin to this leadership, as it is known.
func (l *Leader) Pin() partition.Pin { return partition.PinSince(l.Epoch, l.Resumed) }

// Leader tells who leads a partition. It is cheap: the answers of the data
// plane name the leader.
func (b *Broker) Leader(topic string, p int32) (Leader, error) {
	_, part, err := b.dir.part(topic, p)
	if err != nil {
		return Leader{}, err
	}
	return b.leaderOf(part), nil
}

func (b *Broker) leaderOf(part *part) Leader {
	s := part.state.Load()
	l := Leader{Node: s.Leader, Epoch: s.LeaderEpoch, Here: s.Leader == b.o.Node}
	l.Proven = l.Here || part.proven.Load() == int64(l.Epoch)+1
	l.Resumed = part.resumedIn(l.Epoch)
	if l.Node != 0 {
		at := b.addresses.of(l.Node, b.nodeAddress)
		l.HTTP, l.listeners, l.tls = at.http, at.packedHTTP, at.listeners.TLS
	}
	return l
}

// prove notes that the leader of an epoch takes appends.
func (p *part) prove(epoch int32) {
	if next := int64(epoch) + 1; p.proven.Load() < next {
		p.proven.Store(next)
	}
}

// turnedDown notes how often the leader that refused an append has gone on after
// it had yielded.
func (p *part) turnedDown(err error) {
	var by *partition.NotLeaderError
	if !errors.As(err, &by) || by.Resumed == 0 {
		return
	}
	next := int64(by.Epoch)<<32 | int64(by.Resumed)
	for last := p.resumed.Load(); last < next && !p.resumed.CompareAndSwap(last, next); {
		last = p.resumed.Load()
	}
}

// resumedIn is how often the leader of an epoch has gone on after it had yielded,
// as far as it is known.
func (p *part) resumedIn(epoch int32) int32 {
	if last := p.resumed.Load(); int32(last>>32) == epoch {
		return int32(last)
	}
	return 0
}

// remote is the leader of a partition where that is another node, nil where
// this node leads. A request that came from a peer is never handed on.
func (b *Broker) remote(p *part) (*forward.Client, error) {
	s := p.state.Load()
	switch {
	case s.Leader == b.o.Node:
		return nil, nil
	case s.Leader == 0:
		return nil, ErrNoLeader
	case b.peers == nil:
		return nil, b.leaderError(s.Leader)
	}
	return b.peers.Leader(s.Leader), nil
}

// addresses remembers where nodes are reached, so that a request does not
// contend for the metadata image.
type addresses struct {
	mu    sync.RWMutex
	known map[NodeID]address
	age   uint64 // grows when what is known is forgotten
}

// address is where a node's API is reached, and all that it advertises by name.
type address struct {
	http       string
	listeners  Listeners
	packedHTTP packedListeners // listeners.HTTP
}

// of is the address of a node; find looks one up that is not remembered.
func (a *addresses) of(id NodeID, find func(NodeID) address) address {
	a.mu.RLock()
	addr, ok := a.known[id]
	age := a.age
	a.mu.RUnlock()
	if ok {
		return addr
	}
	addr = find(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.age == age { // else it may be what has just been forgotten
		if a.known == nil {
			a.known = map[NodeID]address{}
		}
		a.known[id] = addr
	}
	return addr
}

// applied forgets what events of the metadata log may have changed. The image
// shows them already.
func (a *addresses) applied(events []meta.Event) {
	for _, e := range events {
		switch e := e.(type) {
		case meta.EntryChanged:
			if e.Space != listenersSpace {
				continue
			}
		case meta.BrokerChanged, meta.BrokerRemoved, meta.ImageReplaced:
		default:
			continue
		}
		a.mu.Lock()
		clear(a.known)
		a.age++
		a.mu.Unlock()
		return
	}
}

// ElectLeader gives the leadership of one partition back to its first replica
// and returns when that shows here. meta.ErrNoElection if that replica leads
// already, is not alive, not in sync or draining.
func (b *Broker) ElectLeader(ctx context.Context, topic string, p int32) error {
	e, part, err := b.dir.part(topic, p)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("elect preferred leader of %s/%d", topic, p)
	cmd := &meta.ElectLeaders{TopicID: e.topic.ID, Partition: p}
	b.Yield(ctx, cmd)
	if err = b.change(ctx, op, cmd); errors.Is(err, meta.ErrNoElection) {
		b.awaitLatest(ctx, e, part) // the controller may just have elected it: the caller can see why
	}
	return err
}

// awaitLatest tries to wait until this node shows a partition's newest committed state.
func (b *Broker) awaitLatest(ctx context.Context, e *entry, p *part) {
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	if b.awaitCommitted(ctx) != nil {
		return
	}
	var epoch int32
	b.meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(e.topic.ID); ok {
			epoch = t.Partitions[p.number].PartitionEpoch
		}
	})
	_ = b.dir.await(ctx, func() bool { return p.state.Load().PartitionEpoch >= epoch })
}

const (
	// yieldTime is how long a leader that is to be replaced may take for the
	// appends that it has in hand.
	yieldTime = time.Second
	// yieldHold is how long it refuses new ones, unless it is replaced before:
	// yieldTime, and the time that a command takes.
	yieldHold = 3 * time.Second
)

// Yield implements forward.Leadership.
func (l *Local) Yield(ctx context.Context, ids []plog.ID) {
	ctx, cancel := context.WithTimeout(ctx, yieldTime)
	defer cancel()
	inHand := make([]<-chan struct{}, 0, len(ids))
	for _, id := range ids {
		_, p, err := l.part(id)
		if err != nil || p.state.Load().Leader != l.b.o.Node {
			continue
		}
		if r := p.replica.Load(); r != nil {
			inHand = append(inHand, r.Yield(yieldHold))
		}
	}
	for _, done := range inHand {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// Yield has the leaders that a command will replace finish what they have in
// hand, so that no append ends with an unknown outcome for it. Call it just
// before the command is proposed.
func (b *Broker) Yield(ctx context.Context, cmd meta.Command) {
	if b.peers == nil {
		return
	}
	var list []forward.Handover
	b.meta.View(func(img *meta.Image) {
		for _, h := range meta.Handovers(img, cmd) {
			list = append(list, forward.Handover{ID: logID(h.TopicID, h.Partition), Leader: h.Leader})
		}
	})
	ctx, cancel := context.WithTimeout(ctx, yieldTime+failoverPause)
	defer cancel()
	forward.Prepare(ctx, list, b.o.Node, b.Local(), b.peers.Leader)
}

// Leave gives up, in good order, what this node leads and its places in ISRs,
// before it stops, and waits until the other nodes show that. What fails here
// is what the cluster does by itself when this node is gone.
func (b *Broker) Leave(ctx context.Context) error {
	cmd := &meta.FenceBroker{ID: b.o.Node, Epoch: b.Epoch()}
	for {
		b.Yield(ctx, cmd)
		res, err := b.propose(ctx, cmd)
		if err != nil {
			return err
		}
		if !res.More {
			return b.awaitEverywhere(ctx, res.Index)
		}
	}
}
