package hosted

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/storage/plog"
)

// Cache holds the topics that this node serves. The reconciler derives it from the metadata image and is its only
// writer. Every request does a lookup, so lookups take only a read lock and do not allocate.
type Cache struct {
	mu      sync.RWMutex
	byName  map[string]*TopicEntry
	byID    map[domain.TopicID]*TopicEntry
	names   []string // sorted
	version uint64   // counts changes of topics
	deleted recentDeletions
}

func newCache() *Cache {
	return &Cache{
		byName: map[string]*TopicEntry{}, byID: map[domain.TopicID]*TopicEntry{}, deleted: recentDeletions{at: map[string]time.Time{}},
	}
}

// Topic finds a topic by name.
func (d *Cache) Topic(name string) (*TopicEntry, error) {
	d.mu.RLock()
	e := d.byName[name]
	d.mu.RUnlock()
	if e == nil {
		return nil, fmt.Errorf("%w: %q", domain.ErrUnknownTopic, name)
	}
	return e, nil
}

// TopicByID finds a topic by id, or returns nil.
func (d *Cache) TopicByID(id domain.TopicID) *TopicEntry {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.byID[id]
}

// Partition finds a partition by topic name and number.
func (d *Cache) Partition(name string, p int32) (*TopicEntry, *PartitionEntry, error) {
	e, err := d.Topic(name)
	if err != nil {
		return nil, nil, err
	}
	part, err := e.Partition(p)
	return e, part, err
}

// maxListed limits one page of DescribeTopics.
const maxListed = 10_000

// DescribeTopics describes at most limit topics whose names have the prefix and sort after the given name.
func (d *Cache) DescribeTopics(prefix, after string, limit int) (list []domain.Topic, more bool) {
	limit = min(max(limit, 0), maxListed)
	d.mu.RLock()
	defer d.mu.RUnlock()
	from := sort.SearchStrings(d.names, prefix)
	if after != "" {
		from = max(from, sort.Search(len(d.names), func(i int) bool { return d.names[i] > after }))
	}
	names := d.names[from:]
	matches := sort.Search(len(names), func(i int) bool { return !strings.HasPrefix(names[i], prefix) })
	list = make([]domain.Topic, min(matches, limit))
	for i := range list {
		list[i] = d.byName[names[i]].Topic
	}
	return list, matches > limit
}

// All returns every topic in no order.
func (d *Cache) All() []*TopicEntry {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.AppendSeq(make([]*TopicEntry, 0, len(d.byID)), maps.Values(d.byID))
}

// apply replaces and removes topics atomically. It returns the removed entries.
func (d *Cache) apply(set []*TopicEntry, gone []domain.TopicID) (removed []*TopicEntry) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range gone {
		e := d.byID[id]
		if e == nil {
			continue
		}
		removed = append(removed, e)
		delete(d.byID, id)
		if d.byName[e.Topic.Name] == e {
			delete(d.byName, e.Topic.Name)
			i := sort.SearchStrings(d.names, e.Topic.Name)
			d.names = slices.Delete(d.names, i, i+1)
		}
	}
	for _, e := range set {
		if d.byName[e.Topic.Name] == nil {
			i := sort.SearchStrings(d.names, e.Topic.Name)
			d.names = slices.Insert(d.names, i, e.Topic.Name)
		}
		d.byName[e.Topic.Name], d.byID[e.Topic.ID] = e, e
	}
	d.version++
	return removed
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
func (d *Cache) noteDeleted(gone []domain.TopicID, now time.Time) {
	d.deleted.mu.Lock()
	defer d.deleted.mu.Unlock()
	maps.DeleteFunc(d.deleted.at, func(_ string, at time.Time) bool { return now.Sub(at) >= recentDeletionTTL })
	for _, id := range gone {
		if e := d.TopicByID(id); e != nil {
			d.deleted.at[e.Topic.Name] = now
		}
	}
}

// PartitionByID finds a partition by log id. An unknown topic or partition is ErrNoLeader: this
// node's metadata may lag, so the forwarding node decides whether it exists.
func (d *Cache) PartitionByID(id plog.ID) (*TopicEntry, *PartitionEntry, error) {
	e := d.TopicByID(id.Topic)
	if e == nil {
		return nil, nil, fmt.Errorf("%w: topic %x is not visible on this node yet", domain.ErrNoLeader, id.Topic)
	}
	if id.Partition < 0 || int(id.Partition) >= len(e.Partitions) {
		return nil, nil, fmt.Errorf("%w: %s/%d is not visible on this node yet", domain.ErrNoLeader, e.Topic.Name, id.Partition)
	}
	return e, e.Partitions[id.Partition], nil
}

// DeletedRecently reports whether a topic was removed less than recentDeletionTTL ago.
func (d *Cache) DeletedRecently(name string, now time.Time) bool {
	d.deleted.mu.Lock()
	defer d.deleted.mu.Unlock()
	at, ok := d.deleted.at[name]
	return ok && now.Sub(at) < recentDeletionTTL
}

// DescribeTopic is Topic for callers that need only the description.
func (d *Cache) DescribeTopic(name string) (domain.Topic, error) {
	e, err := d.Topic(name)
	if err != nil {
		return domain.Topic{}, err
	}
	return e.Topic, nil
}

// DescribeTopicByID is DescribeTopic by id.
func (d *Cache) DescribeTopicByID(id domain.TopicID) (domain.Topic, error) {
	if e := d.TopicByID(id); e != nil {
		return e.Topic, nil
	}
	return domain.Topic{}, fmt.Errorf("%w: id %x", domain.ErrUnknownTopic, id)
}

// CurrentVersion counts the changes of topics.
func (d *Cache) CurrentVersion() uint64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.version
}

// DescribeAll describes every topic, in no order.
func (d *Cache) DescribeAll() (list []domain.Topic) {
	for _, e := range d.All() {
		list = append(list, e.Topic)
	}
	return list
}
