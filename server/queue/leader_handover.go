package queue

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/plog"
)

// handoverPause is how long a partition delivers nothing if its handover is abandoned. Appends are paused for as long.
const handoverPause = 3 * time.Second

var errHandover = fmt.Errorf("%w: the partition is moving to another leader", shard.ErrLoading)

// handover is the planned end of this node's leadership of a log.
type handover struct {
	epoch int32
	until time.Time // real time
}

// HandOver prepares the queues of some logs for their next leader, or those of all logs if ids is nil. It pauses
// deliveries, so that no later lock is missed, and waits until the locks and acknowledgements are stored or ctx is done.
func (l *Leader) HandOver(ctx context.Context, ids []plog.ID) {
	until := time.Now().Add(handoverPause)
	moving := make(map[plog.ID]handover, len(ids))
	for _, id := range ids {
		topic, _ := l.o.Cluster.TopicByID(id.Topic) // a deleted topic has no leader
		if leader, err := l.o.Cluster.Leader(topic.Name, id.Partition); err == nil && leader.Here {
			moving[id] = handover{leader.Epoch, until}
		}
	}
	l.mu.Lock()
	maps.DeleteFunc(l.handovers, func(_ plog.ID, h handover) bool { return time.Now().After(h.until) })
	maps.Copy(l.handovers, moving)
	l.mu.Unlock()

	var writes []func() error
	for _, p := range l.where(func(p *ledPartition) bool { return ids == nil || moving[p.logID()].until.Equal(until) }) {
		p.pausedUntil.Store(&until)
		if p.stopIfSuperseded() || !p.isLoaded() || p.enter() != nil {
			continue
		}
		if !l.o.Mutation.HandsOverNoLocks {
			p.state.StoreLocks()
		}
		round, results := p.currentRound(), p.results.latest()
		writes = append(writes, func() error { return cmp.Or(round.wait(ctx), p.awaitResults(ctx, results)) })
		p.leave()
	}
	var failed int
	var cause error
	for _, wait := range writes {
		if err := wait(); err != nil {
			failed, cause = failed+1, err
		}
	}
	if failed > 0 {
		l.o.Logger.Warn("locks were not stored before a handover; jobs that have just started may run twice", "partitions", failed, "error", cause)
	}
}

func (p *ledPartition) logID() plog.ID { return plog.ID{Topic: p.id.TopicID, Partition: p.id.Index} }

// checkHandover needs p.mu, so that HandOver stores whatever the caller changes after a nil result.
func (p *ledPartition) checkHandover() error {
	if until := p.pausedUntil.Load(); until != nil && time.Now().Before(*until) {
		return fmt.Errorf("%s: %w", p, errHandover)
	}
	return nil
}
