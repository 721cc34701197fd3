package api

import (
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/registry"
	"github.com/chroniklog/chronik/api/middleware"
)

// registryRouter returns the routes of the schema registry, which has its own route table.
func (s *Server) registryRouter(chain *middleware.Chain) *registry.Router {
	clusterID := func() string { return s.broker.Cluster().ClusterID }
	return registry.NewRouter(registry.Deps{
		Schemas: s.schemas, Authz: s.authz, ClusterID: clusterID, Version: s.version, Replayer: s.replayer,
		GuardChange: func(h http.Handler) http.Handler { return s.unlessReplaced(unlessAbandoned(h)) },
	}, chain)
}

// RegistryRequest returns r with its path under /registry, for a listener that serves the schema registry at its root.
func RegistryRequest(r *http.Request) *http.Request {
	if registry.Owns(r.URL.Path) {
		return r
	}
	moved, u := *r, *r.URL
	if u.Path = registry.Prefix + u.Path; u.RawPath != "" {
		u.RawPath = registry.Prefix + u.RawPath
	}
	moved.URL = &u
	return &moved
}

// writeError responds in the form of the API that the path belongs to. It is for errors outside of handlers.
func writeError(w http.ResponseWriter, r *http.Request, err error) {
	if registry.Owns(r.URL.Path) {
		registry.WriteError(w, r, err)
	} else if !writeSignedStreamError(w, r, err) {
		problem.Write(w, r, err)
	}
}
