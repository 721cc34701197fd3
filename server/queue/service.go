package queue

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/queue/internal/pace"
	"github.com/chroniklog/chronik/server/queue/internal/statelog"
)

// Service accepts requests about any queue on any node.
type Service struct {
	*Catalog
	leader   *Leader
	states   *statelog.Store
	router   route.Router[controlRequest, controlResponse]
	limiters limiters
	awaiting atomic.Int64   // the calls of AwaitJob to leaders
	signers  sync.Pool      // of *receiptSigner
	cutOff   wake.Broadcast // wakes the waiting requests every cutOffCheck while the node is cut off

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	spawning   sync.RWMutex // orders spawn and Close
	goroutines sync.WaitGroup

	mu     sync.Mutex
	active map[ID]*activeQueue
}

// New returns the queue service of a node. It may be called before the broker has started.
func New(o Options) *Service {
	if o.Cluster == nil {
		o.Cluster = o.Broker
	}
	s := &Service{Catalog: newCatalog(o), active: map[ID]*activeQueue{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.router, s.filterEnds = s.newRouter(), s.skipUnmatched
	s.states = statelog.New(statelog.Options{
		Cluster: o.Cluster, Logs: o.Cluster.LedLogs(), Node: o.Node, Now: o.Now, Logger: o.Logger, Peers: o.StatePeers, Obsolete: s.obsolete,
	})
	s.limiters.byQueue = map[queueRef]*pace.Limiter{}
	s.leader = newLeader(o, s.Catalog, s.states, s.requestPermits)
	s.spawn(s.followMetadata)
	return s
}

// Close stops the service and waits for its goroutines.
func (s *Service) Close() {
	s.spawning.Lock()
	s.cancel()
	s.spawning.Unlock()
	s.goroutines.Wait()
	s.leader.close()
	s.states.Close()
}

// Leader returns the runtime of the partitions that this node leads.
func (s *Service) Leader() *Leader { return s.leader }

// Serve executes an encoded request from the Service of another node.
func (s *Service) Serve(ctx context.Context, request []byte) ([]byte, error) {
	if len(request) > 0 && request[0] == '{' {
		return s.router.Serve(ctx, request)
	}
	x, err := decodeExchange(request)
	if err != nil {
		return nil, err
	}
	response := s.serveExchange(ctx, x)
	return response.encode(), nil
}

// ServeState executes an encoded request for stored delivery state from another node.
func (s *Service) ServeState(ctx context.Context, request []byte) ([]byte, error) {
	return s.states.Serve(ctx, request)
}
