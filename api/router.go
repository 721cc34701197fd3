package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/suggest"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/telemetry"
)

// router is a chi router whose routes pass the inner half of the middleware
// chain. Registering through it, as the generated code does too, is what gives
// a route its limits, its span name and its metrics.
type router struct {
	chi.Router
	server   *Server
	chain    *middleware.Chain
	shortcut *shortcut
}

func (rt router) handle(method, pattern string, h http.Handler) {
	route := rt.chain.Route(rt.server.spec(method, pattern), rt.server.control(method, pattern, h))
	rt.Router.Method(method, pattern, route)
	if method == http.MethodGet { // unless it is registered itself, behind this; net/http leaves the body out
		rt.Router.Method(http.MethodHead, pattern, route)
	}
	if method == http.MethodPost && pattern == producePattern {
		rt.shortcut.produce = route
	}
}

func (rt router) Method(method, pattern string, h http.Handler) { rt.handle(method, pattern, h) }

func (rt router) MethodFunc(method, pattern string, h http.HandlerFunc) {
	rt.handle(method, pattern, h)
}

func (rt router) Get(pattern string, h http.HandlerFunc) { rt.handle(http.MethodGet, pattern, h) }

func (rt router) Head(pattern string, h http.HandlerFunc) { rt.handle(http.MethodHead, pattern, h) }

func (rt router) Post(pattern string, h http.HandlerFunc) { rt.handle(http.MethodPost, pattern, h) }

func (rt router) Put(pattern string, h http.HandlerFunc) { rt.handle(http.MethodPut, pattern, h) }

func (rt router) Patch(pattern string, h http.HandlerFunc) { rt.handle(http.MethodPatch, pattern, h) }

func (rt router) Delete(pattern string, h http.HandlerFunc) { rt.handle(http.MethodDelete, pattern, h) }

// Group hands the same kind of router to fn, so that no route escapes.
func (rt router) Group(fn func(chi.Router)) chi.Router {
	fn(rt)
	return rt
}

// producePattern is the route that shortcut knows.
const producePattern = "/v1/topics/{topic}/records"

// shortcut stands before the router: it routes single-record produce, which
// outnumbers everything else, without the router's copy of the request.
type shortcut struct {
	router  http.Handler
	produce http.Handler
}

// ServeHTTP implements http.Handler.
func (s *shortcut) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if WritesRecord(r) {
		s.produce.ServeHTTP(w, r)
		return
	}
	s.router.ServeHTTP(w, r)
}

// WritesRecord tells whether a request is the one that comes most: a single record to
// write. Its answer is small, and comes at once.
func WritesRecord(r *http.Request) bool {
	if r.Method != http.MethodPost || r.URL.RawPath != "" {
		return false
	}
	_, ok := request.ProducePath(r.URL.Path)
	return ok
}

// spec gives each route its limits.
func (s *Server) spec(method, pattern string) middleware.Spec {
	spec := middleware.Spec{Method: method, Pattern: pattern, Untraced: opsPath(pattern), Allow: s.guard(method, pattern)}
	switch method {
	case http.MethodPost, http.MethodPut, http.MethodPatch:
		spec.MaxBody = s.limits.MaxControlBytes
	default:
		return spec
	}
	switch {
	case strings.HasSuffix(pattern, "/records"), strings.HasSuffix(pattern, "/keys/{key}"):
		spec.MaxBody = s.limits.MaxRecordBytes
	case strings.HasSuffix(pattern, "/restore"):
		spec.MaxBody = maxRestoreBytes
	case strings.HasSuffix(pattern, "/batches"):
		spec.MaxBody, spec.StreamTypes = s.limits.MaxBatchBytes, streamTypes
	case pattern == "/v1/transactions":
		spec.MaxBody = s.limits.MaxBatchBytes
	}
	return spec
}

// opsPath tells the paths of health, metrics and the description.
func opsPath(path string) bool {
	switch path {
	case "/livez", "/readyz", "/metrics", "/openapi.json":
		return true
	}
	return false
}

// routes registers everything that openapi.yaml describes.
func (s *Server) routes(r chi.Router, d Deps) {
	gen.HandlerWithOptions(
		gen.NewStrictHandlerWithOptions(s, nil, gen.StrictHTTPServerOptions{
			RequestErrorHandlerFunc: problem.Write, ResponseErrorHandlerFunc: problem.Write,
		}),
		gen.ChiServerOptions{BaseRouter: r, ErrorHandlerFunc: bindingProblem})
	// Not generated: the released interfaces must not grow.
	r.Delete("/v1/logins/{user}", s.deleteLogins)
	r.Get("/v1/cluster/load/history", s.describeLoadHistory)
	s.dataRoutes(r)
	r.Get("/openapi.json", s.openapi)
	if !d.SplitOps {
		s.opsRoutes(r)
	}
}

// opsRoutes registers health and metrics.
func (s *Server) opsRoutes(r chi.Router) {
	r.Get("/livez", s.livez)
	r.Head("/livez", s.livez)
	r.Get("/readyz", s.readyz)
	r.Head("/readyz", s.readyz)
	metrics := s.metrics()
	r.Get("/metrics", metrics)
	r.Head("/metrics", metrics)
}

// anyHost tells whether it is no matter by which name a request came: nobody does
// anything without a login, which a page on a rebound name does not have. But a
// browser shows its user's certificate to that name, too.
func (s *Server) anyHost(r *http.Request) bool {
	if !s.loginRequired() {
		return false
	}
	certified := r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && authorization(r) == ""
	browser := r.Header.Get("Sec-Fetch-Site") != "" || strings.HasPrefix(r.UserAgent(), "Mozilla/")
	return !certified || !browser || !strings.HasPrefix(r.URL.Path, "/v1/")
}

// newChain builds the middleware.
func (s *Server) newChain(d Deps, draining <-chan struct{}) *middleware.Chain {
	chain, err := middleware.NewChain(middleware.Config{
		Logger: s.logger, Now: s.now, Registry: d.Registry, Buckets: telemetry.Buckets(), Tracer: s.tracer,
		Draining: draining, AllowedHosts: d.AllowedHosts, AllowedOrigins: d.AllowedOrigins,
		MaxInFlightBytes: s.limits.MaxInFlightBytes, MaxRatio: s.limits.MaxRatio,
		BodyTimeout: s.limits.BodyTimeout, Fail: problem.Write, AnyHost: s.anyHost, Audit: s.recordDenial,
	})
	if err != nil {
		// server/config has checked the origins: this is a mistake of the caller.
		panic("api: " + err.Error())
	}
	return chain
}

// router builds the whole handler.
func (s *Server) router(d Deps) (http.Handler, *chi.Mux) {
	chain := s.newChain(d, s.broker.Draining())
	d.Registry.MustRegister(s.scans.running, s.scans.bytes)
	mux := chi.NewRouter()
	var patterns []string
	mux.NotFound(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case d.Console != nil && d.Console.Has(r.URL.Path):
			servePage(d.Console, w, r)
			return
		case d.Console != nil && r.URL.Path == downloadPath:
			download(mux, w, r)
			return
		}
		problem.Write(w, r, suggest.NotFound(r.Method, r.URL.Path, patterns))
	})
	mux.MethodNotAllowed(func(w http.ResponseWriter, r *http.Request) { methodProblem(mux, w, r) })
	front := &shortcut{router: mux}
	s.routes(router{Router: mux, server: s, chain: chain, shortcut: front}, d)
	patterns = routePatterns(mux)
	return chain.Wrap(front, opsPath), mux
}

// servePage answers for a path of the console.
func servePage(pages http.Handler, w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		pages.ServeHTTP(w, r)
		return
	}
	e := problem.New(problem.CodeMethodNotAllowed, "this path supports GET, HEAD, not %s", problem.Clip(r.Method))
	e.Allow = "GET, HEAD"
	problem.Write(w, r, e)
}

// NewOps makes the handler of the operations address: health and metrics, for whoever
// reaches it.
func NewOps(d Deps) http.Handler {
	d.Security = nil
	s := newServer(d)
	mux := chi.NewRouter()
	mux.NotFound(func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, r, problem.New(problem.CodeNotFound,
			"this address serves only /livez, /readyz and /metrics; the API is on the node's --http address"))
	})
	mux.MethodNotAllowed(func(w http.ResponseWriter, r *http.Request) { methodProblem(mux, w, r) })
	s.opsRoutes(mux)
	return mux
}

// methodProblem answers 405 with the methods that the path does have.
func methodProblem(mux *chi.Mux, w http.ResponseWriter, r *http.Request) {
	path := r.URL.RawPath
	if path == "" {
		path = r.URL.Path
	}
	var allow []string
	for _, method := range [...]string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"} {
		if mux.Match(chi.NewRouteContext(), method, path) {
			allow = append(allow, method)
		}
	}
	if len(allow) == 0 {
		problem.Write(w, r, problem.New(problem.CodeNotFound, "no operation has the path %s", problem.Clip(r.URL.Path)))
		return
	}
	e := problem.New(problem.CodeMethodNotAllowed, "this path supports %s, not %s", strings.Join(allow, ", "), problem.Clip(r.Method))
	e.Detail += suggest.Method(r.Method, mux.Find(chi.NewRouteContext(), allow[0], path), allow)
	e.Allow = strings.Join(allow, ", ")
	problem.Write(w, r, e)
}

// dataRoutes registers the data plane: what writes and reads records. Its
// paths are described in openapi.yaml; a test compares the two.
func (s *Server) dataRoutes(r chi.Router) {
	const (
		topic     = "/v1/topics/{topic}"
		partition = topic + "/partitions/{partition}"
		records   = partition + "/records"
		record    = records + "/{offset}"
		key       = topic + "/keys/{key}"
	)
	r.Post(topic+"/records", s.postRecord)
	r.Get(topic+"/records", s.getTopicRecords)
	r.Post(topic+"/batches", s.postBatches)
	r.Get("/v1/records", s.getRecords)

	r.Post(records, s.postPartitionRecord)
	r.Get(records, s.getPartitionRecords)
	r.Delete(records, s.deleteRecords)
	r.Get(record, s.getRecord)
	r.Head(record, s.getRecord)
	r.Get(partition+"/offsets", s.getOffsets)
	r.Put(partition+"/fence", s.putFence)
	r.Get(partition+"/backup", s.getBackupPoint)
	r.Get(partition+"/copy", s.getCopy)
	r.Put(partition+"/restore", s.putRestore)
	r.Post(partition+"/restore", s.postRestore)
	r.Delete(partition+"/restore", s.deleteRestore)

	r.Post("/v1/groups/{group}/poll", s.postPoll)

	r.Post("/v1/transactions", s.postTransaction)
	r.Get("/v1/transactions", s.getTransactions)
	r.Get("/v1/transactions/{id}", s.getTransaction)
	r.Delete("/v1/transactions/{id}", s.deleteTransaction)

	r.Get(topic+"/keys", s.getKeys)
	r.Get(key, s.getKey)
	r.Head(key, s.getKey)
	r.Put(key, s.putKey)
	r.Delete(key, s.deleteKey)
}

// routePatterns lists the router's paths, sorted.
func routePatterns(mux *chi.Mux) []string {
	var patterns []string
	for _, route := range mux.Routes() {
		patterns = append(patterns, route.Pattern)
	}
	slices.Sort(patterns)
	return patterns
}
