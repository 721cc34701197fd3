package hosted

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/keyexpiry"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// keyInterval is how often replicas are given their key indexes, and leaders look for expired keys.
	keyInterval = 250 * time.Millisecond
	// maxSweeps limits the partitions whose expired keys are being deleted at once.
	maxSweeps = 8
	// sweepWarnInterval is how long the sweeps of a partition fail before each warning.
	sweepWarnInterval = time.Minute
)

// ReadsByIndex reports whether reads of one key may use a key index, and so start one.
func (e *TopicEntry) ReadsByIndex() bool {
	return e.Values.KeyIndex != "false" || e.KeyUses&^topicmeta.KeysRead != 0
}

func (e *TopicEntry) indexesKeys() bool {
	return e.Values.KeyIndex == "true" || e.KeyUses != 0 && e.ReadsByIndex()
}

// expiresKeys includes every topic in which a request can see a key expire, because any producer can set the header.
func (e *TopicEntry) expiresKeys() bool {
	return e.indexesKeys() && e.Values.Compact && e.Values.Mirror == "" && e.Limits.ReadOnly == nil && !e.Topic.Internal
}

// sweep deletes the expired keys of a partition during one leader epoch.
type sweep struct {
	*keyexpiry.Sweeper
	epoch        int32
	round        int         // of keyLoop, in which it was last needed
	running      atomic.Bool // a goroutine owns the Sweeper and failingSince
	failingSince time.Time
}

// keyLoop keeps the key indexes and the sweeps in step with the metadata until Close.
func (h *Replicas) keyLoop() {
	sweeps, slots, round := map[*replica.Replica]*sweep{}, make(chan struct{}, maxSweeps), 0
	retry.Every(h.ctx, cmp.Or(h.o.Tuning.KeyIndex.Interval, keyInterval), func() {
		round++
		h.eachIndexed(func(e *TopicEntry, r *replica.Replica, log *plog.Log) {
			r.IndexKeys()
			if !e.expiresKeys() || r.TailKnown() != nil {
				return
			}
			if epoch := r.Offsets().LeaderEpoch; sweeps[r] == nil || sweeps[r].epoch != epoch {
				sweeps[r] = &sweep{Sweeper: keyexpiry.New(r), epoch: epoch}
			}
			s := sweeps[r]
			s.round = round
			if !s.running.Load() && s.Due(h.o.ClusterTime().UnixMilli()) {
				s.running.Store(true)
				h.wg.Go(func() { h.runSweep(e, s, log, slots) })
			}
		})
		maps.DeleteFunc(sweeps, func(_ *replica.Replica, s *sweep) bool { return s.round != round })
	})
}

// eachIndexed visits the replicas that need a key index, and drops the indexes that are no longer needed.
func (h *Replicas) eachIndexed(visit func(*TopicEntry, *replica.Replica, *plog.Log)) {
	for key, noted := range h.keyed.Range {
		id, _ := key.(domain.TopicID)
		e := h.cache.TopicByID(id)
		if e == nil || !e.indexesKeys() {
			h.keyed.CompareAndDelete(key, noted)
		}
		if e == nil {
			continue
		}
		for _, p := range e.Partitions {
			log, used := h.store.Log(domain.LogID(id, p.Number))
			if !used || p.State().Lost || !e.indexesKeys() && !h.keys.Stored(log.ID()) && p.Replica() == nil {
				continue
			}
			switch r, err := h.Open(e, p); {
			case err != nil: // its requests report that
			case e.indexesKeys():
				visit(e, r, log)
			default:
				r.DropKeyIndex()
			}
		}
	}
}

func (h *Replicas) runSweep(e *TopicEntry, s *sweep, log *plog.Log, slots chan struct{}) {
	defer s.running.Store(false)
	var err error
	for more := true; more && h.ctx.Err() == nil; {
		slots <- struct{}{}
		more, err = s.Step(h.ctx, h.o.ClusterTime().UnixMilli(), log.Size())
		<-slots
	}
	switch now := h.o.Now(); {
	case err == nil || errors.Is(err, partition.ErrNotLeader):
		s.failingSince = time.Time{}
	case s.failingSince.IsZero():
		s.failingSince = now
	case now.Sub(s.failingSince) >= sweepWarnInterval:
		s.failingSince = now
		h.o.Logger.Warn("expired keys have no tombstones yet", "topic", e.Topic.Name, "partition", log.ID().Partition, "error", err)
	}
}

// noteExpiring implements replica.Options.OnExpiring.
func (h *Replicas) noteExpiring(id domain.TopicID) error {
	ctx, cancel := context.WithTimeout(h.ctx, roleRequestTimeout)
	defer cancel()
	return h.topicMeta.StoreKeyUse(ctx, id, topicmeta.KeysExpire)
}

// deleteLog deletes a log, whose replica is closed, with its key index.
func (h *Replicas) deleteLog(ctx context.Context, id plog.ID) error {
	h.keys.Remove(id)
	return h.store.Delete(ctx, id)
}
