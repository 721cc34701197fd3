package schema

import "sync"

const (
	// cacheBytes limits the schema text behind the values of one cache.
	cacheBytes = 8 << 20
	// memoryPerTextByte is how much memory of a parsed schema counts as one byte of text.
	memoryPerTextByte = 32
	// cacheOverhead is added to the size of each value.
	cacheOverhead = 1 << 10
)

// cache computes a value once for concurrent callers, and keeps no errors. It evicts at
// random, so that a scan over slightly more schemas than fit still finds most of them.
type cache[K comparable, V any] struct {
	mu    sync.Mutex
	items map[K]*cacheItem[V]
	bytes int
}

type cacheItem[V any] struct {
	value func() (V, error)
	size  int // 0 while the value is being computed
}

func newCache[K comparable, V any]() *cache[K, V] { return &cache[K, V]{items: map[K]*cacheItem[V]{}} }

func (c *cache[K, V]) load(key K, compute func() (value V, size int, err error)) (V, error) {
	c.mu.Lock()
	item := c.items[key]
	if item == nil {
		item = &cacheItem[V]{value: sync.OnceValues(func() (V, error) {
			kept := 0
			defer func() { c.finish(key, kept) }() // also after a panic
			value, size, err := compute()
			if err == nil {
				kept = size + cacheOverhead
			}
			return value, err
		})}
		c.items[key] = item
	}
	c.mu.Unlock()
	return item.value()
}

// finish keeps a computed value, or forgets it if size is 0.
func (c *cache[K, V]) finish(key K, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if size == 0 {
		delete(c.items, key)
		return
	}
	c.bytes += size
	for other, item := range c.items {
		if c.bytes <= cacheBytes {
			break
		}
		if item.size > 0 {
			c.bytes -= item.size
			delete(c.items, other)
		}
	}
	c.items[key].size = size
}
