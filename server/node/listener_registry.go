package node

import (
	"context"
	"net"
	"net/http"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/config"
)

// bindSchemaRegistry adds the address of --schema-registry to the HTTP server, whose TLS, limits and shutdown it shares.
func (n *Node) bindSchemaRegistry(conns *connCounter) error {
	const flag = "schema-registry"
	if n.cfg.SchemaRegistry == "" {
		return nil
	}
	bound, err := enter(flag, []config.Listener{{Listen: n.cfg.SchemaRegistry}}, webFront(conns, n.secured, n.log.With("listener", flag)))
	if err != nil {
		return err
	}
	n.web.registry, n.web.entrances = bound[0], append(n.web.entrances, bound[0])
	return nil
}

// SchemaRegistryURL is the base of the schema registry: the address of --schema-registry, or else a path under URL.
func (n *Node) SchemaRegistryURL() string {
	if n.web.registry == nil {
		return n.URL() + "/registry"
	}
	return "http://" + n.web.registry.Addr().String()
}

// registryKey marks the context of a request to the address of --schema-registry.
type registryKey struct{}

// baseContext returns the parent of the contexts of a listener's requests.
func (w *webServer) baseContext(l net.Listener) context.Context {
	if w.registry != nil && w.registry.front == l {
		return context.WithValue(context.Background(), registryKey{}, true)
	}
	for _, e := range w.entrances {
		if e.front == l {
			return server.WithVia(context.Background(), e.via)
		}
	}
	return context.Background()
}

// mount moves a request to the address of --schema-registry under the registry's path.
func (w *webServer) mount(r *http.Request) *http.Request {
	if w.registry != nil && r.Context().Value(registryKey{}) != nil {
		return api.RegistryRequest(r)
	}
	return r
}
