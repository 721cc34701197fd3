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
	p, err := l.partition(ctx, id)
	if err != nil {
		return nil, err
	}
	gate := &p.shared.gate
	unwatchLog, err := l.o.Cluster.Watch(p.topic, id.Index, func() {
		if !gate.postpone(id) {
			changed()
		}
	})
	if err != nil {
		return nil, err
	}
	l.watchers.add(id, &changed)
	return func() {
		unwatchLog()
		l.watchers.remove(id, &changed)
	}, nil
}
