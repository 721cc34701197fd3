package middleware

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/api/internal/budget"
)

// Config makes a Chain. Logger, Now, Registry, Fail and the limits are
// required.
type Config struct {
	Logger   *slog.Logger
	Now      func() time.Time
	Registry prometheus.Registerer
	Buckets  []float64    // of the histogram of request times, seconds
	Tracer   trace.Tracer // nil: tracing is off
	// TracePolling also traces the polling of the console and the client libraries.
	TracePolling bool
	Draining     <-chan struct{}
	ReadOnly     func() bool // closes each connection after its response; optional
	// AllowedHosts are names that Host may hold beside addresses and
	// localhost; "*" allows all. AllowedOrigins are scheme://host[:port].
	AllowedHosts, AllowedOrigins []string
	MaxInFlightBytes             int64
	MaxRatio                     int64         // of decompressed to compressed bytes, beyond 1 MiB
	BodyTimeout                  time.Duration // that may pass without anything of a body
	// AnyHost tells that a request's Host header needs no judging: who has no
	// credentials does nothing here, and a page on a rebound name has none. Nil: never.
	AnyHost func(r *http.Request) bool
	// AnyOrigin reports whether pages of every origin may send a request, because it carries its own authorization
	// and uses no credentials of the browser. Nil: never.
	AnyOrigin func(r *http.Request) bool
	// Fail answers with the problem that describes err.
	Fail func(w http.ResponseWriter, r *http.Request, err error)
	// Audit is called by ReportError until it returns true for a request. It may be nil.
	Audit func(w http.ResponseWriter, r *http.Request, err error) (recorded bool)
}

// Chain is what all requests of the API share.
type Chain struct {
	cfg       Config
	hosts     hosts
	origins   *origins
	admission *Admission
	responses *budget.Budget
	metrics   *Metrics
	unrouted  *routeMetrics
	codecs    codecs
	pool      sync.Pool // of *Response
	inFlight  atomic.Int64
	failures  lineLimit
}

// NewChain makes a chain; an allowed origin that is none is an error.
func NewChain(cfg Config) (*Chain, error) {
	trusted, err := newOrigins(cfg.AllowedOrigins)
	if err != nil {
		return nil, err
	}
	c := &Chain{
		cfg: cfg, hosts: newHosts(cfg.AllowedHosts), origins: trusted, admission: newAdmission(cfg.MaxInFlightBytes, cfg.Now),
		responses: budget.New(max(responseFactor*cfg.MaxInFlightBytes, minResponseBytes)),
	}
	c.metrics = newMetrics(cfg.Registry, cfg.Buckets, c)
	c.unrouted = c.metrics.route("any", "none")
	return c, nil
}

// Wrap is the outer half, around the router. Paths for which open returns true
// are served under any Host: health and metrics.
func (c *Chain) Wrap(next http.Handler, open func(path string) bool) http.Handler {
	return &outer{chain: c, next: next, open: open}
}

type outer struct {
	chain *Chain
	next  http.Handler
	open  func(path string) bool
}

// ServeHTTP implements http.Handler.
func (o *outer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := o.chain
	resp, ok := c.pool.Get().(*Response)
	if !ok {
		resp = new(Response)
	}
	resp.ResponseWriter, resp.chain, resp.started = w, c, c.cfg.Now()
	resp.request, resp.memory.Budget, resp.memory.Client = r, c.responses, (*responseClient)(resp)
	c.inFlight.Add(1)
	defer c.finish(resp, r)
	w.Header()["X-Content-Type-Options"] = nosniff
	select {
	case <-c.cfg.Draining:
		w.Header().Set("Connection", "close")
	default:
		if c.cfg.ReadOnly != nil && c.cfg.ReadOnly() {
			w.Header().Set("Connection", "close")
		}
	}
	answered, err := o.check(resp, r)
	if err != nil {
		c.cfg.Fail(resp, r, err)
	}
	if answered || err != nil {
		return
	}
	o.next.ServeHTTP(resp, r)
}

// nosniff is shared by all answers; Header.Set replaces it, never changes it.
var nosniff = []string{"nosniff"}

// check judges Host and origin, and answers what browsers ask before a request.
func (o *outer) check(w http.ResponseWriter, r *http.Request) (answered bool, err error) {
	if !o.chain.hosts.allows(r.Host) && !usesLocalName(r) && !o.open(r.URL.Path) &&
		(o.chain.cfg.AnyHost == nil || !o.chain.cfg.AnyHost(r)) {
		return false, fmt.Errorf("%w: %.80q; add the name to the node's --allowed-hosts", ErrHostNotAllowed, r.Host)
	}
	if o.chain.cfg.AnyOrigin != nil && o.chain.cfg.AnyOrigin(r) {
		return allowOrigin(w, r, "*"), nil
	}
	return o.chain.origins.judge(w, r)
}

// finish ends every request: it recovers, gives back what the request held,
// and tells the log, the metrics and the span.
func (c *Chain) finish(resp *Response, r *http.Request) {
	abort := c.recovered(resp, r, recover())
	if err := resp.endEncoding(abort); err != nil && resp.err == nil {
		resp.err = err
	}
	if resp.memory.Close() {
		abort, resp.err = true, budget.ErrAborted
	}
	// HTTP/2 resets a stream whose body is unread, and curl 7.88 then drops the redirect.
	if resp.duplex || r.ProtoMajor == 2 && resp.status == http.StatusTemporaryRedirect {
		resp.settle(r, 256<<10, time.Second) // as much as the server would read
	} else if r.ProtoMajor == 2 && resp.status >= 400 && r.ContentLength != 0 && strings.Contains(r.UserAgent(), "curl/") {
		resp.settle(r, 256<<20, 5*time.Second) // it drops errors too; other clients need not wait for theirs
	}
	if resp.body.src != nil {
		_ = resp.body.Close() // gives the decoder back, never fails
	}
	if resp.held > 0 {
		c.admission.release(resp.held)
	}
	c.inFlight.Add(-1)
	c.observe(resp, r)
	*resp = Response{}
	c.pool.Put(resp)
	if abort {
		panic(http.ErrAbortHandler)
	}
}

// recovered turns a panic into a 500, or, when an answer has begun, into a cut
// connection: the client must not take what it got for whole.
func (c *Chain) recovered(resp *Response, r *http.Request, p any) (abort bool) {
	if p == nil {
		return false
	}
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		return true
	}
	c.metrics.panics.Inc()
	err := fmt.Errorf("%w: %v", ErrPanic, p)
	c.cfg.Logger.ErrorContext(r.Context(), "handler panicked", "error", err, "method", r.Method,
		"path", r.URL.Path, "trace_id", TraceID(resp, r), "stack", string(debug.Stack()))
	if resp.status != 0 {
		resp.err = err
		return true
	}
	resp.accept = identity
	c.cfg.Fail(resp, r, err)
	return false
}

// hosts decides which Host headers the node answers to. A page that rebinds
// its own domain name to this node's address sends that name, which is why
// names must be known while addresses are safe: a page served from an address
// has that address as its origin.
type hosts struct {
	any      bool
	names    map[string]bool
	suffixes []string // ".example.com" for *.example.com
}

func newHosts(allowed []string) hosts {
	h := hosts{names: make(map[string]bool, len(allowed))}
	for _, name := range allowed {
		if name == "*" {
			h.any = true
		}
		name = strings.ToLower(strings.TrimSuffix(hostname(name), "."))
		if strings.HasPrefix(name, "*.") {
			h.suffixes = append(h.suffixes, name[1:])
		}
		h.names[name] = true
	}
	return h
}

// allows judges a Host header, with or without port.
func (h *hosts) allows(host string) bool {
	if h.any || host == "localhost" {
		return true
	}
	name := hostname(host)
	if name == "" {
		return host == "" // HTTP/1.0 without Host: no browser sends that
	}
	if name[0] == '[' {
		name = strings.TrimSuffix(name[1:], "]")
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	return name == "localhost" || strings.HasSuffix(name, ".localhost") || h.names[name] ||
		slices.ContainsFunc(h.suffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) })
}

// usesLocalName reports whether a request came over the network with a host name that has no dot, such as a Compose
// service name, which a node cannot know. No site on the internet can register and rebind such a name. A machine in the
// local network can claim the name, so it is not accepted over loopback, which that machine cannot reach otherwise.
func usesLocalName(r *http.Request) bool {
	name := hostname(r.Host)
	if name == "" || strings.ContainsAny(name, ".:[") {
		return false
	}
	client, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && !client.Addr().Unmap().IsLoopback()
}

// hostname strips the port.
func hostname(host string) string {
	colon := strings.LastIndexByte(host, ':')
	if colon < 0 || strings.IndexByte(host[colon:], ']') >= 0 || strings.Count(host, ":") > 1 && host[0] != '[' {
		return host // no port: a name, [v6] or a bare v6 address
	}
	return host[:colon]
}
