package coordinator

import (
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/group"
)

// The start that an HTTP member requests applies only to the partitions that a topic has when the group first reads
// it. A partition that is added later starts at its beginning.
//
// The group's offsets tell the two apart, so this works without members and after a failover. A group starts in a topic
// with its first commit there, or with its first assignment to an HTTP member, which stores start markers. An added
// partition is new to a started group unless it has an offset or a marker, or is among the KnownPartitions of a commit.
// Without that evidence, as in the commits of older releases, records are replayed rather than skipped.

// startMetadata distinguishes a start marker from a client's commit of offset -1.
const startMetadata = "chronik-start"

// startMarker records that a group reads a topic. Clients do not see it, and older releases take it as "no offset".
func startMarker(id server.TopicID) group.Commit {
	return group.Commit{Offset: -1, LeaderEpoch: -1, Metadata: startMetadata, TopicID: id}
}

func isStartMarker(c *group.Commit) bool { return c.Offset == -1 && c.Metadata == startMetadata }

// startAssigned starts the group in the assigned topics. For a member that skips history, it also moves the partitions
// that are new to the group to offset 0.
func (s *shard) startAssigned(id string, assigned []Assigned, skipsHistory bool) error {
	if !slices.ContainsFunc(assigned, func(a Assigned) bool { return a.Offset < 0 }) {
		return nil
	}
	s.mu.Lock()
	e := s.groups[id]
	if e == nil {
		s.mu.Unlock()
		return group.ErrUnknownMember
	}
	starts := s.planStarts(e, assigned, skipsHistory)
	if len(starts) == 0 {
		s.mu.Unlock()
		return nil
	}
	return s.storeAndUnlock(e, starts)
}

// planStarts updates assigned, and returns the offsets to store. Called with mu held.
func (s *shard) planStarts(e *entry, assigned []Assigned, skipsHistory bool) map[group.TopicPartition]group.Commit {
	unstarted := map[string][]*Assigned{}
	for i := range assigned {
		a := &assigned[i]
		if a.Offset >= 0 {
			continue
		}
		if k, ok := s.committed(e, a.TopicPartition); ok { // possibly since the seat was read
			a.Offset, a.TopicID = k.Offset, k.TopicID
		} else {
			unstarted[a.Topic] = append(unstarted[a.Topic], a)
		}
	}
	starts := map[group.TopicPartition]group.Commit{}
	for name, list := range unstarted {
		t, err := s.c.o.Topics.Topic(name)
		if err != nil {
			continue // deleted
		}
		store := func(p int32, c group.Commit) {
			tp := group.TopicPartition{Topic: name, Partition: p}
			if e.commits[tp] == 0 && e.promised[tp] == 0 { // a commit in flight must not be overwritten
				starts[tp] = c
			}
		}
		if !s.hasOffsetIn(e, t) {
			if s.isRestoring(t) {
				continue
			}
			// Initial partitions never count as added, so one of them is enough to show that the group has started.
			for p := min(s.initialPartitions(t), t.Partitions) - 1; p < t.Partitions; p++ {
				store(p, startMarker(t.ID))
			}
			continue
		}
		if !skipsHistory {
			continue
		}
		known := s.knownPartitions(e, t)
		for _, a := range list {
			if a.Partition >= known {
				a.Offset, a.TopicID = 0, t.ID
				store(a.Partition, group.Commit{LeaderEpoch: -1, TopicID: t.ID})
			}
		}
	}
	return starts
}

// hasOffsetIn reports whether a group has an offset or a start marker in a topic. Called with mu held.
func (s *shard) hasOffsetIn(e *entry, t server.Topic) bool {
	for p := range t.Partitions {
		if _, ok := s.committed(e, group.TopicPartition{Topic: t.Name, Partition: p}); ok {
			return true
		}
	}
	return false
}

// isRestoring reports whether a group cannot start in a topic yet, because its restored offsets may be older than some
// partitions.
func (s *shard) isRestoring(t server.Topic) bool {
	return s.c.o.IsRestoring != nil && s.c.o.IsRestoring(t.ID)
}

func (s *shard) initialPartitions(t server.Topic) int32 {
	if count := s.c.o.InitialPartitions; count != nil {
		return max(count(t.ID), 1)
	}
	return 1
}

// knownPartitions returns the first partition that is new to a group, or the partition count if none is. Called with
// mu held.
func (s *shard) knownPartitions(e *entry, t server.Topic) int32 {
	known, started := s.initialPartitions(t), false
	for p := int32(0); p < t.Partitions && known < t.Partitions; p++ {
		k, ok := s.committed(e, group.TopicPartition{Topic: t.Name, Partition: p})
		if !ok {
			continue
		}
		if p == known { // so that it does not become new again when its offset expires
			known++
		}
		known, started = max(known, k.KnownPartitions), true
	}
	if !started {
		return t.Partitions
	}
	return known
}

// setKnownPartitions completes the commits of topics that have grown. Called with mu held.
func (s *shard) setKnownPartitions(e *entry, offsets map[group.TopicPartition]group.Commit) {
	allowed := s.c.o.StoresKnownPartitions
	counts := map[[16]byte]int32{}
	for tp, o := range offsets {
		if o.Mirrored { // the group started elsewhere, at an unknown time
			continue
		}
		known, seen := counts[o.TopicID]
		if !seen {
			t, err := s.c.o.Topics.TopicByID(o.TopicID)
			if err == nil && t.Partitions > s.initialPartitions(t) && (allowed == nil || allowed()) && !s.isRestoring(t) {
				known = t.Partitions
				if last, ok := s.committed(e, tp); !ok || last.KnownPartitions < known { // most commits need no search
					known = s.knownPartitions(e, t)
				}
			}
			counts[o.TopicID] = known
		}
		o.KnownPartitions = known
		offsets[tp] = o
	}
}

// startMarkersOf returns the group's other start markers in the topics of the given partitions.
func (e *entry) startMarkersOf(partitions []group.TopicPartition) (markers []group.TopicPartition) {
	topics, given := map[string]bool{}, map[group.TopicPartition]bool{}
	for _, tp := range partitions {
		topics[tp.Topic], given[tp] = true, true
	}
	for tp, k := range e.offsets {
		if topics[tp.Topic] && !given[tp] && isStartMarker(&k.Commit) && e.commits[tp] == 0 && e.promised[tp] == 0 {
			markers = append(markers, tp)
		}
	}
	return markers
}
