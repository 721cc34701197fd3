package server

import (
	"errors"

	"github.com/chroniklog/chronik/server/partition"
)

// Leader describes the leader of a partition, as far as this node knows.
type Leader struct {
	Node  NodeID // 0: no leader
	Epoch int32
	// HTTP is the address that the node advertises for its API, host:port;
	// empty if it is not known.
	HTTP      string
	listeners packedListeners // see HTTPFor
	tls       TLSMode         // see TLSAt
	// Here is set if this node is the leader.
	Here bool
	// Proven is set if the leader is known to accept appends in this epoch, because it is this
	// node or has accepted one. Another node may not know yet that it was elected. It could then
	// reject one append and accept the next.
	Proven bool
	// Resumed is how often the leader is known to have resumed in this epoch after yielding.
	Resumed int32
}

// Pin returns the partition.Pin for this leadership.
func (l *Leader) Pin() partition.Pin { return partition.PinSince(l.Epoch, l.Resumed) }

// Leader returns the leader of a partition. It is cheap enough to call for every response.
func (b *Broker) Leader(topic string, p int32) (Leader, error) {
	_, part, err := b.cache.partition(topic, p)
	if err != nil {
		return Leader{}, err
	}
	return b.leaderOf(part), nil
}

func (b *Broker) leaderOf(part *partitionEntry) Leader {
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

// noteAccepted records that the leader of an epoch accepts appends.
func (p *partitionEntry) noteAccepted(epoch int32) {
	if next := int64(epoch) + 1; p.proven.Load() < next {
		p.proven.Store(next)
	}
}

// noteResumed records the resume count that a leader reports when it rejects an append.
func (p *partitionEntry) noteResumed(err error) {
	var by *partition.NotLeaderError
	if !errors.As(err, &by) || by.Resumed == 0 {
		return
	}
	next := int64(by.Epoch)<<32 | int64(by.Resumed)
	for last := p.resumed.Load(); last < next && !p.resumed.CompareAndSwap(last, next); {
		last = p.resumed.Load()
	}
}

// resumedIn returns the highest resume count that the leader of an epoch has reported.
func (p *partitionEntry) resumedIn(epoch int32) int32 {
	if last := p.resumed.Load(); int32(last>>32) == epoch {
		return int32(last)
	}
	return 0
}
