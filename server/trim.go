package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// Trim deletes the records below the offset before, and returns the new log start offset. The
// deletion is durable when it returns.
func (b *Broker) Trim(ctx context.Context, topic string, p int32, before int64) (logStart int64, err error) {
	if err := b.checkNotInternal(topic, "trim"); err != nil {
		return 0, err
	}
	return callLeader(ctx, b, topic, p, "trim", &forward.Trim, before)
}

// Trim implements forward.Local.
func (l *Local) Trim(ctx context.Context, id plog.ID, before int64) (logStart int64, err error) {
	e, p, err := l.b.cache.PartitionByID(id)
	if err != nil {
		return 0, err
	}
	if err := l.b.checkNotInternal(e.Topic.Name, "trim"); err != nil { // an older node forwards it unchecked
		return 0, err
	}
	if e.Limits.ReadOnly != nil && !readonly.IsExempt(ctx) {
		return 0, e.Limits.ReadOnly
	}
	end := l.startSpan(ctx, telemetry.ServedTrim, e, p)
	rep, err := l.b.replicas.Open(e, p)
	var epoch int32
	if err == nil {
		epoch = rep.Offsets().LeaderEpoch
		logStart, err = rep.Trim(ctx, before)
		if err != nil && !LeaderMoved(err) && !dependsOnLogState(err) { // only these are rejected before anything is deleted
			err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		}
		err = l.b.wrapError("trim", e, p.Number, l.b.confirmRejection(ctx, e, rep, err))
	}
	if err == nil {
		err = l.b.wrapError("trim the other replicas of", e, p.Number, l.b.trimFollowers(ctx, e, p, rep, epoch, logStart))
	}
	if err == nil {
		if before == partition.NoOffset {
			before = logStart
		}
		if err = l.b.replicas.TrimRemote(ctx, e, p, epoch, before); err != nil {
			err = fmt.Errorf("trim %s/%d in tiered storage: %w: %v", e.Topic.Name, p.Number, ErrOutcomeUnknown, err)
		}
		logStart = min(logStart, rep.Offsets().LogStart)
	}
	end(err)
	return logStart, err
}

// trimFollowers waits until no electable replica would serve records below start. Otherwise
// the deleted records could reappear after a failover. The caller has trimmed rep as the leader in epoch.
// A replica that is proposed for the ISR after that gets the trim from the metadata; see hosted.Replicas.proposeISR.
func (b *Broker) trimFollowers(
	ctx context.Context, e *hosted.TopicEntry, p *hosted.PartitionEntry, rep *replica.Replica, epoch int32, start int64,
) error {
	exists := func() bool { return b.cache.TopicByID(e.Topic.ID) != nil } // a deleted topic needs no trim
	needed := func(id NodeID) bool { return rep.InMaximalISR(epoch, id) && exists() }
	err := b.nodes.CallUntilDone(ctx, p.State().Replicas, needed, "still has the records", func(ctx context.Context, c *forward.Client) error {
		err := c.Trimmed(ctx, rep.ID(), start)
		if errors.Is(err, forward.ErrMalformed) { // an older node learns of the trim through replication
			return nil
		} else if err != nil {
			return err
		}
		return c.Confirm(ctx, rep.ID(), epoch) // a later leader may have added replicas that lack the trim
	})
	if err == nil {
		err = b.recordTrim(ctx, e, p, start)
	}
	if err == nil && exists() {
		if now, _, deposed := rep.Electable(); deposed != nil || now != epoch {
			return fmt.Errorf("%w: the leader has changed", ErrOutcomeUnknown)
		}
	}
	return err
}

// recordTrim stores a trim in the metadata if there are eligible replicas. They are usually
// offline, and would bring the deleted records back if they were elected.
func (b *Broker) recordTrim(ctx context.Context, e *hosted.TopicEntry, p *hosted.PartitionEntry, start int64) error {
	for {
		s := p.State()
		own := b.replicas.DescribeLog(p, forward.LogQuery{ID: domain.LogID(e.Topic.ID, p.Number)})
		trim := hosted.TrimOf(start, own.LastEpoch, s)
		if len(s.Eligible) == 0 || s.HasTrim(trim) {
			return nil
		}
		err := b.meta.ProposeAndAwait(ctx, "record a trim", &meta.AlterPartition{
			TopicID: e.Topic.ID, Partition: p.Number, Leader: b.o.Node, BrokerEpoch: b.nodes.Epoch(),
			LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch, ISR: s.ISR,
			MinISR: int32(b.replicas.MinISR(e, s)), Trim: trim,
		})
		if err == nil {
			return nil
		}
		if !b.meta.AwaitChange(ctx) || p.State() == s {
			return fmt.Errorf("%w: nodes %v still have the records: %v", ErrOutcomeUnknown, s.Eligible, err)
		}
	}
}

// checkNotInternal rejects a client's operation on the log of an internal topic.
func (b *Broker) checkNotInternal(topic, op string) error {
	if e, err := b.cache.Topic(topic); err == nil && e.Topic.Internal {
		return fmt.Errorf("%s %q: %w: it is an internal topic", op, topic, ErrReservedTopic)
	}
	return nil
}
