package node

import (
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/oidc"
	"github.com/chroniklog/chronik/server/security"
)

// localAPI exports the node's own data while the node waits for a controller,
// which never comes if the majority is lost. It is built by the first request,
// and checks credentials and permissions against the metadata on disk.
type localAPI struct {
	n         *Node
	clusterID string // of the data directory; empty if the node has never been in a cluster

	mu       sync.Mutex
	closed   bool
	api      http.Handler
	security *security.Service
	provider *oidc.Provider // nil: there is none
	applied  uint64         // index of the metadata that security has loaded
}

// handler returns nil unless the logs and the metadata are open and may be exported.
func (l *localAPI) handler() http.Handler {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.n
	// Empty metadata would look like an open cluster.
	if l.closed || n.entering.Load() == nil || l.clusterID == "" || n.clusterID() != l.clusterID {
		return nil
	}
	applied := n.raft.Status().Applied
	switch {
	case l.api == nil:
		if l.open() != nil { // the start fails with the same error
			return nil
		}
	case applied != l.applied:
		l.security.Reload()
	}
	l.applied = applied
	if n.checkAccounts(l.security.Accounts()) != nil {
		return nil
	}
	return l.api
}

func (l *localAPI) open() error {
	n := l.n
	o, provider, err := n.securityOptions()
	if err != nil {
		return err
	}
	o.Audit = func(e security.Event) { // the audit topic can't be written yet
		n.log.Info("audit", "event", e.Event, "principal", e.Principal, "host", e.Host, "detail", e.Detail)
	}
	l.security, l.provider = security.New(o), provider
	deps := api.Deps{
		Logger: n.log, Now: n.o.Now, AllowedHosts: n.allowedHosts(), AllowedOrigins: n.cfg.AllowedOrigins, BackupKeys: n.backupKeys,
		Registry: prometheus.NewRegistry(), // the full API registers the same metrics later
	}
	if n.secured != nil {
		deps.Security = l.security
	}
	l.api = api.NewLocal(deps, n.broker.LocalData(n.raft, n.store))
	return nil
}

func (l *localAPI) close() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.provider != nil {
		l.provider.Close()
	}
	l.closed, l.api, l.security, l.provider = true, nil, nil, nil
}
