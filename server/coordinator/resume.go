package coordinator

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// SourceOffsets are the latest commits of a group in the sources of mirrored topics.
type SourceOffsets struct {
	Since   map[string]int64 // as in Front.Mirror
	Offsets []Committed
}

// resume copies a group's latest offsets on mirrored topics before a consumer starts from them, because the periodic
// copy may be older. That copy waits until release is called, which may happen more than once.
func (s *shard) resume(ctx context.Context, id string, topics []string) (release func(), err error) {
	topics = s.followingSource(id, topics)
	if len(topics) == 0 {
		return func() {}, nil
	}
	latest, err := s.c.o.SourceOffsets(ctx, id, topics)
	if err != nil {
		return nil, err
	}
	g := MirroredGroup{Group: id, Offsets: latest.Offsets, DespiteMembers: true}
	if len(g.Offsets) == 0 || g.invalid() != "" {
		return func() {}, nil
	}
	release, err = s.lockMirroring(ctx, id)
	if err != nil {
		return nil, err
	}
	_, err = s.mirror(ctx, latest.Since, g)
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// detach calls Options.DetachGroup if the group has offsets that a request may delete.
func (s *shard) detach(ctx context.Context, id string, deletes func(*entry) bool) error {
	s.mu.Lock()
	e := s.groups[id]
	found := e != nil && deletes(e)
	s.mu.Unlock()
	if !found || s.c.o.DetachGroup == nil {
		return nil
	}
	return s.c.o.DetachGroup(ctx, id)
}

// followingSource returns the mirrored topics on which the group has not committed in this cluster.
func (s *shard) followingSource(id string, topics []string) (following []string) {
	if s.c.o.MirroredSince == nil || len(topics) == 0 {
		return nil
	}
	since := s.c.o.MirroredSince(id, topics)
	if len(since) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.groups[id]; e != nil {
		for tp, k := range e.offsets {
			if s.isOwnCommit(&k, since[tp.Topic]) {
				delete(since, tp.Topic)
			}
		}
	}
	return slices.Sorted(maps.Keys(since))
}

// startingTopics returns the topics of an HTTP member that joins its group, and nil for its later polls.
func (s *shard) startingTopics(a *Attendance) []string {
	if a.Attend.Continued || a.Attend.Renew {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.groups[a.Group]; a.Attend.New || e == nil || e.g.Size() == 0 {
		return a.Attend.Topics
	}
	return nil
}

// lockMirroring makes the copies of a group's offsets take turns, as the acks of a member without an id would.
func (s *shard) lockMirroring(ctx context.Context, id string) (unlock func(), err error) {
	err = s.lockAcks(ctx, id, "")
	if err != nil {
		return nil, err
	}
	return sync.OnceFunc(func() { s.unlockAcks(id, "") }), nil
}
