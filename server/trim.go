package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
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
	e, p, err := l.partition(id)
	if err != nil {
		return 0, err
	}
	if err := l.b.checkNotInternal(e.topic.Name, "trim"); err != nil { // an older node forwards it unchecked
		return 0, err
	}
	end := l.startSpan(ctx, telemetry.ServedTrim, e, p)
	rep, err := l.b.replicaOf(e, p)
	if err == nil {
		logStart, err = rep.Trim(ctx, before)
		if err != nil && !LeaderMoved(err) && !dependsOnLogState(err) { // only these are rejected before anything is deleted
			err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		}
		err = l.wrapError("trim", e, p, l.b.confirmRejection(ctx, e, rep, err))
	}
	if err == nil {
		err = l.wrapError("trim the other replicas of", e, p, l.b.trimFollowers(ctx, e, p, logStart))
	}
	end(err)
	return logStart, err
}

// Trimmed implements forward.Trimmer.
func (l *Local) Trimmed(ctx context.Context, id plog.ID, start int64) error {
	e, p, err := l.partition(id)
	if err != nil {
		return err
	}
	rep, err := l.b.replicaOf(e, p)
	if err != nil {
		return err
	}
	return rep.Trimmed(ctx, start)
}

// trimFollowers waits until no electable replica would serve records below start. Otherwise
// the deleted records could reappear after a failover.
func (b *Broker) trimFollowers(ctx context.Context, e *topicEntry, p *partitionEntry, start int64) error {
	inSync := func(id NodeID) bool { // a deleted topic needs no trim
		return slices.Contains(p.state.Load().ISR, id) && b.cache.topicByID(e.topic.ID) != nil
	}
	err := b.callUntilDone(ctx, p.state.Load().ISR, inSync, "still has the records", func(ctx context.Context, c *forward.Client) error {
		err := c.Trimmed(ctx, logID(e.topic.ID, p.number), start)
		if errors.Is(err, forward.ErrMalformed) { // an older node learns of the trim through replication
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return b.recordTrim(ctx, e, p, start)
}

// trimOf describes the trim that moved a log's start to start. An empty log has no lastEpoch,
// and gets the current leader epoch as an upper limit.
func trimOf(start int64, lastEpoch int32, s *meta.Partition) meta.Trim {
	if lastEpoch < 0 {
		lastEpoch = s.LeaderEpoch
	}
	return meta.Trim{Offset: start, Epoch: lastEpoch}
}

// recordTrim stores a trim in the metadata if there are eligible replicas. They are usually
// offline, and would bring the deleted records back if they were elected.
func (b *Broker) recordTrim(ctx context.Context, e *topicEntry, p *partitionEntry, start int64) error {
	for {
		s := p.state.Load()
		own := b.describeLog(p, forward.LogQuery{ID: logID(e.topic.ID, p.number)})
		trim := trimOf(start, own.LastEpoch, s)
		if len(s.Eligible) == 0 || s.HasTrim(trim) {
			return nil
		}
		err := b.proposeAndAwait(ctx, "record a trim", &meta.AlterPartition{
			TopicID: e.topic.ID, Partition: p.number, Leader: b.o.Node, BrokerEpoch: b.Epoch(),
			LeaderEpoch: s.LeaderEpoch, PartitionEpoch: s.PartitionEpoch, ISR: s.ISR,
			MinISR: int32(b.minISR(e, s)), Trim: trim,
		})
		if err == nil {
			return nil
		}
		if !b.awaitChange(ctx) || p.state.Load() == s {
			return fmt.Errorf("%w: nodes %v still have the records: %v", ErrOutcomeUnknown, s.Eligible, err)
		}
	}
}
