package logstore

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
)

const entryBytes = 512

// cache shares downloads between goroutines, and keeps the recently used results. It keeps no failure.
type cache[K comparable, V any] struct {
	mu           sync.Mutex
	entries      map[K]*entry[K, V]
	recent       list.List // of the complete entries, the least recently used first
	bytes, limit int
}

type entry[K comparable, V any] struct {
	key   K
	began time.Time
	done  chan struct{} // closed after the next three fields are set

	value    V
	err      error
	canceled bool

	element *list.Element
	bytes   int
}

func newCache[K comparable, V any](limit int) *cache[K, V] {
	return &cache[K, V]{entries: map[K]*entry[K, V]{}, limit: limit}
}

// get returns the result of a load that began after since.
func (c *cache[K, V]) get(ctx context.Context, key K, since time.Time, load func() (value V, bytes int, err error)) (none V, _ error) {
	for {
		e, added := c.join(key, since)
		if added {
			c.fill(ctx, e, load)
		} else if !wake.Wait(ctx, e.done) {
			return none, context.Cause(ctx)
		}
		if added || !e.canceled {
			return e.value, e.err
		}
	}
}

func (c *cache[K, V]) has(key K) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[key] != nil
}

func (c *cache[K, V]) join(key K, since time.Time) (_ *entry[K, V], added bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil && e.began.After(since) {
		if e.element != nil {
			c.recent.MoveToBack(e.element)
		}
		return e, false
	} else if e != nil {
		c.remove(e)
	}
	c.entries[key] = &entry[K, V]{key: key, began: time.Now(), done: make(chan struct{})}
	return c.entries[key], true
}

func (c *cache[K, V]) fill(ctx context.Context, e *entry[K, V], load func() (V, int, error)) {
	defer close(e.done)
	value, bytes, err := load()
	c.mu.Lock()
	defer c.mu.Unlock()
	e.value, e.err, e.canceled = value, err, err != nil && ctx.Err() != nil
	switch {
	case c.entries[e.key] != e:
	case err != nil:
		c.remove(e)
	default:
		e.element, e.bytes = c.recent.PushBack(e), bytes+entryBytes
		for c.bytes += e.bytes; c.bytes > c.limit && c.recent.Len() > 1; {
			c.remove(c.recent.Front().Value.(*entry[K, V]))
		}
	}
}

func (c *cache[K, V]) remove(e *entry[K, V]) {
	delete(c.entries, e.key)
	if e.element != nil {
		c.recent.Remove(e.element)
		c.bytes -= e.bytes
	}
}

// expire forgets the loads that began before a time.
func (c *cache[K, V]) expire(before time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		if !e.began.After(before) {
			c.remove(e)
		}
	}
}
