package queue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

const (
	// historyMinutes is the length of Activity.History.
	historyMinutes = 60
	// workerLinger is how long a worker is listed after its last request.
	workerLinger = 30 * time.Second
	// maxWorkers limits the workers that a queue lists, and maxNodeWorkers those that a node remembers for all queues.
	maxWorkers     = 1000
	maxNodeWorkers = 50_000
)

// Activity is what the nodes remember about the recent work of a queue. It is not stored.
type Activity struct {
	Workers    map[string]int64 // the locked jobs of each worker
	History    []Minute         // oldest first
	Incomplete bool             // a node has not responded
}

// Minute counts the deliveries that have ended in a minute.
type Minute struct {
	Number            int64 // since 1970
	Completed, Failed uint64
}

// addMinute adds to a sparse history, and drops what has become too old.
func addMinute(list []Minute, m Minute) []Minute {
	if n := len(list); n > 0 && list[n-1].Number == m.Number {
		list[n-1].Completed += m.Completed
		list[n-1].Failed += m.Failed
		return list
	}
	return append(list[max(len(list)-historyMinutes+1, 0):], m)
}

func workerName(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), delivery.MaxWorkerName)], "")
}

// workerTable has the workers whose requests this node has accepted recently.
type workerTable struct {
	mu      sync.Mutex
	byQueue map[string]map[string]*seenWorker
	count   int
}

type seenWorker struct {
	requests int // in progress
	ended    time.Time
}

// add lists a worker until done is called, and for workerLinger after that.
func (t *workerTable) add(queue, name string, now func() time.Time) (done func()) {
	name = workerName(name)
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.byQueue[queue][name]
	if w == nil {
		if name == "" || len(t.byQueue[queue]) >= maxWorkers || t.count >= maxNodeWorkers {
			return func() {}
		}
		if t.byQueue[queue] == nil {
			t.byQueue[queue] = map[string]*seenWorker{}
		}
		w = new(seenWorker)
		t.byQueue[queue][strings.Clone(name)] = w
		t.count++
	}
	w.requests++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		w.requests, w.ended = w.requests-1, now()
	}
}

func (t *workerTable) expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count = 0
	maps.DeleteFunc(t.byQueue, func(_ string, workers map[string]*seenWorker) bool {
		maps.DeleteFunc(workers, func(_ string, w *seenWorker) bool { return w.requests == 0 && now.Sub(w.ended) > workerLinger })
		t.count += len(workers)
		return len(workers) == 0
	})
}

// activity returns this node's part, with a sparse history.
func (l *Leader) activity(queue string) *Activity {
	a := &Activity{Workers: map[string]int64{}}
	l.workers.mu.Lock()
	for name := range l.workers.byQueue[queue] {
		a.Workers[name] = 0
	}
	l.workers.mu.Unlock()
	for _, p := range l.where(func(p *ledPartition) bool { return p.id.Queue == queue }) {
		if p.isLoaded() && p.enter() == nil {
			p.state.Workers(a.Workers)
			p.leave()
		}
	}
	a.limitWorkers()
	l.mu.RLock()
	q := l.queues[queue]
	l.mu.RUnlock()
	if q != nil {
		q.totals.mu.Lock()
		defer q.totals.mu.Unlock()
		a.History = slices.Clone(q.totals.minutes)
	}
	return a
}

// limitWorkers keeps those with the most jobs.
func (a *Activity) limitWorkers() {
	names := slices.SortedFunc(maps.Keys(a.Workers), func(x, y string) int { return cmp.Or(cmp.Compare(a.Workers[y], a.Workers[x]), cmp.Compare(x, y)) })
	for _, name := range names[min(len(names), maxWorkers):] {
		delete(a.Workers, name)
	}
}

// Activity asks every node, because any of them may have accepted a worker or led a partition.
func (s *Service) Activity(ctx context.Context, q *Queue) (Activity, error) {
	if err := s.checkControlsAllowed(ctx, "the activity of a queue"); err != nil {
		return Activity{}, err
	}
	nodes := map[server.NodeID]bool{s.o.Node: true} // whether each is alive
	if s.broker != nil {
		for _, n := range s.broker.Cluster().Nodes {
			nodes[n.ID] = n.Alive || n.ID == s.o.Node
		}
	}
	sum := Activity{Workers: map[string]int64{}, History: make([]Minute, historyMinutes)}
	first := s.o.Now().UnixNano()/int64(time.Minute) - historyMinutes + 1
	for i := range sum.History {
		sum.History[i].Number = first + int64(i)
	}
	var mu sync.Mutex
	forEachNode(nodes, func(node server.NodeID, alive bool) {
		var response controlResponse
		if alive {
			response, _ = s.router.Send(ctx, node, &controlRequest{Activity: new(refOf(q))}, callTimeout) // An error leaves it empty.
		}
		mu.Lock()
		defer mu.Unlock()
		if response.Activity == nil {
			sum.Incomplete = true
			return
		}
		for name, locked := range response.Activity.Workers {
			sum.Workers[name] += locked
		}
		for _, m := range response.Activity.History {
			if i := min(m.Number-first, historyMinutes-1); i >= 0 { // Another node's clock may be ahead.
				sum.History[i].Completed += m.Completed
				sum.History[i].Failed += m.Failed
			}
		}
	})
	sum.limitWorkers()
	return sum, nil
}
