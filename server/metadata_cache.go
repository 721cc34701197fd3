package server

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/topicconfig"
)

// metadataCache holds the topics that this node serves. The reconciler derives it from the
// metadata image and is its only writer. Every request does a lookup, so lookups take only a
// read lock and do not allocate.
type metadataCache struct {
	mu      sync.RWMutex
	byName  map[string]*topicEntry
	byID    map[TopicID]*topicEntry
	names   []string      // sorted
	index   uint64        // the cache reflects the metadata log up to this index
	version uint64        // counts changes of topics
	changed chan struct{} // closed and replaced by each change
}

// topicEntry is one topic in the cache. It is immutable: a change to the configs, the
// partition count or the led partitions replaces it. The new entry shares the partitionEntry
// values.
type topicEntry struct {
	topic        Topic
	values       topicconfig.Values
	limits       TopicLimits
	partitions   []*partitionEntry
	led          []int32   // partitions that this node leads
	initialCount int32     // how many partitions the topic was created with
	former       layouts   // how keys were mapped to partitions before
	layoutSince  time.Time // when this process learned the current mapping
	sticky       *stickyCounter
	times        *timeCaches
}

func newMetadataCache() *metadataCache {
	return &metadataCache{
		byName: map[string]*topicEntry{}, byID: map[TopicID]*topicEntry{}, changed: make(chan struct{}),
	}
}

// topic finds a topic by name.
func (d *metadataCache) topic(name string) (*topicEntry, error) {
	d.mu.RLock()
	e := d.byName[name]
	d.mu.RUnlock()
	if e == nil {
		return nil, fmt.Errorf("%w: %q", ErrUnknownTopic, name)
	}
	return e, nil
}

// topicByID finds a topic by id, or returns nil.
func (d *metadataCache) topicByID(id TopicID) *topicEntry {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.byID[id]
}

// partition finds a partition by topic name and number.
func (d *metadataCache) partition(name string, p int32) (*topicEntry, *partitionEntry, error) {
	e, err := d.topic(name)
	if err != nil {
		return nil, nil, err
	}
	part, err := e.partition(p)
	return e, part, err
}

func (e *topicEntry) partition(p int32) (*partitionEntry, error) {
	if p < 0 || int(p) >= len(e.partitions) {
		return nil, fmt.Errorf("%w: %s/%d: the topic has %d partitions", ErrUnknownPartition, e.topic.Name, p, len(e.partitions))
	}
	return e.partitions[p], nil
}

// list returns at most limit topics, by name, after the given one.
func (d *metadataCache) list(prefix, after string, limit int) (list []*topicEntry, more bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	from := sort.SearchStrings(d.names, prefix)
	if after != "" {
		from = max(from, sort.Search(len(d.names), func(i int) bool { return d.names[i] > after }))
	}
	for _, name := range d.names[from:] {
		if !strings.HasPrefix(name, prefix) {
			break
		}
		if len(list) == limit {
			return list, true
		}
		list = append(list, d.byName[name])
	}
	return list, false
}

// all returns every topic in no order.
func (d *metadataCache) all() []*topicEntry {
	d.mu.RLock()
	defer d.mu.RUnlock()
	list := make([]*topicEntry, 0, len(d.byID))
	for _, e := range d.byID {
		list = append(list, e)
	}
	return list
}

// apply replaces and removes topics atomically, and wakes the waiters. It returns the removed entries.
func (d *metadataCache) apply(set []*topicEntry, gone []TopicID) (removed []*topicEntry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range gone {
		e := d.byID[id]
		if e == nil {
			continue
		}
		removed = append(removed, e)
		delete(d.byID, id)
		if d.byName[e.topic.Name] == e {
			delete(d.byName, e.topic.Name)
			i := sort.SearchStrings(d.names, e.topic.Name)
			d.names = slices.Delete(d.names, i, i+1)
		}
	}
	for _, e := range set {
		if d.byName[e.topic.Name] == nil {
			i := sort.SearchStrings(d.names, e.topic.Name)
			d.names = slices.Insert(d.names, i, e.topic.Name)
		}
		d.byName[e.topic.Name], d.byID[e.topic.ID] = e, e
	}
	d.version++
	d.wakeWaiters()
	return removed
}

// advance records that the cache reflects the metadata log up to index, and wakes the waiters.
func (d *metadataCache) advance(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.index = max(d.index, index)
	d.wakeWaiters()
}

func (d *metadataCache) wakeWaiters() {
	close(d.changed)
	d.changed = make(chan struct{})
}

// awaitIndex waits until the cache reflects the metadata log up to index.
func (d *metadataCache) awaitIndex(ctx context.Context, index uint64) error {
	return d.await(ctx, func() bool {
		d.mu.RLock()
		defer d.mu.RUnlock()
		return d.index >= index
	})
}

// await waits until cond holds or ctx is done. It calls cond after every change, without the lock.
func (d *metadataCache) await(ctx context.Context, cond func() bool) error {
	for {
		d.mu.RLock()
		changed := d.changed
		d.mu.RUnlock()
		if cond() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// recentDeletionTTL is how long a topic counts as just deleted. It is longer than a consumer
// takes to refresh its metadata, and shorter than a producer keeps retrying.
const recentDeletionTTL = time.Second

// recentDeletions holds the deletion times of topics, by name.
type recentDeletions struct {
	mu sync.Mutex
	at map[string]time.Time
}

// noteDeleted records the topics that are about to be removed from the cache.
func (b *Broker) noteDeleted(gone []TopicID) {
	d, now := &b.deleted, b.o.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, at := range d.at {
		if now.Sub(at) >= recentDeletionTTL {
			delete(d.at, name)
		}
	}
	for _, id := range gone {
		if e := b.cache.topicByID(id); e != nil {
			d.at[e.topic.Name] = now
		}
	}
}

// JustDeleted reports whether this node has just seen the deletion of a topic. A Kafka
// Metadata request for it must not auto-create it again.
func (b *Broker) JustDeleted(name string) bool {
	b.deleted.mu.Lock()
	at, ok := b.deleted.at[name]
	b.deleted.mu.Unlock()
	return ok && b.o.Now().Sub(at) < recentDeletionTTL
}
