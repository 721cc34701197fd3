package coordinator

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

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
//
// A marker also records the log start at the group's first poll, so that later deletions count as missed. A commit
// of that offset would not do: it would stop a mirror from copying the group, and override a later member's start.
// An added partition counts from offset 0 instead, but only if KnownPartitions proves that it is newer than the group.
//
// An older coordinator takes a marker for a commit. So until the cluster is finalized, only a member that skips history
// gets markers, because it commits at once anyway.

const (
	// startMetadata distinguishes a start marker from a client's commit of offset -1. It also marks the offset 0 at
	// which a group starts in a log that may have lost records before that.
	startMetadata = "chronik-start"
	// logStartPrefix precedes the log start in such metadata, once a member has looked it up.
	logStartPrefix = startMetadata + "="
	// addedMetadata is that of an added partition's marker. All of its log is new to the group.
	addedMetadata = startMetadata + "-added"
)

// UnknownStart is the element of Seat.Starts for a partition whose log start the member should commit with LogStart.
const UnknownStart = -1

// LogStart returns the commit that records a partition's log start. The committed offset stays as it is.
func LogStart(id server.TopicID, offset int64) group.Commit {
	c := startMarker(id)
	c.Metadata = logStartPrefix + strconv.FormatInt(offset, 10)
	return c
}

// startMarker records that a group reads a topic. Clients do not see it, and older releases take it as "no offset".
func startMarker(id server.TopicID) group.Commit {
	return group.Commit{Offset: -1, LeaderEpoch: -1, Metadata: startMetadata, TopicID: id}
}

func isStartMarker(c *group.Commit) bool { return c.Offset == -1 && isStart(c) }

func isStart(c *group.Commit) bool {
	_, ok := parseStart(c.Metadata)
	return ok && (c.Offset == -1 || c.Offset == 0)
}

// parseStart returns the first unread offset in a marker's metadata. ok is false for any other metadata.
func parseStart(metadata string) (start int64, ok bool) {
	switch metadata {
	case startMetadata:
		return UnknownStart, true
	case addedMetadata:
		return 0, true
	}
	digits, ok := strings.CutPrefix(metadata, logStartPrefix)
	if !ok {
		return 0, false
	}
	start, err := strconv.ParseInt(digits, 10, 64)
	return start, err == nil && start >= 0 && digits == strconv.FormatInt(start, 10)
}

// firstUnread returns the offset from which deleted records count as missed, or UnknownStart.
func firstUnread(c *group.Commit) int64 {
	if !isStart(c) {
		return max(c.Offset, UnknownStart)
	}
	start, _ := parseStart(c.Metadata)
	return start
}

// zeroOffset starts a group at the beginning of a log. Unless allNew is set, a member adds the log start, so that
// earlier deletions do not count as missed.
func zeroOffset(id server.TopicID, allNew bool) group.Commit {
	c := group.Commit{LeaderEpoch: -1, TopicID: id}
	if !allNew {
		c.Metadata = startMetadata
	}
	return c
}

// isFinalized reports whether no coordinator of 0.4.0 or older can take over.
func (c *Coordinator) isFinalized() bool {
	return c.o.StoresKnownPartitions == nil || c.o.StoresKnownPartitions()
}

// seatStarts returns Seat.Starts.
func (s *shard) seatStarts(id string, assigned []Assigned) (starts []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, firstAdded := s.groups[id], map[string]int32{}
	for i := range assigned {
		a := &assigned[i]
		if a.Offset > 0 || e == nil {
			continue
		}
		start := int64(UnknownStart)
		switch k, ok := s.committed(e, a.TopicPartition); {
		case !ok: // the marker of an added partition may be in flight, or have failed
			if _, seen := firstAdded[a.Topic]; !seen {
				firstAdded[a.Topic] = s.firstAdded(e, a.Topic)
			}
			if a.Partition >= firstAdded[a.Topic] {
				start = 0
			}
		case k.Offset == a.Offset:
			start = firstUnread(&k.Commit)
		}
		if a.Offset == 0 && start == 0 { // an ordinary commit
			continue
		}
		if starts == nil {
			starts = make([]int64, len(assigned))
		}
		starts[i] = start
	}
	return starts
}

// firstAdded returns the first partition that is known to be newer than a group. Called with mu held.
func (s *shard) firstAdded(e *entry, topic string) int32 {
	if t, err := s.c.o.Topics.Topic(topic); err == nil {
		if known, exact := s.knownPartitions(e, t); exact {
			return known
		}
	}
	return math.MaxInt32
}

// keepOffsets changes the commits of LogStart so that they neither replace a position or a mirror's copy, nor start a
// group in a topic that is being restored. Called with mu held.
func (s *shard) keepOffsets(e *entry, offsets map[group.TopicPartition]group.Commit) {
	maps.DeleteFunc(offsets, func(tp group.TopicPartition, o group.Commit) bool {
		if !isStartMarker(&o) {
			return false
		}
		k, ok := s.committed(e, tp)
		if ok && k.Offset == 0 {
			o.Offset = 0
			offsets[tp] = o
		}
		keep := ok && (k.Mirrored || firstUnread(&k.Commit) != UnknownStart)
		return keep || e.commits[tp] > 0 || e.promised[tp] > 0 || s.isRestoring(o.TopicID)
	})
}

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
	err := s.storeAndUnlock(e, starts)
	if !skipsHistory { // the markers do not decide where this member starts, and its next poll retries them
		return nil
	}
	return err
}

// planStarts updates assigned, and returns the offsets to store. Called with mu held.
func (s *shard) planStarts(e *entry, assigned []Assigned, skipsHistory bool) map[group.TopicPartition]group.Commit {
	starts := map[group.TopicPartition]group.Commit{}
	store := func(tp group.TopicPartition, c group.Commit) {
		if e.commits[tp] == 0 && e.promised[tp] == 0 { // a commit in flight must not be overwritten
			starts[tp] = c
		}
	}
	unstarted := map[string][]*Assigned{}
	for i := range assigned {
		a := &assigned[i]
		if a.Offset >= 0 {
			continue
		}
		switch k, ok := s.committed(e, a.TopicPartition); {
		case !ok:
			unstarted[a.Topic] = append(unstarted[a.Topic], a)
		case skipsHistory && isStartMarker(&k.Commit) && k.Metadata == addedMetadata:
			a.Offset, a.TopicID = 0, k.TopicID
			store(a.TopicPartition, zeroOffset(k.TopicID, true))
		default: // possibly since the seat was read
			a.Offset, a.TopicID = k.Offset, k.TopicID
		}
	}
	for name, list := range unstarted {
		t, err := s.c.o.Topics.Topic(name)
		if err != nil {
			continue // deleted
		}
		if !s.hasOffsetIn(e, t) {
			if s.isRestoring(t.ID) || !skipsHistory && !s.c.isFinalized() {
				continue
			}
			// Initial partitions never count as added, so one of them is enough to show that the group has started.
			for p := min(s.initialPartitions(t), t.Partitions) - 1; p < t.Partitions; p++ {
				store(group.TopicPartition{Topic: name, Partition: p}, startMarker(t.ID))
			}
			continue
		}
		known, exact := s.knownPartitions(e, t)
		for _, a := range list {
			switch {
			case a.Partition < known:
			case skipsHistory:
				a.Offset, a.TopicID = 0, t.ID
				store(a.TopicPartition, zeroOffset(t.ID, exact))
			case exact:
				store(a.TopicPartition, group.Commit{Offset: -1, LeaderEpoch: -1, Metadata: addedMetadata, TopicID: t.ID})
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
func (s *shard) isRestoring(id server.TopicID) bool {
	return s.c.o.IsRestoring != nil && s.c.o.IsRestoring(id)
}

func (s *shard) initialPartitions(t server.Topic) int32 {
	if count := s.c.o.InitialPartitions; count != nil {
		return max(count(t.ID), 1)
	}
	return 1
}

// knownPartitions returns the first partition that is new to a group, or the partition count if none is. exact is false
// if the offsets do not tell when the group started, so that it may be newer than those partitions. Called with mu held.
func (s *shard) knownPartitions(e *entry, t server.Topic) (known int32, exact bool) {
	known, started := s.initialPartitions(t), false
	for p := int32(0); p < t.Partitions && known < t.Partitions; p++ {
		k, ok := s.committed(e, group.TopicPartition{Topic: t.Name, Partition: p})
		if !ok {
			continue
		}
		if p == known { // so that it does not become new again when its offset expires
			known++
		}
		known, started, exact = max(known, k.KnownPartitions), true, exact || k.KnownPartitions > 0
	}
	if !started || known >= t.Partitions {
		return t.Partitions, true
	}
	return known, exact
}

// setKnownPartitions completes the commits for which the count is exact. Called with mu held.
func (s *shard) setKnownPartitions(e *entry, offsets map[group.TopicPartition]group.Commit) {
	counts := map[[16]byte]int32{}
	for tp, o := range offsets {
		if o.Mirrored { // the group started elsewhere, at an unknown time
			continue
		}
		known, seen := counts[o.TopicID]
		if !seen {
			t, err := s.c.o.Topics.TopicByID(o.TopicID)
			switch last, ok := s.committed(e, tp); {
			case err != nil:
			case ok && last.KnownPartitions >= t.Partitions: // most commits need no search
				known = t.Partitions
			case s.c.isFinalized() && !s.isRestoring(t.ID):
				if count, exact := s.knownPartitions(e, t); exact {
					known = count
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
