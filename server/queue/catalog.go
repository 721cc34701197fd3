package queue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
)

// Catalog holds the definitions of all queues.
type Catalog struct {
	filterEnds func(context.Context, *Queue) // precedes a change or a pause of a filter; may be nil

	o       Options
	broker  fullCluster // nil if Options.Cluster lacks its methods
	entries *server.QueueEntries
	guarded chan struct{} // admits one guarded change at a time, because they invalidate each other

	// The metadata log only notes what has changed. The next reader decodes it.
	notesMu sync.Mutex
	notes   map[string]struct{} // names; the empty one stands for all
	changed chan struct{}
	stale   atomic.Bool

	mu        sync.RWMutex
	byName    map[string]definition
	available availability
	sorted    []*Queue // nil after a change
}

// definition is a decoded entry. The zero value stands for a queue that does not exist.
type definition struct {
	queue   *Queue // nil if the entry cannot be decoded
	version uint64
}

func (d definition) unreadable() bool { return d.queue == nil && d.version != 0 }

func newCatalog(o Options) *Catalog {
	c := &Catalog{
		o: o, entries: o.Cluster.QueueEntries(), guarded: make(chan struct{}, 1),
		notes: map[string]struct{}{}, changed: make(chan struct{}), byName: map[string]definition{},
	}
	c.broker, _ = o.Cluster.(fullCluster)
	c.entries.Watch(c.noteChange)
	return c
}

func (c *Catalog) noteChange(name string) {
	c.notesMu.Lock()
	defer c.notesMu.Unlock()
	if len(c.notes) >= MaxQueues {
		clear(c.notes)
		name = ""
	}
	c.notes[name] = struct{}{}
	c.stale.Store(true)
	close(c.changed)
	c.changed = make(chan struct{})
}

// refresh decodes the entries that have changed.
func (c *Catalog) refresh() {
	if !c.stale.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notesMu.Lock()
	names := c.notes
	c.notes = map[string]struct{}{}
	c.stale.Store(false)
	c.notesMu.Unlock()
	if _, all := names[""]; all {
		c.available.draining, c.available.readOnly = c.entries.ReadOnly()
		c.available.secret = c.o.Cluster.Secret()
		for name := range c.byName {
			names[name] = struct{}{}
		}
		for _, e := range c.entries.List() {
			names[e.Key] = struct{}{}
		}
	}
	for name := range names {
		c.reload(name)
	}
}

// reload needs c.mu.
func (c *Catalog) reload(name string) definition {
	e, exists := c.entries.Get(name)
	switch {
	case e.Version == c.byName[name].version:
	case !exists:
		delete(c.byName, name)
		c.sorted = nil
	default:
		q, err := decodeQueue(name, e.Value)
		if err != nil {
			c.o.Logger.Error("the definition of a queue cannot be read; delete the queue and create it again", "queue", name, "error", err)
		}
		c.byName[name], c.sorted = definition{q, e.Version}, nil
	}
	return c.byName[name]
}

// decodeQueue does not apply the ranges of the settings, which a later release may widen.
func decodeQueue(name string, value []byte) (*Queue, error) {
	q := &Queue{Name: name}
	if err := json.Unmarshal(value, q); err != nil {
		return nil, err
	}
	s := &q.Settings
	if s.Lock <= 0 || s.MaxDeliveries <= 0 || s.MaxLocked <= 0 || s.Push != nil && (s.Push.Concurrency <= 0 || s.Push.Timeout <= 0) {
		return nil, errors.New("a required setting is missing")
	}
	if r := s.RateLimit; r != nil && (r.Deliveries <= 0 || r.Period <= 0) {
		return nil, errors.New("the rate limit is not positive")
	}
	if !slices.Equal(s.Topics, slices.Sorted(maps.Keys(q.Subscriptions))) {
		return nil, errors.New("the subscriptions do not match the topics")
	}
	return q, nil
}

func (c *Catalog) definition(name string) definition {
	c.refresh()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.byName[name]
}

// latest returns a definition that is at least as new as the call.
func (c *Catalog) latest(ctx context.Context, name string) (definition, error) {
	if err := c.entries.Sync(ctx); err != nil {
		return definition{}, fmt.Errorf("look up queue %q: %w", name, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reload(name), nil // its note may still be in flight
}

// Sync waits until the Catalog has every change that was committed before the call.
func (c *Catalog) Sync(ctx context.Context) error {
	if err := c.entries.Sync(ctx); err != nil {
		return err
	}
	c.notesMu.Lock()
	defer c.notesMu.Unlock()
	c.notes[""] = struct{}{}
	c.stale.Store(true)
	return nil
}

// Lookup returns a queue as this node knows it. It is cheap, and returns the same pointer
// until the queue changes.
func (c *Catalog) Lookup(name string) (*Queue, bool) {
	q := c.definition(name).queue
	return q, q != nil
}

// Get is Lookup, but it catches up with the metadata log before it returns ErrUnknownQueue.
func (c *Catalog) Get(ctx context.Context, name string) (*Queue, error) {
	if q, ok := c.Lookup(name); ok {
		return q, nil
	}
	return c.Latest(ctx, name)
}

// Latest returns a queue after this node has caught up with all changes of queues and topics.
func (c *Catalog) Latest(ctx context.Context, name string) (*Queue, error) {
	d, err := c.latest(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := c.entries.AwaitTopics(ctx); err != nil {
		return nil, fmt.Errorf("look up queue %q: %w: %w", name, server.ErrUnavailable, err)
	}
	if d.queue == nil {
		return nil, unknownQueue(name)
	}
	return d.queue, nil
}

func unknownQueue(name string) error { return fmt.Errorf("%w: %.249q", ErrUnknownQueue, name) }

// List returns all queues that this node knows, sorted by name.
func (c *Catalog) List() []*Queue {
	c.refresh()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sorted == nil {
		for _, d := range c.byName {
			if d.queue != nil {
				c.sorted = append(c.sorted, d.queue)
			}
		}
		slices.SortFunc(c.sorted, func(a, b *Queue) int { return strings.Compare(a.Name, b.Name) })
	}
	return slices.Clone(c.sorted)
}

// Unreadable reports whether List omits a queue because its definition cannot be decoded.
func (c *Catalog) Unreadable() bool {
	c.refresh()
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, d := range c.byName {
		if d.unreadable() {
			return true
		}
	}
	return false
}

// Changed returns a channel that is closed at the next change of any queue.
func (c *Catalog) Changed() <-chan struct{} {
	c.notesMu.Lock()
	defer c.notesMu.Unlock()
	return c.changed
}

// Available reports whether every node of the cluster supports queues. It does not wait for that.
func (c *Catalog) Available() bool {
	noWait, cancel := context.WithCancel(context.Background())
	cancel()
	return c.entries.Allowed(noWait)
}

// Now reads the clock by which this node's queues run.
func (c *Catalog) Now() time.Time { return c.o.Now() }
