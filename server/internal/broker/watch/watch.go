// Package watch passes the changes of a partition to its readers on a node, and lets them share reads.
package watch

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/broker/confirm"
	"github.com/chroniklog/chronik/server/internal/broker/dispatch"
)

// isolatedChecks is the state of a partition's checks on an isolated node.
type isolatedChecks struct {
	Rounds    confirm.Rounds // of leadership checks; see server/read_isolated.go
	Confirmed atomic.Int64   // nodes.Set.IsolatedFor when a leadership check last succeeded
}

// Watch passes the changes of a partition to all of its readers on this node. It has
// one subscription to the local replica, or else one long poll of the leader.
type Watch struct {
	mu sync.Mutex
	// listeners are mostly in the order of their arrival. Their memory is too, so thousands run faster in that order.
	listeners []*listener
	running   bool
	used      bool          // a listener has left during this interval
	grace     time.Duration // while the watch rests: how long it may do so without listeners
	deserted  *time.Timer   // ends the rest after that

	Reads    sharedReads
	Isolated isolatedChecks
}

type listener struct {
	changed func()
	index   int // in Watch.listeners; -1 after cancel
}

// Listen has Notify call changed until cancel is called. If the watch is stopped, it first calls start, which must
// begin to call Notify and EndInterval.
func (w *Watch) Listen(changed, start func()) (cancel func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.running {
		w.running = true
		start()
	}
	if w.deserted != nil {
		w.deserted.Stop()
		w.deserted = nil
	}
	l := &listener{changed, len(w.listeners)}
	w.listeners = append(w.listeners, l)
	w.Reads.readers.Store(int32(len(w.listeners)))
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if l.index < 0 {
			return
		}
		last := len(w.listeners) - 1
		w.listeners[l.index], w.listeners[last].index = w.listeners[last], l.index
		w.listeners, l.index = slices.Delete(w.listeners, last, last+1), -1
		w.Reads.readers.Store(int32(len(w.listeners)))
		w.used = true
		if len(w.listeners) == 0 && w.grace > 0 && w.deserted == nil {
			w.deserted = time.AfterFunc(w.grace, w.Reads.needsInterval.Wake)
		}
	}
}

// Dispatchers are the listeners that pass a change only to the readers whose filters it may concern.
func (w *Watch) Dispatchers() *dispatch.Set { return &w.Reads.dispatchers }

// Notify reports a change to the listeners.
func (w *Watch) Notify() {
	w.Reads.noteChange()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.listeners {
		l.changed()
	}
}

// EndInterval drops the shared reads, and stops the watch if it had no listeners.
func (w *Watch) EndInterval(total *atomic.Int64) (stopped bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Reads.clear(total)
	if len(w.listeners) == 0 && !w.used {
		w.running, w.listeners = false, nil
	}
	w.used, w.grace = false, 0
	return !w.running
}

// Rest returns a channel that is closed when EndInterval has work again, or nil if it has some now. The rest
// outlasts the last listener by grace, so that a long poll is renewed without waking the watch.
func (w *Watch) Rest(grace time.Duration) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Reads.mu.Lock()
	defer w.Reads.mu.Unlock()
	if len(w.listeners) == 0 || len(w.Reads.list) > 0 {
		return nil
	}
	w.grace = grace
	return w.Reads.needsInterval.Next()
}
