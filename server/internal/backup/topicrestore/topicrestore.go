// Package topicrestore restores single topics from the restore points of a running cluster.
//
// Any node selects the point, and creates the topic without leaders. The same metadata command stores
// the job, which keeps the point from expiring. The controller copies the records to all live replicas
// (copy.go), and then elects all leaders in one command, so no client sees a part of the topic. The
// replicas' logs are the only record of progress, and the next controller continues from their ends.
//
// For a backup that the nodes cannot read, a client takes the controller's part (upload.go).
package topicrestore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/broker/restore"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/queue"
)

const (
	// maxWarnings and maxReason keep a job small enough for a metadata entry.
	maxWarnings = 20
	maxReason   = 300
	// maxListed limits the restores in the status of the backup.
	maxListed  = 100
	burstBytes = 1 << 20
)

// Points is the cluster's continuous backup.
type Points interface {
	// Store returns the cluster's directory, unless this node has no store or the wrong one.
	Store() (*objstore.Store, error)
	// Retained returns the number of the oldest point that does not expire as long as while holds.
	Retained() (first int64, while meta.EntryAt)
	// Owns reports whether the cluster or one that it has replaced wrote a point.
	Owns(*restorepoint.Point) bool
	// AwaitDeleted returns once a point has the topics of a name that were deleted at or before a time, which may be zero.
	AwaitDeleted(ctx context.Context, name string, at time.Time) error
	// PendingDeletion returns when a topic was deleted, or zero unless it waits for a point.
	PendingDeletion(topicID string) time.Time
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
	PointNumber int64  `json:"point_number"`
	Replication int16  `json:"replication_factor"`   // as requested or in the point; 0 is the default
	DeletedID   string `json:"deleted_id,omitempty"` // selects a deleted topic of the point
	AllowGaps   bool   `json:"allow_gaps,omitempty"`
	// Verified identifies the gaps, once they are known. Every attempt must find the same.
	Verified string `json:"verified,omitempty"`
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

// setGaps keeps the job small enough for a metadata entry.
func (j *job) setGaps(gaps []storestatus.Gap, count int) {
	j.Gaps, j.GapCount = slices.Clone(gaps[:min(len(gaps), storestatus.MaxGaps)]), max(count, len(gaps))
	for i, g := range j.Gaps {
		if n := len(g.Reason); n > maxReason { // an object's name is in the middle
			g.Reason = strings.ToValidUTF8(g.Reason[:maxReason/2]+"…"+g.Reason[n-maxReason/2:], "")
		}
		j.Gaps[i].Topic, j.Gaps[i].Reason = j.Source, g.Reason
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
	if r.BackupID != "" && r.State == storestatus.Running {
		r.Error = "a client uploads the records; if chronik topic restore --from has stopped, repeat it or delete the topic"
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
	return beginJob(req.Source, func() (job, error) { return s.begin(ctx, req) })
}

func beginJob(source string, begin func() (job, error)) (storestatus.TopicRestore, error) {
	j, err := begin()
	if errors.Is(err, meta.ErrTopicExists) { // a concurrent request may be the same
		j, err = begin()
	}
	if errors.Is(err, domain.ErrNotEnoughBrokers) {
		err = fmt.Errorf("%w; choose a lower --replication-factor", err)
	}
	if err != nil {
		err = fmt.Errorf("restore topic %q: %w", source, err)
	}
	return j.TopicRestore, err
}

func (s *Service) begin(ctx context.Context, req storestatus.RestoreRequest) (j job, err error) {
	store, err := s.o.Points.Store()
	if err != nil {
		return j, err
	}
	if err := s.checkRequest(ctx, req.Source, req.Topic, req.AllowGaps); err != nil {
		return j, err
	}
	if j, exists := s.lookUp(req.Topic); exists {
		return j, j.checkRepeated(req.Topic, j.State == storestatus.Running && s.repeats(ctx, store, &j, req))
	}
	if err := s.o.Points.AwaitDeleted(ctx, req.Source, req.At); err != nil {
		return j, err
	}
	points, v, err := s.selectPoint(ctx, store, req)
	if err != nil {
		return j, err
	}
	t, err := backup.OpenTopic(ctx, store, v.Point, req.Source, req.Replication)
	if err != nil {
		return j, storeError(err)
	}
	topic := t.Upload()
	j = s.newJob(req.Topic, &topic)
	j.PointNumber, j.PointTime, j.DeletedID, j.DeletedAt = v.Point.Number, v.Point.Time, v.Deleted.TopicID, v.Deleted.DeletedAt
	j.Groups, j.AllowGaps = req.Groups, req.AllowGaps
	for _, stale := range v.Point.Outdated() {
		if stale.Topic == req.Source || req.Groups && stale.Topic == coordinator.Topic {
			j.warnf("%s", stale)
		}
	}
	for _, text := range t.Notes(v) {
		j.warnf("%s", text)
	}
	if j.DeletedID == "" {
		v.DeletedLater = cmp.Or(v.DeletedLater, s.o.Points.PendingDeletion(t.Topic.ID))
	}
	if text := points.Alternative(ctx, req.Source, req.At, v, t.Topic.CreatedAt); text != "" {
		j.warnf("%s", text)
	}
	if j.DeletedID == "" && v.Final(t.Topic.ID) && !s.exists(t.Topic.ID) {
		j.warnf("%s", v.Incomplete())
	}
	// A cleanup either sees the job, or has prevented it.
	err = s.o.Meta.Update(ctx, func() error {
		while, retained := s.retained(j.PointNumber)
		if !retained {
			return wireerr.New("the restore point has just expired", storestatus.ErrUnknownPoint)
		}
		return s.create(ctx, &j, &topic, while)
	})
	return j, err
}

func (s *Service) exists(topicID string) (ok bool) {
	s.o.Meta.View(func(img *meta.Image) { _, ok = img.TopicByID(domain.TopicID(uuid.MustParse(topicID))) })
	return ok
}

// checkRequest also waits for the latest metadata. partial is set if the job needs format.PartialRestores.
func (s *Service) checkRequest(ctx context.Context, source, name string, partial bool) error {
	err := s.o.Meta.AwaitCommitted(ctx)
	if err == nil && partial {
		err = s.o.Meta.RequireFormat(ctx, format.PartialRestores, domain.ErrNodeState)
	}
	if err == nil {
		err = s.o.Restorer.CheckNewTopic(ctx, source, name)
	}
	if err == nil && domain.AlwaysInternal(source) {
		err = fmt.Errorf("%w: only a cluster restore restores internal topics; for the offsets of groups, use --groups", domain.ErrReservedTopic)
	}
	return err
}

// repeats reports whether a request asks for a running job.
func (s *Service) repeats(ctx context.Context, store *objstore.Store, j *job, req storestatus.RestoreRequest) bool {
	same := j.BackupID == "" && j.Source == req.Source && j.Groups == req.Groups && j.AllowGaps == req.AllowGaps &&
		(req.Replication == 0 || req.Replication == j.Replication)
	if same && !req.At.IsZero() && !req.At.Equal(j.AsOf()) {
		_, v, err := s.selectPoint(ctx, store, req)
		same = err == nil && v.Point.Number == j.PointNumber && v.Deleted.TopicID == j.DeletedID
	}
	return same
}

// checkRepeated returns nil if a request for the name of an existing topic is the same as its running restore.
func (j *job) checkRepeated(name string, same bool) error {
	why := ""
	switch from := fmt.Sprintf("from %q as of %s", j.Source, j.AsOf().Format(restorepoint.TimeLayout)); j.State {
	case storestatus.Complete:
		why = ", which was restored " + from
	case storestatus.Failed:
		why = ", whose restore has failed"
	case storestatus.Running:
		if same {
			return nil
		}
		why = ", which a request with other options is restoring " + from
	}
	return fmt.Errorf("%w: %q%s; choose another name (--as), or delete it first", domain.ErrTopicExists, name, why)
}

func (s *Service) newJob(name string, t *storestatus.TopicUpload) job {
	j := job{Replication: t.Replication, TopicRestore: storestatus.TopicRestore{
		Topic: name, Source: t.Source, PointTime: t.PointTime.UTC(), BackupID: t.BackupID, Groups: t.Groups,
		State: storestatus.Running, StartedAt: s.o.Now(), Partitions: int32(len(t.LeaderEpochs)), TotalOffsets: t.TotalOffsets,
	}}
	j.setGaps(t.Gaps, t.GapCount)
	for _, q := range s.o.Queues() {
		if slices.Contains(q.Settings.Topics, name) {
			j.warnf("queue %s delivers all restored records, including those that it has delivered before", auth.ShellWord(q.Name))
		}
	}
	return j
}

func (s *Service) create(ctx context.Context, j *job, t *storestatus.TopicUpload, while ...meta.EntryAt) error {
	sourceID, _ := uuid.Parse(t.SourceID) // it only selects entries
	topic := restore.BackupTopic{
		ID: domain.TopicID(sourceID), Name: j.Topic, Partitions: j.Partitions,
		Replication: t.Replication, Configs: t.Configs, Born: t.Born, Epochs: t.LeaderEpochs,
	}
	entries := make([]domain.Entry, len(t.Entries))
	for i, e := range t.Entries {
		entries[i] = domain.Entry{Space: e.Space, Key: e.Key, Value: e.Value}
	}
	id, err := s.o.Restorer.BeginTopic(ctx, topic, entries, j.encode(), while...)
	if err == nil {
		j.TopicID = uuid.UUID(id).String()
		s.o.Logger.Info("topic restore started", "topic", j.Topic, "source", j.Source, "point", j.PointTime.Format(restorepoint.TimeLayout))
	}
	return err
}
