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
	return e.indexesKeys() && (e.Values.Compact || e.Limits.Ends) && e.Values.Mirror == "" && e.Limits.ReadOnly == nil && !e.Topic.Internal
}

// sweep deletes the expired keys of a partition during one leader epoch.
type sweep struct {
	*keyexpiry.Sweeper
	keyTask
	of sweepTerms
}

// sweepTerms are what a Sweeper's progress depends on.
type sweepTerms struct {
	epoch   int32
	compact bool
	keyTTL  time.Duration
}

// keyTask is the state of a replica's sweeps or purges.
type keyTask struct {
	round        int         // of keyLoop, in which it was last needed
	running      atomic.Bool // a goroutine owns the task
	failingSince time.Time
}

// note reports whether the result of a run deserves a warning.
func (t *keyTask) note(now time.Time, err error) (warn bool) {
	switch {
	case err == nil || errors.Is(err, partition.ErrNotLeader):
		t.failingSince = time.Time{}
	case t.failingSince.IsZero():
		t.failingSince = now
	case now.Sub(t.failingSince) >= sweepWarnInterval:
		t.failingSince = now
		return true
	}
	return false
}

// keyLoop keeps the key indexes, the sweeps and the purges in step with the metadata until Close.
func (h *Replicas) keyLoop() {
	sweeps, slots, round := map[*replica.Replica]*sweep{}, make(chan struct{}, maxSweeps), 0
	purges := newPurges(h)
	retry.Every(h.ctx, cmp.Or(h.o.Tuning.KeyIndex.Interval, keyInterval), func() {
		round++
		h.eachIndexed(func(e *TopicEntry, r *replica.Replica, log *plog.Log) {
			r.IndexKeys()
			purges.visit(e, r, log, round)
			if !e.expiresKeys() || r.TailKnown() != nil {
				return
			}
			cfg := r.Config()
			if terms := (sweepTerms{r.Offsets().LeaderEpoch, cfg.Compact, cfg.KeyTTL}); sweeps[r] == nil || sweeps[r].of != terms {
				sweeps[r] = &sweep{Sweeper: keyexpiry.NewForStreams(r, r), of: terms}
				if cfg.Compact {
					sweeps[r].Sweeper = keyexpiry.New(r)
				}
			}
			s := sweeps[r]
			s.round = round
			if !s.running.Load() && s.Due(h.o.ClusterTime().UnixMilli()) {
				s.running.Store(true)
				h.wg.Go(func() { h.runSweep(e, s, log, slots) })
			}
		})
		maps.DeleteFunc(sweeps, func(_ *replica.Replica, s *sweep) bool { return s.round != round })
		maps.DeleteFunc(purges.of, func(_ *replica.Replica, p *purge) bool { return p.round != round })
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
	if s.of.keyTTL > 0 {
		err = h.noteStreams(e.Topic.ID, true)
	}
	for more := err == nil; more && h.ctx.Err() == nil; {
		slots <- struct{}{}
		more, err = s.Step(h.ctx, h.o.ClusterTime().UnixMilli(), log.Size())
		<-slots
	}
	if s.note(h.o.Now(), err) {
		h.o.Logger.Warn("expired keys have no tombstones yet", "topic", e.Topic.Name, "partition", log.ID().Partition, "error", err)
	}
}

// storeKeyUses implements replica.Options.OnExpiring and OnStreams.
func (h *Replicas) storeKeyUses(id domain.TopicID, uses ...topicmeta.KeyUses) error {
	ctx, cancel := context.WithTimeout(h.ctx, roleRequestTimeout)
	defer cancel()
	for _, use := range uses {
		if err := h.topicMeta.StoreKeyUse(ctx, id, use); err != nil {
			return err
		}
	}
	return nil
}

func (h *Replicas) noteStreams(id domain.TopicID, ends bool) error {
	if ends {
		return h.storeKeyUses(id, topicmeta.KeysErased, topicmeta.KeysEnd)
	}
	return h.storeKeyUses(id, topicmeta.KeysErased)
}

// deleteLog deletes a log, whose replica is closed, with its key index.
func (h *Replicas) deleteLog(ctx context.Context, id plog.ID) error {
	h.keys.Remove(id)
	return h.store.Delete(ctx, id)
}
