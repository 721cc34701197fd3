package coordinator

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/storage/record"
)

// Committer is who commits or deletes offsets: a member, or nobody (generation
// -1 and no id).
type Committer struct {
	Group              string
	MemberID, Instance string
	Generation         int32
	Old                bool // as in group.Claim
	// Transactional is as in group.Claim. HTTP transactions leave it unset: they have no
	// transactional ID of their own that would fence a former member.
	Transactional bool `json:",omitempty"`
	// Reads is for OffsetsFor. It has the topics that a consumer is about to read. A pointer keeps the type comparable.
	Reads *[]string `json:"-"`
}

func (who *Committer) claim() group.Claim {
	return group.Claim{
		MemberID: who.MemberID, Instance: who.Instance, Generation: who.Generation, Old: who.Old, Transactional: who.Transactional,
	}
}

// Commit keeps offsets. It returns when they are committed on every in-sync
// replica.
func (c *Coordinator) Commit(ctx context.Context, who Committer, offsets map[group.TopicPartition]group.Commit) error {
	s, err := c.shardOf(ctx, who.Group)
	if err != nil {
		return err
	}
	s.mu.Lock()
	e, err := s.entry(who.Group, who.Generation < 0)
	if err != nil {
		s.mu.Unlock()
		return commitError(err)
	}
	claim := who.claim()
	claim.Partitions = slices.Collect(maps.Keys(offsets))
	if err := e.g.MayCommit(c.steady(), &claim); err != nil || len(offsets) == 0 {
		s.mu.Unlock()
		return err
	}
	if offsets, err = s.identified(offsets); err != nil {
		s.mu.Unlock()
		return err
	}
	if group.Hosted(who.MemberID) {
		s.keepOffsets(e, offsets)
	}
	if len(offsets) == 0 {
		s.mu.Unlock()
		return nil
	}
	return s.storeAndUnlock(e, offsets)
}

// storeAndUnlock writes offsets and waits until they are committed. Called with mu held.
func (s *shard) storeAndUnlock(e *entry, offsets map[group.TopicPartition]group.Commit) error {
	await, err := s.beginStore(e, offsets)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return await()
}

// beginStore writes offsets in one batch. It is called with mu held, and await must then be called without.
func (s *shard) beginStore(e *entry, offsets map[group.TopicPartition]group.Commit) (await func() error, err error) {
	s.setKnownPartitions(e, offsets)
	s.c.setAsOf(offsets)
	order := slices.SortedFunc(maps.Keys(offsets), group.TopicPartition.Compare) // decides Seat.LastCommitted
	var at int64
	pending, err := s.Write(func(b *record.Builder, now int64) {
		at = now
		for _, tp := range order {
			o := offsets[tp]
			o.At = now
			b.Append(now, group.OffsetKey(e.g.ID(), tp), o.Value(), nil)
		}
	})
	if err != nil {
		return nil, err
	}
	e.writes++
	s.activate(e)
	for _, tp := range order {
		e.commits[tp]++
	}
	return func() error {
		done, err := s.Await(pending)
		s.mu.Lock()
		defer s.mu.Unlock()
		e.wrote()
		for _, tp := range order {
			if e.commits[tp]--; e.commits[tp] == 0 {
				delete(e.commits, tp)
			}
		}
		if err != nil {
			return err
		}
		for i, tp := range order {
			kept := group.Kept{Commit: offsets[tp], Place: done.Offset + int64(i), Since: s.c.steady()}
			if old, ok := e.offsets[tp]; !ok || old.Place < kept.Place {
				kept.At = at
				e.offsets[tp] = kept
				s.prune.due = s.prune.due || s.orphaned(&kept)
			}
		}
		return nil
	}, nil
}

// Offsets are all committed offsets of a group; none if it does not exist.
func (c *Coordinator) Offsets(ctx context.Context, id string) (map[group.TopicPartition]group.Commit, error) {
	return c.OffsetsFor(ctx, Committer{Group: id, Generation: -1})
}

// OffsetsFor are all committed offsets of a group, for a member of it or
// nobody. A member of the consumer protocol has to be in its epoch.
func (c *Coordinator) OffsetsFor(ctx context.Context, who Committer) (map[group.TopicPartition]group.Commit, error) {
	view, err := c.offsetsFor(ctx, who)
	return view.commits, err
}

// offsetsView is a group's offsets as clients see them.
type offsetsView struct {
	commits map[group.TopicPartition]group.Commit
	copied  []group.TopicPartition // whose offsets a mirror has copied
	started map[string]bool        // topics that the group reads, possibly without a commit
}

func (c *Coordinator) offsetsFor(ctx context.Context, who Committer) (offsetsView, error) {
	s, err := c.currentShardOf(ctx, who.Group)
	if err != nil {
		return offsetsView{}, err
	}
	var reads []string
	if who.Reads != nil {
		reads = *who.Reads
	}
	release, err := s.resume(ctx, who.Group, reads)
	if err != nil {
		return offsetsView{}, err
	}
	defer release()
	s.mu.Lock()
	defer s.mu.Unlock()
	view := offsetsView{commits: map[group.TopicPartition]group.Commit{}, started: map[string]bool{}}
	e := s.groups[who.Group]
	if e == nil {
		return view, nil
	}
	claim := who.claim()
	if err := e.g.MayFetch(&claim); err != nil {
		return offsetsView{}, err
	}
	for tp, k := range e.offsets {
		switch {
		case s.orphaned(&k):
			if s.keepsOrphan(e, tp, &k) {
				view.started[tp.Topic] = true
			}
		case isStartMarker(&k.Commit):
			view.started[tp.Topic] = true
		default:
			stored := k.Offset
			k.Commit = c.resumed(tp, k.Commit)
			if k.Offset != stored && slices.Contains(reads, tp.Topic) { // the Kafka protocol has no field for this
				c.o.Logger.Warn("the log was rewound, so a group continues at its first new record",
					"group", who.Group, "topic", tp.Topic, "partition", tp.Partition, "committed", stored, "offset", k.Offset)
			}
			if k.Mirrored {
				view.copied = append(view.copied, tp)
			}
			if _, ok := parseStart(k.Metadata); ok { // a restore may have raised the offset to the log start
				k.Metadata = ""
			}
			k.Mirrored, k.KnownPartitions, k.AsOf = false, 0, 0 // so that a commit derived from this one counts as a client's
			view.commits[tp] = k.Commit
		}
	}
	return view, nil
}

// DeleteOffsets forgets offsets of a group, unless its members read the topic.
// The result has an error, or nil, for each.
func (c *Coordinator) DeleteOffsets(ctx context.Context, id string, which []group.TopicPartition) ([]error, error) {
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return nil, err
	}
	err = s.detach(ctx, id, func(e *entry) bool {
		return slices.ContainsFunc(which, func(tp group.TopicPartition) bool { _, exists := e.offsets[tp]; return exists })
	})
	if err != nil {
		return nil, err
	}
	results := make([]error, len(which))
	err = s.forget(id, func(e *entry) (drop []group.TopicPartition, all bool, err error) {
		for i, tp := range which {
			if results[i] = e.g.Subscribed(tp.Topic); results[i] == nil {
				drop = append(drop, tp)
			}
		}
		drop = append(drop, e.startMarkersOf(drop)...) // the client cannot list them
		return drop, false, e.g.MayDeleteOffsets()
	})
	return results, err
}

// Delete forgets a group that has no members, with its offsets. What is being
// written of it is waited for.
func (c *Coordinator) Delete(ctx context.Context, id string) error {
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return err
	}
	if err := s.detach(ctx, id, func(e *entry) bool { return len(e.offsets) > 0 }); err != nil {
		return err
	}
	if err := s.written(ctx, id); err != nil {
		return err
	}
	return s.forget(id, func(e *entry) (drop []group.TopicPartition, all bool, err error) {
		if e.g.State() != group.Empty {
			return nil, false, fmt.Errorf("%w: its state is %s", group.ErrNotEmpty, e.g.State())
		}
		if e.writes > 0 || len(e.promised) > 0 {
			return nil, false, fmt.Errorf("%w: offsets are being committed", group.ErrNotEmpty)
		}
		return slices.Collect(maps.Keys(e.offsets)), true, nil
	})
}

// written returns when nothing of the group is being written.
func (s *shard) written(ctx context.Context, id string) error {
	for {
		s.mu.Lock()
		e := s.groups[id]
		if e == nil || e.writes == 0 {
			s.mu.Unlock()
			return nil
		}
		if e.settled == nil {
			e.settled = make(chan struct{})
		}
		settled := e.settled
		s.mu.Unlock()
		if _, err := s.Wait(ctx, settled, nil); err != nil {
			return err
		}
	}
}

// forget writes tombstones for what judge says, the group itself among them
// when it says all.
func (s *shard) forget(id string, judge func(*entry) (drop []group.TopicPartition, all bool, err error)) error {
	s.mu.Lock()
	e, err := s.entry(id, false)
	if err != nil {
		s.mu.Unlock()
		return err
	}
	drop, all, err := judge(e)
	if err != nil || len(drop) == 0 && !all {
		s.mu.Unlock()
		return err
	}
	var keys [][]byte
	if all {
		keys = e.g.Keys()
	}
	pending, err := s.Write(func(b *record.Builder, now int64) {
		for _, tp := range drop {
			b.Append(now, group.OffsetKey(id, tp), nil, nil)
		}
		for _, key := range keys {
			b.Append(now, key, nil, nil)
		}
	})
	if err != nil {
		s.mu.Unlock()
		return err
	}
	if all { // a request that comes now makes a new group, after the tombstones
		s.remove(e)
	}
	s.mu.Unlock()
	done, err := s.Await(pending)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tp := range drop {
		if err == nil && e.offsets[tp].Place < done.Offset {
			delete(e.offsets, tp)
		}
		if err == nil {
			s.overruled(id, tp, done.Offset)
		}
	}
	s.activate(e)
	return err
}
