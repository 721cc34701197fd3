package server

import (
	"errors"

	"github.com/chroniklog/chronik/server/partition"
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
