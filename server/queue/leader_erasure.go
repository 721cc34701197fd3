package queue

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// An erasure has two steps in a queue. A sweep removes the jobs, errors, dead letters, results and webhook attempts of the
// erased records. A purge then removes their bytes, and stores its progress. A new leader repeats both from there.

const (
	// After a sweep, a partition rests sweepRest times as long, unless a marker asks for a purge at once.
	sweepRest = 20
	// purgesPerLag is how often a partition purges at most within its topic's chronik.erase.max.lag.ms.
	purgesPerLag = 4
	// attemptDelay is how long after its end an attempt may reach the webhook history.
	attemptDelay = 2 * time.Second
)

// erasure is the progress of a partition through its erasure markers.
type erasure struct {
	possible bool // the topic has markers
	markers  markerSets
	// The markers below loaded are known, the last of them ends at last, and a sweep has covered those below swept.
	loaded, last, swept int64
	purged              int64 // the log has no records of the markers below it
	purge               bool  // a marker asks for it at once

	// A webhook attempt reaches the history late. So a sweep after settleAt must repeat the sweep up to settling.
	// The markers below settled need only a purge.
	settling, settled int64
	settleAt          time.Time
	inFlight          bool // a locked job was canceled

	running              bool
	nextSweep, lastPurge time.Time
	failure              error
	writingLetters       sync.Mutex // held from the reading of records until their letters are appended
}

// purgePrefix is the part of a purgeKey that identifies the queue and its partition.
const purgePrefix = 8

// purgeKey is in the markers that make other topics purge what the sweeps below an offset have removed. No record has it.
func purgeKey(queue ID, p Partition, swept int64) record.KeyDigest {
	key := record.DigestOf(fmt.Appendf(nil, "%x%x%d", queue[:], p.TopicID[:], p.Index))
	binary.BigEndian.PutUint64(key[purgePrefix:], uint64(swept))
	return key
}

func (p *ledPartition) erasing() bool { return p.erasure.last > p.state.Erased() }

// followErasures is the part of leave that starts a sweep or a purge.
func (p *ledPartition) followErasures() {
	e := &p.erasure
	if e.running || !p.erasing() {
		return
	}
	now := time.Now()
	sweeps := e.swept < e.last || e.settled < e.settling && now.After(e.settleAt)
	purges := e.settled > p.state.Erased() && (e.purge || now.Sub(e.lastPurge) > p.eraseLag()/purgesPerLag)
	if now.Before(e.nextSweep) && (e.failure != nil || !e.purge && !purges) || !sweeps && !purges {
		return
	}
	step := p.sweepErased
	if purges {
		step = p.purgeErased
	}
	e.running = true
	p.l.wg.Go(func() {
		err := step()
		if p.enter() != nil {
			return
		}
		defer p.leave()
		if err != nil && e.failure == nil {
			p.l.o.Logger.Warn("a queue cannot remove the data of erased keys yet", "partition", p.String(), "error", err)
		}
		e.running, e.failure = false, err
		if rest := min(sweepRest*time.Since(now), p.eraseLag()/purgesPerLag); err != nil {
			e.nextSweep = time.Now().Add(max(rest, readRetry))
		} else if !purges {
			e.nextSweep = time.Now().Add(rest)
		}
	})
}

func (p *ledPartition) eraseLag() time.Duration {
	topic, _ := p.l.o.Cluster.TopicByID(p.id.TopicID) // The partition stops if it is gone.
	return p.l.o.Cluster.TopicLimits(topic).EraseLag
}

func (p *ledPartition) sweepErased() error {
	if err := p.enter(); err != nil {
		return err
	}
	e, settings, began := &p.erasure, &p.queue.Settings, time.Now()
	markers, from, to, failed := e.markers, e.swept, e.last, p.state.Failed()
	p.leave()
	next := int64(0)
	err := p.inSlices(func() (more bool, err error) {
		offset, ok := p.state.NextUnfinished(next)
		if len(failed) > 0 && (!ok || failed[0] <= offset) {
			offset, ok = failed[0], true
		}
		if !ok || offset >= to || from == to {
			return false, nil
		}
		if _, err := p.dropIfErased(offset); err != nil && !errors.Is(err, plog.ErrCorrupt) {
			return true, err
		}
		next = offset + 1
		if len(failed) > 0 && failed[0] == offset {
			failed = failed[1:]
		}
		return true, nil
	})
	if err == nil && from < to {
		err = errors.Join(p.eraseLetters(settings, markers, from), p.eraseResults(markers))
	}
	if err == nil {
		err = p.eraseAttempts(to)
	}
	if err == nil {
		err = p.enter()
	}
	if err != nil {
		return err
	}
	defer p.leave()
	e.finishSweep(to, began, settings.Push)
	return nil
}

func (e *erasure) finishSweep(to int64, began time.Time, push *Push) {
	e.swept = to
	if push == nil {
		e.settling = to
	}
	if push == nil || began.After(e.settleAt) {
		e.settled = e.settling
	}
	if e.settled == e.settling && e.settled < to {
		e.settling, e.settleAt = to, time.Now().Add(attemptDelay)
		if e.inFlight {
			e.settleAt, e.inFlight = e.settleAt.Add(push.Timeout), false
		}
	}
}

// inSlices calls step in the partition until it is done, and lets requests take their turns.
func (p *ledPartition) inSlices(step func() (more bool, err error)) (err error) {
	for more := true; more; retry.Sleep(p.ctx, time.Millisecond) {
		if err := p.enter(); err != nil {
			return err
		}
		p.background, err = true, nil
		for slice := (timeSlice{length: backgroundSlice}); more && err == nil && !slice.step(); {
			more, err = step()
		}
		p.background = false
		p.leave()
		if err != nil && !errors.Is(err, errDownloading) {
			return err
		}
	}
	return nil
}

// eraseAttempts removes the webhook attempts for the records below an offset that can no longer be read.
func (p *ledPartition) eraseAttempts(below int64) error {
	history := p.l.o.Erasure.Attempts
	if history == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, stateTimeout)
	defer cancel()
	offsets, err := history(ctx, p.queueID, p.id, nil)
	if err != nil {
		return err
	}
	var erased []int64
	err = p.inSlices(func() (more bool, err error) {
		if len(offsets) == 0 || offsets[0] >= below {
			return false, nil
		}
		_, found, err := p.locateIn(p.source(), offsets[0])
		if err != nil && !errors.Is(err, plog.ErrCorrupt) {
			return true, err
		}
		if !found && err == nil {
			erased = append(erased, offsets[0])
		}
		offsets = offsets[1:]
		return true, nil
	})
	if err == nil && len(erased) > 0 {
		_, err = history(ctx, p.queueID, p.id, erased)
	}
	return err
}

// purgeErased makes the replicas of the queue's state, history, dead letters and results remove what sweeps have replaced.
func (p *ledPartition) purgeErased() error {
	if err := p.enter(); err != nil {
		return err
	}
	e, round, outputs := &p.erasure, p.currentRound(), p.l.catalog.jobTopics(p.queue)
	to, urgent := e.settled, e.purge
	p.leave()
	ctx, cancel := context.WithTimeout(p.ctx, stateTimeout)
	defer cancel()
	if err := round.wait(ctx); err != nil {
		return err
	}
	for _, name := range purgedTopics(outputs...) {
		t, err := p.l.o.Cluster.Topic(name)
		limits := p.l.o.Cluster.TopicLimits(t)
		if err != nil {
			continue
		}
		for i := range t.Partitions {
			if name == staterecord.Topic && i != p.session.Partition(t.Partitions) {
				continue
			}
			if slices.Contains(outputs, name) && !limits.Erases { // No sweep has found a record, but the files may have trimmed records.
				offsets, err := p.l.o.Cluster.Offsets(ctx, name, i)
				if err != nil {
					return fmt.Errorf("purge %s/%d: %w", name, i, err)
				} else if offsets.LogStart == 0 {
					continue
				}
			}
			// Unless that would be too late, the topic shares one pass between the purges of all queues.
			_, err := p.l.o.Erasure.Erase(ctx, name, i, []record.KeyDigest{purgeKey(p.queueID, p.id, to)}, urgent || p.eraseLag() < limits.EraseLag)
			if err != nil {
				return fmt.Errorf("purge %s/%d: %w", name, i, err)
			}
		}
	}
	if err := p.enter(); err != nil {
		return err
	}
	defer p.leave()
	p.keepOutcomes()
	p.state.SetErased(to)
	p.currentRound() // A queue with a filter would otherwise postpone the write.
	e.purge, e.lastPurge = e.purge && to < e.last, time.Now()
	return nil
}

// jobTopics returns the existing topics with a queue's dead letters and results. Results stay after they are turned off.
func (c *Catalog) jobTopics(q *Queue) (names []string) {
	if t, err := c.o.Cluster.Topic(q.Settings.DeadLetterTopic); err == nil {
		names = append(names, t.Name)
	}
	if t, err := c.o.Cluster.Topic(ResultTopic(q.Name)); err == nil && hasResults(t) {
		names = append(names, t.Name)
	}
	return names
}

// purgedTopics returns the topics that can have data about the jobs of queues with these jobTopics.
func purgedTopics(outputs ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(append(outputs, staterecord.Topic, domain.WebhookHistoryTopic))))
}
