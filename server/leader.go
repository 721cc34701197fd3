package server

import (
	"context"
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
)

// Leader describes the leader of a partition, as far as this node knows.
type Leader struct {
	Node  NodeID // 0: no leader
	Epoch int32
	// HTTP is the address that the node advertises for its API, host:port;
	// empty if it is not known.
	HTTP      string
	listeners nodes.PackedListeners // see HTTPFor
	tls       TLSMode               // see TLSAt
	// Here is set if this node is the leader.
	Here bool
	// Proven is set if the leader is known to accept appends in this epoch, because it is this
	// node or has accepted one. Another node may not know yet that it was elected. It could then
	// reject one append and accept the next.
	Proven bool
	// Resumed is how often the leader is known to have resumed in this epoch after yielding.
	Resumed int32
	// ChecksLinks is set if the leader is another node, and appends to it may have a partition.Link.
	ChecksLinks bool
}

// Pin returns the partition.Pin for this leadership.
func (l *Leader) Pin() partition.Pin { return partition.PinSince(l.Epoch, l.Resumed) }

// Leader returns the leader of a partition. It is cheap enough to call for every response.
func (b *Broker) Leader(topic string, p int32) (Leader, error) {
	_, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return Leader{}, err
	}
	return b.leaderOf(part), nil
}

func (b *Broker) leaderOf(part *hosted.PartitionEntry) Leader {
	s := part.State()
	l := Leader{Node: s.Leader, Epoch: s.LeaderEpoch, Here: s.Leader == b.o.Node}
	l.Proven = l.Here || part.HasAccepted(l.Epoch)
	l.Resumed = part.ResumedIn(l.Epoch)
	l.ChecksLinks = !l.Here && b.meta.Allows(format.LinkedAppends)
	if l.Node != 0 {
		at := b.nodes.AddressOf(l.Node)
		l.HTTP, l.listeners, l.tls = at.HTTP, at.PackedHTTP, at.Listeners.TLS
	}
	return l
}

// retryOnFailover retries call, which must be read-only, while the partition has no usable
// leader, for up to FailoverTime.
func (b *Broker) retryOnFailover(ctx context.Context, call func() error) error {
	err := call()
	if b.mayFailOver(err) {
		retry.Loop(ctx, FailoverTime, b.nodes.AwaitLeader, func() bool {
			err = call()
			return b.mayFailOver(err)
		})
	}
	return err
}

// Retry repeats a failed request until attempt returns false or timeout has elapsed. It calls
// wait, usually Broker.AwaitLeader, before each attempt, and gives up if that returns false.
func Retry(ctx context.Context, timeout time.Duration, wait func(context.Context) bool, attempt func() (again bool)) {
	retry.Loop(ctx, timeout, wait, attempt)
}

// mayFailOver is LeaderMoved, except for a fault that has already lasted for FailoverTime.
func (b *Broker) mayFailOver(err error) bool {
	return LeaderMoved(err) && !errors.Is(err, errSilentLeader) && (!errors.Is(err, partition.ErrOffsetNotAvailable) || !b.nodes.CutOff())
}

// Subscribe signals ch, without blocking, whenever the partition's high watermark, log start
// or leader changes, until cancel is called. Retention need not signal. If this node has no
// replica, it watches the leader.
func (b *Broker) Subscribe(topic string, p int32, ch chan<- struct{}) (cancel func(), err error) {
	e, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return nil, err
	}
	if b.replicas.Assigned(part.State()) {
		rep, err := b.replicas.Open(e, part)
		if err != nil {
			return nil, err
		}
		return rep.Subscribe(ch), nil
	}
	return b.subscribeTo(watchTarget{}, e, part, ch), nil
}

// watchRemote long-polls a partition's leader and signals ch after each response.
func (b *Broker) watchRemote(ctx context.Context, e *hosted.TopicEntry, p *hosted.PartitionEntry, ch chan<- struct{}) {
	var known partition.Offsets
	for ctx.Err() == nil {
		leader, err := b.remoteLeader(p)
		if leader != nil {
			if known, err = leader.Await(ctx, domain.LogID(e.Topic.ID, p.Number), known); err == nil {
				b.noteLeaderOffsets(p, known) // or a follower that is behind would serve the read that follows the signal
			}
		}
		wake.Signal(ch)
		if (err != nil || leader == nil) && !b.meta.AwaitChange(ctx) {
			return
		}
	}
}

// TLSAt is the mode of one of the leader's HTTP addresses.
func (l *Leader) TLSAt(addr string) TLSMode {
	if secure, ok := l.listeners.Lookup(HTTPSListener); ok && secure == addr {
		return TLSOnly
	}
	return l.tls
}

// HTTPFor returns the leader's HTTP address for the clients of a listener.
func (l *Leader) HTTPFor(v Via) string {
	if addr, ok := l.listeners.Lookup(v.Name); ok {
		return addr
	}
	return domain.SelectAddress(v, nil, l.HTTP)
}
