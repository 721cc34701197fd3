package replica

import (
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/server/internal/base/wake"
)

// listener is a registered callback.
type listener struct {
	call func() // never blocks
	at   int    // index in listeners.list, or -1 once canceled
}

// listeners is an unordered set of callbacks. If it is empty, notify costs one atomic load.
type listeners struct {
	n    atomic.Int32
	mu   sync.Mutex
	list []*listener
}

func (l *listeners) add(call func()) (cancel func()) {
	s := &listener{call: call}
	l.mu.Lock()
	s.at = len(l.list)
	l.list = append(l.list, s)
	l.n.Store(int32(len(l.list)))
	l.mu.Unlock()
	return func() { l.remove(s) }
}

func (l *listeners) remove(s *listener) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.at < 0 {
		return
	}
	last := len(l.list) - 1
	moved := l.list[last]
	l.list[s.at], moved.at = moved, s.at
	l.list[last] = nil
	l.list = l.list[:last]
	if last == 0 {
		l.list = nil
	}
	s.at = -1
	l.n.Store(int32(last))
}

// notify calls every listener. Call it after changing the replica, without holding the replica's lock. No change
// is missed: a listener that was added earlier is called, and one that is added later sees the new state.
func (l *listeners) notify() {
	if l.n.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.list {
		s.call()
	}
}

// Subscribe signals ch whenever the high watermark, log start or leadership changes, or the replica
// closes, except for changes by retention. The send never blocks, so give ch a buffer of one, and check Offsets
// after Subscribe and after each signal. cancel unsubscribes, and may be called more than once.
func (r *Replica) Subscribe(ch chan<- struct{}) (cancel func()) {
	return r.subs.add(func() { wake.Signal(ch) })
}

// Watch registers fn for replication. fn is called on the same events as Subscribe, and also when a batch
// is appended or a follower's log is synced. fn must not block or call the replica. cancel unregisters fn,
// and may be called more than once.
func (r *Replica) Watch(fn func()) (cancel func()) { return r.watchers.add(fn) }
