package api

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/registry"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/signedurl"
	"github.com/chroniklog/chronik/api/internal/suggest"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/telemetry"
)

// register puts a route behind the inner half of the middleware chain, which gives it its
// limits, span and metrics, and returns the result.
func (s *Server) register(mux *chi.Mux, chain *middleware.Chain, rt route) http.Handler {
	method, pattern := rt.split()
	spec := middleware.Spec{
		Method: method, Pattern: pattern, Untraced: opsPath(pattern), Allow: s.authz.Guard(rt.access), IsStream: rt.input.isStream,
		WaitsForRoom: rt.input.waitsForRoom,
	}
	reads := method == http.MethodGet || method == http.MethodHead
	if !reads {
		spec.MaxBody = cmp.Or(rt.input.maxBody, s.limits.MaxControlBytes)
	}
	h := http.Handler(rt.handler)
	if !reads && !rt.input.appends {
		h = trackWrites(h)
	}
	h = s.withRetries(rt.input.retry, h)
	if !reads && rt.input.retry != harmless && rt.input.retry != reissued {
		h = s.unlessReplaced(h)
	}
	if !reads && rt.input.retry != harmless {
		h = checkSafeguards(method, rt.input, h)
	}
	if rt.input.checked {
		h = s.checkInput(rt.input, h)
	}
	if !opsPath(pattern) && !rt.access.Public {
		h = s.withAsOf(h)
	}
	signed := spec
	signed.Allow = s.authz.SignedGuard(rt.access)
	h = &signedOr{signed: chain.Route(signed, signedurl.WithSuccessStatus(h)), plain: chain.Route(spec, h)}
	mux.Method(method, pattern, h)
	if method == http.MethodGet {
		mux.Method(http.MethodHead, pattern, h) // net/http omits the body
	}
	return h
}

// trackWrites lets problem.Write see whether a failed request has started a write.
func trackWrites(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(server.TrackWrites(r.Context())))
	})
}

// These are the routes that shortcut serves.
const (
	producePattern = "/v1/topics/{topic}/records"
	recordPattern  = "/v1/topics/{topic}/partitions/{partition}/records/{offset}"
	keyPattern     = "/v1/topics/{topic}/keys/{key}"
	receivePattern = "/v1/queues/{queue}/receive"
	ackPattern     = "/v1/queues/{queue}/ack"
	// The name of a stream may have slashes, so the router matches its pattern only to reject other methods.
	streamPattern = "/v1/topics/{topic}/streams/{name}"
)

// shortcut runs before the router. It routes the most frequent requests, which are for single records, for a topic's
// records or from workers, without the copy of the request that the router allocates. The schema registry has a router of its own.
type shortcut struct {
	router               http.Handler
	produce, record, key http.Handler
	page, receive, ack   http.Handler
	registry             http.Handler
	streams              map[string]http.Handler // by method
}

// ServeHTTP implements http.Handler.
func (s *shortcut) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, reads := readsRecord(r)
	_, _, isStream := request.StreamPath(r.URL.Path)
	switch reads = reads && r.URL.RawPath == ""; {
	case isStream && s.streams[r.Method] != nil:
		s.streams[r.Method].ServeHTTP(w, r)
	case WritesRecord(r):
		s.produce.ServeHTTP(w, r)
	case reads && path.Key != "":
		s.key.ServeHTTP(w, r)
	case reads:
		s.record.ServeHTTP(w, r)
	case readsTopic(r):
		s.page.ServeHTTP(w, r)
	case WorksOnQueue(r) && strings.HasSuffix(r.URL.Path, "/ack"):
		s.ack.ServeHTTP(w, r)
	case WorksOnQueue(r):
		s.receive.ServeHTTP(w, r)
	case registry.Owns(r.URL.Path):
		s.registry.ServeHTTP(w, r)
	default:
		s.router.ServeHTTP(w, r)
	}
}

// WritesRecord reports whether r writes a single record. This is the most frequent request, and its response is
// small and not streamed.
func WritesRecord(r *http.Request) bool {
	if r.Method != http.MethodPost || r.URL.RawPath != "" {
		return false
	}
	_, ok := request.ProducePath(r.URL.Path)
	return ok
}

// SingleRecord reports whether r writes or reads a single record, by offset or by key. No such response is a stream.
func SingleRecord(r *http.Request) bool {
	_, reads := readsRecord(r)
	return reads || WritesRecord(r)
}

// WorksOnQueue reports whether r receives or acknowledges records of a queue. It may wait, but its response is no stream.
func WorksOnQueue(r *http.Request) bool {
	_, _, ok := request.WorkerPath(r.URL.Path)
	return ok && r.Method == http.MethodPost && r.URL.RawPath == ""
}

func readsTopic(r *http.Request) bool {
	_, ok := request.ProducePath(r.URL.Path)
	return ok && r.Method == http.MethodGet && r.URL.RawPath == ""
}

func readsRecord(r *http.Request) (request.RecordPath, bool) {
	if r.Method != http.MethodGet {
		return request.RecordPath{}, false
	}
	return request.ParseRecordPath(cmp.Or(r.URL.RawPath, r.URL.Path))
}

// opsPath reports whether a path is that of health, metrics or the OpenAPI document.
func opsPath(path string) bool {
	switch path {
	case "/livez", "/readyz", "/metrics", "/openapi.json":
		return true
	}
	return false
}

// anyHost reports whether the Host check can be skipped. It guards against DNS rebinding, which is harmless if
// authentication is required, because a page on a rebound name has no credentials. The exception is a client
// certificate, which a browser presents to that name, too.
func (s *Server) anyHost(r *http.Request) bool {
	if !s.authz.LoginRequired() {
		return false
	}
	certified := r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && authz.Credentials(r) == ""
	browser := r.Header.Get("Sec-Fetch-Site") != "" || strings.HasPrefix(r.UserAgent(), "Mozilla/")
	return !certified || !browser || !strings.HasPrefix(r.URL.Path, "/v1/") && !registry.Owns(r.URL.Path)
}

func (s *Server) newChain(d Deps, draining <-chan struct{}) *middleware.Chain {
	chain, err := middleware.NewChain(middleware.Config{
		Logger: s.logger, Now: s.now, Registry: d.Registry, Buckets: telemetry.Buckets(), Tracer: s.tracer, TracePolling: d.TracePolling,
		Draining: draining, ReadOnly: d.ReadOnly, AllowedHosts: d.AllowedHosts, AllowedOrigins: d.AllowedOrigins,
		MaxInFlightBytes: s.limits.MaxInFlightBytes, MaxRatio: s.limits.MaxRatio,
		BodyTimeout: s.limits.BodyTimeout, Fail: writeError, AnyHost: s.anyHost, AnyOrigin: signedurl.Present, Audit: s.authz.RecordDenial,
	})
	if err != nil {
		// server/config has checked the origins: this is a programming error.
		panic("api: " + err.Error())
	}
	return chain
}

// router builds the whole handler.
func (s *Server) router(d Deps) http.Handler {
	chain := s.newChain(d, s.broker.Draining())
	d.Registry.MustRegister(s.reads.Scans.Collectors()...)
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
		case registry.LacksPrefix(r.URL.Path):
			registry.WriteError(w, r, problem.Errorf(problem.CodeNotFound, "Add %s to the URL of the schema registry.", registry.Prefix))
			return
		}
		problem.Write(w, r, suggest.NotFound(r.Method, r.URL.Path, patterns))
	})
	mux.MethodNotAllowed(func(w http.ResponseWriter, r *http.Request) { writeMethodProblem(mux, w, r) })
	front := &shortcut{router: mux, registry: s.registryRouter(chain), streams: map[string]http.Handler{}}
	routes := s.routes()
	if !d.SplitOps {
		routes = append(routes, s.opsRoutes()...)
	}
	for _, rt := range routes {
		method, pattern := rt.split()
		patterns = append(patterns, pattern)
		switch h := s.register(mux, chain, rt); rt.name {
		case "POST " + producePattern:
			front.produce = h
		case "GET " + recordPattern:
			front.record = h
		case "GET " + keyPattern:
			front.key = h
		case "GET " + producePattern:
			front.page = h
		case "POST " + receivePattern:
			front.receive = h
		case "POST " + ackPattern:
			front.ack = h
		case method + " " + streamPattern:
			front.streams[method] = h
		}
	}
	patterns = slices.Compact(slices.Sorted(slices.Values(patterns)))
	return chain.Wrap(front, opsPath)
}

// servePage serves a path of the console.
func servePage(pages http.Handler, w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		pages.ServeHTTP(w, r)
		return
	}
	e := problem.Errorf(problem.CodeMethodNotAllowed, "this path supports GET, HEAD, not %s", problem.Clip(r.Method))
	e.Allow = "GET, HEAD"
	problem.Write(w, r, e)
}

// NewOps returns the handler of the operations address, which serves health and metrics without authentication.
func NewOps(d Deps) http.Handler {
	d.Security = nil
	s := newServer(d)
	mux := chi.NewRouter()
	mux.NotFound(func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, r, problem.Errorf(problem.CodeNotFound,
			"this address serves only /livez, /readyz and /metrics; the API is on the node's --http address"))
	})
	mux.MethodNotAllowed(func(w http.ResponseWriter, r *http.Request) { writeMethodProblem(mux, w, r) })
	for _, rt := range s.opsRoutes() {
		method, pattern := rt.split()
		mux.Method(method, pattern, rt.handler)
	}
	return mux
}

// writeMethodProblem responds with 405 and the methods that the path supports.
func writeMethodProblem(mux *chi.Mux, w http.ResponseWriter, r *http.Request) {
	path := cmp.Or(r.URL.RawPath, r.URL.Path)
	var allow []string
	for _, method := range [...]string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"} {
		if mux.Match(chi.NewRouteContext(), method, path) {
			allow = append(allow, method)
		}
	}
	if len(allow) == 0 {
		problem.Write(w, r, problem.Errorf(problem.CodeNotFound, "no operation has the path %s", problem.Clip(r.URL.Path)))
		return
	}
	e := problem.Errorf(problem.CodeMethodNotAllowed, "this path supports %s, not %s", strings.Join(allow, ", "), problem.Clip(r.Method))
	e.Detail += suggest.Method(r.Method, mux.Find(chi.NewRouteContext(), allow[0], path), allow)
	e.Allow = strings.Join(allow, ", ")
	problem.Write(w, r, e)
}

// RefuseFraming rejects a request whose length is ambiguous.
func RefuseFraming(w http.ResponseWriter, r *http.Request, why error) {
	writeError(w, r, problem.Errorf(problem.CodeBadRequest, "the request's framing is ambiguous: %v", why))
}

// RefusePlaintext rejects a request without TLS on a listener that requires it.
func RefusePlaintext(w http.ResponseWriter, r *http.Request) {
	detail := "this node requires TLS: use https:// and trust the cluster's ca.crt, which is next to the secret file"
	if authz.Credentials(r) != "" {
		detail += ". The credentials in this request were sent unencrypted: change them"
	}
	writeError(w, r, problem.Errorf(problem.CodeTLSRequired, "%s", detail))
}

// ReadsKeyPage reports whether r asks for a JSON page of one key's records, without waiting for any. Like
// SingleRecord, it needs neither a flush nor the detection of a disconnect.
func ReadsKeyPage(r *http.Request) bool {
	if !readsTopic(r) {
		return false
	}
	hasKey := false
	for param := range strings.SplitSeq(r.URL.RawQuery, "&") {
		switch name, _, _ := strings.Cut(param, "="); name {
		case "key":
			hasKey = true
		case "cursor", "from", "timestamp", "tail", "until", "order", "limit", "max_bytes", "isolation", "value", "topic_id", "key_schema":
		default: // Any other name may ask for a stream, perhaps in escaped form.
			if param != "format=json" {
				return false
			}
		}
	}
	accept := strings.Join(r.Header["Accept"], ",")
	return hasKey && (accept == "" || accept == "*/*" || accept == "application/json")
}
