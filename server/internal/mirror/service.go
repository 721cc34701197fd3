// Package mirror copies topics from a Kafka-protocol source into read-only topics with the same offsets.
//
// Every node copies the partitions that it leads (assign.go, package copier) and serves requests (admin.go,
// status.go, verify.go). The controller also synchronizes metadata (controller.go, topics.go) and runs promotions
// (promotion.go). They communicate through the catalog in the cluster's metadata, so any of them can fail at any time.
//
// A replica accepts either the mirror's appends or the clients', depending on the topic config chronik.mirror. That
// config is removed only after the catalog says that the topic is promoted, which no later change undoes.
// A standby (standby.go) needs no config, because its whole cluster is read-only.
package mirror

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicadmin"
	"github.com/chroniklog/chronik/server/internal/egress"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/aclsync"
	"github.com/chroniklog/chronik/server/internal/mirror/copier"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// defaultInterval is the time between synchronizations. Group offsets take half of it.
	defaultInterval = 10 * time.Second
	// parallelVerifications limits the memory of a node's comparisons. Copiers have as many again, so that they wait for no request.
	parallelVerifications = 2
)

// Mutation disables safeguards, to check that tests then fail.
type Mutation struct {
	copier.Mutation
	// PromotesEarly lets a planned promotion ignore the lag.
	PromotesEarly bool
	// StateAhead lets a standby store state before its records, and NoState makes it store none.
	StateAhead, NoState bool
}

// Options are required unless noted.
type Options struct {
	Node     server.NodeID
	Broker   *server.Broker
	Peers    route.Peers
	Groups   offsetsync.Groups
	Schemas  *schema.Registry
	Security *security.Service
	Logger   *slog.Logger
	Registry prometheus.Registerer
	Now      func() time.Time

	Queues              *queue.Service
	DeleteGroup         func(ctx context.Context, id string) error
	OpenTransactions    func() []string                             // the Kafka transactions that this node has loaded
	AllOpenTransactions func(context.Context) ([]string, error)     // the Kafka transactions of the whole cluster
	CheckPush           func(ctx context.Context, url string) error // applies --push-allow

	Allow          []string        // --mirror-allow
	Listeners      func() []string // see egress.Options
	HasObjectStore bool
	StoreErasedTo  func(plog.ID) int64 // the offset below which the records of all markers have left the object store
	FetchMemory    int64               // in bytes, for large fetches from distant sources

	// The rest is for tests, and may be zero.
	Network    egress.Network
	Interval   time.Duration
	FenceLease time.Duration
	Mutation   Mutation
}

// Service runs on every node. It is safe for concurrent use.
type Service struct {
	o        Options
	meta     *metalog.Log
	replicas *hosted.Replicas
	topics   *topicadmin.Admin
	catalog  *mirrors.Store
	feed     *feed.Server
	dialer   *egress.Dialer
	acls     *aclsync.Syncer
	copied   *prometheus.CounterVec

	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	started chan struct{}

	local         localCopies
	verifications verifications

	// settling keeps a call of settleLogs that has read an older cut from overwriting the limits of a later call.
	settling sync.Mutex

	mu    sync.Mutex
	syncs map[uuid.UUID]*syncState // by mirror id; empty unless this node is the controller

	resumers map[uuid.UUID]*resumer // by mirror id; guarded by mu
}

// New returns a Service whose requests wait for Start. It must precede the start of the broker.
func New(o Options) (_ *Service, err error) {
	o.Interval = cmp.Or(o.Interval, defaultInterval)
	o.FenceLease = cmp.Or(o.FenceLease, defaultFenceLease)
	s := &Service{o: o, started: make(chan struct{}), syncs: map[uuid.UUID]*syncState{}}
	s.dialer, err = egress.New(egress.Options{
		Allow: o.Allow, Flag: "--mirror-allow", Feature: "mirroring", Denied: errNotAllowed, Listeners: o.Listeners, Network: o.Network,
	})
	if err != nil {
		return nil, err
	}
	s.meta, s.replicas, _ = o.Broker.Internals()
	s.catalog, s.acls, s.topics = mirrors.NewStore(s.meta), aclsync.New(s.meta, o.Security), o.Broker.MirrorAdmin(s.awaits)
	s.verifications = verifications{
		requested: make(chan struct{}, parallelVerifications), copying: make(chan struct{}, parallelVerifications), jobs: map[verifyRequest]*verifyJob{},
	}
	s.feed = &feed.Server{
		Broker: o.Broker, Meta: s.meta, Cache: s.replicas.Cache(), Catalog: s.catalog, Security: o.Security, Logger: o.Logger,
		Now: o.Now, Open: s.replicas.Open, Settle: s.settle,
	}
	s.local.memory = semaphore.NewWeighted(o.FetchMemory)
	s.resumers = map[uuid.UUID]*resumer{}
	s.copied = newCopiedBytes()
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Start needs a started broker. It does not wait for any source.
func (s *Service) Start() {
	defer close(s.started)
	s.o.Registry.MustRegister(s.copied, newCollector(s))
	s.wg.Go(s.keepAssigned)
	s.wg.Go(func() { s.meta.RunAsController(s.ctx, s.supervise, nil) })
	s.wg.Go(s.keepSourceEnds)
	s.wg.Go(func() {
		s.meta.RunAsController(s.ctx, func(ctx context.Context, _ uint64) error { return s.feed.ExpireFences(ctx, s.o.FenceLease) }, nil)
	})
}

// Close stops copying and synchronizing.
func (s *Service) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
}

// spawn runs f in the background, unless the service is closed.
func (s *Service) spawn(f func()) (started bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if started = s.ctx.Err() == nil; started {
		s.wg.Go(f)
	}
	return started
}

// awaits names a mirror that would create a topic if its source had it.
func (s *Service) awaits(topic string) (mirror string) {
	for name, m := range s.catalog.Load().Mirrors {
		if !m.Promoted && !m.Topics[topic].Promoted && m.Settings.MatchesTopic(topic) {
			return name
		}
	}
	return ""
}

// localTopic returns the local copy of a linked topic, or nil if it was deleted.
func (s *Service) localTopic(t mirrors.Topic) *hosted.TopicEntry {
	return s.replicas.Cache().TopicByID(server.TopicID(t.LocalID))
}

// CopyStart returns the source's log start at which the copy of a partition began, or 0 if there is no such copy.
func (s *Service) CopyStart(topic server.Topic, partition int32) int64 {
	for _, m := range s.catalog.Load().Mirrors {
		if t := m.Topics[topic.Name]; t.Linked() && server.TopicID(t.LocalID) == topic.ID {
			progress, _ := s.catalog.Progress(mirrors.ProgressKey{Link: t.Link, Partition: partition})
			return progress.Start
		}
	}
	return 0
}

func (s *Service) now() time.Time { return s.o.Now().UTC().Truncate(time.Millisecond) }

// find returns a mirror, or an ErrUnknown.
func find(c *mirrors.Catalog, name string) (*mirrors.Mirror, error) {
	if m := c.Mirrors[name]; m != nil {
		return m, nil
	}
	return nil, errorf(mirrorspec.ErrUnknown, "%.200q", name)
}
