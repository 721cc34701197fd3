// Package topicrestore restores single topics from the restore points of a running cluster.
//
// Any node selects the point, and creates the topic without leaders. The same metadata command stores
// the job, which keeps the point from expiring. The controller copies the records to all live replicas
// (copy.go), and then elects all leaders in one command, so no client sees a part of the topic. The
// replicas' logs are the only record of progress, and the next controller continues from their ends.
package topicrestore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/internal/backup/restore"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/queue"
)

const (
	// maxWarnings keeps a job small enough for a metadata entry.
	maxWarnings = 20
	// maxListed limits the restores in the status of the backup.
	maxListed = 100
	// predecessorSearch limits the search for an earlier topic with the same name.
	predecessorSearch = 5 * time.Second
	burstBytes        = 1 << 20
)

// Points is the cluster's continuous backup.
type Points interface {
	// Store returns the cluster's directory, unless this node has no store or the wrong one.
	Store() (*objstore.Store, error)
	// Retained returns the number of the oldest point that does not expire as long as while holds.
	Retained() (first int64, while meta.EntryAt)
	// Owns reports whether the cluster or one that it has replaced wrote a point.
	Owns(*restorepoint.Point) bool
}

// Groups is implemented by *coordinator.Front.
type Groups interface {
	Reset(ctx context.Context, id string, offsets []coordinator.Committed) error
}

// Options are required, except for SkipsPartitions.
type Options struct {
	Meta      *metalog.Log
	Restorer  *restore.Restorer
	Points    Points
	Groups    Groups
	Queues    func() []*queue.Queue
	Logger    *slog.Logger
	Now       func() time.Time
	Memory    int64 // for copying, in bytes
	Bandwidth int64 // bytes per second for all restores; 0 is no limit
	// SkipsPartitions copies only partition 0, to check that the model test notices.
	SkipsPartitions bool
}

// Service is safe for concurrent use.
type Service struct {
	o         Options
	bandwidth *rate.Limiter

	mu     sync.Mutex
	copies map[domain.TopicID]*topicCopy // on the controller
}

// New returns a Service.
func New(o Options) *Service {
	return &Service{o: o, copies: map[domain.TopicID]*topicCopy{}, bandwidth: rate.NewLimiter(cmp.Or(rate.Limit(o.Bandwidth), rate.Inf), burstBytes)}
}

// job is stored as JSON in meta.TopicRestoreSpace.
type job struct {
	storestatus.TopicRestore
	PointNumber int64 `json:"point_number"`
	Replication int16 `json:"replication_factor"` // as requested or in the point; 0 is the default
}

func (j *job) point() restorepoint.ID {
	return restorepoint.ID{Number: j.PointNumber, Time: j.PointTime}
}

func (j *job) encode() []byte {
	text, _ := json.Marshal(j) // none of its types can fail
	return text
}

func (j *job) warnf(format string, args ...any) {
	if len(j.Warnings) < maxWarnings {
		j.Warnings = append(slices.Clip(j.Warnings), fmt.Sprintf("%.400s", fmt.Sprintf(format, args...)))
	} else if len(j.Warnings) == maxWarnings {
		j.Warnings = append(slices.Clip(j.Warnings), "further warnings are omitted")
	}
}

// jobOf returns a job without a State if the topic was not restored.
func jobOf(img *meta.Image, t *meta.Topic) (j job) {
	if state, description := img.TopicRestore(t.ID); state != 0 {
		if err := json.Unmarshal(description, &j); err != nil {
			panic(fmt.Sprintf("the restore of topic %q is corrupt in the metadata: %v", t.Name, err))
		}
		j.TopicID = uuid.UUID(t.ID).String()
	}
	return j
}

func (s *Service) lookUp(name string) (j job, exists bool) {
	s.o.Meta.View(func(img *meta.Image) {
		if t, ok := img.Topic(name); ok {
			j, exists = jobOf(img, t), true
		}
	})
	return j, exists
}

// Describe returns a topic's restore. Only the controller knows the progress of a running one.
func (s *Service) Describe(name string) (storestatus.TopicRestore, error) {
	j, exists := s.lookUp(name)
	switch {
	case !exists:
		return j.TopicRestore, fmt.Errorf("%w: %q", domain.ErrUnknownTopic, name)
	case j.State == "":
		return j.TopicRestore, wireerr.New(fmt.Sprintf("topic %q was not created by a topic restore", name), domain.ErrNotRestoring)
	}
	return s.withProgress(j.TopicRestore), nil
}

// AwaitServed waits until this node serves a topic whose restore it has reported as complete. The image shows
// a command before it is stored, and the cache of topics learns of it only afterward.
func (s *Service) AwaitServed(ctx context.Context, name string) error {
	var index uint64
	s.o.Meta.View(func(img *meta.Image) {
		if t, ok := img.Topic(name); ok {
			index = img.RestoreUnchanged(t.ID).Version
		}
	})
	if err := s.o.Meta.Await(ctx, index); err != nil {
		return metalog.Translate(err)
	}
	return s.o.Meta.AwaitApplied(ctx)
}

// Incomplete returns the first running or failed restores by name, as Describe does.
func (s *Service) Incomplete() (list []storestatus.TopicRestore) {
	s.o.Meta.View(func(img *meta.Image) {
		topics := img.Restores(meta.RestoreRunning, meta.RestoreFailed)
		slices.SortFunc(topics, func(a, b *meta.Topic) int { return cmp.Compare(a.Name, b.Name) })
		for _, t := range topics[:min(len(topics), maxListed)] {
			list = append(list, jobOf(img, t).TopicRestore)
		}
	})
	for i := range list {
		list[i] = s.withProgress(list[i])
	}
	return list
}

func (s *Service) withProgress(r storestatus.TopicRestore) storestatus.TopicRestore {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.copies[domain.TopicID(uuid.MustParse(r.TopicID))]; c != nil && r.State == storestatus.Running {
		if r.CopiedOffsets, r.Error = c.copied.Load(), c.failure; c.queued {
			r.Error = fmt.Sprintf("%d other restores are running", parallelTopics)
		}
	}
	return r
}

// Stalled counts the restores that have not advanced since an attempt failed. Only the controller has any.
func (s *Service) Stalled() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.copies {
		if c.failure != "" && !c.queued {
			n++
		}
	}
	return n
}

// Begin starts a restore. If the same one is already running, it returns that.
func (s *Service) Begin(ctx context.Context, req storestatus.RestoreRequest) (storestatus.TopicRestore, error) {
	j, err := s.begin(ctx, req)
	if errors.Is(err, meta.ErrTopicExists) { // a concurrent request may be the same
		j, err = s.begin(ctx, req)
	}
	if errors.Is(err, domain.ErrNotEnoughBrokers) {
		err = fmt.Errorf("%w; choose a lower --replication-factor", err)
	}
	if err != nil {
		err = fmt.Errorf("restore topic %q: %w", req.Source, err)
	}
	return j.TopicRestore, err
}

func (s *Service) begin(ctx context.Context, req storestatus.RestoreRequest) (j job, err error) {
	store, err := s.o.Points.Store()
	if err != nil {
		return j, err
	}
	if err := s.o.Meta.AwaitCommitted(ctx); err != nil {
		return j, err
	}
	if err := s.o.Restorer.CheckNewTopic(ctx, req.Source, req.Topic); err != nil {
		return j, err
	}
	if j, exists := s.lookUp(req.Topic); exists {
		return j, s.checkRepeated(ctx, store, &j, req)
	}
	if domain.AlwaysInternal(req.Source) {
		return j, fmt.Errorf("%w: only a cluster restore restores internal topics; for the offsets of groups, use --groups", domain.ErrReservedTopic)
	}
	p, err := s.selectPoint(ctx, store, req)
	if err != nil {
		return j, err
	}
	t, err := backup.OpenTopic(ctx, store, p, req.Source, req.Replication)
	if err != nil {
		return j, storeError(err)
	}
	if j = s.newJob(req, p, t); req.At.IsZero() {
		s.warnIfRecreated(ctx, store, &j, t.Topic.CreatedAt)
	}
	id, err := s.create(ctx, &j, t)
	if j.TopicID = uuid.UUID(id).String(); err == nil {
		s.o.Logger.Info("topic restore started", "topic", j.Topic, "source", j.Source, "point", j.PointTime.Format(restorepoint.TimeLayout))
	}
	return j, err
}

// checkRepeated returns nil if a request for the name of an existing topic asks for its running restore.
func (s *Service) checkRepeated(ctx context.Context, store *objstore.Store, j *job, req storestatus.RestoreRequest) error {
	why := ""
	switch from := fmt.Sprintf("from %q as of %s", j.Source, j.PointTime.Format(restorepoint.TimeLayout)); j.State {
	case storestatus.Complete:
		why = ", which was restored " + from
	case storestatus.Failed:
		why = ", whose restore has failed"
	case storestatus.Running:
		same := j.Source == req.Source && j.Groups == req.Groups && (req.Replication == 0 || req.Replication == j.Replication)
		if same && !req.At.IsZero() && !req.At.Equal(j.PointTime) {
			p, err := s.selectPoint(ctx, store, req)
			same = err == nil && p.Number == j.PointNumber
		}
		if same {
			return nil
		}
		why = ", which a request with other options is restoring " + from
	}
	return fmt.Errorf("%w: %q%s; choose another name (--as), or delete it first", domain.ErrTopicExists, req.Topic, why)
}

func (s *Service) newJob(req storestatus.RestoreRequest, p *restorepoint.Point, t *backup.PointTopic) job {
	j := job{PointNumber: p.Number, Replication: t.Topic.Replication, TopicRestore: storestatus.TopicRestore{
		Topic: req.Topic, Source: req.Source, PointTime: p.Time, Groups: req.Groups,
		State: storestatus.Running, StartedAt: s.o.Now(), Partitions: t.Topic.Partitions,
	}}
	for _, l := range t.Logs {
		j.TotalOffsets += l.End - l.Start
	}
	for _, q := range s.o.Queues() {
		if slices.Contains(q.Settings.Topics, req.Topic) {
			j.warnf("queue %s delivers all restored records, including those that it has delivered before", auth.ShellWord(q.Name))
		}
	}
	for _, stale := range p.Stale {
		if stale.Topic == req.Source || req.Groups && stale.Topic == coordinator.Topic {
			j.warnf("%s", stale)
		}
	}
	return j
}

// create succeeds only while the job's point is retained, so a cleanup either sees the job or has prevented it.
func (s *Service) create(ctx context.Context, j *job, t *backup.PointTopic) (id domain.TopicID, err error) {
	topic := restore.BackupTopic{
		ID: domain.TopicID(uuid.MustParse(t.Topic.ID)), Name: j.Topic, Partitions: t.Topic.Partitions,
		Replication: t.Topic.Replication, Configs: t.Topic.Configs, Born: t.Topic.Born, Epochs: t.Topic.LeaderEpochs,
	}
	entries := make([]domain.Entry, len(t.Entries))
	for i, e := range t.Entries {
		entries[i] = domain.Entry{Space: e.Space, Key: e.Key, Value: e.Value}
	}
	err = s.o.Meta.Update(ctx, func() (err error) {
		while, retained := s.retained(j.PointNumber)
		if !retained {
			return wireerr.New("the restore point has just expired", storestatus.ErrUnknownPoint)
		}
		id, err = s.o.Restorer.BeginTopic(ctx, topic, entries, j.encode(), while)
		return err
	})
	return id, err
}
