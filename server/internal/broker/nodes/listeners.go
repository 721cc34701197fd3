package nodes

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
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// listenersEntry is the value of a node's entry in spaces.Listeners. It is valid only for the process that wrote
// it, because the next process may be of an older release.
type listenersEntry struct {
	Incarnation string // hexadecimal
	domain.Listeners
}

func listenersKey(id domain.NodeID) string { return strconv.Itoa(int(id)) }

// publishListeners stores this node's listeners in the metadata. It runs before the
// registration, so that the listeners of a live node are always known.
func (ns *Set) publishListeners(ctx context.Context) error {
	cmd := &meta.SetEntry{Space: spaces.Listeners, Key: listenersKey(ns.o.Node)}
	if len(ns.o.Listeners.HTTP)+len(ns.o.Listeners.Kafka)+len(ns.o.Listeners.Bound) > 0 || ns.o.Listeners.TLS != domain.TLSUnknown {
		value, err := json.Marshal(listenersEntry{hex.EncodeToString(ns.o.Incarnation[:]), ns.o.Listeners})
		if err != nil {
			return err
		}
		cmd.Value = value
	} else {
		cmd.Delete = true
	}
	if stored, _ := ns.meta.Entry(cmd.Space, cmd.Key); string(stored.Value) == string(cmd.Value) {
		return nil
	}
	_, err := ns.meta.Propose(ctx, cmd)
	return err
}

// listenersOf returns the listeners that a node's current process has published.
func listenersOf(img *meta.Image, n *meta.Broker) (l domain.Listeners) {
	e, ok := img.Entry(spaces.Listeners, listenersKey(n.ID))
	var stored listenersEntry
	if ok && json.Unmarshal(e.Value, &stored) == nil && stored.Incarnation == hex.EncodeToString(n.Incarnation[:]) {
		l = stored.Listeners
	}
	return l
}

// PackedListeners holds addresses by listener name in a form that == compares by content, which keeps server.Leader
// comparable. Names and addresses alternate, sorted by name, and each ends with a NUL.
type PackedListeners string

// PackListeners packs addresses by listener name.
func PackListeners(byName map[string]string) PackedListeners {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		b.WriteString(name + "\x00" + byName[name] + "\x00")
	}
	return PackedListeners(b.String())
}

// Lookup returns the address of a named listener.
func (p PackedListeners) Lookup(listener string) (string, bool) {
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

// addressCache caches the addresses of nodes, so that requests do not contend for the metadata image's lock.
type addressCache struct {
	mu         sync.RWMutex
	known      map[domain.NodeID]address
	generation uint64 // incremented when the cache is cleared
}

// address holds a node's first HTTP address and those of its named listeners, and its rack.
type address struct {
	HTTP       string
	rack       string
	Listeners  domain.Listeners
	PackedHTTP PackedListeners // listeners.HTTP
}

// AddressOf returns a node's addresses from the cache, and reads them from the metadata on a miss.
func (ns *Set) AddressOf(id domain.NodeID) address {
	a := &ns.addresses
	a.mu.RLock()
	addr, ok := a.known[id]
	age := a.generation
	a.mu.RUnlock()
	if ok {
		return addr
	}
	addr = ns.NodeAddress(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.generation == age { // otherwise addr may predate the change that cleared the cache
		if a.known == nil {
			a.known = map[domain.NodeID]address{}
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
			if e.Space != spaces.Listeners && e.Space != meta.RackSpace {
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

// NodeAddress reads a node's addresses from the metadata. They are empty for an unknown node.
func (ns *Set) NodeAddress(id domain.NodeID) (addr address) {
	ns.meta.View(func(img *meta.Image) {
		if n, ok := img.Broker(id); ok {
			addr = address{HTTP: n.HTTP, Listeners: listenersOf(img, &n)}
			addr.PackedHTTP = PackListeners(addr.Listeners.HTTP)
			addr.rack, _ = img.Rack(id)
		}
	})
	return addr
}

// ServesKafka reports whether a node is alive and has an address for the clients of a listener.
func (ns *Set) ServesKafka(id domain.NodeID, via domain.Via) (yes bool) {
	listeners := ns.AddressOf(id).Listeners
	ns.meta.View(func(img *meta.Image) {
		n, ok := img.Broker(id)
		yes = ok && n.Live() && domain.SelectAddress(via, listeners.Kafka, n.Kafka) != ""
	})
	return yes
}
