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

// The routes that NewLocal serves.
const (
	knownPath   = "/v1/cluster/backup/known"
	copyPattern = "/v1/topics/{topic}/partitions/{partition}/copy"
)

// NewLocal makes the handler of a node that waits for a controller. It has only
// the two read-only routes of "chronik cluster backup --copies", with the same
// checks as in New. d needs no Broker, Groups or Gatherer.
func NewLocal(d Deps, data LocalData) http.Handler {
	s := newServer(d)
	chain, mux := s.newChain(d, nil), chi.NewRouter()
	mux.NotFound(func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, r, problem.New(problem.CodeNotReady, "the node has not finished starting"))
	})
	handlers := map[string]http.HandlerFunc{
		"GET " + knownPath: handle(func(w http.ResponseWriter, r *http.Request) error {
			return s.writeJSON(w, s.knownCluster(r.Context(), data))
		}),
		"GET " + copyPattern: s.getCopy(data),
	}
	for _, rt := range s.routes() {
		if rt.handler = handlers[rt.name]; rt.handler != nil {
			s.register(mux, chain, rt)
		}
	}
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
