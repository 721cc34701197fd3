package api

import (
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server/auth"
)

// livez reports that the process serves requests, and checks nothing else. Otherwise a node that waits for its
// peers, or whose disk is full or slow, would be killed.
func (s *Server) livez(w http.ResponseWriter, _ *http.Request) {
	writeText(w, "ok\n")
}

// readyz reports whether the node can serve. ?verbose lists the checks, and ?exclude skips one, as in Kubernetes.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	verbose := query.Has("verbose")
	if verbose && s.security != nil {
		if err := s.authz.Admit(w, r, new(authz.OnCluster(auth.Describe))); err != nil {
			problem.Write(w, r, err)
			return
		}
	}
	var list strings.Builder
	var failed []string
	for _, c := range s.checks() {
		if slices.Contains(query["exclude"], c.Name) {
			list.WriteString("[+]" + c.Name + " excluded\n")
			continue
		}
		if c.Err == nil {
			list.WriteString("[+]" + c.Name + " ok\n")
			continue
		}
		failed = append(failed, c.Name)
		list.WriteString("[-]" + c.Name + ": " + c.Err.Error() + "\n")
	}
	switch {
	case len(failed) > 0 && !verbose && s.authz.LoginRequired():
		// Do not describe disks and peers to anonymous clients.
		problem.Write(w, r, problem.Errorf(problem.CodeNotReady, "%s; add ?verbose for the reasons (requires Describe on the cluster)",
			strings.Join(failed, ", ")))
	case len(failed) > 0:
		problem.Write(w, r, problem.Errorf(problem.CodeNotReady, "%s", strings.TrimSuffix(list.String(), "\n")))
	case verbose:
		writeText(w, list.String()+"ok\n")
	default:
		writeText(w, "ok\n")
	}
}

// checks returns the node's readiness checks, and one that fails while it is draining.
func (s *Server) checks() []Check {
	var list []Check
	if s.ready != nil {
		list = s.ready()
	}
	draining := Check{Name: "serving"}
	if s.reads.Draining() {
		draining.Err = errDraining
	}
	return append(list, draining)
}

func writeText(w http.ResponseWriter, text string) {
	h := w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	_, _ = w.Write([]byte(text)) // fails only if the client has disconnected
}

// maxScrapes limits concurrent scrapes; further ones get 503.
const maxScrapes = 4

// metrics serves the registry in the format that the scraper asks for.
func (s *Server) metrics() http.HandlerFunc {
	return promhttp.HandlerFor(s.gather, promhttp.HandlerOpts{
		MaxRequestsInFlight: maxScrapes, EnableOpenMetrics: true, DisableCompression: true, // the middleware compresses
		ErrorLog: slog.NewLogLogger(s.logger.With("handler", "metrics").Handler(), slog.LevelWarn),
	}).ServeHTTP
}

// openapi serves the OpenAPI document.
func (s *Server) openapi(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("ETag", s.specTag)
	h.Set("Cache-Control", "no-cache")
	if request.MatchesETag(r.Header["If-None-Match"], s.specTag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	h.Set("Content-Type", response.TypeJSON)
	_, _ = w.Write(gen.Spec) // fails only if the client has disconnected
}

// specTag returns the ETag of the OpenAPI document. The nodes of a test process share it.
var specTag = sync.OnceValue(func() string {
	sum := sha256.Sum256(gen.Spec)
	return `"` + hex.EncodeToString(sum[:8]) + `"`
})
