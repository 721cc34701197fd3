package kafka

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema"
)

// Options make a Listener. Broker and Logs are required.
type Options struct {
	Broker Broker
	Logs   Logs
	// Followers serves consumers that name a rack; nil: they read from leaders, too.
	Followers Followers
	// Groups coordinates consumer groups; nil: their APIs are not spoken.
	Groups Groups
	// Transactions coordinates them; nil: there are none.
	Transactions Transactions
	// Admissions lets TxnOffsetCommit report a fenced producer even if the group rejects
	// its member, too. If nil, the group's error is returned.
	Admissions Admissions
	// Schemas validates records. If nil, topics that require validation reject them.
	Schemas *schema.Registry
	// Queues serves share groups. If nil, their APIs are not supported.
	Queues   *Queues
	Logger   *slog.Logger          // nil: discards
	Registry prometheus.Registerer // nil: counts for nobody
	// Security tells who clients are and what they may do; nil: everybody may do
	// everything.
	Security Security
	// Tracer makes the spans of Produce and Fetch; nil: none are made.
	Tracer trace.Tracer
	Limits Limits
	// Settings are the node's own settings as DescribeConfigs of a broker
	// shows them, under Kafka's names.
	Settings []Setting
}

// Setting is one setting of a node under the name that Kafka has for it.
type Setting struct {
	// An empty Value of type STRING is shown as null.
	Name, Value string
	Type        kmsg.ConfigType
	// Set tells that the operator chose the value.
	Set bool
}

// Limits bound what clients can make the node hold. Zero fields take the
// default.
type Limits struct {
	// FrameBytes bounds a produce request; default 100 MiB, Kafka's own.
	FrameBytes int
	// RequestBytes bounds every other request. Default 4 MiB.
	RequestBytes int
	// InFlightBytes bounds the requests of all connections that were read and
	// not answered, once more what they were decoded into, and once more the
	// answers that wait for their clients. Default 256 MiB.
	InFlightBytes int64
	// ConnBytes is InFlightBytes of one connection; a single larger request
	// passes alone. Default 32 MiB.
	ConnBytes int64
	// ConnRequests is how many requests of a connection are read ahead of the
	// answers. Default 32.
	ConnRequests int
	// FetchBytes bounds one answer to a fetch. The default is an eighth of
	// InFlightBytes, from 16 to 32 MiB: larger responses cost clients less per byte.
	FetchBytes int
	// Idle closes connections that send nothing. Default 10 minutes.
	Idle time.Duration
	// Rest is after how long without a request a busy connection gives back what it
	// needs only for one; others do so at once. Default 1 s.
	Rest time.Duration
	// Transfer is how long a frame may take once it began to come or go,
	// beside a second for each MiB. Default 30 s.
	Transfer time.Duration
	// FetchSessions is how many fetch sessions are kept. Default 1000.
	FetchSessions int
	// ShareSessions limits the share consumers that fetch from the node. Default 10,000.
	ShareSessions int
	// Login is how long a client may take until it has logged in, if it has to.
	// Default 30 s: after a restart all others come, too.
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

// ErrClosed is what Serve returns once Shutdown or Close was called.
var ErrClosed = errors.New("kafka listener is closed")

// Listener serves Kafka clients.
type Listener struct {
	broker       Broker
	logs         Logs
	followers    Followers // nil: only leaders serve fetches
	groups       Groups
	transactions Transactions // nil: there are none
	admissions   Admissions
	queues       *Queues // nil: there are no share groups
	schemas      *schema.Registry
	log          *slog.Logger
	limits       Limits
	settings     []Setting
	metrics      *metrics
	tracer       trace.Tracer // nil: tracing is off
	security     Security     // nil: there are no logins
	apis         []api        // by key
	room         room
	sessions     *sessions
	buffers      sync.Pool // of *output
	readers      sync.Pool // of *bufio.Reader

	shareSessions *shareSessions

	keys []kmsg.ApiVersionsResponseApiKey // of apis: every connection asks

	mu       sync.Mutex
	sockets  []net.Listener
	conns    map[*conn]struct{}
	accepted uint64
	closed   bool
	// stale tells that rights have changed since sweep looked at the connections.
	stale, sweeping bool
	unwatch         func()
	// relieved is when the dawdlers were last looked for.
	relieved time.Time
	wg       sync.WaitGroup // connections
}

// New makes a listener that listens to nothing yet.
func New(o Options) *Listener {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	lim := o.Limits.withDefaults()
	k := &Listener{
		broker: o.Broker, logs: o.Logs, groups: o.Groups, transactions: o.Transactions, log: o.Logger, limits: lim,
		tracer: o.Tracer, settings: o.Settings, apis: table(o.Groups != nil, o.Security != nil),
		security: o.Security, admissions: o.Admissions, followers: o.Followers, queues: o.Queues, schemas: o.Schemas,
		metrics: newMetrics(o.Registry), room: newRoom(lim.InFlightBytes),
		sessions: newSessions(lim.FetchSessions), conns: map[*conn]struct{}{},
	}
	k.keys = k.advertised()
	k.shareSessions = newShareSessions(lim.ShareSessions, k.releaseShared)
	k.buffers.New = func() any { return new(output) }
	k.readers.New = func() any { return bufio.NewReaderSize(nil, readBuffer) }
	k.unwatch = func() {}
	if k.security != nil {
		for _, reason := range [...]string{"login", "revoked"} {
			k.metrics.refused.WithLabelValues(reason)
		}
		k.unwatch = sync.OnceFunc(k.security.Watch(k.rightsChanged))
	}
	return k
}

// Serve accepts connections until Shutdown or Close, then returns ErrClosed.
// It takes the listener and closes it. It may be called for several.
func (k *Listener) Serve(l net.Listener) error { return k.ServeVia(l, server.Via{}) }

// ServeVia is Serve for a listener that has a name: its clients are told the
// addresses that nodes advertise for it.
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
				time.Sleep(acceptPause) // out of descriptors: the backlog waits
				continue
			}
			return fmt.Errorf("accept: %w", err)
		}
		k.begin(nc, via)
	}
}

// number counts the connections: a later one has a higher number.
func (k *Listener) number() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.accepted++
	return k.accepted
}

// acceptPause is how long no connection is accepted when the process has run
// out of file descriptors.
const acceptPause = 50 * time.Millisecond

// temporary tells whether accepting may work again later.
func temporary(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && !errors.Is(err, net.ErrClosed)
}

func (k *Listener) isClosed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.closed
}

// begin starts a connection, unless the listener is closed.
func (k *Listener) begin(nc net.Conn, via server.Via) {
	c := newConn(k, nc, via)
	c.number = k.number()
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

// Shutdown stops accepting and reading, answers what was read, and closes.
// When ctx ends first the connections are cut; the error is then ctx's.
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
	k.cut()
	<-done
	return context.Cause(ctx)
}

// Close cuts every connection and waits for their goroutines.
func (k *Listener) Close() error {
	k.stop()
	k.cut()
	k.wg.Wait()
	return nil
}

// stop closes the sockets and returns the connections.
func (k *Listener) stop() (list []*conn) {
	k.unwatch() // not with mu held, which rightsChanged waits for
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closed = true
	for _, l := range k.sockets {
		_ = l.Close()
	}
	for c := range k.conns {
		list = append(list, c)
	}
	return list
}

func (k *Listener) cut() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for c := range k.conns {
		c.abort()
	}
}

// rightsChanged has the clients of all connections judged anew. It does not wait
// for that.
func (k *Listener) rightsChanged() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.stale = true
	if !k.sweeping && !k.closed {
		k.sweeping = true
		k.wg.Go(k.sweep)
	}
}

// sweep cuts the clients that are nobody any more, and wakes the requests of the
// others.
func (k *Listener) sweep() {
	for {
		k.mu.Lock()
		if !k.stale {
			k.sweeping = false
			k.mu.Unlock()
			return
		}
		k.stale = false
		list := make([]*conn, 0, len(k.conns))
		for c := range k.conns {
			list = append(list, c)
		}
		k.mu.Unlock()
		for _, c := range list {
			if _, err := c.client.current(); errors.Is(err, errRevoked) {
				k.metrics.refused.WithLabelValues("revoked").Inc()
				c.abort()
				continue
			}
			select {
			case c.client.changed <- struct{}{}:
			default: // it has not noticed the last one yet
			}
		}
	}
}
