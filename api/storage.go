package api

import (
	"net/http"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
)

// StoreCheck is the result of testing the object store from one node.
type StoreCheck struct {
	Node         server.NodeID
	Store        string // its URL without parameters; empty if the node has none or did not respond
	Unconfigured bool   // the node has no store
	Duration     time.Duration
	Error        string // empty if the check passed
}

type storageCheckJSON struct {
	OK    bool                   `json:"ok"`
	Nodes []nodeStorageCheckJSON `json:"nodes"`
}

type nodeStorageCheckJSON struct {
	ID         server.NodeID `json:"id"`
	OK         bool          `json:"ok"`
	Store      string        `json:"store,omitempty"`
	DurationMs int64         `json:"duration_ms"`
	Error      string        `json:"error,omitempty"`
}

// checkStorage implements POST /v1/storage/check.
func (s *Server) checkStorage(w http.ResponseWriter, r *http.Request) error {
	var results []StoreCheck
	if s.checkStore != nil {
		results = s.checkStore(r.Context())
	}
	if !slices.ContainsFunc(results, func(c StoreCheck) bool { return !c.Unconfigured }) {
		return problem.Errorf(problem.CodeObjectStoreNotConfigured, "no node has an object store; start the nodes with --object-store URL")
	}
	out := storageCheckJSON{OK: true}
	for _, c := range results {
		out.OK = out.OK && c.Error == ""
		out.Nodes = append(out.Nodes, nodeStorageCheckJSON{
			ID: c.Node, OK: c.Error == "", Store: c.Store, DurationMs: c.Duration.Milliseconds(), Error: c.Error,
		})
	}
	return response.WriteJSON(w, out)
}
