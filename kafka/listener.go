package kafka

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema"
)

// Options configure a Listener. Broker and Logs are required.
type Options struct {
	Broker Broker
	Logs   Logs
	// Followers serves consumers that specify a rack. If nil, all consumers read from leaders.
	Followers Followers
	// Groups coordinates consumer groups. If nil, the group and transaction APIs are not supported.
	Groups Groups
	// Transactions coordinates transactions. If nil, their APIs are not supported.
	Transactions Transactions
	// Admissions checks whether a transactional producer is fenced. When a group rejects the member in a
	// TxnOffsetCommit, a fenced producer gets the fencing error instead. If nil, it gets the group's error.
	Admissions Admissions
	// Schemas validates records. If nil, topics that require validation reject them.
	Schemas *schema.Registry
	// Standbys serves the clusters that copy this one. If nil, their requests are ignored.
	Standbys Standbys
	// Queues serves share groups. If nil, their APIs are not supported.
	Queues   *Queues
	Logger   *slog.Logger          // if nil, logs are discarded
	Registry prometheus.Registerer // if nil, metrics are not registered
	// Security authenticates, authorizes and throttles clients. If nil, all requests are allowed.
	Security Security
	// Tracer records spans for Produce and Fetch. If nil, tracing is off.
	Tracer trace.Tracer
	Limits Limits
	// Settings are the node's static settings, which DescribeConfigs returns for a broker resource.
	Settings []Setting
	// ClusterSettings returns further settings, whose values change with the cluster. It may be nil.
	ClusterSettings func() []Setting
}

// Setting is a node setting under the name of the equivalent Kafka broker config.
type Setting struct {
	// An empty Value of type STRING is shown as null.
	Name, Value string
	Type        kmsg.ConfigType
	// Set is true if the operator has set the value explicitly.
	Set bool
}

// Limits restricts the resources that clients can use on the node. A zero field selects the default.
type Limits struct {
	// FrameBytes is the maximum size of a Produce request. Default 100 MiB, as in Kafka.
	FrameBytes int
	// RequestBytes is the maximum size of any other request. Default 4 MiB.
	RequestBytes int
	// InFlightBytes is the size of each of three memory pools that all connections share: one for
	// requests in flight, one for their decoded form, and one for unsent responses. Default 256 MiB.
	InFlightBytes int64
	// ConnBytes limits the total size of one connection's requests in flight. A larger request is
	// accepted when no other is in flight. Default 32 MiB.
	ConnBytes int64
	// ConnRequests is how many requests a connection can queue before reading pauses. Default 32.
	ConnRequests int
	// FetchBytes limits the size of a Fetch response. The default is an eighth of InFlightBytes, clamped to between 16
	// and 32 MiB. It is this high because large responses cost clients less per byte.
	FetchBytes int
	// Idle is how long a connection may send nothing before it is closed. Default 10 minutes.
	Idle time.Duration
	// Rest is how long a busy connection keeps its read buffer and writer goroutine after a request. A connection is
	// busy if its requests are less than Rest apart. Others release both immediately. Default 1 s.
	Rest time.Duration
	// Transfer is the time allowed for receiving a request or sending a response, plus one second
	// for each MiB. A response may take longer while the client reads 64 KiB in each such period. Default 30 s.
	Transfer time.Duration
	// FetchSessions is the maximum number of fetch sessions. Default 1000.
	FetchSessions int
	// ShareSessions limits the share consumers that fetch from the node. Default 10,000.
	ShareSessions int
	// Login is how long a client has to authenticate, if it must. The default of 30 s is long enough even when all
	// clients reconnect together after a restart.
	Login time.Duration
}

func (l Limits) withDefaults() Limits {
	set(&l.FrameBytes, 100<<20)
	set(&l.RequestBytes, 4<<20)
	set(&l.InFlightBytes, 256<<20)
	set(&l.ConnBytes, 32<<20)
	set(&l.ConnRequests, 32)
	set(&l.FetchBytes, int(min(max(l.InFlightBytes/8, 16<<20), 32<<20)))
	set(&l.Idle, 10*time.Minute)
	set(&l.Rest, time.Second)
	set(&l.Transfer, 30*time.Second)
	set(&l.FetchSessions, 1000)
	set(&l.ShareSessions, 10_000)
	set(&l.Login, 30*time.Second)
	return l
}

func set[T int | int64 | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}

// ErrClosed is returned by Serve after Shutdown or Close has been called.
var ErrClosed = errors.New("kafka listener is closed")

// Listener serves Kafka clients.
type Listener struct {
	standbys     Standbys
	broker       Broker
	logs         Logs
	followers    Followers // nil if only leaders serve fetches
	groups       Groups
	transactions Transactions // nil if transactions are not supported
	admissions   Admissions
	queues       *Queues // nil if share groups are not supported
	schemas      *schema.Registry
	log          *slog.Logger
	trimWarnings *rate.Limiter // see warnTrimmed
	unsupported  unsupportedLog
	loopWarning  rate.Sometimes // see rejectOwnDeadLetters
	limits       Limits
	settings     []Setting
	changing     func() []Setting // Options.ClusterSettings
	metrics      *metrics
	tracer       trace.Tracer // nil if tracing is off
	security     Security     // nil if authentication is off
	ext          extensions
	apis         []api // sorted by key
	memory       memoryPools
	sessions     *sessions
	buffers      sync.Pool // of *output
	readers      sync.Pool // of *bufio.Reader

	shareSessions *shareSessions

	keys []kmsg.ApiVersionsResponseApiKey // supported API versions, precomputed for ApiVersions responses

	mu       sync.Mutex
	sockets  []net.Listener
	conns    map[*conn]struct{}
	accepted uint64
	closed   bool
	// securityStale is set if users, tokens or ACLs have changed since recheckClients last listed the connections.
	securityStale, rechecking bool
	unwatch                   func()
	// lastSlowCheck is when closeSlowConns last checked the connections.
	lastSlowCheck time.Time
	wg            sync.WaitGroup // tracks the connections and recheckClients
}

// New returns a Listener. Call Serve to accept connections.
func New(o Options) *Listener {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	lim := o.Limits.withDefaults()
	k := &Listener{
		broker: o.Broker, logs: o.Logs, groups: o.Groups, transactions: o.Transactions, log: o.Logger, limits: lim,
		tracer: o.Tracer, settings: o.Settings, changing: o.ClusterSettings, apis: table(o.Groups != nil, o.Security != nil),
		security: o.Security, admissions: o.Admissions, followers: o.Followers, queues: o.Queues, schemas: o.Schemas,
		standbys: o.Standbys, trimWarnings: rate.NewLimiter(rate.Every(trimWarningInterval), trimWarningBurst),
		metrics: newMetrics(o.Registry), memory: newMemoryPools(lim.InFlightBytes), loopWarning: rate.Sometimes{Interval: time.Second},
		sessions: newSessions(lim.FetchSessions), conns: map[*conn]struct{}{}, ext: extensionsOf(&o),
	}
	k.keys = k.advertised()
	k.shareSessions = newShareSessions(lim.ShareSessions, k.releaseShared)
	k.buffers.New = func() any { return new(output) }
	k.readers.New = func() any { return bufio.NewReaderSize(nil, readBuffer) }
	k.unwatch = func() {}
	if k.security != nil {
		for _, reason := range [...]string{"login", "revoked"} {
			k.metrics.closed.WithLabelValues(reason)
		}
		k.unwatch = sync.OnceFunc(k.security.Watch(k.securityChanged))
	}
	return k
}

// Serve accepts connections from l until Shutdown or Close is called, which closes l, and then
// returns ErrClosed. It may be called concurrently for several listeners.
func (k *Listener) Serve(l net.Listener) error { return k.ServeVia(l, server.Via{}) }

// ServeVia is like Serve for a named listener. Its clients receive the addresses that nodes advertise for that name.
func (k *Listener) ServeVia(l net.Listener, via server.Via) error {
	k.mu.Lock()
	if k.closed {
		k.mu.Unlock()
		return errors.Join(ErrClosed, l.Close())
	}
	k.sockets = append(k.sockets, l)
	k.mu.Unlock()
	for {
		nc, err := l.Accept()
		if err != nil {
			if k.isClosed() {
				return ErrClosed
			}
			if temporary(err) {
				time.Sleep(acceptPause) // probably out of file descriptors; clients wait in the backlog
				continue
			}
			return fmt.Errorf("accept: %w", err)
		}
		k.begin(nc, via)
	}
}

// nextConnNumber returns the number of a new connection. Later connections get higher numbers.
func (k *Listener) nextConnNumber() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.accepted++
	return k.accepted
}

// acceptPause is the delay before Accept is retried after a temporary error.
const acceptPause = 50 * time.Millisecond

// temporary reports whether Accept may succeed again after err.
func temporary(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && !errors.Is(err, net.ErrClosed)
}

func (k *Listener) isClosed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.closed
}

// begin starts serving a connection, or closes it if the listener is closed.
func (k *Listener) begin(nc net.Conn, via server.Via) {
	c := newConn(k, nc, via)
	c.number = k.nextConnNumber()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		c.abort()
		return
	}
	k.conns[c] = struct{}{}
	k.metrics.connections.Inc()
	k.wg.Go(func() {
		c.run()
		k.mu.Lock()
		delete(k.conns, c)
		k.mu.Unlock()
		k.metrics.connections.Dec()
	})
}

// Shutdown stops accepting connections and reading requests, responds to the requests in flight, and closes
// the connections. If ctx is done first, it aborts the connections and returns the context's error.
func (k *Listener) Shutdown(ctx context.Context) error {
	for _, c := range k.stop() {
		c.drain()
	}
	done := make(chan struct{})
	go func() {
		k.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	k.abortAll()
	<-done
	return context.Cause(ctx)
}

// Close aborts all connections and waits for their goroutines to exit.
func (k *Listener) Close() error {
	k.stop()
	k.abortAll()
	k.wg.Wait()
	return nil
}

// stop closes the listening sockets and returns the open connections.
func (k *Listener) stop() []*conn {
	k.unwatch() // must not run under mu, because securityChanged locks mu
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closed = true
	for _, l := range k.sockets {
		_ = l.Close()
	}
	return slices.Collect(maps.Keys(k.conns))
}

func (k *Listener) abortAll() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for c := range k.conns {
		c.abort()
	}
}

// securityChanged makes recheckClients run in the background. It does not wait for the result.
func (k *Listener) securityChanged() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.securityStale = true
	if !k.rechecking && !k.closed {
		k.rechecking = true
		k.wg.Go(k.recheckClients)
	}
}

// recheckClients aborts the connections whose credentials were revoked. It wakes the waiting
// requests of all other connections, so that they are authorized again.
func (k *Listener) recheckClients() {
	for {
		k.mu.Lock()
		if !k.securityStale {
			k.rechecking = false
			k.mu.Unlock()
			return
		}
		k.securityStale = false
		list := slices.Collect(maps.Keys(k.conns))
		k.mu.Unlock()
		for _, c := range list {
			if _, err := c.client.current(); errors.Is(err, errRevoked) {
				k.metrics.closed.WithLabelValues("revoked").Inc()
				c.abort()
				continue
			}
			select {
			case c.client.changed <- struct{}{}:
			default: // a signal is already pending
			}
		}
	}
}
