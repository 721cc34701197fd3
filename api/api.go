// Package api is the HTTP adapter. It translates requests under /v1 into broker
// calls, and their results into the media types that openapi.yaml describes.
//
// The control plane (topics, partitions, cluster) is served by the strict server
// that api/gen generates from openapi.yaml; topics.go and cluster.go implement it.
// The data plane (records, batches, keys, fence, offsets) is not generated, for
// speed. It shares the router and the spec, and dataRoutes registers it. Every
// error goes through problem.Write, where one table (package internal/problem)
// gives it a status, code, retryability and outcome.
//
// A request passes through, in order: the response wrapper (metrics and panic
// recovery), the Host and Origin checks, routing, admission by size, the span,
// decompression and the handler. See package middleware.
package api

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
)

// Deps is what the API is built from. Broker, Groups, Logger, Registry and Gatherer
// are required; the zero value of each other field means its default.
type Deps struct {
	Broker Broker
	Groups Groups
	// Transactions are those of the cluster. Nil: there are none.
	Transactions Transactions
	Logger       *slog.Logger
	Registry     prometheus.Registerer
	Gatherer     prometheus.Gatherer // what /metrics shows
	// Tracer makes the spans. Nil: tracing is off, no span is ever made.
	Tracer trace.Tracer
	Now    func() time.Time
	Limits Limits
	// AllowedHosts are the host names (no port) that the Host header may
	// hold beside IP addresses and localhost; "*" allows every name.
	AllowedHosts []string
	// AllowedOrigins are the origins (scheme://host[:port]) of web pages that
	// may change things here, beside pages that this node serves itself.
	AllowedOrigins []string
	// Ready reports each readiness check; the node is ready when none fails.
	// Nil: always ready.
	Ready func() []Check
	// Version is shown by GET /v1/cluster.
	Version string
	// TraceURL is told to clients as the cluster's trace_url; empty: none.
	TraceURL string
	// Console serves the paths that it has, beside the API. Nil: none.
	Console Console
	// Security judges clients. Nil: everybody may do everything.
	Security Security
	// SplitOps leaves health and metrics to the handler that NewOps makes.
	SplitOps bool
	// LoadHistory returns recent samples of the nodes' counters, oldest first. Nil: the history is empty.
	LoadHistory func() []LoadSample
}

// Console serves pages.
type Console interface {
	http.Handler // of GET and HEAD
	Has(path string) bool
}

// Check is one condition of readiness. Err is nil while it holds.
type Check struct {
	Name string
	Err  error
}

// Server holds what the handlers share. It has no state of its own, but for
// what it remembers of header values, and the places of searches.
type Server struct {
	broker       Broker
	writer       write.Writer
	groups       Groups
	transactions Transactions
	logger       *slog.Logger
	now          func() time.Time
	limits       Limits
	tracer       trace.Tracer // nil: tracing is off
	ready        func() []Check
	loadHistory  func() []LoadSample
	version      string
	traceURL     *string // nil: none
	gather       prometheus.Gatherer
	specTag      string
	hints        hints
	reads        *read.Engine
	security     Security // nil: everybody may do everything
	authz        *authz.Authorizer
}

// errDraining is why a node that shuts down is not ready.
var errDraining = errors.New("the node is shutting down")

// New makes the handler of the HTTP address. It registers metrics, so each
// registry takes one. Deps that contradict themselves are a mistake of the
// caller and panic.
func New(d Deps) http.Handler {
	h, _ := newServer(d).router(d)
	return h
}

func newServer(d Deps) *Server {
	now := d.Now
	if now == nil {
		now = time.Now
	}
	limits := d.Limits.withDefaults()
	topicExists := func(name string) bool {
		_, err := d.Broker.Topic(name)
		return err == nil
	}
	return &Server{
		broker: d.Broker, groups: d.Groups, transactions: d.Transactions, logger: d.Logger, now: now, limits: limits, tracer: d.Tracer,
		writer: write.Writer{Broker: d.Broker, Timeout: limits.AppendTimeout, Now: now},
		reads: &read.Engine{
			Broker: d.Broker, Now: now, Tracer: d.Tracer, Scans: read.NewScanLimiter(limits.MaxScans, limits.ScanWait, limits.ScanTime),
		},
		ready: d.Ready, version: d.Version, traceURL: optional(d.TraceURL), gather: d.Gatherer, specTag: specTag(),
		security: d.Security, loadHistory: d.LoadHistory,
		authz: authz.New(d.Security, topicExists, now),
	}
}

// newResponse returns a buffered writer with this node's write timeout.
func (s *Server) newResponse(w http.ResponseWriter, f response.Format) *response.Writer {
	return response.NewWriter(w, f, writeTimeout*s.limits.Heartbeat, s.now)
}

// writeTimeout is how long a client may leave a write of an answer pending
// before its connection is cut, in heartbeats.
const writeTimeout = 2
