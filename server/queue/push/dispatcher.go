package push

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push/internal/breaker"
)

const (
	// leaderTimeout limits a call to the leader, which may have to load a partition's state.
	leaderTimeout = time.Second
	// warnInterval is the least time between two warnings about one queue.
	warnInterval = time.Minute
	// acceptDelay is how long a busy dispatcher collects accepts, so that they share a sync.
	acceptDelay = 5 * time.Millisecond
	// outrankedPoll is how often a dispatcher asks whether other nodes have sent their more urgent records.
	outrankedPoll = 10 * time.Millisecond
	// urgencyShare limits those questions to about this part of a dispatcher's time, however distant the nodes are.
	urgencyShare = 10
	// lockMargin is how much longer than the timeout of its request a record is locked.
	lockMargin = 30 * time.Second
)

// ticket identifies a lock without keeping its record in memory.
type ticket struct {
	partition  *partition
	offset     int64
	lease      queue.Lease
	generation uint32
}

// request is one POST. Its sender sets the result and sends it back to the dispatcher.
type request struct {
	message
	attempt breaker.Attempt

	status  int
	failure breaker.Failure
}

func (r *request) ticket() ticket { return ticketOf(r.partition, &r.Delivery) }

// dispatcher pushes one queue. One goroutine owns its state, and senders make the requests.
type dispatcher struct {
	s                *Service
	leader           *queue.Leader
	worker           string // the name that its jobs show
	accepted, failed prometheus.Counter
	omitted          prometheus.Counter

	wake     chan struct{}
	stale    atomic.Bool   // the queue, its partitions or its owner may have changed
	settled  atomic.Bool   // only a change of the queue, topics or permissions calls for a refresh
	started  chan *request // nil ends a sender
	finished chan *request
	status   atomic.Pointer[queue.PushStatus]
	requests sync.WaitGroup

	queue           *queue.Queue
	breaker         *breaker.Breaker // of this version of the queue
	credentials     credentials      // of this version of the queue
	owner           *auth.Identity   // nil while denied is set
	denied          queue.PushStatus
	securityVersion uint64
	gone            bool // the endpoint has responded with 410, and the queue is not paused yet
	partitions      partitions
	warned          time.Time // real time
	load            load
	outranked       bool      // another node has more urgent records
	clearRank       int       // no other node had records below this rank, which is trusted until clearUntil
	clearUntil      time.Time // real time
	askFailed       bool      // a node did not respond, so asking for each record would be slow
	expands         bool      // the last record was large once decoded
	senders         int
	acks            map[*partition][]queue.Ack
	acksDue         time.Time // real time
}

func newDispatcher(s *Service, q *queue.Queue) *dispatcher {
	d := &dispatcher{
		s: s, leader: s.o.Queues.Leader(), queue: q, breaker: breaker.New(), credentials: credentialsOf(q.Settings.Push),
		accepted: s.metrics.requests.WithLabelValues(q.Name, "accepted"), failed: s.metrics.requests.WithLabelValues(q.Name, "failed"),
		omitted: s.metrics.omitted.WithLabelValues(q.Name),
		started: make(chan *request, queue.DefaultPushConcurrency), finished: make(chan *request, queue.DefaultPushConcurrency),
		wake: make(chan struct{}, 1), acks: map[*partition][]queue.Ack{},
	}
	d.partitions.wake, d.worker = d.signal, fmt.Sprint("webhooks of node ", s.o.Node)
	d.status.Store(&queue.PushStatus{})
	d.stale.Store(true)
	return d
}

func (d *dispatcher) signal() {
	wake.Signal(d.wake)
}

// notify makes the dispatcher refresh.
func (d *dispatcher) notify() {
	d.stale.Store(true)
	d.signal()
}

// run dispatches until running ends or the queue no longer pushes. Canceling requests ends those in flight.
func (d *dispatcher) run(running, requests context.Context) {
	requests, cancel := context.WithCancel(requests)
	defer cancel()
	defer d.drain(requests)
	timer := time.NewTimer(pollInterval)
	defer timer.Stop()
	for running.Err() == nil {
		if d.outdated() && !d.refresh(running) {
			cancel()
			return
		}
		d.partitions.retry()
		if !time.Now().Before(d.acksDue) {
			d.acknowledge(requests)
		}
		d.dispatch(running, requests)
		if !d.saturated() { // further records may be waiting for these accepts
			d.acknowledge(requests)
			d.stopIdleSenders()
		}
		d.publishStatus()
		d.settled.Store(d.owner != nil && d.owner.Token == "" && !d.gone && d.status.Load().Error == "")

		var poll <-chan time.Time
		if len(d.acks) > 0 {
			timer.Reset(time.Until(d.acksDue))
			poll = timer.C
		} else if d.outranked {
			timer.Reset(outrankedPoll)
			poll = timer.C
		} else if len(d.partitions.failed) > 0 || d.partitions.anyReady() && !d.saturated() {
			timer.Reset(pollInterval)
			poll = timer.C
		}
		select {
		case r := <-d.finished:
			d.finish(r)
			if d.load.requests > 0 {
				// A sender's result wakes this goroutine ahead of the other senders. Yielding lets those
				// with a response report too, so that one call to the leader replaces all their records.
				runtime.Gosched()
			}
			for range len(d.finished) {
				d.finish(<-d.finished)
			}
		case <-d.wake:
		case <-poll:
		case <-running.Done():
		}
	}
}

func (d *dispatcher) saturated() bool { return d.load.requests >= d.queue.Settings.Push.Concurrency }

// outdated reports whether the dispatcher must refresh before it sends another record.
func (d *dispatcher) outdated() bool {
	q, _ := d.s.o.Queues.Lookup(d.queue.Name)
	return q != d.queue || d.securityVersion != d.s.o.Security.Version() || d.stale.Load()
}

// refresh reads the queue, its owner and its partitions again. It returns false if the queue no longer pushes.
func (d *dispatcher) refresh(ctx context.Context) bool {
	d.stale.Store(false)
	if d.gone {
		d.pause(ctx)
	}
	q := d.s.pushing(d.queue.Name, d.queue.ID)
	if q == nil {
		return false
	}
	if q != d.queue { // the change may have fixed what was failing
		d.queue, d.breaker, d.credentials, d.gone = q, breaker.New(), credentialsOf(q.Settings.Push), false
	}
	d.authorize()
	var led []queue.Partition
	if d.owner != nil && !q.Settings.Paused && !d.gone {
		led = d.leader.Partitions(q)
	}
	d.partitions.set(led, &q.Settings, func(p queue.Partition) (string, domain.Takeovers, bool) {
		t, err := d.s.topics.TopicByID(p.TopicID)
		return t.Name, d.leader.Takeovers(t), err == nil
	})
	return true
}

func (d *dispatcher) authorize() {
	d.securityVersion = d.s.o.Security.Version()
	owner, denial, err := authorize(d.s.o.Security, d.queue)
	d.owner = owner
	if err == nil {
		d.denied = queue.PushStatus{}
	} else if err.Error() != d.denied.Error {
		d.denied = queue.PushStatus{Error: err.Error(), Since: d.s.o.Now().UnixMilli()}
		d.s.o.Security.RecordDenial(denial)
	}
}

// stillAuthorized authorizes the owner again if users or permissions have changed, or the owner's token has expired.
func (d *dispatcher) stillAuthorized() bool {
	expired := d.owner.Token != "" && d.s.o.Security.Current(d.owner) == nil // the version changes only at the next sweep
	if expired || d.securityVersion != d.s.o.Security.Version() {
		d.authorize()
		d.stale.Store(true) // the partitions depend on the result
	}
	return d.owner != nil
}

// pause pauses the queue after a 410, unless its URL has changed. After an error, the next refresh retries.
func (d *dispatcher) pause(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	_, _, err := d.s.o.Queues.Configure(ctx, d.queue.Name, func(current *queue.Settings) (queue.Settings, error) {
		if current == nil {
			return queue.Settings{}, queue.ErrUnknownQueue
		}
		if current.Push != nil && current.Push.URL == d.queue.Settings.Push.URL && !current.Paused {
			push := *current.Push
			push.GoneAt = d.s.o.Now().UnixMilli()
			current.Paused, current.Push = true, &push
		}
		return *current, nil
	})
	if err != nil {
		d.s.o.Logger.Warn("pausing a queue after a 410 response failed; retrying", "queue", d.queue.Name, "error", err)
		return
	}
	d.s.o.Logger.Warn("a queue was paused because its endpoint responded with 410 Gone", "queue", d.queue.Name)
}

// room returns how many requests may start now, unless the breaker is open.
func (d *dispatcher) room() load {
	if d.owner == nil || d.gone || d.awaitsMemory() {
		return load{}
	}
	room := d.s.budget.room(d.load)
	room.requests = min(room.requests, d.queue.Settings.Push.Concurrency-d.load.requests)
	return withinQuota(d.s.o.Security, d.owner, d.queue, room)
}

// dispatch starts requests until it has no room or no partition has records.
func (d *dispatcher) dispatch(running, requests context.Context) {
	d.outranked = false
	for room := d.room(); room.requests > 0 && room.bytes > 0 && running.Err() == nil; room = d.room() {
		if d.breaker.Open() {
			room.requests = 1
			if !d.breaker.ProbeDue(d.s.o.Now()) {
				d.search(running, requests, room.bytes)
				return
			}
		}
		p, waiting := d.partitions.next()
		if p == nil {
			if !d.askFailed { // The next record may be younger than an urgent record on another node.
				d.clearUntil = time.Time{}
			}
			return
		}
		d.outranked = p.rank > 0 && d.outrankedElsewhere(running, p.rank)
		if d.outranked {
			d.partitions.markReady(p)
			return
		}
		r := queue.AcquireRequest{MaxRecords: max(room.requests/waiting, 1), MaxBytes: room.bytes, Probe: d.breaker.Searching()}
		if _, outdated := d.startFrom(running, requests, p, r); outdated {
			return
		}
	}
}

func (d *dispatcher) outrankedElsewhere(ctx context.Context, rank int) bool {
	began := time.Now()
	if rank <= d.clearRank && began.Before(d.clearUntil) {
		return false
	}
	outranked, failed := d.s.o.Queues.OutrankedElsewhere(ctx, d.queue, rank)
	if outranked {
		return true
	}
	d.askFailed = failed
	d.clearRank, d.clearUntil = rank, time.Now().Add(urgencyShare*min(time.Since(began), pollInterval))
	return false
}

// search sends a record that has had no attempt, if the open breaker allows that.
func (d *dispatcher) search(running, requests context.Context, maxBytes int) {
	if !d.breaker.SearchDue(d.s.o.Now()) {
		return
	}
	r := queue.AcquireRequest{MaxRecords: 1, MaxBytes: maxBytes, Probe: true, Untried: true}
	for _, p := range d.partitions.allReady() {
		if !p.retryAt.IsZero() {
			continue
		}
		if found, _ := d.startFrom(running, requests, p, r); found {
			return
		}
	}
	d.breaker.FoundNothing(d.s.o.Now())
}

// startFrom starts requests for the records of one partition. If the dispatcher is outdated, it returns them instead.
func (d *dispatcher) startFrom(running, requests context.Context, p *partition, r queue.AcquireRequest) (found, outdated bool) {
	r.Lock, r.ReturnOnExpiry, r.Worker = d.queue.Settings.Push.Timeout+lockMargin, true, d.worker
	deliveries := d.acquire(running, p, r)
	if len(deliveries) == 0 {
		return false, false
	}
	d.partitions.markReady(p)
	// The leader finds a queue by name, so these records may already belong to a newer version.
	// They may also have been written after the owner lost a permission.
	if q, _ := d.s.o.Queues.Lookup(d.queue.Name); q != d.queue || !d.stillAuthorized() {
		for i := range deliveries {
			d.queueAck(ticketOf(p, &deliveries[i]), queue.Outcome{Action: queue.Return})
		}
		d.signal()
		return true, true
	}
	if d.queue.Settings.Push.Decoded {
		d.startDecoded(requests, p, deliveries, r.MaxBytes, r.Probe)
		return true, false
	}
	for _, delivery := range deliveries {
		d.start(requests, message{queue: d.queue, credentials: d.credentials, partition: p, Delivery: delivery}, r.Probe)
	}
	return true, false
}

func (d *dispatcher) acquire(ctx context.Context, p *partition, r queue.AcquireRequest) (deliveries []queue.Delivery) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	err := d.partitions.watch(ctx, d.leader, p)
	if err == nil {
		deliveries, err = d.leader.Acquire(ctx, p.Partition, r)
	}
	if err != nil {
		d.s.o.Logger.Debug("a partition cannot be pushed; retrying", "queue", p.Queue, "topic", p.topic, "partition", p.Index, "error", err)
		d.partitions.fail(p, time.Since(began))
	}
	return deliveries
}

func ticketOf(p *partition, d *queue.Delivery) ticket {
	return ticket{partition: p, offset: d.Offset, lease: d.Lease, generation: d.Generation}
}

func (d *dispatcher) start(ctx context.Context, m message, probe bool) {
	r := &request{message: m, attempt: breaker.Attempt{Record: m.id(), Uncountable: probe}}
	d.breaker.Start(d.s.o.Now(), &r.attempt)
	bytes := size(&m.Record)
	d.s.budget.add(&d.load, 1, bytes)
	charge(d.s.o.Security, d.owner, load{requests: 1, bytes: bytes})
	if d.senders < d.load.requests {
		d.senders++
		d.requests.Go(func() { d.runSender(ctx) })
	}
	d.started <- r
}

// runSender makes one request after another, because a new goroutine would have to grow its stack.
func (d *dispatcher) runSender(ctx context.Context) {
	for r := <-d.started; r != nil; r = <-d.started {
		began := time.Now()
		r.status, r.failure = d.s.send(ctx, r.attempt.Record, &r.message, d.omitted)
		d.s.metrics.duration.Observe(time.Since(began).Seconds())
		d.finished <- r
	}
}

func (d *dispatcher) stopIdleSenders() {
	for ; d.senders > d.load.requests; d.senders-- {
		d.started <- nil
	}
}

// finish handles the result of a request.
func (d *dispatcher) finish(r *request) {
	d.s.budget.add(&d.load, -1, -size(&r.Record))
	current := r.queue == d.queue // otherwise the result says nothing about the present endpoint
	if r.failure.Kind == 0 {
		d.accepted.Inc()
		d.queueAck(r.ticket(), r.accept)
		if d.owner != nil && r.accept.Value != "" {
			d.s.o.Security.Throttle(d.owner, "", auth.ProducerByteRate, len(r.accept.Value))
		}
		if current {
			d.breaker.Succeeded(&r.attempt)
		}
		return
	}
	d.failed.Inc()
	if current && r.status == http.StatusGone {
		d.gone = true
		d.stale.Store(true)
	}
	if !current || d.gone {
		d.queueAck(r.ticket(), queue.Outcome{Action: queue.Return, Delay: r.failure.RetryAfter, Reason: r.failure.Reason})
		return
	}
	v := d.breaker.Failed(d.s.o.Now(), &r.attempt, r.failure)
	o := queue.Outcome{Action: queue.Return, Delay: v.Delay, Reason: r.failure.Reason}
	if v.Counts {
		o.Action, o.Delay = queue.Release, cmp.Or(v.Delay, queue.UseBackoff)
	}
	d.queueAck(r.ticket(), o)
}

func (d *dispatcher) queueAck(t ticket, o queue.Outcome) {
	if o.Action != queue.Accept {
		d.acksDue = time.Time{}
	} else if len(d.acks) == 0 {
		d.acksDue = time.Now().Add(acceptDelay)
	}
	d.acks[t.partition] = append(d.acks[t.partition], queue.Ack{
		First: t.offset, Last: t.offset, Lease: t.lease, Generation: t.generation, Outcome: o,
	})
}

// acknowledge sends the queued acknowledgements without waiting for their sync. Those of a partition that has
// moved follow it. A record whose acknowledgement is lost is delivered again.
func (d *dispatcher) acknowledge(ctx context.Context) {
	if len(d.acks) == 0 {
		return
	}
	defer clear(d.acks)
	if q, ok := d.s.o.Queues.Lookup(d.queue.Name); !ok || q.ID != d.queue.ID {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaderTimeout)
	defer cancel()
	for p, acks := range d.acks {
		pending, err := d.leader.Acknowledge(ctx, p.Partition, "", acks)
		if err != nil {
			d.s.o.Logger.Debug("pushed records cannot be acknowledged", "queue", p.Queue, "topic", p.topic, "partition", p.Index, "error", err)
			q := d.queue
			d.requests.Go(func() { d.s.o.Queues.AckLeases(q, p.Partition, acks) })
			continue
		}
		p.unsynced = pending
	}
}

// drain waits for the requests in flight, and returns the records of those that fail. It then
// waits for the acknowledgements, so that the next leader does not deliver those records again.
func (d *dispatcher) drain(ctx context.Context) {
	d.acknowledge(ctx)
	for d.load.requests > 0 {
		r := <-d.finished
		d.s.budget.add(&d.load, -1, -size(&r.Record))
		outcome := r.accept
		if r.failure.Kind != 0 {
			outcome = queue.Outcome{Action: queue.Return, Delay: r.failure.RetryAfter}
		}
		d.queueAck(r.ticket(), outcome)
		d.acknowledge(ctx)
	}
	d.stopIdleSenders()
	d.requests.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaderTimeout)
	defer cancel()
	for _, p := range d.partitions.all {
		p.stopWatching()
		if p.unsynced != nil {
			_, _ = p.unsynced.Wait(ctx) // after an error, the records are delivered again
		}
	}
}

// publishStatus updates the status that other goroutines read, and warns when delivery stops.
func (d *dispatcher) publishStatus() {
	status := d.denied
	if state := d.breaker.State(d.s.o.Now()); status.Error == "" && state.Reason != "" && len(d.partitions.all) > 0 {
		status = queue.PushStatus{Error: state.Reason, Since: state.Since.UnixMilli(), Probing: state.Open}
	}
	if status == *d.status.Load() {
		return
	}
	d.status.Store(new(status))
	if stopped := status.Probing || d.owner == nil; stopped && time.Since(d.warned) >= warnInterval {
		d.warned = time.Now()
		d.s.o.Logger.Warn("push delivery has stopped", "queue", d.queue.Name, "error", status.Error)
	}
}
