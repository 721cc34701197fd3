package coordinator

import (
	"time"

	"github.com/chroniklog/chronik/server/group"
)

// Expire deletes the offsets that were committed longer ago than their retention, in groups that have been empty
// for at least that long. It also deletes the groups that have no offsets left (KIP-211). It covers the partitions of
// __consumer_offsets that this node has loaded, and waits for its writes. The coordinator calls it periodically.
func (c *Coordinator) Expire() {
	for _, s := range c.shards.Loaded() {
		if before, ok := s.OldBefore(c.o.OffsetRetention); ok {
			s.expire(before)
		}
	}
}

// cutoffOf adjusts before, the cutoff for Options.OffsetRetention, to a group's own offsets.retention.minutes.
func (c *Coordinator) cutoffOf(id string, before int64) int64 {
	minutes := catalog{c.o.Topics}.GroupConfig(id, "offsets.retention.minutes")
	if minutes <= 0 {
		return before
	}
	return before + c.o.OffsetRetention.Milliseconds() - minutes*time.Minute.Milliseconds()
}

// expire deletes the offsets and empty groups that predate their cutoff. before is in milliseconds on the monotonic clock.
func (s *shard) expire(before int64) {
	s.mu.Lock()
	var ids []string
	for id, e := range s.groups {
		if drop, all := e.expired(s.c.cutoffOf(id, before)); len(drop) > 0 || all {
			ids = append(ids, id)
		}
	}
	s.mu.Unlock()
	for _, id := range ids {
		lost := 0
		err := s.forget(id, func(e *entry) ([]group.TopicPartition, bool, error) {
			drop, all := e.expired(s.c.cutoffOf(id, before))
			for _, tp := range drop {
				if k, ok := s.committed(e, tp); ok && losesPosition(&k) {
					lost++
				}
			}
			return drop, all, nil
		})
		if err != nil { // the next call of Expire retries
			s.c.o.Logger.Info("offsets were not expired", "group", id, "error", err)
			return
		}
		if lost > 0 {
			s.c.o.Logger.Warn("offsets of a group without members have expired", "group", id, "offsets", lost)
		}
	}
}

// losesPosition reports whether an offset can expire, and has a position that the group then loses.
func losesPosition(k *group.Kept) bool { return k.Offset >= 0 && !k.Mirrored }

// expired returns the group's offsets that were committed before the cutoff, if the group has been empty since
// before the cutoff too. all reports that no other offsets remain, so that the group itself can be deleted.
func (e *entry) expired(before int64) (drop []group.TopicPartition, all bool) {
	if e.g.State() != group.Empty || e.g.EmptySince() >= before || !e.idle() {
		return nil, false
	}
	for tp, k := range e.offsets {
		if k.Since < before && !k.Mirrored { // a mirror does not rewrite unchanged offsets
			drop = append(drop, tp)
		}
	}
	return drop, len(drop) == len(e.offsets)
}
