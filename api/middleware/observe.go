package middleware

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/telemetry"
)

// Metrics are the HTTP adapter's own.
type Metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	received *prometheus.CounterVec
	sent     *prometheus.CounterVec
	panics   prometheus.Counter
}

// newMetrics makes and registers the metrics of chain's requests.
func newMetrics(r prometheus.Registerer, buckets []float64, c *Chain) *Metrics {
	byRoute := []string{"method", "route"}
	m := &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_http_requests_total", Help: "HTTP requests completed, by method, route and status.",
		}, []string{"method", "route", "status"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "chronik_http_request_seconds", Help: "Time from a request's headers to the end of its response.",
			Buckets: buckets,
		}, byRoute),
		received: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_http_received_bytes_total", Help: "Bytes of request bodies, as sent.",
		}, byRoute),
		sent: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_http_sent_bytes_total", Help: "Bytes of response bodies before compression.",
		}, byRoute),
		panics: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_http_panics_total", Help: "Handlers that panicked. Each is a bug.",
		}),
	}
	r.MustRegister(m.requests, m.seconds, m.received, m.sent, m.panics,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_http_requests_in_flight", Help: "HTTP requests in flight.",
		}, func() float64 { return float64(c.inFlight.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_http_body_bytes_in_flight", Help: "Bytes of request bodies in flight.",
		}, func() float64 { return float64(c.admission.used.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_http_response_bytes_in_flight", Help: "Memory that responses hold for their clients.",
		}, func() float64 { return float64(c.responses.Stats().Used) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chronik_http_response_memory_rejections_total", Help: "Reads that timed out waiting for response memory.",
		}, func() float64 { return float64(c.responses.Stats().Rejected) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chronik_http_response_memory_aborts_total", Help: "Responses to paused clients that were aborted to free memory.",
		}, func() float64 { return float64(c.responses.Stats().Aborted) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chronik_http_admission_refusals_total", Help: "Requests rejected because of --max-in-flight-bytes.",
		}, func() float64 { return float64(c.admission.refused.Load()) }))
	return m
}

// commonStatus are the statuses whose counters a route resolves once.
var commonStatus = [...]int{200, 201, 202, 204, 207, 304}

// routeMetrics are one route's handles, resolved when the route is made.
type routeMetrics struct {
	vec            *prometheus.CounterVec
	method, route  string
	common         [len(commonStatus)]prometheus.Counter
	seconds        prometheus.Observer
	received, sent prometheus.Counter
}

func (m *Metrics) route(method, route string) *routeMetrics {
	rm := &routeMetrics{
		vec: m.requests, method: method, route: route,
		seconds:  m.seconds.WithLabelValues(method, route),
		received: m.received.WithLabelValues(method, route),
		sent:     m.sent.WithLabelValues(method, route),
	}
	for i, status := range commonStatus {
		rm.common[i] = m.requests.WithLabelValues(method, route, strconv.Itoa(status))
	}
	return rm
}

// observe counts one request; its trace, if it is sampled, is the exemplar of
// its time.
func (rm *routeMetrics) observe(resp *Response, status int, took time.Duration, received int64) {
	rm.status(status).Inc()
	var sc trace.SpanContext
	if resp.span != nil {
		sc = resp.span.SpanContext()
	}
	telemetry.Observe(rm.seconds, took.Seconds(), sc)
	sent := resp.written
	if received > 0 {
		rm.received.Add(float64(received))
	}
	if sent > 0 {
		rm.sent.Add(float64(sent))
	}
}

func (rm *routeMetrics) status(status int) prometheus.Counter {
	for i := range commonStatus {
		if commonStatus[i] == status {
			return rm.common[i]
		}
	}
	return rm.vec.WithLabelValues(rm.method, rm.route, strconv.Itoa(status))
}

// trace begins the request's span, or, while tracing is off, keeps the context
// that the client sent so that records and problems can carry it. A request
// without either costs two looks into the header; one that is not sampled and
// brought no context costs the sampler's decision beside, and goes on as if
// tracing were off: nobody could look up its trace.
func (rt *Route) trace(resp *Response, r *http.Request) *http.Request {
	if baggage := r.Header["Baggage"]; baggage != nil {
		r = r.WithContext(telemetry.WithBaggage(r.Context(), strings.Join(baggage, ",")))
	}
	ctx := r.Context()
	parent := len(r.Header["Traceparent"]) == 1 // of several, none is to be believed
	if parent {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.HeaderCarrier(r.Header))
	}
	if tracer := rt.chain.cfg.Tracer; tracer != nil && (parent || rt.chain.cfg.TracePolling || !rt.isPolling(r)) {
		traced, span := tracer.Start(ctx, rt.name, serverSpan...)
		if span.IsRecording() {
			ctx, resp.span = traced, span
		} else if !parent {
			return r
		} // else the record and the leader get the context as the client sent it
	} else if !parent {
		return r
	}
	sc := trace.SpanContextFromContext(ctx)
	if !sc.IsValid() {
		return r
	}
	resp.traceID = sc.TraceID().String()
	resp.Header().Set("Server-Timing", `traceparent;desc="00-`+resp.traceID+"-"+
		sc.SpanID().String()+"-"+sc.TraceFlags().String()+`"`)
	return r.WithContext(ctx)
}

// isPolling reports whether a request is one that the console or a client library repeats in the background. Their traces would hide all others.
func (rt *Route) isPolling(r *http.Request) bool {
	switch r.Header.Get("X-Requested-With") {
	case "console":
		return r.Method == http.MethodGet || rt.spec.Pattern == "/v1/acls/check"
	case "chronik-client":
		return slices.Contains([]string{"/v1/queues/{queue}/receive", "/v1/queues/{queue}/ack", "/v1/groups/{group}/poll"}, rt.spec.Pattern)
	}
	return false
}

// serverSpan is made once; it is never written.
var serverSpan = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer)}

// describe gives a span what is known of its request, at once when it ends: the
// SDK makes room for attributes each time that some are added.
func describe(span trace.Span, rt *Route, r *http.Request, status int) {
	span.SetAttributes(
		telemetry.AttrStatus.Int(status),
		telemetry.AttrMethod.String(r.Method),
		telemetry.AttrRoute.String(rt.spec.Pattern),
		telemetry.AttrPath.String(r.URL.Path),
		telemetry.AttrScheme.String(scheme(r)),
		telemetry.AttrServerAddress.String(host(r.Host)),
		telemetry.AttrClientAddress.String(host(r.RemoteAddr)),
	)
	if group, ok := parameter(rt.spec.Pattern, r.URL, "{group}"); ok {
		span.SetAttributes(telemetry.AttrGroup.String(group))
	}
}

// parameter is the segment of a path that stands for a name of its pattern.
func parameter(pattern string, u *url.URL, name string) (value string, ok bool) {
	before, _, ok := strings.Cut(pattern, name)
	if !ok {
		return "", false
	}
	at := strings.Count(before, "/")
	segments := strings.SplitN(u.EscapedPath(), "/", at+2)
	if at >= len(segments) {
		return "", false
	}
	value, err := url.PathUnescape(segments[at])
	return value, err == nil
}

// host is an address without its port, as the conventions want both addresses.
func host(address string) string {
	if h, _, err := net.SplitHostPort(address); err == nil {
		return h
	}
	return address
}

func scheme(r *http.Request) string {
	if r.TLS != nil {
		return "https"
	}
	return "http"
}

// endSpan tells the span how the request went.
func endSpan(resp *Response, r *http.Request, status int) {
	if resp.span.IsRecording() {
		describe(resp.span, resp.route, r, status)
		switch {
		case resp.err == nil:
		case status == statusLeft:
			telemetry.Failed(resp.span, context.Canceled)
		case status < http.StatusInternalServerError: // trace viewers show a span with an exception as failed
			resp.span.AddEvent("rejected", trace.WithAttributes(attribute.String("chronik.reason", resp.err.Error())))
		default:
			resp.span.RecordError(resp.err)
		}
		if status >= http.StatusInternalServerError {
			resp.span.SetAttributes(telemetry.AttrErrorType.String(strconv.Itoa(status)))
			resp.span.SetStatus(codes.Error, "")
		}
	}
	resp.span.End()
}

// linesPerSecond is how many failed requests are logged each second: a node
// that fails at everything must not fill the disk with saying so. Metrics
// count them all.
const linesPerSecond = 20

// lineLimit bounds a kind of log line. The zero value is ready.
type lineLimit struct {
	mu      sync.Mutex
	second  int64
	lines   int
	dropped int
}

// allow tells whether a line may be written now, and how many were not since
// the last one that was.
func (l *lineLimit) allow(now time.Time) (ok bool, dropped int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := now.Unix(); s != l.second {
		l.second, l.lines = s, 0
	}
	if l.lines == linesPerSecond {
		l.dropped++
		return false, 0
	}
	l.lines++
	dropped, l.dropped = l.dropped, 0
	return true, dropped
}

// statusLeft is what metrics and spans say of a request whose client left before
// the answer, as many servers count it: that nobody takes the answer is no error
// of the node.
const statusLeft = 499

func (c *Chain) observe(resp *Response, r *http.Request) {
	status := cmp.Or(resp.status, http.StatusOK) // the server writes it after the handler
	if status >= http.StatusInternalServerError && errors.Is(resp.err, context.Canceled) && r.Context().Err() != nil {
		status = statusLeft
	}
	metrics := c.unrouted
	if resp.route != nil {
		metrics = resp.route.metrics
	}
	received := resp.body.in
	if resp.body.src == nil {
		received = max(r.ContentLength, 0)
	}
	metrics.observe(resp, status, c.cfg.Now().Sub(resp.started), received)
	if resp.span != nil {
		endSpan(resp, r, status)
	}
	if status >= http.StatusInternalServerError && resp.err != nil && !errors.Is(resp.err, ErrPanic) {
		c.logFailure(resp, r, status)
	}
}

// logFailure logs a request that failed for a reason that is not the client's.
func (c *Chain) logFailure(resp *Response, r *http.Request, status int) {
	ok, dropped := c.failures.allow(c.cfg.Now())
	if !ok {
		return
	}
	level := slog.LevelWarn
	if status == http.StatusInternalServerError {
		level = slog.LevelError
	}
	attrs := []any{
		"method", r.Method, "path", r.URL.Path, "status", status, "error", resp.err, "trace_id", TraceID(resp, r),
	}
	if dropped > 0 {
		attrs = append(attrs, "not_logged", dropped)
	}
	c.cfg.Logger.Log(r.Context(), level, "request failed", attrs...)
}
