package remoteread

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
)

const (
	// maxWait is how long readers wait for a download. It stays below the time limit of calls between nodes.
	maxWait = 4 * time.Second
	// holdTime is how long a failure is repeated, and how long a download is kept for the reader that asked for it.
	holdTime = time.Second
	// idleTime is when a partly read entry counts as abandoned.
	idleTime     = 10 * time.Second
	maxDownloads = 128
	maxStandIns  = 1024
	// roomPause is how often the first waiting reader checks whether holdTime has ended for an entry.
	roomPause  = 20 * time.Millisecond
	entryBytes = 512
)

var (
	errSlow = fmt.Errorf("the store has not responded within %v", maxWait)
	errBusy = fmt.Errorf("other downloads have used all of --object-store-read-bytes for %v", maxWait)
)

// cache shares downloads between readers, and keeps their results within a memory limit. A download
// outlives the read that started it, so a client with a short timeout still makes progress.
type cache[K comparable, V any] struct {
	limit int64
	start func(func(context.Context)) bool // runs a goroutine, unless the Reader is closed
	free  func(V)                          // may be nil

	mu        sync.Mutex
	entries   map[K]*entry[K, V]
	recent    list.List  // of entries, the least recently used first
	waiting   list.List  // of the readers that wait for room, each a channel that wakes it
	standIns  map[K]bool // see standIn
	bytes     int64
	lent      int64 // the bytes of entries with loans
	downloads int
}

func newCache[K comparable, V any](limit int64, start func(func(context.Context)) bool) *cache[K, V] {
	return &cache[K, V]{limit: limit, start: start, entries: map[K]*entry[K, V]{}, standIns: map[K]bool{}}
}

type entry[K comparable, V any] struct {
	key   K
	done  chan struct{} // closed after value and err are set
	value V
	err   error
	// prefetched is set if no reader had asked for the entry when its download began.
	prefetched bool
	began      time.Time

	// Guarded by cache.mu:
	element            *list.Element
	bytes              int64
	pins               int // the download, the readers and the loans
	loans              int
	loaded             time.Time
	used, awaited      time.Time
	claimed, exhausted bool // a reader has received it; a reader has reached its end
	distrusted         bool
	notify             func()
}

// download describes how to fill an entry. load returns the actual size, of which bytes is an estimate.
type download[K comparable, V any] struct {
	key   K
	bytes int64
	load  func() (value V, bytes int64, err error)
}

// get returns an entry, which the caller must release. If ctx ends first, the error is remotelog.ErrDownloading,
// and notify, which may be nil, is called when the download ends.
func (c *cache[K, V]) get(ctx context.Context, d download[K, V], notify func()) (*entry[K, V], error) {
	e, deadline, err := c.awaitRoom(ctx, d, notify)
	if err != nil {
		return nil, err
	}
	if err := e.wait(ctx, deadline); err != nil {
		c.unpin(e)
		return nil, err
	}
	return e, nil
}

// unpin is release for a reader that will ask for the entry again.
func (c *cache[K, V]) unpin(e *entry[K, V]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.pins--
}

// awaitRoom pins an entry. Readers get room in the order of their arrival.
func (c *cache[K, V]) awaitRoom(ctx context.Context, d download[K, V], notify func()) (_ *entry[K, V], deadline time.Time, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.join(d, notify, c.waiting.Len() == 0); e != nil {
		return e, e.awaited.Add(maxWait), nil
	} else if ctx.Err() != nil {
		c.standIn(d, notify)
		return nil, deadline, remotelog.ErrDownloading
	}
	woken := make(chan struct{}, 1)
	place := c.waiting.PushBack(woken)
	defer c.wakeFirst()
	defer c.waiting.Remove(place)
	for began := time.Now(); time.Since(began) < maxWait && ctx.Err() == nil; {
		c.mu.Unlock()
		select {
		case <-woken:
		case <-time.After(roomPause):
		case <-ctx.Done():
		}
		c.mu.Lock()
		if e := c.join(d, notify, c.waiting.Front() == place); e != nil {
			return e, e.awaited.Add(maxWait), nil
		}
	}
	if ctx.Err() != nil {
		return nil, deadline, remotelog.ErrDownloading
	}
	return nil, deadline, errBusy
}

// standIn waits for room in place of a reader that cannot, and notifies it after the download.
func (c *cache[K, V]) standIn(d download[K, V], notify func()) {
	if notify == nil || c.standIns[d.key] || len(c.standIns) >= maxStandIns {
		return
	}
	c.standIns[d.key] = c.start(func(ctx context.Context) {
		e, err := c.get(ctx, d, nil)
		c.mu.Lock()
		if delete(c.standIns, d.key); err == nil {
			e.pins--
		}
		c.mu.Unlock()
		notify()
	})
}

func (c *cache[K, V]) wakeFirst() {
	if first := c.waiting.Front(); first != nil {
		wake.Signal(first.Value.(chan struct{}))
	}
}

func (e *entry[K, V]) ready() bool {
	return wake.Closed(e.done)
}

func (e *entry[K, V]) wait(ctx context.Context, deadline time.Time) error {
	if e.ready() {
		return e.err
	} else if time.Now().After(deadline) {
		return errSlow
	}
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-e.done:
		return e.err
	case <-timer.C:
		return errSlow
	case <-ctx.Done():
		return remotelog.ErrDownloading
	}
}

// join pins an entry, or returns nil if it cannot be added. All readers of a download share one deadline.
func (c *cache[K, V]) join(d download[K, V], notify func(), mayAdd bool) *entry[K, V] {
	now := time.Now()
	e := c.find(d.key, now)
	if e == nil && mayAdd {
		e = c.add(d, now, false)
	}
	if e == nil {
		return nil
	}
	if e.awaited.IsZero() {
		e.awaited = now
	}
	if notify != nil && !e.ready() {
		e.notify = notify
	}
	e.pins, e.used = e.pins+1, now
	c.recent.MoveToBack(e.element)
	return e
}

// release ends the use of an entry. exhausted says that the reader will not need it again.
func (c *cache[K, V]) release(e *entry[K, V], exhausted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.pins, e.claimed, e.exhausted = e.pins-1, true, exhausted
	c.wakeFirst()
}

// lend keeps an entry that the caller has pinned until giveBack is called. A client decides how long that takes, so
// loans get at most half of the memory. Beyond that, and for an entry that must expire, giveBack is nil.
func (c *cache[K, V]) lend(e *entry[K, V]) (giveBack func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.distrusted || e.loans == 0 && c.lent+e.bytes > c.limit/2 {
		return nil
	}
	if e.pins, e.loans = e.pins+1, e.loans+1; e.loans == 1 {
		c.lent += e.bytes
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if e.pins, e.loans = e.pins-1, e.loans-1; e.loans == 0 {
			c.lent -= e.bytes
		}
		c.wakeFirst()
	}
}

// prefetch starts a download if that displaces nothing that is in use. It returns false if there is no room.
func (c *cache[K, V]) prefetch(d download[K, V]) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	return c.find(d.key, now) != nil || c.waiting.Len() == 0 && c.add(d, now, true) != nil
}

// has reports whether an entry exists or is being downloaded.
func (c *cache[K, V]) has(key K) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.find(key, time.Now()) != nil
}

// distrust keeps an entry only as long as a failure, because the store may have been repaired.
func (c *cache[K, V]) distrust(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil {
		e.distrusted = true
	}
}

// forget removes a complete entry whose download began before a time. Readers may still use it, so the cache must have no free.
func (c *cache[K, V]) forget(key K, before time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil && e.ready() && e.began.Before(before) {
		c.remove(e)
	}
}

func (c *cache[K, V]) find(key K, now time.Time) *entry[K, V] {
	e := c.entries[key]
	if e != nil && e.pins == 0 && now.Sub(e.loaded) > holdTime && (e.err != nil || e.distrusted) {
		c.remove(e)
		return nil
	}
	return e
}

func (c *cache[K, V]) add(d download[K, V], now time.Time, prefetch bool) *entry[K, V] {
	if !c.makeRoom(d.bytes+entryBytes, now, prefetch) {
		return nil
	}
	e := &entry[K, V]{key: d.key, done: make(chan struct{}), prefetched: prefetch, bytes: d.bytes + entryBytes, pins: 1, began: now, used: now}
	if !c.start(func(context.Context) { c.fill(e, d) }) {
		return nil
	}
	c.entries[d.key], e.element = e, c.recent.PushBack(e)
	c.bytes, c.downloads = c.bytes+e.bytes, c.downloads+1
	return e
}

// makeRoom lets an entry exceed the limit if all others are lent, so that any batch can be read without waiting for a client.
func (c *cache[K, V]) makeRoom(bytes int64, now time.Time, prefetch bool) bool {
	if c.downloads >= maxDownloads || prefetch && (c.downloads >= maxDownloads/2 || bytes > c.limit/4) {
		return false
	}
	// The first pass removes only what no reader is expected to need.
	for _, force := range []bool{false, !prefetch} {
		for next := c.recent.Front(); next != nil && c.bytes+bytes > c.limit; {
			e := next.Value.(*entry[K, V])
			next = next.Next()
			expected := !e.claimed && !e.awaited.IsZero() && e.err == nil && now.Sub(e.loaded) < holdTime
			if e.pins == 0 && (e.exhausted || now.Sub(e.used) > idleTime && !expected || force && !expected) {
				c.remove(e)
			}
		}
	}
	return c.bytes+bytes <= c.limit || c.bytes == c.lent
}

func (c *cache[K, V]) fill(e *entry[K, V], d download[K, V]) {
	value, bytes, err := d.load()
	c.mu.Lock()
	c.bytes, c.downloads = c.bytes+bytes+entryBytes-e.bytes, c.downloads-1
	e.value, e.err, e.bytes, e.loaded, e.pins = value, err, bytes+entryBytes, time.Now(), e.pins-1
	notify := e.notify
	e.notify = nil
	close(e.done)
	c.wakeFirst()
	c.mu.Unlock()
	if notify != nil {
		notify()
	}
}

func (c *cache[K, V]) remove(e *entry[K, V]) {
	delete(c.entries, e.key)
	c.recent.Remove(e.element)
	if c.bytes -= e.bytes; c.free != nil && e.err == nil {
		c.free(e.value)
	}
}

// removeUnusedSince returns the memory of idle readers.
func (c *cache[K, V]) removeUnusedSince(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		if e.pins == 0 && e.used.Before(t) {
			c.remove(e)
		}
	}
}

func (c *cache[K, V]) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}
