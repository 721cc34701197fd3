package server

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/chroniklog/chronik/raft/meta"
)

// Via identifies the listener that a client connected to. The client is given the addresses
// that other nodes advertise for listeners of the same name, because it can reach those. The
// zero Via is the only, unnamed listener of a node.
type Via struct {
	Name string
	// First is set for a node's first listener. Its clients are given the first listener of any
	// node that has none of this name, so listeners can be named while the cluster runs.
	First bool
}

// viaKey is the context's key for a Via.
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

// Listeners are the addresses, host:port, that a node advertises for its
// listeners, by their names. A listener without a name is not among them.
type Listeners struct {
	HTTP, Kafka map[string]string
	// TLS applies to all of the node's listeners, named or not.
	TLS TLSMode `json:",omitempty"`
	// Bound are the addresses of all of the node's sockets, which push delivery must not connect to.
	Bound []string `json:",omitempty"`
}

// HTTPSListener is the name of an HTTP listener whose clients always use TLS, if
// only to a proxy at the advertised address.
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

// TLSAt is the mode of one of the leader's HTTP addresses.
func (l *Leader) TLSAt(addr string) TLSMode {
	if secure, ok := l.listeners.lookup(HTTPSListener); ok && secure == addr {
		return TLSOnly
	}
	return l.tls
}

// address selects a node's address for the clients of this listener, or "" if there is none.
// first is the address of the node's first listener.
func (v Via) address(byName map[string]string, first string) string {
	if addr, ok := byName[v.Name]; ok || v.Name != "" && !v.First {
		return addr
	}
	return first
}

// KafkaFor returns the node's Kafka address for the clients of a listener, or "" if it has none.
func (n *NodeInfo) KafkaFor(v Via) string { return v.address(n.Listeners.Kafka, n.Kafka) }

// HTTPFor is the same for the HTTP API.
func (n *NodeInfo) HTTPFor(v Via) string { return v.address(n.Listeners.HTTP, n.HTTP) }

// HTTPFor returns the leader's HTTP address for the clients of a listener.
func (l *Leader) HTTPFor(v Via) string {
	if addr, ok := l.listeners.lookup(v.Name); ok {
		return addr
	}
	return v.address(nil, l.HTTP)
}

// listenersSpace has a metadata entry for each node with listener names, TLS or push. They
// are not part of the registration, which older releases must be able to decode. Those
// releases keep entries that they do not know.
const listenersSpace = "listeners"

// listenersEntry is the value of such an entry. It is valid only for the process that wrote
// it, because the next process may be of an older release.
type listenersEntry struct {
	Incarnation string // hexadecimal
	Listeners
}

func listenersKey(id NodeID) string { return strconv.Itoa(int(id)) }

// publishListeners stores this node's listeners in the metadata. It runs before the
// registration, so that the listeners of a live node are always known.
func (b *Broker) publishListeners(ctx context.Context) error {
	cmd := &meta.SetEntry{Space: listenersSpace, Key: listenersKey(b.o.Node)}
	if len(b.o.Listeners.HTTP)+len(b.o.Listeners.Kafka)+len(b.o.Listeners.Bound) > 0 || b.o.Listeners.TLS != TLSUnknown {
		value, err := json.Marshal(listenersEntry{hex.EncodeToString(b.o.Incarnation[:]), b.o.Listeners})
		if err != nil {
			return err
		}
		cmd.Value = value
	} else {
		cmd.Delete = true
	}
	var there string
	b.meta.View(func(img *meta.Image) {
		e, _ := img.Entry(listenersSpace, cmd.Key)
		there = string(e.Value)
	})
	if there == string(cmd.Value) {
		return nil
	}
	_, err := b.propose(ctx, cmd)
	return err
}

// listenersOf returns the listeners that a node's current process has published.
func listenersOf(img *meta.Image, n *meta.Broker) (l Listeners) {
	e, ok := img.Entry(listenersSpace, listenersKey(n.ID))
	var stored listenersEntry
	if ok && json.Unmarshal(e.Value, &stored) == nil && stored.Incarnation == hex.EncodeToString(n.Incarnation[:]) {
		l = stored.Listeners
	}
	return l
}

// packedListeners holds addresses by listener name in a form that == compares by
// content, which keeps Leader comparable. Names and addresses alternate, sorted by
// name, and each ends with a NUL.
type packedListeners string

func packListeners(byName map[string]string) packedListeners {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		b.WriteString(name + "\x00" + byName[name] + "\x00")
	}
	return packedListeners(b.String())
}

func (p packedListeners) lookup(listener string) (string, bool) {
	for rest := string(p); rest != ""; {
		var name, addr string
		name, rest, _ = strings.Cut(rest, "\x00")
		addr, rest, _ = strings.Cut(rest, "\x00")
		if name == listener {
			return addr, true
		}
	}
	return "", false
}

// addressCache caches the addresses of nodes, so that requests do not contend for the lock of
// the metadata image.
type addressCache struct {
	mu         sync.RWMutex
	known      map[NodeID]address
	generation uint64 // incremented when the cache is cleared
}

// address holds a node's first HTTP address and those of its named listeners, and its rack.
type address struct {
	http       string
	rack       string
	listeners  Listeners
	packedHTTP packedListeners // listeners.HTTP
}

// of returns the address of a node, and calls find on a cache miss.
func (a *addressCache) of(id NodeID, find func(NodeID) address) address {
	a.mu.RLock()
	addr, ok := a.known[id]
	age := a.generation
	a.mu.RUnlock()
	if ok {
		return addr
	}
	addr = find(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.generation == age { // otherwise addr may predate the change that cleared the cache
		if a.known == nil {
			a.known = map[NodeID]address{}
		}
		a.known[id] = addr
	}
	return addr
}

// applied clears the cache if the events may have changed an address. The image already reflects them.
func (a *addressCache) applied(events []meta.Event) {
	for _, e := range events {
		switch e := e.(type) {
		case meta.EntryChanged:
			if e.Space != listenersSpace && e.Space != meta.RackSpace {
				continue
			}
		case meta.BrokerChanged, meta.BrokerRemoved, meta.ImageReplaced:
		default:
			continue
		}
		a.mu.Lock()
		clear(a.known)
		a.generation++
		a.mu.Unlock()
		return
	}
}

// nodeAddress reads a node's addresses from the metadata. They are empty for an unknown node.
func (b *Broker) nodeAddress(id NodeID) (addr address) {
	b.meta.View(func(img *meta.Image) {
		if n, ok := img.Broker(id); ok {
			addr = address{http: n.HTTP, listeners: listenersOf(img, &n)}
			addr.packedHTTP = packListeners(addr.listeners.HTTP)
			addr.rack, _ = img.Rack(id)
		}
	})
	return addr
}
