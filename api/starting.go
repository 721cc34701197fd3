package api

import (
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
)

// startWait is how long a request waits for a starting node. Most starts are over by then, but a node that waits
// for its peers may need hours.
const startWait = 10 * time.Second

// Starting serves requests until a node is ready. It responds to /livez and /readyz immediately, so that a
// supervisor does not kill a node that is recovering or waiting for peers. Other requests wait for the node's own
// handler.
type Starting struct {
	reason func() error
	wait   time.Duration
	ready  chan struct{}
	next   atomic.Pointer[http.Handler]
	local  atomic.Pointer[func() http.Handler]
}

// NewStarting returns the handler. reason says why the node is not ready yet.
func NewStarting(reason func() error) *Starting {
	return &Starting{reason: reason, wait: startWait, ready: make(chan struct{})}
}

// Ready passes all requests to next from now on, including those that are waiting. Call it once.
func (s *Starting) Ready(next http.Handler) {
	s.next.Store(&next)
	close(s.ready)
}

// ServeLocal lets the node export its own data before it is ready. local returns
// the handler from NewLocal, or nil while the data is not available.
func (s *Starting) ServeLocal(local func() http.Handler) { s.local.Store(&local) }

// localPoll is how often a waiting request checks whether the local data is available.
const localPoll = 50 * time.Millisecond

// ServeHTTP implements http.Handler.
func (s *Starting) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if next := s.next.Load(); next != nil {
		(*next).ServeHTTP(w, r)
		return
	}
	switch r.URL.Path {
	case "/livez":
		writeText(w, "ok\n")
		return
	case "/readyz":
		s.writeNotReady(w, r)
		return
	}
	t := time.NewTimer(s.wait)
	defer t.Stop()
	for {
		var poll <-chan time.Time
		if local := s.local.Load(); local != nil && readsLocalData(r) {
			if h := (*local)(); h != nil {
				h.ServeHTTP(w, r)
				return
			}
			poll = time.After(localPoll)
		}
		select {
		case <-poll:
			continue
		case <-s.ready:
			(*s.next.Load()).ServeHTTP(w, r)
		case <-r.Context().Done():
		case <-t.C:
			s.writeNotReady(w, r)
		}
		return
	}
}

func (s *Starting) writeNotReady(w http.ResponseWriter, r *http.Request) {
	writeError(w, r, problem.Errorf(problem.CodeNotReady, "[-]started: %v", s.reason()))
}

// LocalData is a node's own metadata and logs; server.LocalData implements it.
type LocalData interface {
	KnownMetadata() server.BackupMetadata
	Copy(topic string, p int32, from int64, maxBytes int) (server.Copy, error)
}

// The routes that NewLocal serves.
const (
	knownPath      = "/v1/cluster/backup/known"
	backupKeysPath = "/v1/cluster/backup/keys"
	copyPattern    = "/v1/topics/{topic}/partitions/{partition}/copy"
)

// NewLocal returns the handler of a node that waits for a controller. It has only the read-only routes of
// "chronik cluster backup --copies", with the same checks as in New. d needs no Broker, Groups or Gatherer.
func NewLocal(d Deps, data LocalData) http.Handler {
	s := newServer(d)
	chain, mux := s.newChain(d, nil), chi.NewRouter()
	mux.NotFound(func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, r, problem.Errorf(problem.CodeNotReady, "the node has not finished starting"))
	})
	handlers := map[string]http.HandlerFunc{
		"GET " + knownPath: handle(func(w http.ResponseWriter, r *http.Request) error {
			return response.WriteJSON(w, s.knownCluster(r.Context(), data))
		}),
		"GET " + copyPattern:    s.getCopy(data),
		"GET " + backupKeysPath: handle(s.getBackupKeys),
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
	return r.URL.Path == knownPath || r.URL.Path == backupKeysPath || ok && len(parts) == 4 && parts[1] == "partitions" && parts[3] == "copy"
}
