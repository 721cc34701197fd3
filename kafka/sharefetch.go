package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

// Values of ShareAcquireMode (KIP-1206).
const (
	acquireWholeBatches int8 = iota
	acquireRecordLimit
)

const (
	// shareRetryPause is how long a ShareFetch may still wait for records after one of its partitions has failed.
	// Without this wait, the client would get the error at once and retry in a tight loop.
	shareRetryPause = 250 * time.Millisecond
	// shareLoadGrace limits how long a ShareFetch waits for partitions that are still loading their
	// delivery state. The limit is a quarter of the record lock duration if that is shorter.
	shareLoadGrace = 250 * time.Millisecond
	// maxShareLinger limits how long a ShareFetch keeps waiting for MinBytes once it has locked records.
	// The limit is a quarter of the record lock duration if that is shorter.
	maxShareLinger = 5 * time.Second
)

// shareResult is the result of a ShareFetch for one partition.
type shareResult struct {
	sharePart
	position int  // the partition's index in shareSession.parts
	added    bool // this request added the partition to the session, so the response must list it
	name     string
	err      *shareError
	data     [][]byte // record batches in offset order; read-only
	size     int
	runs     []queue.Run
	// unchanged is false if the partition may have new records, so that the next shareFetch.pass must read it.
	unchanged atomic.Bool
}

// shareFetch is one ShareFetch request in progress.
type shareFetch struct {
	k       *Listener
	call    *call
	req     *kmsg.ShareFetchRequest
	session *shareSession
	acks    shareAcks
	results []shareResult
	err     *shareError // the top-level error of the response

	wake chan struct{} // signals that a partition has changed and must be read again

	lock     time.Duration
	lockedAt time.Time // when the first record was locked
	maxBytes int
	deadline time.Time // when the response must be sent
	reserved int64     // bytes reserved from the listener's memory pool for responses
	bytes    int
	records  int
}

// handleShareFetch handles ShareFetch. It applies the request's acknowledgements, and locks new records while the
// acknowledgements are written to disk. It waits until MinBytes are locked or MaxWaitMillis has passed, and responds
// once the acknowledgements are durable.
func handleShareFetch(ctx context.Context, c *call, out *output) error {
	f := &shareFetch{k: c.frame.c.k, call: c, req: c.req.(*kmsg.ShareFetchRequest)}
	f.waitAtMost(min(time.Duration(f.req.MaxWaitMillis)*time.Millisecond, f.k.limits.Idle/2))
	var err error
	if f.err = f.open(); f.err == nil {
		err = f.run(ctx)
	} else if f.err.code == codeShareSessionLimit {
		err = f.sleep(ctx) // as in Kafka, to slow the client's retries
	}
	out.reserved = f.reserved
	if err != nil {
		return err
	}
	c.throttleTime = c.addUsage(consumerByteRate, f.bytes)
	if f.bytes > 0 {
		c.span = f.trace(ctx)
	}
	f.encode(ctx, out, c.throttle())
	return nil
}

// open validates the request and applies it to its session.
func (f *shareFetch) open() *shareError {
	req := f.req
	key, err := f.call.shareKey(req.GroupID, req.MemberID)
	if err != nil {
		return err
	}
	u := shareUpdate{conn: f.call.frame.c, epoch: req.ShareSessionEpoch}
	f.acks.renews = req.IsRenewAck
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			part := sharePart{t.TopicID, p.Partition}
			if len(u.add) == sessionParts {
				return shareErrorf(codeInvalidRequest, "a request can list at most %d partitions", sessionParts)
			}
			u.add = append(u.add, part)
			for _, b := range p.AcknowledgementBatches {
				f.acks.add(part, ackBatch(b))
			}
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			u.forget = append(u.forget, sharePart{t.TopicID, index})
		}
	}
	switch {
	case req.IsRenewAck && (req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0):
		return shareErrorf(codeInvalidRequest, "with IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0")
	case req.ShareAcquireMode != acquireWholeBatches && req.ShareAcquireMode != acquireRecordLimit:
		return shareErrorf(codeInvalidRequest, "unknown ShareAcquireMode %d", req.ShareAcquireMode)
	case u.epoch == shareOpenEpoch && len(f.acks.parts) > 0:
		return shareErrorf(codeInvalidRequest, "the request that opens a share session cannot acknowledge records")
	case u.epoch == shareFinalEpoch:
		f.session, err = f.k.shareSessions.resume(key, u.epoch)
	default:
		f.session, f.results, err = f.k.shareSessions.fetch(key, u)
	}
	return err
}

func (f *shareFetch) run(ctx context.Context) error {
	c := f.call
	f.lock = f.k.lockDuration(f.session.key.group)
	f.maxBytes = c.allowance(consumerByteRate, min(int(max(f.req.MaxBytes, 1)), f.k.limits.FetchBytes))
	c.rejected, c.served = c.farOverQuota(consumerByteRate), len(f.acks.parts) > 0

	endFetch := f.k.shareSessions.beginFetch(f.session)
	defer endFetch()
	f.acks.start(ctx, c, f.session)
	if f.req.MaxRecords > 0 && f.req.ShareSessionEpoch != shareFinalEpoch && !c.rejected {
		if err := f.collect(ctx); err != nil && (ctx.Err() != nil || !f.session.isClosed()) {
			f.dropAll(ctx)
			return err
		}
		f.reauthorize(ctx)
		f.reportIsolation()
	}
	f.awaitAcks(ctx, endFetch)
	if f.err != nil || ctx.Err() != nil || f.session.isClosed() {
		f.dropAll(ctx)
	}
	if f.req.ShareSessionEpoch == shareFinalEpoch || f.err != nil {
		f.k.shareSessions.close(f.session)
	}
	return nil
}

// reauthorize checks the permissions again once records are locked. The waits for memory and for a partition's delivery
// state follow the first check, so the records may have been written after a revocation.
func (f *shareFetch) reauthorize(ctx context.Context) {
	if f.bytes == 0 || f.err != nil || f.call.frame.c.client == nil {
		return
	}
	if f.err = shareErrorOf(f.call.authorize(auth.Group, f.session.key.group)); f.err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, loadGrace(f.lock))
	defer cancel()
	for i := range f.results {
		if r := &f.results[i]; r.size > 0 {
			if _, denied := f.call.shareTopic(r.sharePart); denied != nil {
				f.fail(ctx, r, denied)
			}
		}
	}
}

// awaitAcks waits until the request's acknowledgements are durable. Meanwhile, the locks on the newly fetched records
// are running out. If half of the lock duration passes, the client may have too little time left to process them, so
// awaitAcks unlocks them and removes them from the response. It also does so if the share session closes.
func (f *shareFetch) awaitAcks(ctx context.Context, endFetch func()) {
	if len(f.acks.parts) == 0 {
		return
	}
	keep := f.session.ctx
	if f.bytes > 0 {
		var cancel context.CancelFunc
		keep, cancel = context.WithDeadline(keep, f.lockedAt.Add(f.lock/2))
		defer cancel()
	}
	dropped := make(chan struct{})
	stop := context.AfterFunc(keep, func() {
		defer close(dropped)
		f.dropAll(ctx)
		endFetch()
	})
	f.acks.wait(ctx)
	if !stop() {
		<-dropped
	}
}

func loadGrace(lock time.Duration) time.Duration { return min(lock/4, shareLoadGrace) }

// collect locks records until the response has enough or the deadline passes. It fails if the session closes.
func (f *shareFetch) collect(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(f.session.ctx, cancel)()
	if err := f.pass(ctx); err != nil || f.due() {
		return err
	}
	f.wake = make(chan struct{}, 1)
	defer f.watch(ctx)()
	for {
		// Read before sleeping, to find records that arrived before f.watch was called.
		if err := f.pass(ctx); err != nil || f.due() {
			return err
		}
		if err := f.sleep(ctx); err != nil {
			return err
		}
		if f.err = shareErrorOf(f.call.authorize(auth.Group, f.session.key.group)); f.err != nil {
			return nil
		}
	}
}

// due reports whether the wait for records is over.
func (f *shareFetch) due() bool {
	return len(f.results) == 0 || f.full() || f.bytes >= int(f.req.MinBytes) || !time.Now().Before(f.deadline)
}

func (f *shareFetch) full() bool { return f.bytes >= f.maxBytes || f.records >= int(f.req.MaxRecords) }

// waitAtMost shortens the deadline to at most d from now.
func (f *shareFetch) waitAtMost(d time.Duration) {
	if end := time.Now().Add(d); f.deadline.IsZero() || end.Before(f.deadline) {
		f.deadline = end
	}
}

// readAgain marks a partition as changed, and wakes the fetch so that it reads the partition again.
func (f *shareFetch) readAgain(r *shareResult) {
	r.unchanged.Store(false)
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// watch calls readAgain whenever a partition may have records to lock, until cancel is called.
func (f *shareFetch) watch(ctx context.Context) (cancel func()) {
	ctx, stop := context.WithDeadline(ctx, f.deadline)
	defer stop()
	cancels := make([]func(), 0, len(f.results))
	for i := range f.results {
		r := &f.results[i]
		if r.err != nil {
			continue
		}
		r.unchanged.Store(false)
		cancel, err := f.k.queues.Leader.Watch(ctx, f.session.partition(r.sharePart), func() { f.readAgain(r) })
		if err != nil {
			f.waitAtMost(shareRetryPause) // the next read of the partition reports the cause
			continue
		}
		cancels = append(cancels, cancel)
	}
	return func() {
		for _, cancel := range cancels {
			cancel()
		}
	}
}

// sleep waits for f.wake, a change of permissions, the deadline or the node's shutdown.
func (f *shareFetch) sleep(ctx context.Context) error {
	var permissions <-chan struct{}
	if client := f.call.frame.c.client; client != nil {
		permissions = client.changed
	}
	select {
	case <-f.wake:
	case <-time.After(time.Until(f.deadline)):
	case <-permissions:
		for i := range f.results {
			f.results[i].unchanged.Store(false)
		}
	case <-f.k.broker.Draining():
		f.waitAtMost(0)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// pass reserves response memory and reads each partition that may have changed, locking its records. It
// then releases the memory that the locked records do not need.
func (f *shareFetch) pass(ctx context.Context) error {
	if err := f.reserve(ctx); err != nil {
		return err
	}
	loading, cancel := context.WithTimeout(ctx, loadGrace(f.lock))
	defer cancel()
	for i := range f.results {
		if r := &f.results[i]; r.err == nil && !r.unchanged.Swap(true) {
			f.read(loading, r)
		}
	}
	need := min(int64(f.bytes), f.k.limits.InFlightBytes)
	if need <= f.reserved {
		f.k.memory.responses.Release(f.reserved - need)
		f.reserved = need
		return nil
	}
	// The records exceed the reserved memory. Release it before acquiring more: waiting while holding it could deadlock.
	f.k.memory.responses.Release(f.reserved)
	f.reserved = 0
	if err := f.k.acquireMemory(ctx, f.k.memory.responses, need); err != nil {
		return err
	}
	f.reserved = need
	return nil
}

// reserve reserves response memory for the fetch's byte limit, or a smaller amount if that much is not free.
func (f *shareFetch) reserve(ctx context.Context) error {
	want := min(int64(f.maxBytes), f.k.limits.InFlightBytes)
	switch {
	case want <= f.reserved:
	case f.k.memory.responses.TryAcquire(want - f.reserved):
		f.reserved = want
	case f.reserved > 0:
		f.waitAtMost(0) // memory is scarce, so send the locked records now to free it
	default:
		want = min(want, minFetchMemory)
		if err := f.k.acquireMemory(ctx, f.k.memory.responses, want); err != nil {
			return err
		}
		f.reserved = want
	}
	return nil
}

// read authorizes a partition and locks records in it. ctx limits the wait for the partition's state to load. After ctx
// is done, read still locks records if the state is already loaded and the response has no records yet.
func (f *shareFetch) read(ctx context.Context, r *shareResult) {
	t, denied := f.call.shareTopic(r.sharePart)
	if denied != nil {
		f.fail(ctx, r, denied)
		return
	}
	if f.k.ext.exclusion.LeaderInDoubt(t.Name, r.index) {
		f.fail(ctx, r, shareErrorf(codeNotLeader, "this node is cut off from the cluster"))
		return
	}
	room := min(f.maxBytes, int(f.reserved)) - f.bytes
	if room <= 0 || f.full() || f.session.isClosed() {
		f.waitAtMost(0)
		return
	}
	if f.bytes > 0 && ctx.Err() != nil {
		f.readAgain(r)
		return
	}
	found, err := f.k.queues.Leader.AcquireBatches(ctx, f.session.partition(r.sharePart), queue.AcquireRequest{
		Member: f.session.holder, MaxRecords: int(f.req.MaxRecords) - f.records, MaxBytes: room,
		WholeBatches: f.req.ShareAcquireMode == acquireWholeBatches, HoldsRecords: f.bytes > 0,
		Worker: f.call.clientID + "@" + hostOf(f.call.frame.c.nc),
	})
	switch {
	case ctx.Err() != nil && (errors.Is(err, shard.ErrLoading) || errors.Is(err, ctx.Err())):
		f.readAgain(r)
	case err != nil:
		f.fail(ctx, r, shareErrorOf(err))
	case len(found.Runs) == 0:
	case len(r.data) > 0 && !follows(found.Data, r.data[len(r.data)-1]):
		// Records at lower offsets became available during the wait, but a response's batches must be in offset order.
		f.returnRecords(ctx, r.sharePart, found.Runs)
		f.waitAtMost(0)
	default:
		f.k.shareSessions.acquired(f.session, r)
		if f.req.ShareAcquireMode == acquireWholeBatches && f.req.BatchSize > 0 {
			found.Runs = splitRuns(found, int64(f.req.BatchSize))
		}
		if f.bytes == 0 {
			f.lockedAt = time.Now()
		}
		r.name, r.data, r.runs = t.Name, append(r.data, found.Data), append(r.runs, found.Runs...)
		r.size += len(found.Data)
		f.bytes += len(found.Data)
		for _, run := range found.Runs {
			f.records += int(run.Last - run.First + 1)
		}
		f.waitAtMost(min(f.lock/4, maxShareLinger))
	}
}

// splitRuns splits the ranges of locked offsets at record batch boundaries, into ranges of at least batchSize records.
func splitRuns(found queue.Batches, batchSize int64) (runs []queue.Run) {
	rest := found.Data
	for _, run := range found.Runs {
		for run.Last-run.First >= batchSize {
			h, err := record.ParseHeader(rest)
			if err != nil || h.BaseOffset > run.Last {
				break
			}
			rest = rest[h.Size():]
			if h.BaseOffset-run.First >= batchSize {
				runs = append(runs, queue.Run{First: run.First, Last: h.BaseOffset - 1, Count: run.Count})
				run.First = h.BaseOffset
			}
		}
		runs = append(runs, run)
	}
	return runs
}

// follows reports whether the batches in later begin after the end of those in earlier.
func follows(later, earlier []byte) bool {
	h, err := record.ParseHeader(later)
	return err == nil && h.BaseOffset >= endOf(earlier, 0)
}

// fail sets a partition's error in the response, and unlocks the records that this fetch has already locked in it.
func (f *shareFetch) fail(ctx context.Context, r *shareResult, err *shareError) {
	f.waitAtMost(shareRetryPause)
	switch err.code {
	case codeNotLeader, codeFencedLeaderEpoch:
		if f.k.shareLeader(r.sharePart, err).id > 0 {
			f.waitAtMost(0) // the client can continue at the leader
		}
	case codeTopicForbidden, codeUnknownTopic, codeUnknownTopicID, codeStorageError, codeCorruptMessage, codeUnknown:
	default:
		// The partition's delivery state is loading or unreachable. Report no error, only a lack of further records,
		// because the Java consumer throws an exception on any code that is not listed above.
		return
	}
	f.drop(ctx, r)
	r.err = err
}

// dropAll removes all records from the response. It also works after ctx has ended.
func (f *shareFetch) dropAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, loadGrace(f.lock))
	defer cancel()
	for i := range f.results {
		f.drop(ctx, &f.results[i])
	}
}

// drop removes the records of a partition from the response.
func (f *shareFetch) drop(ctx context.Context, r *shareResult) {
	f.returnRecords(ctx, r.sharePart, r.runs)
	f.bytes -= r.size
	r.data, r.runs, r.size = nil, nil, 0
}

// returnRecords unlocks records that the client will not receive, without counting a delivery.
func (f *shareFetch) returnRecords(ctx context.Context, p sharePart, runs []queue.Run) {
	if len(runs) == 0 {
		return
	}
	acks := make([]queue.Ack, len(runs))
	for i, run := range runs {
		acks[i] = queue.Ack{First: run.First, Last: run.Last, Outcome: queue.Outcome{Action: queue.Return}}
	}
	// This fails only if the locks no longer exist, after a leader change or the queue's deletion.
	_, _ = f.k.queues.Leader.Acknowledge(ctx, f.session.partition(p), f.session.holder, acks)
}

// reportIsolation periodically turns empty results into NOT_LEADER_OR_FOLLOWER while the node is isolated.
func (f *shareFetch) reportIsolation() {
	if f.k.followers == nil || !f.call.frame.c.isolation.due(f.k.followers.Isolated(), f.call.received) {
		return
	}
	for i := range f.results {
		if r := &f.results[i]; r.err == nil && r.size == 0 {
			r.err = shareErrorf(codeNotLeader, "this node is cut off from the cluster")
		}
	}
}

// trace records the spans of a response that contains records, and returns the span of the response itself.
func (f *shareFetch) trace(ctx context.Context) (sc trace.SpanContext) {
	ctx, end := telemetry.StartFetch(ctx, f.k.tracer, f.call.clientID)
	if end == nil {
		return sc
	}
	defer end()
	for i := range f.results {
		r := &f.results[i]
		if len(r.runs) == 0 {
			continue
		}
		at := telemetry.ReceivedAt{Topic: r.name, Partition: r.index, Offset: r.runs[0].First}
		if t, err := f.k.broker.Topic(r.name); err == nil {
			at.MaxDecompressed = f.k.broker.TopicLimits(t).MaxDecompressed
		}
		for _, batches := range r.data {
			telemetry.Batches(ctx, f.k.tracer, at, batches)
			at.Offset = endOf(batches, at.Offset)
		}
	}
	return trace.SpanContextFromContext(ctx)
}
