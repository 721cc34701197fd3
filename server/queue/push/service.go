package push

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push/internal/history"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// pollInterval is how soon changes of leaders and permissions, and a jump of the clock, are noticed.
	pollInterval = 100 * time.Millisecond
	// refreshPolls is the number of polls after which unsettled dispatchers refresh anyway, as tokens expire silently.
	refreshPolls = 10
	// shutdownGrace is how long Close lets requests finish if its context has no deadline.
	shutdownGrace = 2 * time.Second
	// abortGrace is how long Close then waits for the last acknowledgements.
	abortGrace = 3 * leaderTimeout
)

// Options configure a Service.
type Options struct {
	Queues   *queue.Service
	Broker   *server.Broker
	Security *security.Service
	Schemas  *schema.Registry
	Policy   *Policy
	Node     server.NodeID
	// Peers delivers a request to Service.ServeHistory on another node. If it is nil, no history is stored.
	Peers route.Peers
	// DescribeWithin adds the content type and the Log-* headers of a single-record read, in at most
	// maxBytes and with at most maxHeaders of the record's headers.
	DescribeWithin func(h http.Header, partition int32, rec *record.Record, value schema.Decoded, maxBytes, maxHeaders int)
	// Describe is used if DescribeWithin is nil. It cannot limit the size of a request's headers.
	Describe func(h http.Header, partition int32, rec *record.Record, value schema.Decoded)
	Version  string // of the node, for User-Agent
	Now      func() time.Time
	Logger   *slog.Logger
	Tracer   trace.Tracer // nil: tracing is off
	Registry prometheus.Registerer
}

// topics is what a Service needs from Options.Broker.
type topics interface {
	Topic(name string) (server.Topic, error)
	TopicByID(id server.TopicID) (server.Topic, error)
	TopicLimits(t server.Topic) server.TopicLimits
	TopicsVersion() uint64
}

// Service pushes the records of the partitions that this node leads.
type Service struct {
	o         Options
	topics    topics
	transport *transport
	metrics   metrics
	budget    budget
	history   *history.Store
	tests     testSlots
	bodies    sync.Pool // of *responseBody

	schemaSync schema.SyncBackoff

	running context.Context    // ends with stop
	stop    context.CancelFunc // no more requests start
	abort   context.CancelFunc // requests in flight are canceled
	wg      sync.WaitGroup

	mu          sync.Mutex
	dispatchers map[queue.ID]*dispatcher
}

// Start starts push delivery. The broker must have started.
func Start(o Options) *Service {
	s := &Service{o: o, topics: o.Broker, transport: newTransport(o.Policy), dispatchers: map[queue.ID]*dispatcher{}}
	s.metrics = newMetrics(o.Registry, s)
	s.history, s.tests.byQueue = s.startHistory(), map[queue.ID]int{}
	s.bodies.New = func() any { return new(responseBody) }
	var requests context.Context
	s.running, s.stop = context.WithCancel(context.Background())
	requests, s.abort = context.WithCancel(context.Background())
	s.wg.Go(func() { s.supervise(s.running, requests) })
	return s
}

// Close stops delivery, and stores the last attempts. Requests get half of the time until ctx's deadline. Those that
// take longer are canceled, and do not count as deliveries.
func (s *Service) Close(ctx context.Context) {
	s.stopDelivery(ctx)
	s.history.Close(ctx)
}

// stopDelivery returns at most abortGrace after it has canceled the requests.
func (s *Service) stopDelivery(ctx context.Context) {
	grace := shutdownGrace
	if deadline, ok := ctx.Deadline(); ok {
		grace = time.Until(deadline) / 2
	}
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	defer s.transport.close()
	s.stop()
	stopped := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(stopped)
	}()
	wake.Wait(ctx, stopped)
	s.abort()
	select {
	case <-stopped:
	case <-time.After(abortGrace):
		s.o.Logger.Warn("push delivery did not stop in time; its last records may be delivered again")
	}
}

// Status returns why this node cannot deliver a queue's records, or the zero value.
func (s *Service) Status(name string) queue.PushStatus {
	q, ok := s.o.Queues.Lookup(name)
	if !ok || q.Settings.Push == nil {
		return queue.PushStatus{}
	}
	if at := q.Settings.Push.GoneAt; at != 0 {
		return queue.PushStatus{Error: goneReason, Since: at}
	}
	s.mu.Lock()
	d := s.dispatchers[q.ID]
	s.mu.Unlock()
	if d == nil {
		return queue.PushStatus{}
	}
	return *d.status.Load()
}

// supervise starts dispatchers, and notifies them of changes. It has no timer while no queue pushes.
func (s *Service) supervise(running, requests context.Context) {
	for running.Err() == nil {
		changed := s.o.Queues.Changed()
		if s.startDispatchers(running, requests) {
			s.poll(running, changed)
			continue
		}
		select {
		case <-changed:
		case <-running.Done():
		}
	}
}

// startDispatchers reports whether any queue pushes. A dispatcher ends itself when its queue is
// deleted or no longer pushes.
func (s *Service) startDispatchers(running, requests context.Context) (pushing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.o.Queues.List() {
		if q.Settings.Push != nil && s.dispatchers[q.ID] == nil {
			d := newDispatcher(s, q)
			s.dispatchers[q.ID] = d
			s.wg.Go(func() { d.run(running, requests) })
		}
	}
	for _, d := range s.dispatchers {
		d.notify()
	}
	return len(s.dispatchers) > 0
}

// pushing returns a dispatcher's queue, or unregisters the dispatcher and returns nil. Deciding that
// under the lock ensures that a queue whose push URL is set again gets a new dispatcher.
func (s *Service) pushing(name string, id queue.ID) *queue.Queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	q, ok := s.o.Queues.Lookup(name)
	if !ok || q.Settings.Push == nil {
		s.metrics.requests.DeletePartialMatch(prometheus.Labels{"queue": name})
		s.metrics.omitted.DeleteLabelValues(name)
	} else if q.ID == id { // otherwise a new queue has the name, and its counters
		return q
	}
	delete(s.dispatchers, id)
	return nil
}

// poll notifies the dispatchers of changes to topics and permissions, until a queue changes.
func (s *Service) poll(running context.Context, changed <-chan struct{}) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	var seen [2]uint64
	for polls, pushing := 1, true; pushing; polls++ {
		select {
		case <-changed:
			return
		case <-running.Done():
			return
		case <-ticker.C:
		}
		if versions := [2]uint64{s.topics.TopicsVersion(), s.o.Security.Version()}; versions != seen || polls%refreshPolls == 0 {
			all := versions != seen
			seen = versions
			s.mu.Lock()
			for _, d := range s.dispatchers {
				if all || !d.settled.Load() {
					d.notify()
				}
			}
			pushing = len(s.dispatchers) > 0
			s.mu.Unlock()
		}
	}
}
