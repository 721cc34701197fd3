package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/group"
)

const (
	// mirrorBatchBytes is the approximate size at which mirrored offsets continue in another request or
	// record batch. A group is never split across requests.
	mirrorBatchBytes = 256 << 10
	// mirrorRequests limits the concurrent requests of Front.Mirror, and mirrorWrites the groups
	// that one request writes at a time.
	mirrorRequests, mirrorWrites = 8, 16
)

// The reasons why a group's mirrored offsets are not stored.
const (
	skipMembers   = "the group has members in this cluster"
	skipCommitted = "the group has committed in this cluster; delete its offsets here to copy them again"
	skipQueue     = "a queue (share group) in this cluster has this name"
	skipName      = "the name is not a valid group name in this cluster"
	skipMetadata  = "the metadata of an offset is larger than this cluster's limit of 4096 bytes"
)

// MirroredGroup is a group's offsets in another cluster. Only Offset and Metadata of each commit are used.
type MirroredGroup struct {
	Group   string
	Offsets []Committed
	// DespiteMembers is for a consumer that is about to start from the offsets, and for offsets beyond a log's end.
	DespiteMembers bool `json:",omitempty"`
	// Complete deletes the group's other offsets on the mirrored topics.
	Complete bool `json:",omitempty"`
	// WithoutStarts makes Complete delete the start markers too.
	WithoutStarts bool `json:",omitempty"`
}

// MirrorResult is the outcome for one group. If it is zero, the group has the offsets.
type MirrorResult struct {
	Skipped string `json:",omitempty"` // why the group was left unchanged
	Failed  string `json:",omitempty"` // an error, after which some of the offsets may be stored
}

// mirrorRequest holds groups of one partition of Topic.
type mirrorRequest struct {
	Since  map[string]int64
	Groups []MirroredGroup
}

// Mirror stores offsets that were copied from another cluster, and returns one result for each group, in order.
// since has every mirrored topic, with the time in Unix milliseconds at which mirroring began. A group is skipped
// if it has members, or if a client has committed on one of these topics at or after that time. The check and
// the write are atomic. Unchanged offsets are not written again.
func (f *Front) Mirror(ctx context.Context, since map[string]int64, groups []MirroredGroup) []MirrorResult {
	type batch struct {
		groups  []MirroredGroup
		indexes []int
		bytes   int
	}
	results := make([]MirrorResult, len(groups))
	var batches []*batch
	open := map[int32]*batch{}
	var unavailable error
	for i, g := range groups {
		if results[i].Skipped = g.invalid(); results[i].Skipped != "" {
			continue
		}
		var home int32
		if unavailable == nil {
			home, unavailable = f.Coordinator.router.Topic.Ensure(ctx, g.Group)
		}
		if unavailable != nil {
			results[i].Failed = unavailable.Error()
			continue
		}
		b := open[home]
		if b == nil || b.bytes >= mirrorBatchBytes {
			b = &batch{}
			open[home], batches = b, append(batches, b)
		}
		b.groups, b.indexes = append(b.groups, g), append(b.indexes, i)
		for _, o := range g.Offsets {
			b.bytes += recordBytes(g.Group, o.TopicPartition, &o.Commit)
		}
	}
	var requests errgroup.Group
	requests.SetLimit(mirrorRequests)
	for _, b := range batches {
		requests.Go(func() error {
			r, err := f.do(ctx, &request{Op: opMirror, Group: b.groups[0].Group, Mirror: &mirrorRequest{since, b.groups}})
			if n := len(r.Response.Mirrored); err == nil && n != len(b.groups) {
				err = fmt.Errorf("%w: %d results for %d groups", forward.ErrMalformed, n, len(b.groups))
			}
			for j, i := range b.indexes {
				if err != nil {
					results[i].Failed = err.Error()
				} else {
					results[i] = r.Response.Mirrored[j]
				}
			}
			return nil
		})
	}
	_ = requests.Wait() // errors are in results
	return results
}

// invalid returns why the group cannot be stored in any state, or "".
func (g *MirroredGroup) invalid() string {
	if g.Group == "" || len(g.Group) > math.MaxInt16 || !utf8.ValidString(g.Group) {
		return skipName
	}
	for i := range g.Offsets {
		if len(g.Offsets[i].Metadata) > group.MaxOffsetMetadata {
			return skipMetadata
		}
	}
	return ""
}

// recordBytes estimates the size of an offset's record.
func recordBytes(id string, tp group.TopicPartition, c *group.Commit) int {
	return len(id) + len(tp.Topic) + len(c.Metadata) + 80
}

// mirror stores the offsets of groups that are in the same shard as the group first.
func (c *Coordinator) mirror(ctx context.Context, first string, q *mirrorRequest) ([]MirrorResult, error) {
	s, err := c.currentShardOf(ctx, first)
	if err != nil {
		return nil, err
	}
	results := make([]MirrorResult, len(q.Groups))
	var writes errgroup.Group
	writes.SetLimit(mirrorWrites)
	for i, g := range q.Groups {
		writes.Go(func() error {
			if p, err := c.router.Topic.Partition(g.Group); err != nil || p != s.Partition {
				return fmt.Errorf("%w: group %q is not in partition %d", forward.ErrMalformed, g.Group, s.Partition)
			}
			unlock, err := s.lockMirroring(ctx, g.Group)
			if err != nil {
				return err
			}
			defer unlock()
			if results[i].Skipped, err = s.mirror(ctx, q.Since, g); errors.Is(err, ErrNotCoordinator) {
				return err // the request is retried at the new coordinator
			} else if err != nil {
				results[i].Failed = err.Error()
			}
			return nil
		})
	}
	return results, writes.Wait()
}

// mirror stores one group's offsets, or returns why it is skipped.
func (s *shard) mirror(ctx context.Context, since map[string]int64, g MirroredGroup) (skipped string, err error) {
	if s.c.checkNewName(g.Group) != nil {
		return skipQueue, nil
	}
	for {
		s.mu.Lock()
		e, err := s.entry(g.Group, true)
		if err == nil {
			skipped = s.usedHere(e, since, g.DespiteMembers)
		}
		if err != nil || skipped != "" {
			s.mu.Unlock()
			return skipped, err
		}
		if !e.committing(since) {
			err := s.mirrorAndUnlock(e, since, g.Offsets)
			if err == nil && g.Complete {
				err = s.forgetOthers(since, g)
			}
			return "", err
		}
		s.mu.Unlock()
		if err := s.written(ctx, g.Group); err != nil {
			return "", err
		}
	}
}

// forgetOthers deletes the offsets on mirrored topics that a group does not have in the other cluster.
func (s *shard) forgetOthers(since map[string]int64, g MirroredGroup) error {
	there := make(map[group.TopicPartition]bool, len(g.Offsets))
	for _, o := range g.Offsets {
		there[o.TopicPartition] = true
	}
	return s.forget(g.Group, func(e *entry) (drop []group.TopicPartition, all bool, _ error) {
		for tp, k := range e.offsets {
			if _, mirrored := since[tp.Topic]; mirrored && !there[tp] && (g.WithoutStarts || !isStartMarker(&k.Commit)) {
				drop = append(drop, tp)
			}
		}
		return drop, false, nil
	})
}

// usedHere returns why a mirror must leave the group alone, or "". Called with mu held.
func (s *shard) usedHere(e *entry, since map[string]int64, despiteMembers bool) string {
	if e.g.Size() > 0 && !despiteMembers {
		return skipMembers
	}
	for tp, k := range e.offsets {
		if from, mirrored := since[tp.Topic]; mirrored && s.isOwnCommit(&k, from) {
			return skipCommitted
		}
	}
	for tp, open := range e.promised {
		from, mirrored := since[tp.Topic]
		if !mirrored {
			continue
		}
		for _, p := range s.undecided { // an older one loses against the later record, even if it commits
			if k, ok := p.offsets[offsetOf{e.g.ID(), tp}]; ok && k.At < from {
				open--
			}
		}
		if open > 0 {
			return skipCommitted
		}
	}
	return ""
}

// isOwnCommit reports whether a client has committed an offset in this cluster since a time. Called with mu held.
func (s *shard) isOwnCommit(k *group.Kept, since int64) bool {
	return !k.Mirrored && k.At >= since && !s.orphaned(k) && !isStartMarker(&k.Commit)
}

// committing reports whether a commit on one of the topics is in flight.
func (e *entry) committing(topics map[string]int64) bool {
	for tp := range e.commits {
		if _, ok := topics[tp.Topic]; ok {
			return true
		}
	}
	return false
}

// mirrorAndUnlock writes the offsets that have changed, and waits until they are committed. Called with mu held.
func (s *shard) mirrorAndUnlock(e *entry, since map[string]int64, offsets []Committed) error {
	changed := map[group.TopicPartition]group.Commit{}
	// Older commits that the source does not replace are marked too. A restore would give them a new time.
	for tp, k := range e.offsets {
		if _, mirrored := since[tp.Topic]; mirrored && !k.Mirrored && !s.orphaned(&k) && !isStartMarker(&k.Commit) {
			changed[tp] = s.c.resumed(tp, k.Commit)
		}
	}
	for _, o := range offsets {
		k, ok := s.committed(e, o.TopicPartition)
		if !ok || !k.Mirrored || k.Offset != o.Offset || k.Metadata != o.Metadata || e.promised[o.TopicPartition] > 0 {
			changed[o.TopicPartition] = o.Commit
		}
	}
	var awaits []func() error
	var err error
	for len(changed) > 0 && err == nil {
		var batch map[group.TopicPartition]group.Commit
		if batch, err = s.takeMirrored(e.g.ID(), changed); err != nil {
			break
		}
		var await func() error
		if await, err = s.beginStore(e, batch); err == nil {
			awaits = append(awaits, await)
		}
	}
	s.mu.Unlock()
	for _, await := range awaits {
		err = cmp.Or(await(), err)
	}
	return err
}

// takeMirrored removes one record batch's worth of offsets from changed, and returns them as they are stored.
func (s *shard) takeMirrored(id string, changed map[group.TopicPartition]group.Commit) (map[group.TopicPartition]group.Commit, error) {
	batch, size := map[group.TopicPartition]group.Commit{}, 0
	for tp, o := range changed {
		t, err := s.c.o.Topics.Topic(tp.Topic)
		if err != nil {
			return nil, err
		}
		// The source's leader epochs mean nothing in the local log.
		batch[tp] = group.Commit{Offset: o.Offset, LeaderEpoch: -1, Metadata: o.Metadata, TopicID: t.ID, Mirrored: true}
		delete(changed, tp)
		if size += recordBytes(id, tp, &o); size >= mirrorBatchBytes {
			break
		}
	}
	return batch, nil
}
