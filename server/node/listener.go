package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/firstbyte"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/storage/plog"
)

// Bounds of the HTTP server. A body's time is the API's to bound, route by
// route, and a live stream extends its answer's with every piece it writes.
const (
	headerTimeout  = 10 * time.Second
	unreadTimeout  = time.Minute // of a body that no route takes: net/http waits for it, to skip it
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 64 << 10
	maxStreams     = 1000 // HTTP/2 requests at once on one connection
	pingTimeout    = 15 * time.Second
	pingAfter      = 30 * time.Second
)

// webServer serves HTTP on one or more addresses: HTTP/1.1 and HTTP/2, which
// plaintext clients choose by prior knowledge, on the same port.
type webServer struct {
	entrances []*entrance
	registry  *entrance // the one that serves only the schema registry; nil: none
	server    *http.Server
	lanes     []*http1.Listener          // before the server, for the requests that come most
	staging   sync.Locker                // of http1.Options
	store     atomic.Pointer[plog.Store] // set once the node is ready
	log       *slog.Logger
	plain     func(netip.Addr) bool // who may use plaintext; nil: all
	starting  *api.Starting         // answers until the node is ready
	local     *localAPI             // exports the node's data until then; nil: it does not
	leaving   atomic.Bool           // clients are to connect elsewhere
	checked   atomic.Int64          // when a proxy last sent proxyCheck, in Unix nanoseconds
	done      chan error            // Serve's end, for each entrance; nil before serve
}

// listen takes the address that a flag gives.
func listen(flag, addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("--%s: another process, possibly another node, is listening on %s; choose a different address: %w",
			flag, addr, err)
	}
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	return l, nil
}

// bindWeb takes one address.
func bindWeb(name, addr string, conns *connCounter, s *secured, log *slog.Logger) (*webServer, error) {
	return bindWebs(name, []config.Listener{{Listen: addr}}, conns, s, log)
}

// webFront returns a function that puts the connection limit and TLS before a socket.
func webFront(conns *connCounter, s *secured, log *slog.Logger) func(net.Listener) net.Listener {
	return func(l net.Listener) net.Listener {
		// net/http looks for TLS on the outside.
		return s.front(conns.limit(l), firstbyte.Options{Protocols: []string{"h2", "http/1.1"}, Places: cap(conns.slots), Logger: log})
	}
}

// bindWebs takes the addresses of a flag.
func bindWebs(name string, list []config.Listener, conns *connCounter, s *secured, log *slog.Logger) (*webServer, error) {
	log = log.With("listener", name)
	entrances, err := enter(name, list, webFront(conns, s, log))
	if err != nil {
		return nil, err
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	w := &webServer{
		entrances: entrances, log: log, staging: new(sync.Mutex),
		server: &http.Server{
			ReadHeaderTimeout: headerTimeout, WriteTimeout: middleware.AnswerTimeout, IdleTimeout: idleTimeout,
			ReadTimeout: unreadTimeout, MaxHeaderBytes: maxHeaderBytes, Protocols: protocols,
			HTTP2: &http.HTTP2Config{
				MaxConcurrentStreams: maxStreams, SendPingTimeout: pingAfter, PingTimeout: pingTimeout,
			},
			ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		},
	}
	if s != nil {
		protocols.SetHTTP2(true)
		w.server.ConnContext = withConn
	}
	return w, nil
}

func (w *webServer) overlapsCycles() bool {
	store := w.store.Load()
	return store != nil && store.OverlapsCycles()
}

// serve begins to answer: reason tells why the node is not ready yet.
func (w *webServer) serve(reason func() error) {
	w.starting = api.NewStarting(reason)
	handler, connContext := http.HandlerFunc(w.answer), w.server.ConnContext
	w.server.Handler, w.server.BaseContext = handler, w.baseContext
	http1.Configure(w.server, func(out http.ResponseWriter, r *http.Request, why error) { api.RefuseFraming(out, w.mount(r), why) })
	w.done = make(chan error, len(w.entrances))
	for _, e := range w.entrances {
		lane := http1.New(e.front, http1.Options{
			Handler: handler, Mine: takesFastPath, Waits: api.WorksOnQueue, Context: w.baseContext(e.front),
			ConnContext: connContext, Staging: w.staging, Overlaps: w.overlapsCycles, Logger: w.log,
			FirstTimeout: headerTimeout, IdleTimeout: idleTimeout, AnswerTimeout: middleware.AnswerTimeout,
		})
		e.front, w.lanes = lane, append(w.lanes, lane)
	}
	for _, e := range w.entrances { // only now, because baseContext reads all fronts
		go func() {
			err := w.server.Serve(e.front)
			if errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) { // whichever is closed first
				err = nil
			}
			w.done <- err
		}()
	}
}

func takesFastPath(r *http.Request) bool {
	return api.SingleRecord(r) || api.ReadsKeyPage(r) || api.WorksOnQueue(r) || api.AppendsToStream(r)
}

// answer has the connection closed behind the answer once the node leaves: a
// request on one that is closed while it is idle might get lost.
func (w *webServer) answer(out http.ResponseWriter, r *http.Request) {
	if w.leaving.Load() || r.TLS != nil && ends(r) {
		out.Header().Set("Connection", "close")
	}
	if r.URL.RawQuery == proxyCheck {
		w.checked.Store(time.Now().UnixNano())
	}
	if r = w.mount(r); turnAway(out, r, w.plain) {
		return
	}
	w.starting.ServeHTTP(out, r)
}

// ended waits for the end of serve.
func (w *webServer) ended() (err error) {
	for range w.entrances {
		err = errors.Join(err, <-w.done)
	}
	return err
}

// addr is the first address that was bound.
func (w *webServer) addr() string { return w.entrances[0].Addr().String() }

// shutdown stops accepting and waits for requests until ctx ends, then cuts
// what is left.
func (w *webServer) shutdown(ctx context.Context) error {
	var all errgroup.Group
	for _, lane := range w.lanes {
		all.Go(func() error { return lane.Shutdown(ctx) })
	}
	err := w.server.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, w.server.Close())
	}
	return errors.Join(err, all.Wait(), w.ended())
}

// close cuts every connection.
func (w *webServer) close() error {
	if w.done == nil {
		return leave(w.entrances)
	}
	err := w.server.Close()
	for _, lane := range w.lanes {
		err = errors.Join(err, lane.Cut())
	}
	return errors.Join(err, w.ended())
}

// connCounter bounds and counts connections over all listeners.
type connCounter struct {
	slots chan struct{}
	open  atomic.Int64
	total prometheus.Counter
	held  prometheus.Counter
}

// maxOpsConns bounds the connections of the ops listener, which must stay
// reachable when the API's are used up.
const maxOpsConns = 256

// newOpsConnCounter counts for nobody.
func newOpsConnCounter() *connCounter { return newConnCounter(maxOpsConns, prometheus.NewRegistry()) }

// newConnCounter bounds connections to limit and registers what it counts.
func newConnCounter(limit int, r prometheus.Registerer) *connCounter {
	c := &connCounter{
		slots: make(chan struct{}, limit),
		total: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_connections_total", Help: "Client connections accepted.",
		}),
		held: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_connections_limited_total",
			Help: "Times that the node paused accepting connections because of --max-connections.",
		}),
	}
	r.MustRegister(c.total, c.held, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_connections", Help: "Open client connections.",
	}, func() float64 { return float64(c.open.Load()) }))
	return c
}

// limit wraps a listener so that Accept waits for a free slot.
func (c *connCounter) limit(l net.Listener) net.Listener {
	return &limitedListener{Listener: l, counter: c, closed: make(chan struct{})}
}

type limitedListener struct {
	net.Listener
	counter *connCounter
	once    sync.Once
	closed  chan struct{}
}

func (l *limitedListener) Accept() (net.Conn, error) {
	select {
	case l.counter.slots <- struct{}{}:
	default:
		l.counter.held.Inc()
		select {
		case l.counter.slots <- struct{}{}:
		case <-l.closed:
			return nil, net.ErrClosed
		}
	}
	conn, err := l.Listener.Accept()
	if err != nil {
		<-l.counter.slots
		return nil, err
	}
	l.counter.total.Inc()
	l.counter.open.Add(1)
	return &countedConn{Conn: conn, counter: l.counter}, nil
}

func (l *limitedListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// countedConn gives its slot back when it is closed.
type countedConn struct {
	net.Conn
	counter *connCounter
	mu      sync.Mutex // anybody may close it while Conn is exchanged
	closed  bool
}

// Held is the connection inside.
func (c *countedConn) Held() net.Conn { return c.Conn }

// Hold exchanges it.
func (c *countedConn) Hold(inner net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Conn = inner; c.closed {
		_ = inner.Close()
	}
}

// WriteParts writes as the connection inside does, all parts in one system
// call: a net.Buffers does not see that it may.
func (c *countedConn) WriteParts(parts *net.Buffers) (int64, error) { return parts.WriteTo(c.Conn) }

// CloseWrite tells the client that nothing more comes; what it sends can still
// be read.
func (c *countedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

func (c *countedConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.closed = true
		c.counter.open.Add(-1)
		<-c.counter.slots
	}
	return c.Conn.Close()
}
