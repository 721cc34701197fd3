package read

import (
	"bytes"
	"sync"
)

// changeSet marks the partitions that a waiting reader must look at, by index in Reader.parts.
//
// No change is lost: a partition is marked after its subscription and after each change, and the
// reader removes the mark before it reads. One buffered signal is then enough.
type changeSet struct {
	wake chan struct{}

	mu     sync.Mutex
	marked []byte // 1 or 0, which bytes.IndexByte searches fastest
}

// add marks a new partition.
func (c *changeSet) add() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marked = append(c.marked, 1)
}

// mark marks a partition without a signal.
func (c *changeSet) mark(index int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marked[index] = 1
}

// notifyAll marks every partition and wakes the reader.
func (c *changeSet) notifyAll() {
	c.mu.Lock()
	for i := range c.marked {
		c.marked[i] = 1
	}
	c.mu.Unlock()
	c.signal()
}

func (c *changeSet) signal() { signal(c.wake) }

// signal does nothing if wake already holds a signal.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// has reports whether a partition is marked.
func (c *changeSet) has(index int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.marked[index] == 1
}

// takeNext removes the first mark from an index on, wrapping around. It returns -1 if there is none.
func (c *changeSet) takeNext(from int) (index int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if index = bytes.IndexByte(c.marked[from:], 1); index >= 0 {
		index += from
	} else if index = bytes.IndexByte(c.marked[:from], 1); index < 0 {
		return -1
	}
	c.marked[index] = 0
	return index
}

// subscription connects a reader's changeSet to the broker and to its permissions.
type subscription struct {
	changeSet
	cancels []func()
	matches []matchWatch  // by index in Reader.parts; may be shorter
	signals chan struct{} // for a Broker that is not a watcher
}

// subscribe subscribes to the partitions that have no subscription yet.
func (r *Reader) subscribe() error {
	s := r.changes
	if s == nil {
		s = &subscription{changeSet: changeSet{wake: make(chan struct{}, 1)}, cancels: make([]func(), 0, len(r.parts)+2)}
		if r.changes = s; r.opts.Authorizer != nil {
			s.cancels = append(s.cancels, r.opts.Authorizer.Watch(s.notifyAll))
		}
	}
	for i := len(s.marked); i < len(r.parts); i++ {
		s.add()
		cancel, err := r.watch(i)
		if err != nil {
			return err
		}
		s.cancels = append(s.cancels, cancel)
	}
	return nil
}

func (r *Reader) watch(index int) (cancel func(), err error) {
	s, b, ps := r.changes, &r.engine.Broker, &r.parts[index]
	changed := func() {
		s.mark(index)
		s.signal()
	}
	if w := r.watchMatches(ps, changed); w != nil {
		s.matches = append(s.matches, make([]matchWatch, len(r.parts)-len(s.matches))...)
		s.matches[index].MatchWatch = w
		return w.Close, nil
	}
	if b.watcher != nil {
		return b.watcher.Watch(ps.topic.Name, ps.partition, changed)
	}
	if s.signals == nil {
		s.relaySignals()
	}
	return b.Subscribe(ps.topic.Name, ps.partition, s.signals)
}

// relaySignals marks all partitions at each signal, until close.
func (s *subscription) relaySignals() {
	s.signals = make(chan struct{}, 1)
	var relay sync.WaitGroup
	stop := make(chan struct{})
	relay.Go(func() {
		for {
			select {
			case <-s.signals:
				s.notifyAll()
			case <-stop:
				return
			}
		}
	})
	s.cancels = append(s.cancels, func() {
		close(stop)
		relay.Wait()
	})
}

func (s *subscription) close() {
	if s == nil {
		return
	}
	for _, cancel := range s.cancels {
		cancel()
	}
	s.cancels, s.matches = nil, nil
}

// caughtUp reports whether a wait has found nothing to read in a partition, and the partition has
// not changed since.
func (r *Reader) caughtUp(index int) bool {
	ps := &r.parts[index]
	return r.changes != nil && !r.changes.has(index) && r.visibleEnd(ps) <= ps.next
}

// takeChanged removes all marks, and returns a function that reports whether a partition had one.
func (r *Reader) takeChanged() func(*partitionState) bool {
	changed := make(map[*partitionState]bool)
	r.changes.mu.Lock()
	defer r.changes.mu.Unlock()
	for i, mark := range r.changes.marked {
		if mark == 1 {
			changed[&r.parts[i]], r.changes.marked[i] = true, 0
		}
	}
	return func(ps *partitionState) bool { return changed[ps] }
}
