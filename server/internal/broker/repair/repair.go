// Package repair replaces the damaged batches of a node's logs with intact copies.
//
// A copy may come from the log's own cache, from any other replica, in sync or not, or from the continuous backup. An
// offset and its leader epoch identify a record, so every copy is as good as the original (copies.go). A damaged replica
// keeps its role meanwhile, because its other batches may be the only intact copies of those.
//
// Damage without a copy stays, and is published in the metadata (report.go) until an operator gives it up (recover.go).
package repair

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/storage/plog"
)

// The pause before the next attempt to repair a log doubles within these limits.
const minPause, maxPause = time.Second, 30 * time.Second

// sourceWait is how long requests for damaged offsets wait for a source that does not respond, such as a restarting node.
const sourceWait = 30 * time.Second

// Service repairs the logs of one node. Only Notice and UseBackup work before Start.
type Service struct {
	o         *domain.Options
	meta      *metalog.Log
	nodes     *nodes.Set
	topicMeta *topicmeta.Store
	replicas  *hosted.Replicas
	store     *plog.Store
	backup    Backup // nil without an object store

	started chan struct{}
	ctx     context.Context // of all repairs
	turn    chan struct{}   // is held while a log is repaired, so that a node copies one segment at a time
	wake    chan struct{}

	began     time.Time
	publishMu sync.Mutex // keeps an older report from replacing a newer one

	mu      sync.Mutex
	damaged map[plog.ID]*retries
}

// retries schedules the attempts to repair a log.
type retries struct {
	due     time.Time
	pause   time.Duration
	notices int       // of new damage
	since   time.Time // the last notice
}

// New returns a Service whose work stops when ctx is canceled.
func New(ctx context.Context, o *domain.Options, log *metalog.Log, ns *nodes.Set, m *topicmeta.Store, replicas *hosted.Replicas) *Service {
	return &Service{
		o: o, meta: log, nodes: ns, topicMeta: m, replicas: replicas, ctx: ctx, damaged: map[plog.ID]*retries{},
		started: make(chan struct{}), turn: make(chan struct{}, 1), wake: make(chan struct{}, 1),
	}
}

// UseBackup adds the continuous backup as a source of copies.
func (s *Service) UseBackup(b Backup) { s.backup = b }

// Notice schedules the repair of a log with new damage. It does not block.
func (s *Service) Notice(id plog.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.damaged[id] == nil {
		s.damaged[id] = new(retries)
	}
	r := s.damaged[id]
	r.due, r.pause, r.notices, r.since = time.Time{}, 0, r.notices+1, time.Now()
	s.setRepairing(id, true)
	wake.Signal(s.wake)
}

func (s *Service) setRepairing(id plog.ID, repairing bool) {
	if _, p, err := s.replicas.Cache().PartitionByID(id); err == nil {
		p.Repairing.Store(repairing)
	}
}

// examining reports whether the first attempt to repair a log's newest damage has yet to end.
func (s *Service) examining(id plog.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.damaged[id] != nil && s.damaged[id].pause == 0
}

// Start resumes the repairs of an earlier process. It must follow the start of the replicas, and precede Run.
func (s *Service) Start(store *plog.Store) {
	s.store, s.began = store, s.o.Now()
	for _, id := range store.IDs() {
		if log, ok := store.Log(id); ok {
			if _, suspect := log.Damage(); suspect {
				s.Notice(id)
			}
		}
	}
	close(s.started)
}

// Run repairs logs, and keeps the node's report current.
func (s *Service) Run() {
	for {
		for _, id := range s.due() {
			if _, err := s.attempt(s.ctx, id, onlyRepair); err != nil && s.ctx.Err() == nil {
				s.o.Logger.Warn("a damaged log was not repaired yet", "log", id.String(), "error", err)
			}
		}
		pause := reportInterval
		if settled := s.publish(); !settled {
			pause = minPause
		}
		waiting, cancel := context.WithTimeout(s.ctx, pause)
		wake.Wait(waiting, s.wake)
		cancel()
		if s.ctx.Err() != nil {
			return
		}
	}
}

func (s *Service) due() (ids []plog.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, r := range s.damaged {
		if !time.Now().Before(r.due) {
			ids = append(ids, id)
		}
	}
	return ids
}

// attempt repairs what it can of a log, and schedules the next attempt if damage remains.
func (s *Service) attempt(ctx context.Context, id plog.ID, action action) (Plan, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return Plan{}, context.Cause(ctx)
	}
	s.mu.Lock()
	before := 0
	if r := s.damaged[id]; r != nil {
		before = r.notices
	}
	s.mu.Unlock()

	var plan Plan
	var err error
	damaged, awaitsSource := false, false
	e, p, unknown := s.replicas.Cache().PartitionByID(id)
	log, stored := s.store.Log(id)
	if unknown == nil && stored {
		j := &job{Service: s, id: id, topic: e, part: p, log: log, unreachable: map[domain.NodeID]bool{}, healthy: map[domain.NodeID]bool{}}
		plan, err = j.run(ctx, action)
		list, suspect := log.Damage()
		damaged, awaitsSource = len(list) > 0 || suspect, j.pending || j.backupErr != nil || len(j.unreachable) > 0
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.damaged[id]
	if r == nil || r.notices != before {
		return plan, err
	}
	r.pause = min(max(2*r.pause, minPause), maxPause)
	waits := damaged && awaitsSource && time.Since(r.since) < sourceWait
	if waits {
		r.pause = minPause
	}
	r.due = time.Now().Add(r.pause)
	s.setRepairing(id, waits)
	if !damaged {
		delete(s.damaged, id)
	}
	return plan, err
}

// job is one attempt to repair a log.
type job struct {
	*Service
	id    plog.ID
	topic *hosted.TopicEntry
	part  *hosted.PartitionEntry
	log   *plog.Log

	unreachable map[domain.NodeID]bool
	healthy     map[domain.NodeID]bool // whether a replica that has responded knows of no damage in its log
	pending     bool                   // a replica has responded with Copy.Pending
	backupErr   error
	deferred    []plog.Patch
}

func (j *job) run(ctx context.Context, action action) (Plan, error) {
	if err := j.log.Survey(ctx, action != onlyRepair); err != nil {
		return Plan{}, err
	}
	list, _ := j.log.Damage()
	var patches []plog.Patch
	var unrepaired []incomplete
	for _, d := range list {
		var missing []span
		err := j.gather(ctx, d, func([]byte) error { return nil }, func(s span) error {
			missing = append(missing, s)
			return nil
		})
		if err != nil {
			return Plan{}, err
		} else if len(missing) > 0 {
			unrepaired = append(unrepaired, incomplete{d, missing})
			continue
		}
		patches = append(patches, plog.Patch{Damage: d, Fill: func(ctx context.Context, add func([]byte) error) error {
			return j.gatherAgain(ctx, d, add)
		}})
	}
	if err := j.apply(ctx, patches); err != nil {
		return Plan{}, err
	}
	if len(unrepaired) == 0 && action == onlyRepair {
		return Plan{}, nil
	} else if len(unrepaired) == 0 {
		return Plan{}, checkRepaired(j.log)
	}
	if j.hasHealthyReplica() {
		j.replicas.Corrupt(j.id)
		return Plan{}, errReplacing
	}
	if action == onlyRepair {
		return Plan{}, j.backupErr
	}
	return j.giveUp(ctx, unrepaired, action)
}

// apply repairs the log with the patches, and with the earlier patches that the log has deferred.
// A log replaces a segment only when it has a patch for each of the segment's unreadable ranges.
func (j *job) apply(ctx context.Context, patches []plog.Patch) error {
	patches, j.deferred = slices.Concat(j.deferred, patches), nil
	if err := j.log.Repair(ctx, patches); err != nil {
		return err
	}
	left, _ := j.log.Damage()
	for _, p := range patches {
		if slices.ContainsFunc(left, func(d plog.Damage) bool { return d.From == p.From }) {
			j.deferred = append(j.deferred, p)
		} else if !p.Keep {
			j.o.Logger.Warn("damaged records were repaired from an intact copy", j.attributes(p.From, p.To)...)
		}
	}
	return nil
}

var errReplacing = errors.New("no copy fits the damaged range, so the whole replica is copied again")

func (j *job) hasHealthyReplica() bool {
	for _, node := range j.part.State().ISR {
		if j.healthy[node] {
			return true
		}
	}
	return false
}

func (j *job) attributes(from, to int64) []any {
	return []any{"topic", j.topic.Topic.Name, "partition", j.id.Partition, "first_offset", from, "last_offset", to - 1}
}
