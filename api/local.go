package api

import (
	"net/http"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
)

// LocalData is a node's own metadata and logs; server.LocalData implements it.
type LocalData interface {
	KnownMetadata() server.BackupMetadata
	Copy(topic string, p int32, from int64, maxBytes int) (server.Copy, error)
}

const knownPath = "/v1/cluster/backup/known"

// NewLocal makes the handler of a node that waits for a controller. It has only
// the two read-only routes of "chronik cluster backup --copies", with the same
// checks as in New. d needs no Broker, Groups or Gatherer.
func NewLocal(d Deps, data LocalData) http.Handler {
	s := newServer(d)
	chain, mux := s.newChain(d, nil), chi.NewRouter()
	mux.NotFound(func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, r, problem.New(problem.CodeNotReady, "the node has not finished starting"))
	})
	r := router{Router: mux, server: s, chain: chain}
	r.Get(knownPath, func(w http.ResponseWriter, r *http.Request) {
		if err := s.writeJSON(w, s.knownCluster(r.Context(), data)); err != nil {
			problem.Write(w, r, err)
		}
	})
	r.Get("/v1/topics/{topic}/partitions/{partition}/copy", func(w http.ResponseWriter, r *http.Request) {
		s.writeCopy(w, r, data)
	})
	return chain.Wrap(mux, opsPath)
}

// readsLocalData reports whether r is for a route of NewLocal.
func readsLocalData(r *http.Request) bool {
	if r.Method != http.MethodGet {
		return false
	}
	rest, ok := strings.CutPrefix(r.URL.Path, "/v1/topics/")
	parts := strings.Split(rest, "/")
	return r.URL.Path == knownPath || ok && len(parts) == 4 && parts[1] == "partitions" && parts[3] == "copy"
}
