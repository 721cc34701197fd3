// Package schedule writes a record to a topic at each time that a cron expression selects.
//
// Definitions and the state of runs are metadata entries (FORMAT.md), so every node can describe and change
// schedules (catalog.go) and run one on request (manual.go). The controller writes the due records: it
// keeps a heap of wake-up times (scheduler.go), and starts one attempt for each schedule that is due
// (attempt.go). Package timetable has the rules.
//
// # Exactly once
//
// An attempt stores an intent, appends the record with an idempotency key that depends only on the schedule
// and the due time, and stores the result. A controller that finds an open intent first searches the log for its record
// (log.go). The key covers an append that is still in flight, and the search covers one that is older than the
// idempotency window. Every change of state requires that no other controller has made one (statewriter.go).
// After a restore, the log may have records without an intent (restored.go).
package schedule

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// Broker is what schedules need of *server.Broker.
type Broker interface {
	Topic(name string) (server.Topic, error)
	TopicByID(id server.TopicID) (server.Topic, error)
	TopicLimits(t server.Topic) server.TopicLimits
	ChoosePartitionFor(ctx context.Context, t server.Topic, key []byte, k partition.Attempt) (int32, error)
	BeginRecord(ctx context.Context, topic string, p int32, r partition.RecordAppend) (*replica.Pending, error)
	AwaitLeader(ctx context.Context) bool
	Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	OffsetForTime(ctx context.Context, topic string, p int32, ts int64) (offset, timestamp int64, ok bool, err error)
	Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error)
}

// Options are the arguments of New. Only the fields for tests are optional.
type Options struct {
	Broker    Broker
	Metadata  *metalog.Log
	Security  *security.Service
	Validator func(ctx context.Context, topic string, v topicconfig.Validation) queue.RecordCheck
	Now       func() time.Time
	Logger    *slog.Logger
	Registry  prometheus.Registerer
	// ASCIIHeaders escapes a name that is not printable ASCII in the headers of its records.
	ASCIIHeaders bool

	// For tests; see node.Tuning.
	Mutation   Mutation
	ClockMoved func() <-chan struct{}
	AfterStep  func(ctx context.Context, step string)
}

// Mutation disables safeguards, to check that tests then fail.
type Mutation struct {
	// SkipsSearch assumes that the record of an open intent is not in the log.
	SkipsSearch bool
	// OmitsKey appends records without an idempotency key, so the search does not recognize them either.
	OmitsKey bool
}

// The steps of a run at which a test can stop the controller, in order.
const (
	stepDue      = "due"      // nothing is stored yet
	stepIntended = "intended" // the intent is stored
	stepAppended = "appended" // the record is written, but the result is not stored
)

// stepRead follows each read of a search.
const stepRead = "read"

// Service is a node's access to the cluster's schedules. It checks the permissions of owners, but not of callers.
type Service struct {
	o        Options
	meta     *metalog.Log
	zones    zones
	metrics  *metrics
	warnings rate.Sometimes
	searches chan struct{} // a slot for each read of a search
	quota    sync.Mutex    // makes checking and charging a quota one step

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// warningInterval is the least time between two log lines about failures.
const warningInterval = 10 * time.Second

// New returns a Service that runs nothing until Start.
func New(o Options) *Service {
	return &Service{
		o: o, meta: o.Metadata, metrics: newMetrics(o.Registry), warnings: rate.Sometimes{Interval: warningInterval},
		searches: make(chan struct{}, maxSearches), cancel: func() {},
	}
}

// Start runs the schedules whenever this node is the controller. The broker must have started.
func (s *Service) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.wg.Go(func() { s.meta.RunAsController(ctx, s.runScheduler, s.schedulerFailed) })
}

// Close stops the runs, which the next controller completes.
func (s *Service) Close() {
	s.cancel()
	s.wg.Wait()
}

func (s *Service) now() int64 { return s.o.Now().UnixMilli() }
