package coordinator

import (
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/group"
)

// The start that an HTTP member requests applies only to the partitions that a topic has when the group first reads
// it. A partition that is added later starts at its beginning.
//
// The group's offsets tell the two apart, so this works without members and after a failover: an added partition is
// newer than the group if it has no offset while another partition of its topic has one. Each member looks up its own
// starts, possibly much later, so the first one stores pendingStart for the partitions that already exist.

// pendingStart means "no offset" to Kafka clients and to older releases.
const pendingStart = -1

// startAdded moves the assigned partitions that are newer than the group to offset 0, and stores that.
func (s *shard) startAdded(id string, assigned []Assigned) error {
	if !slices.ContainsFunc(assigned, func(a Assigned) bool { return a.Offset < 0 }) {
		return nil
	}
	s.mu.Lock()
	e := s.groups[id]
	if e == nil {
		s.mu.Unlock()
		return group.ErrUnknownMember
	}
	starts := s.planStarts(e, assigned)
	if len(starts) == 0 {
		s.mu.Unlock()
		return nil
	}
	return s.storeAndUnlock(e, starts)
}

// planStarts updates assigned, and returns the offsets to store. Called with mu held.
func (s *shard) planStarts(e *entry, assigned []Assigned) map[group.TopicPartition]group.Commit {
	unstarted := map[string][]*Assigned{}
	for i := range assigned {
		a := &assigned[i]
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
		store := func(p int32, offset int64) {
			tp := group.TopicPartition{Topic: name, Partition: p}
			if e.commits[tp] == 0 && e.promised[tp] == 0 { // a commit in flight must not be overwritten
				starts[tp] = group.Commit{Offset: offset, LeaderEpoch: -1, TopicID: t.ID}
			}
		}
		initial := int32(1)
		if count := s.c.o.InitialPartitions; count != nil {
			initial = max(count(t.ID), 1)
		}
		if !s.hasOffsetIn(e, t) {
			// Initial partitions never count as added, so one of them is enough to show that the group has started.
			for p := initial - 1; p < t.Partitions; p++ {
				store(p, pendingStart)
			}
			continue
		}
		for _, a := range list {
			if a.Partition >= initial {
				a.Offset, a.TopicID = 0, t.ID
				store(a.Partition, 0)
			}
		}
	}
	return starts
}

// hasOffsetIn reports whether a group has an offset or a pendingStart in a topic. Called with mu held.
func (s *shard) hasOffsetIn(e *entry, t server.Topic) bool {
	for p := range t.Partitions {
		if _, ok := s.committed(e, group.TopicPartition{Topic: t.Name, Partition: p}); ok {
			return true
		}
	}
	return false
}
