package registry

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/replay"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/schema"
)

// Prefix is the path of the registry on a node's HTTP address.
const Prefix = "/registry"

// The name of the only context, and its form as the prefix of a subject.
const (
	defaultContext       = "."
	defaultContextPrefix = ":.:"
)

// Owns reports whether a path is the registry's.
func Owns(path string) bool {
	rest, ok := strings.CutPrefix(strings.TrimLeft(path, "/"), Prefix[1:])
	return ok && (rest == "" || rest[0] == '/')
}

// LacksPrefix reports whether a path is one that serializers request if their URL lacks Prefix.
func LacksPrefix(path string) bool {
	return path == "/subjects" || strings.HasPrefix(path, "/subjects/") || strings.HasPrefix(path, "/schemas/ids/")
}

// Deps is what the routes are built from.
type Deps struct {
	// Schemas is nil for a node without a registry, which has no routes.
	Schemas   *schema.Registry
	Authz     *authz.Authorizer
	ClusterID func() string
	Version   string
	Replayer  *replay.Replayer // may be nil
	// GuardChange wraps the handlers that change the registry. It may be nil.
	GuardChange func(http.Handler) http.Handler
}

// Router serves the paths that the registry Owns.
type Router struct{ endpoints []endpoint }

type endpoint struct {
	method  string
	pattern []string
	handler http.Handler
}

// NewRouter returns a router, which must run inside chain.Wrap.
func NewRouter(d Deps, chain *middleware.Chain) *Router {
	router := &Router{}
	if d.Schemas == nil {
		return router
	}
	for _, rt := range routes() {
		method, pattern, _ := strings.Cut(rt.name, " ")
		spec := middleware.Spec{Method: method, Pattern: Prefix + pattern, MaxBody: rt.maxBody, Allow: d.Authz.Guard(authz.Access{})}
		segments := strings.Split(strings.Trim(spec.Pattern, "/"), "/")
		h := http.Handler(rt.bind(&d))
		creates := method == http.MethodPost && strings.HasPrefix(pattern, "/subjects/") && strings.HasSuffix(pattern, "/versions")
		changes := creates || method != http.MethodGet && method != http.MethodPost // any other POST is a query
		switch {
		case d.Replayer == nil:
		case creates:
			h = d.Replayer.WrapCreate(h)
		case changes:
			h = d.Replayer.Wrap(h, nil)
		}
		if changes && d.GuardChange != nil {
			h = d.GuardChange(h)
		}
		if changes {
			h, spec.MaxBody = checkSafeguards(h), cmp.Or(rt.maxBody, maxSettingsBody)
		}
		router.endpoints = append(router.endpoints, endpoint{method, segments, chain.Route(spec, h)})
	}
	return router
}

// checkSafeguards rejects a change with a condition or a dry run, because Confluent's API has neither.
func checkSafeguards(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := cmp.Or(request.RejectConditions(r.Header, nil), request.RejectSafeguardsInQuery(r.URL.RawQuery), request.RejectSafeguardsInBody(w, r))
		if err == nil {
			next.ServeHTTP(w, r)
			return
		}
		if e, ok := errors.AsType[*problem.Error](err); ok && r.Method == http.MethodPost && e.Members.Field+e.Members.Parameter != "" {
			e.Detail += ". To check a schema, send it to POST /compatibility/subjects/SUBJECT/versions."
		}
		WriteError(w, r, err)
	})
}

// ServeHTTP implements http.Handler.
func (router *Router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, err := splitPath(r.URL)
	if err != nil {
		WriteError(w, r, err)
		return
	}
	var allow []string
	for _, e := range router.endpoints {
		switch {
		case !slices.EqualFunc(e.pattern, path, func(want, have string) bool { return want == have || want[0] == '{' }):
		case e.method == r.Method || e.method == http.MethodGet && r.Method == http.MethodHead:
			e.serve(w, r, path)
			return
		case e.method == http.MethodGet:
			allow = append(allow, http.MethodGet, http.MethodHead)
		default:
			allow = append(allow, e.method)
		}
	}
	WriteError(w, r, unrouted(r, path, strings.Join(allow, ", ")))
}

func (e *endpoint) serve(w http.ResponseWriter, r *http.Request, path []string) {
	for i, segment := range e.pattern {
		if segment[0] == '{' {
			r.SetPathValue(strings.Trim(segment, "{}"), path[i])
		}
	}
	e.handler.ServeHTTP(w, r)
}

func unrouted(r *http.Request, path []string, allow string) error {
	if allow != "" {
		e := problem.Errorf(problem.CodeMethodNotAllowed, "This path supports %s, not %s.", allow, problem.Clip(r.Method))
		e.Allow = allow
		return e
	}
	e := problem.Errorf(problem.CodeNotFound, "The schema registry has no path %s.", problem.Quote("/"+strings.Join(path[1:], "/")))
	if slices.Contains(path, "subjects") {
		e.Detail += " Write a slash in a subject as %2F."
	}
	return e
}

// splitPath returns the unescaped segments of a path that the registry Owns. It drops the empty ones that
// result from joining URLs, and the default context.
func splitPath(u *url.URL) ([]string, error) {
	escaped := cmp.Or(u.RawPath, u.EscapedPath())              // EscapedPath loses %2F if another character is not escaped
	if strings.Contains(escaped+"/", "/subjects//versions/") { // this must not address a subject named "versions"
		return nil, schema.InvalidSubject.Errorf("The subject in the path is empty.")
	}
	path := strings.FieldsFunc(escaped, func(r rune) bool { return r == '/' })
	for i, segment := range path {
		path[i], _ = url.PathUnescape(segment) // net/http has rejected invalid escapes
	}
	if len(path) > 2 && path[1] == "contexts" {
		if path[2] != defaultContext && path[2] != defaultContextPrefix {
			return nil, schema.InvalidSubject.Errorf("Schema contexts are not supported. Remove /contexts/%s from the URL.", problem.Clip(path[2]))
		}
		path = slices.Delete(path, 1, 3)
	}
	if len(path) == 3 && (path[1] == "config" || path[1] == "mode") && path[2] == defaultContextPrefix {
		path = path[:2]
	}
	return path, nil
}
