package queue

import (
	"context"
	"sync"
)

// watchers are the callbacks of Watch. They outlive the loaded state of their partitions.
type watchers struct {
	mu          sync.Mutex
	byPartition map[Partition]map[*func()]struct{}
}

func (w *watchers) add(id Partition, changed *func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byPartition == nil {
		w.byPartition = map[Partition]map[*func()]struct{}{}
	}
	if w.byPartition[id] == nil {
		w.byPartition[id] = map[*func()]struct{}{}
	}
	w.byPartition[id][changed] = struct{}{}
}

func (w *watchers) remove(id Partition, changed *func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if delete(w.byPartition[id], changed); len(w.byPartition[id]) == 0 {
		delete(w.byPartition, id)
	}
}

func (w *watchers) has(id Partition) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.byPartition[id]) > 0
}

func (w *watchers) notify(ids ...Partition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range ids {
		for changed := range w.byPartition[id] {
			(*changed)()
		}
	}
}

// Watch calls changed whenever Acquire may have a new result: records arrived or became due, a limit
// no longer applies, the queue changed, or the leader did. Call it before the Acquire that finds
// nothing. changed must not block or call the Leader, and calls of it may overlap.
func (l *Leader) Watch(ctx context.Context, id Partition, changed func()) (cancel func(), err error) {
	l.watchers.add(id, &changed) // first, so that a state that is loaded from now on watches the log
	p, err := l.partition(ctx, id)
	if err == nil {
		p.mu.Lock()
		err = p.watchLog()
		p.mu.Unlock()
	}
	if err != nil {
		l.watchers.remove(id, &changed)
		return nil, err
	}
	return func() { l.watchers.remove(id, &changed) }, nil
}

// watchLog starts or ends the watch of all changes of the log, depending on whether a watcher or a rest needs it.
func (p *ledPartition) watchLog() (err error) {
	paused := p.queue != nil && p.queue.Settings.Paused
	switch needed := p.stopped == nil && p.matches == nil && !paused && (p.quiet || p.l.watchers.has(p.id)); {
	case needed && p.unwatchLog == nil:
		p.unwatchLog, err = p.l.o.Cluster.Watch(p.topic, p.id.Index, p.logChanged)
	case !needed && p.unwatchLog != nil:
		p.unwatchLog()
		p.unwatchLog = nil
	}
	return err
}

func (p *ledPartition) logChanged() {
	p.rests.Store(0)
	if p.l.watchers.has(p.id) && !p.gate.Load().postpone(p.id) {
		p.l.watchers.notify(p.id)
	}
}
