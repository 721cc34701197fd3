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

// Via is the listener that a client came in by. Nodes are told to it by the
// addresses that they advertise for listeners of this name: those it can reach.
// The zero Via is that of a node whose only listener has no name.
type Via struct {
	Name string
	// First: it is its node's first. Nodes without a listener of this name are
	// known there by their own first, so that names can be given while a cluster
	// runs.
	First bool
}

// viaKey is the context's key for a Via.
type viaKey struct{}

// WithVia notes the listener that requests came in by.
func WithVia(ctx context.Context, v Via) context.Context {
	if v == (Via{}) {
		return ctx
	}
	return context.WithValue(ctx, viaKey{}, v)
}

// ViaOf is the listener that a request came in by.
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

// reached is a node's address for those who came in by a listener, empty if it
// has none for them. first is that of its first listener.
func (v Via) reached(byName map[string]string, first string) string {
	if addr, ok := byName[v.Name]; ok || v.Name != "" && !v.First {
		return addr
	}
	return first
}

// KafkaFor is where a client that came in by a listener reaches the node's
// Kafka listener; empty: nowhere.
func (n *NodeInfo) KafkaFor(v Via) string { return v.reached(n.Listeners.Kafka, n.Kafka) }

// HTTPFor is the same for the HTTP API.
func (n *NodeInfo) HTTPFor(v Via) string { return v.reached(n.Listeners.HTTP, n.HTTP) }

// HTTPFor is HTTP for a client that came in by a listener.
func (l *Leader) HTTPFor(v Via) string {
	if addr, ok := l.listeners.lookup(v.Name); ok {
		return addr
	}
	return v.reached(nil, l.HTTP)
}

// listenersSpace has an entry for each node whose listeners have names or TLS. It
// is an entry and no part of the registration because releases before there were
// names read those, and keep what they don't know.
const listenersSpace = "listeners"

// listenersEntry is what a process of a node says in it. Of another process it
// says nothing: that may be one of an older release.
type listenersEntry struct {
	Incarnation string // hexadecimal
	Listeners
}

func listenersKey(id NodeID) string { return strconv.Itoa(int(id)) }

// nameListeners tells the cluster the names of this node's listeners. It comes
// before the registration: who is alive is never known without them.
func (b *Broker) nameListeners(ctx context.Context) error {
	cmd := &meta.SetEntry{Space: listenersSpace, Key: listenersKey(b.o.Node)}
	if len(b.o.Listeners.HTTP)+len(b.o.Listeners.Kafka) > 0 || b.o.Listeners.TLS != TLSUnknown {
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

// listenersOf are the names that the present process of a node has given.
func listenersOf(img *meta.Image, n *meta.Broker) (l Listeners) {
	e, ok := img.Entry(listenersSpace, listenersKey(n.ID))
	var said listenersEntry
	if ok && json.Unmarshal(e.Value, &said) == nil && said.Incarnation == hex.EncodeToString(n.Incarnation[:]) {
		l = said.Listeners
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

// addresses remembers where nodes are reached, so that a request does not
// contend for the metadata image.
type addresses struct {
	mu    sync.RWMutex
	known map[NodeID]address
	age   uint64 // grows when what is known is forgotten
}

// address is where a node's API is reached, and all that it advertises by name.
type address struct {
	http       string
	listeners  Listeners
	packedHTTP packedListeners // listeners.HTTP
}

// of is the address of a node; find looks one up that is not remembered.
func (a *addresses) of(id NodeID, find func(NodeID) address) address {
	a.mu.RLock()
	addr, ok := a.known[id]
	age := a.age
	a.mu.RUnlock()
	if ok {
		return addr
	}
	addr = find(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.age == age { // else it may be what has just been forgotten
		if a.known == nil {
			a.known = map[NodeID]address{}
		}
		a.known[id] = addr
	}
	return addr
}

// applied forgets what events of the metadata log may have changed. The image
// shows them already.
func (a *addresses) applied(events []meta.Event) {
	for _, e := range events {
		switch e := e.(type) {
		case meta.EntryChanged:
			if e.Space != listenersSpace {
				continue
			}
		case meta.BrokerChanged, meta.BrokerRemoved, meta.ImageReplaced:
		default:
			continue
		}
		a.mu.Lock()
		clear(a.known)
		a.age++
		a.mu.Unlock()
		return
	}
}

// nodeAddress is where a node is reached; empty if unknown.
func (b *Broker) nodeAddress(id NodeID) (addr address) {
	b.meta.View(func(img *meta.Image) {
		if n, ok := img.Broker(id); ok {
			addr = address{http: n.HTTP, listeners: listenersOf(img, &n)}
			addr.packedHTTP = packListeners(addr.listeners.HTTP)
		}
	})
	return addr
}
