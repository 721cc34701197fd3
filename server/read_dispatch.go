package server

import (
	"context"

	"github.com/chroniklog/chronik/server/internal/broker/dispatch"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/partition"
)

type (
	// MatchRequest is the argument of WatchMatches.
	MatchRequest = dispatch.Request
	// MatchWatch is the result of WatchMatches.
	MatchWatch = dispatch.Subscription
)

// WatchMatches is Watch for a reader whose query requires a key, header or field value. Once MatchWatch.Pass
// has parked it, other records do not wake it. If the result is nil, the caller must use Watch.
func (b *Broker) WatchMatches(req MatchRequest) *MatchWatch {
	e, part, err := b.cache.Partition(req.Topic, req.Partition)
	if err != nil || e.Topic.ID != req.TopicID {
		return nil
	}
	return part.WatchState().Dispatchers().Subscribe(dispatchedLog{b, e, part}, req)
}

// WatchMatches is Broker.WatchMatches.
func (l *LedLogs) WatchMatches(req MatchRequest) *MatchWatch { return l.b.WatchMatches(req) }

// dispatchedLog implements dispatch.Log.
type dispatchedLog struct {
	b    *Broker
	e    *hosted.TopicEntry
	part *hosted.PartitionEntry
}

func (l dispatchedLog) Watch(changed func()) (cancel func()) { return l.b.watch(l.e, l.part, changed) }

func (l dispatchedLog) Go(run func(context.Context)) { l.b.wg.Go(func() { run(l.b.drained) }) }

func (l dispatchedLog) MaxDecompressed() int { return l.b.TopicLimits(l.e.Topic).MaxDecompressed }

func (l dispatchedLog) Offsets(ctx context.Context) (offsets partition.Offsets, err error) {
	err = l.call(ctx, func(ctx context.Context) error {
		offsets, err = l.b.Offsets(ctx, l.e.Topic.Name, l.part.Number)
		return err
	})
	return offsets, err
}

func (l dispatchedLog) Read(ctx context.Context, req ReadRequest) (res ReadResult, err error) {
	err = l.call(ctx, func(ctx context.Context) error {
		res, err = l.b.Read(ctx, req)
		return err
	})
	return res, err
}

// call fails early if the leader is in doubt, because each subscriber then waits for the failover itself.
func (l dispatchedLog) call(ctx context.Context, byName func(context.Context) error) error {
	if l.b.nodes.CutOff() {
		return ErrNoLeader
	}
	if l.part.State().Leader != l.b.o.Node {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 2*watchInterval)
		defer cancel()
	}
	err := byName(ctx)
	if l.b.cache.TopicByID(l.e.Topic.ID) == nil { // another topic may have the name now
		return l.b.replicas.GoneError(l.e)
	}
	return err
}
