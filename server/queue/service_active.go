package queue

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// idleInterval is how long a queue stays active after its last request, at least.
	idleInterval = 30 * time.Second
	// refreshPause combines the changes of a busy metadata log.
	refreshPause = 10 * time.Millisecond
)

// activeQueue is what a Service keeps for a queue while workers use it.
type activeQueue struct {
	lanes     sync.Map   // by lane, the *readySet of the partitions that this node leads
	receivers *receivers // of the requests that this node has accepted
	cancel    context.CancelFunc

	// Guarded by Service.mu.
	users  int
	recent bool // used in the current idleInterval
}

func (a *activeQueue) ready(lane string) *readySet {
	set, ok := a.lanes.Load(lane)
	if !ok {
		r := a.receivers
		set, _ = a.lanes.LoadOrStore(lane, &readySet{ctx: r.ctx, s: r.s, name: r.name, id: r.id, lane: lane})
	}
	return set.(*readySet)
}

// use returns the state of a queue, and keeps it until done is called.
func (s *Service) use(name string, id ID) *activeQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.active[id]
	if a == nil {
		ctx, cancel := context.WithCancel(s.ctx)
		a = &activeQueue{receivers: &receivers{ctx: ctx, s: s, name: name, id: id}, cancel: cancel}
		s.active[id] = a
	}
	a.users++
	return a
}

func (s *Service) done(a *activeQueue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.users--
	a.recent = true
}

// lookupID returns the current definition of a queue, unless it has been deleted.
func (s *Service) lookupID(name string, id ID) (*Queue, error) {
	q, ok := s.Lookup(name)
	if !ok || q.ID != id {
		return nil, unknownQueue(name)
	}
	return q, nil
}

// followMetadata applies changes of queues, topics and leaders to the requests that wait, and
// drops the queues that nobody uses. It runs until Close.
func (s *Service) followMetadata() {
	idle := time.NewTicker(idleInterval)
	defer idle.Stop()
	check := time.NewTicker(cutOffCheck)
	defer check.Stop()
	for changed := s.o.Cluster.MetadataChanged(); ; {
		select {
		case <-changed:
			changed = s.o.Cluster.MetadataChanged()
			s.mu.Lock()
			list := slices.Collect(maps.Values(s.active))
			s.mu.Unlock()
			for _, a := range list {
				for _, set := range a.lanes.Range {
					set.(*readySet).refreshIfUsed()
				}
				a.receivers.refreshIfWaiting()
			}
			retry.Sleep(s.ctx, refreshPause)
		case <-check.C:
			if s.o.Cluster.CutOff() {
				s.cutOff.Wake()
			}
		case <-idle.C:
			s.dropIdle()
			s.dropLimiters()
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *Service) dropIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, a := range s.active {
		if a.users == 0 && !a.recent {
			a.cancel()
			delete(s.active, id)
		}
		a.recent = false
	}
}

// spawn runs f in a goroutine that Close waits for. It returns false after Close.
func (s *Service) spawn(f func()) bool {
	s.spawning.RLock()
	defer s.spawning.RUnlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.goroutines.Go(f)
	return true
}
