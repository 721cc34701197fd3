package coordinator

import (
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/group"
)

// pruneEvery is how often offsets are looked through at most for those of
// topics that are gone, in milliseconds: topics may come by the thousand.
const pruneEvery = 1000

// pruning is a shard's search for offsets of deleted topics.
type pruning struct {
	due  bool   // an offset of a deleted topic came after the last search began
	seen uint64 // version of the topics that the last search has seen to its end
	runs bool
	at   int64 // when the last one began, Unix milliseconds
}

// identified are offsets with the ids of their topics. Who commits says which
// topic is meant; a node of an earlier release doesn't, and may be ahead of this
// one: a topic that is not known here then has no id. An id that is not known is
// an error that may pass: what is stored must be known to every later
// coordinator.
func (s *shard) identified(
	offsets map[group.TopicPartition]group.Commit,
) (map[group.TopicPartition]group.Commit, error) {
	named := make(map[group.TopicPartition]group.Commit, len(offsets))
	for tp, o := range offsets {
		if o.TopicID == ([16]byte{}) {
			if t, err := s.c.o.Topics.Topic(tp.Topic); err == nil {
				o.TopicID = t.ID
			}
		} else if _, err := s.c.o.Topics.TopicByID(o.TopicID); err != nil {
			return nil, fmt.Errorf("%w: commit of %q: %w", ErrUnavailable, tp.Topic, err)
		}
		named[tp] = o
	}
	return named, nil
}

// committed is what a group has committed of a partition. Of a topic that was
// deleted that is nothing, though another may have its name. Called with mu
// held.
func (s *shard) committed(e *entry, tp group.TopicPartition) (group.Kept, bool) {
	k, ok := e.offsets[tp]
	k.Commit = s.c.resumed(tp, k.Commit)
	return k, ok && !s.orphaned(&k)
}

// orphaned tells whether an offset's topic was deleted. This node knows every
// topic that a coordinator of this log has known: its leadership came after.
func (s *shard) orphaned(k *group.Kept) bool {
	if k.TopicID == ([16]byte{}) {
		return false
	}
	_, err := s.c.o.Topics.TopicByID(k.TopicID)
	return errors.Is(err, server.ErrUnknownTopic)
}

// startPruning has the offsets of deleted topics searched for when topics have
// changed. Called with mu held.
func (s *shard) startPruning(now int64) {
	p, version := &s.prune, s.c.o.Topics.TopicsVersion()
	if p.runs || !p.due && p.seen == version || now-p.at < pruneEvery {
		return
	}
	p.runs, p.due, p.at = true, false, now
	s.Go(func() {
		err := s.pruneAll()
		s.mu.Lock()
		defer s.mu.Unlock()
		p.runs = false
		if p.seen = version; err != nil {
			p.due = true
			s.c.o.Logger.Info("offsets of deleted topics were not forgotten yet", "partition", s.Partition, "error", err)
		}
	})
}

// pruneAll writes tombstones for the offsets of deleted topics, whether their
// groups have members or not, as Kafka does. See keepsOrphan for the exception.
func (s *shard) pruneAll() error {
	var ids []string
	s.mu.Lock()
	for id, e := range s.groups {
		for _, k := range e.offsets {
			if s.orphaned(&k) {
				ids = append(ids, id)
				break
			}
		}
	}
	s.mu.Unlock()
	busy := false
	for _, id := range ids {
		err := s.forget(id, func(e *entry) (drop []group.TopicPartition, all bool, err error) {
			for tp, k := range e.offsets {
				if !s.orphaned(&k) || s.keepsOrphan(e, tp, &k) {
					continue
				}
				if e.commits[tp] > 0 { // of a new topic, perhaps: a tombstone would come after it
					busy = true
					continue
				}
				drop = append(drop, tp)
			}
			return drop, false, nil
		})
		if err != nil && !errors.Is(err, group.ErrUnknownGroup) {
			return err
		}
	}
	if busy {
		return errCommitting
	}
	return nil
}

// errCommitting leaves an offset to the next search.
var errCommitting = errors.New("offsets are being committed")
