package domain

import "context"

// Via identifies the listener that a client connected to. The client is given the addresses
// that other nodes advertise for listeners of the same name, because it can reach those. The
// zero Via is the only, unnamed listener of a node.
type Via struct {
	Name string
	// First is set for a node's first listener. Its clients are given the first listener of any
	// node that has none of this name, so listeners can be named while the cluster runs.
	First bool
}

type viaKey struct{}

// WithVia records the listener that a context's requests arrived on.
func WithVia(ctx context.Context, v Via) context.Context {
	if v == (Via{}) {
		return ctx
	}
	return context.WithValue(ctx, viaKey{}, v)
}

// ViaOf returns the listener that a request arrived on.
func ViaOf(ctx context.Context) Via {
	v, _ := ctx.Value(viaKey{}).(Via)
	return v
}

// Listeners are the advertised addresses, host:port, of a node's named listeners, by name.
type Listeners struct {
	HTTP, Kafka map[string]string
	// TLS applies to all of the node's listeners, named or not.
	TLS TLSMode `json:",omitempty"`
	// Bound are the addresses of all of the node's sockets, which push delivery must not connect to.
	Bound []string `json:",omitempty"`
}

// HTTPSListener is the name of an HTTP listener whose clients always use TLS, possibly to a proxy.
const HTTPSListener = "HTTPS"

// TLSMode says whether an address serves TLS and plaintext. The values are stored.
type TLSMode string

const (
	// TLSUnknown is the mode of a node without TLS, or of a release that publishes none.
	TLSUnknown TLSMode = ""
	// TLSOptional serves both to every client.
	TLSOptional TLSMode = "optional"
	// TLSRemote serves plaintext only over loopback.
	TLSRemote TLSMode = "remote"
	// TLSOnly serves no plaintext.
	TLSOnly TLSMode = "only"
)

// SelectAddress selects a node's address for the clients of listener v, or "" if there is none.
// first is the address of the node's first listener.
func SelectAddress(v Via, byName map[string]string, first string) string {
	if addr, ok := byName[v.Name]; ok || v.Name != "" && !v.First {
		return addr
	}
	return first
}

// KafkaFor returns the node's Kafka address for the clients of a listener, or "" if it has none.
func (n *NodeInfo) KafkaFor(v Via) string { return SelectAddress(v, n.Listeners.Kafka, n.Kafka) }

// HTTPFor is KafkaFor for the HTTP API.
func (n *NodeInfo) HTTPFor(v Via) string { return SelectAddress(v, n.Listeners.HTTP, n.HTTP) }
