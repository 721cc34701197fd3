package replica

import (
	"cmp"
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// BeginRecord stages one record, copying its bytes. If it returns an error (from package partition, or
// from package record for a malformed record), nothing was appended. It blocks only if the append
// depends on a key that must be looked up in the log, or if idempotency entries must be read or spilled.
func (r *Replica) BeginRecord(a partition.RecordAppend) (*Pending, error) {
	return r.BeginRecordContext(r.ctx, a)
}

// BeginRecordContext is BeginRecord with a context for the lookup of a key.
func (r *Replica) BeginRecordContext(ctx context.Context, a partition.RecordAppend) (*Pending, error) {
	p, err := r.tryRecord(&a, nil)
	if !errors.Is(err, errNeedKey) {
		return p, err
	}
	return r.beginAfterLookup(ctx, a)
}

// beginAfterLookup takes a copy of a, so that an append without a lookup does not allocate it.
func (r *Replica) beginAfterLookup(ctx context.Context, a partition.RecordAppend) (*Pending, error) {
	return r.withKeys(ctx, [][]byte{a.Key}, func(l *keyLookup) (*Pending, error) { return r.tryRecord(&a, l) })
}

func (r *Replica) tryRecord(a *partition.RecordAppend, lookup *keyLookup) (*Pending, error) {
	keyed := a.IdempotencyKey != ""
	var noRoom, err error // a duplicate needs no room
	if keyed {
		noRoom = r.makeRoom()
	}
	now := r.moment(a.Producer != nil || keyed)
	r.mu.Lock()
	var spilled *partition.Recalled
	if keyed {
		spilled, err = r.recall(now.earliest, partition.KeyQuery(a.IdempotencyKey))
	}
	if err := cmp.Or(r.down, err); err != nil {
		r.mu.Unlock()
		return nil, err
	}
	r.endYieldIfDue(now)
	if lookup != nil { // first, because a marker changes the offset that the record gets
		if _, err := r.settleKeys(lookup); err != nil {
			r.mu.Unlock()
			return nil, err
		}
	}
	r.st.Recall(spilled)
	v := r.st.CheckRecord(now.earliest, a, nil)
	r.st.Recall(nil)
	if v.NeedKey && lookup != nil {
		v = r.st.CheckLastRecord(r.clusterTime(), &a.Cond, lookup.last[0])
	}
	if v.Final() {
		p, err := r.pendingForVerdict(&v, a.Acks)
		r.mu.Unlock()
		return p, err
	}
	if a.Producer != nil && noRoom == nil {
		noRoom = r.admitProducer(a.Producer.ID, 0) // a borrowed producer sends only batches
	}
	size := record.RecordSize(a.Key, a.Value, a.Headers)
	if err := cmp.Or(r.checkLimits(size), noRoom); err != nil {
		r.mu.Unlock()
		return nil, err
	}
	p := r.stageRecord(now, a, size)
	first := r.scheduleWrite(now, a.Acks)
	announce := r.takeUnannounced()
	r.mu.Unlock()
	if first {
		r.log.MarkDirty()
	}
	if announce {
		r.notifyWatchers()
	}
	return p, nil
}

// stageRecord adds a validated record to the open batch, which collects records for the next sync. The caller holds mu.
func (r *Replica) stageRecord(now moment, a *partition.RecordAppend, size int) *Pending {
	k, alone := &r.pack, a.Producer != nil || a.ImitatesIdempotency() || len(a.Next) > 0
	if k.b != nil && (alone || k.stream != a.Stream || k.b.Count() >= r.opts.PackRecords || !r.fits(a, size)) {
		r.seal()
	}
	if k.b == nil {
		r.openBatch(now, a.Stream)
	}
	ts := k.timestamp(now, a.Timestamp)
	headers := a.Headers
	if a.IdempotencyKey != "" {
		k.hasIdempotencyKey = true
		k.value = partition.AppendIdempotency(k.value[:0], now.latest, a)
		k.headers = append(append(k.headers[:0],
			record.HeaderKV{Key: partition.IdempotencyHeader, Value: k.value}), a.Headers...)
		headers = k.headers
	}
	if a.Producer != nil {
		k.b.SetProducer(a.Producer.ID, a.Producer.Epoch, a.Producer.Seq)
	}
	k.b.Append(ts, a.Key, a.Value, headers)
	clear(k.headers)
	for _, n := range a.Next {
		k.b.Append(k.timestamp(now, n.Timestamp), a.Key, n.Value, n.Headers)
	}
	offset := r.st.StageRecord(now.latest, a, ts)
	r.noteTrace(offset, a.Trace)
	p := r.pending(k.gate, a.Acks, partition.Appended{Offset: offset, LastOffset: r.st.End() - 1, Timestamp: ts})
	if alone {
		r.seal()
	}
	return p
}

// fits reports whether the open batch has room for a record of the given size.
func (r *Replica) fits(a *partition.RecordAppend, size int) bool {
	if a.IdempotencyKey != "" {
		size += len(partition.IdempotencyHeader) + partition.TextSize(partition.MaxIdempotencyKey+len(a.Owner)+64)
	}
	return r.pack.b.Len()+size <= min(r.opts.PackBytes, r.st.Config().MaxMessageBytes)
}

// BeginBatch stages a client's batch, or rejects it as BeginRecord does. It takes ownership of a.Batch.
func (r *Replica) BeginBatch(a partition.BatchAppend) (*Pending, error) {
	p, err := r.beginBatch(a, nil)
	if !errors.Is(err, errNeedKey) {
		return p, err
	}
	return r.beginBatchAfterLookup(a)
}

func (r *Replica) beginBatchAfterLookup(a partition.BatchAppend) (*Pending, error) {
	keys, err := distinctKeys(a.Batch, r.opts.MaxDecompressed)
	if err != nil {
		return nil, err
	}
	if len(keys) == 0 {
		return r.beginBatch(a, new(keyLookup))
	}
	return r.withKeys(r.ctx, keys, func(l *keyLookup) (*Pending, error) { return r.beginBatch(a, l) })
}

func (r *Replica) beginBatch(a partition.BatchAppend, lookup *keyLookup) (*Pending, error) {
	var noRoom error
	if a.Upload != nil {
		noRoom = r.makeRoom()
	}
	now := r.moment(a.Header.ProducerID >= 0 || a.Upload != nil)
	r.mu.Lock()
	p, first, err := r.tryBatch(now, &a, lookup, noRoom)
	r.mu.Unlock()
	if first {
		r.log.MarkDirty()
	}
	if err == nil {
		r.notifyWatchers()
	}
	return p, err
}

// tryBatch returns noRoom, the result of makeRoom, unless the batch is a duplicate.
func (r *Replica) tryBatch(now moment, a *partition.BatchAppend, lookup *keyLookup, noRoom error) (*Pending, bool, error) {
	if a.Upload != nil {
		spilled, err := r.recall(now.earliest, partition.BatchQuery(a.Upload))
		if err != nil {
			return nil, false, err
		}
		r.st.Recall(spilled)
		defer r.st.Recall(nil)
	}
	if r.down != nil {
		return nil, false, r.down
	}
	r.endYieldIfDue(now)
	if a.Transaction != nil {
		a.Acks = partition.AcksAll // a failover must not lose the records of a transaction that commits
	}
	if lookup != nil && len(lookup.keys) > 0 { // first, because a marker changes the offsets that the batch gets
		if _, err := r.settleKeys(lookup); err != nil {
			return nil, false, err
		}
	}
	v := r.st.CheckBatch(now.earliest, a)
	if !v.Final() && !a.Unchecked && r.st.Config().Ends {
		v = r.checkOpen(a, lookup, v)
	}
	if v.Final() {
		p, err := r.pendingForVerdict(&v, a.Acks)
		return p, false, err
	}
	if h := &a.Header; h.ProducerID >= 0 && !h.Transactional() && noRoom == nil {
		noRoom = r.admitProducer(h.ProducerID, h.ProducerEpoch)
	}
	if err := cmp.Or(r.checkLimits(len(a.Batch)), noRoom); err != nil {
		return nil, false, err
	}
	if v.Answer.Lines != nil {
		// Decoding under mu is acceptable, because only a retry that partly overlaps stored records needs it.
		if err := a.KeepNew(v.Answer.Lines, r.opts.MaxDecompressed); err != nil {
			return nil, false, err
		}
	}
	r.seal()
	if m, ok := r.st.Orphan(a); ok {
		r.opts.Logger.Warn("aborting a transaction that its producer has left behind", "topic", r.opts.Topic,
			"partition", r.opts.ID.Partition, "producer_id", m.ProducerID)
		r.stageMarker(now, &m)
	}
	appendTime, stored := int64(-1), a.Header.MaxTimestamp
	if r.st.Config().LogAppendTime {
		appendTime, stored = now.wall, now.wall
		record.StampAppendTime(a.Batch, now.wall)
	}
	base := r.st.StageBatch(now.latest, &a.Header, stored, nil)
	if a.Upload != nil {
		r.st.StageUpload(now.latest, a.Upload, base, appendTime)
		setAttribute(a.Batch, partition.MarkUpload)
	}
	r.noteTrace(base, a.Trace)
	record.Place(a.Batch, base, r.st.LeaderEpoch())
	g := &gate{}
	r.append(a.Batch, g)
	p := r.pending(g, a.Acks, partition.Appended{Offset: base, LastOffset: r.st.End() - 1, Timestamp: appendTime, Lines: v.Answer.Lines})
	r.unannounced = false // BeginBatch notifies replication of this batch, so Seal need not
	return p, r.setDirty(), nil
}

// Mark stages the marker that ends a transaction, unless the log already has that marker or a later one.
// The Pending is done when the marker is committed.
func (r *Replica) Mark(m record.Marker) (*Pending, error) {
	p, first, err := r.tryMarker(r.moment(true), &m)
	if first {
		r.log.MarkDirty()
	}
	if err == nil {
		r.notifyWatchers()
	}
	return p, err
}

func (r *Replica) tryMarker(now moment, m *record.Marker) (*Pending, bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil {
		return nil, false, r.down
	}
	r.endYieldIfDue(now)
	if v := r.st.CheckMarker(m); v.Final() {
		p, err := r.pendingForVerdict(&v, partition.AcksAll)
		return p, false, err
	}
	if err := r.checkLimits(record.HeaderLen); err != nil {
		return nil, false, err
	}
	r.seal()
	offset, g := r.stageMarker(now, m)
	p := r.pending(g, partition.AcksAll, partition.Appended{Offset: offset, LastOffset: offset, Timestamp: now.wall})
	r.unannounced = false // Mark notifies replication of this batch, so Seal need not
	return p, r.setDirty(), nil
}

// Abandon aborts a transaction that no coordinator knows, identified by its producer and first offset. The
// Pending is done when the abort marker is committed. It is nil if the transaction has already ended.
func (r *Replica) Abandon(producer, first int64) (*Pending, error) {
	now := r.moment(true)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.down != nil {
		return nil, r.down
	}
	if err := r.st.Leading(r.st.LeaderEpoch()); err != nil {
		return nil, err
	}
	m, ok := r.st.Abandoned(producer, first)
	if !ok {
		return nil, nil
	}
	r.seal()
	offset, g := r.stageMarker(now, &m)
	p := r.pending(g, partition.AcksAll, partition.Appended{Offset: offset, LastOffset: offset, Timestamp: now.wall})
	if r.setDirty() {
		r.log.MarkDirty() // safe under mu: the log does not call the replica from MarkDirty
	}
	return p, nil
}

func (r *Replica) stageMarker(now moment, m *record.Marker) (offset int64, g *gate) {
	offset, g = r.st.StageMarker(now.latest, m), &gate{}
	batch := m.Batch(now.wall)
	record.Place(batch, offset, r.st.LeaderEpoch())
	r.append(batch, g)
	return offset, g
}

// SetFence sets the partition's fence token, or clears it if token is empty, and waits until the control
// record is committed. If expect is not nil, it must equal the current token, or the error is
// partition.ErrFenced. The other errors are those of Pending.Wait.
func (r *Replica) SetFence(ctx context.Context, token string, expect *string) (offset int64, err error) {
	p, err := r.beginFence(token, expect)
	if err != nil {
		return 0, err
	}
	res, err := p.Wait(ctx)
	return res.Offset, err
}

func (r *Replica) beginFence(token string, expect *string) (*Pending, error) {
	now := r.moment(false).wall
	r.mu.Lock()
	if r.down != nil {
		err := r.down
		r.mu.Unlock()
		return nil, err
	}
	v := r.st.CheckFence(token, expect)
	if v.Final() {
		p, err := r.pendingForVerdict(&v, partition.AcksAll)
		r.mu.Unlock()
		return p, err
	}
	batch := record.FenceControl(token, now)
	if err := r.checkLimits(len(batch)); err != nil {
		r.mu.Unlock()
		return nil, err
	}
	r.seal()
	offset := r.st.StageFence(token)
	record.Place(batch, offset, r.st.LeaderEpoch())
	g := &gate{}
	r.append(batch, g)
	p := r.pending(g, partition.AcksAll, partition.Appended{Offset: offset, LastOffset: offset, Timestamp: now})
	first := r.setDirty()
	r.mu.Unlock()
	if first {
		r.log.MarkDirty()
	}
	return p, nil
}

// pendingForVerdict returns the result of a request that appends nothing, such as a duplicate. That result may
// depend on uncommitted records, which end at offset v.Cites. The Pending then waits until they are committed.
func (r *Replica) pendingForVerdict(v *partition.Verdict, acks partition.Acks) (*Pending, error) {
	v.Answer.LogStart = r.logStart(v.Answer.LogStart)
	switch {
	case v.NeedKey:
		return nil, errNeedKey
	case v.NeedCoordinator:
		return nil, partition.ErrUnconfirmed
	case v.Cites <= r.st.HighWatermark() && v.Err != nil:
		return nil, v.Err
	case v.Cites <= r.st.HighWatermark(), v.Err == nil && acks == partition.AcksNone:
		return &Pending{res: v.Answer, done: closedChan}, nil
	}
	g := r.gateAt(v.Cites)
	return &Pending{res: v.Answer, err: v.Err, gate: g, atCommit: true, done: g.committedCh()}, nil
}

// pending returns the Pending of an append whose batch has gate g. acks selects whether it waits for sync or commit.
func (r *Replica) pending(g *gate, acks partition.Acks, res partition.Appended) *Pending {
	res.LeaderEpoch, res.LogStart = r.st.LeaderEpoch(), r.offsets().LogStart
	p := &Pending{res: res, appended: true}
	switch acks {
	case partition.AcksNone:
		p.done = closedChan
	case partition.AcksLeader:
		p.gate, p.ack = g, g.awaitLeaderAck(res.LastOffset-res.Offset+1)
		p.done = p.ack.done
	default:
		p.gate, p.atCommit, p.done = g, true, g.committedCh()
	}
	return p
}

// checkLimits rejects an append of size bytes if the disk is full or a backlog limit is reached.
func (r *Replica) checkLimits(size int) error {
	if r.store.DiskFull() {
		return partition.ErrDiskFull // the broker adds the partition's name
	}
	if r.store.Backlogged() {
		return &partition.ThrottledError{RetryAfter: r.rate.retryAfter(r.staged/2 + int64(size))}
	}
	staged := r.staged + int64(r.pack.size())
	if staged > 0 && staged+int64(size) > r.opts.StagedBytes || len(r.gates.q) >= r.opts.Waiters {
		return &partition.ThrottledError{RetryAfter: r.rate.retryAfter(staged / 2)}
	}
	return nil
}

// LookUpKey reports whether this partition remembers the Idempotency-Key. Adding partitions to a topic can
// route a retry to a different partition, so the broker first looks for the key in the original one.
func (r *Replica) LookUpKey(key string) (bool, error) {
	return lookUpWindow(r, partition.KeyQuery(key), func(now int64) bool { return r.st.Remembers(now, key) })
}

// LookUpAttempt reports whether an append of k would be a duplicate or fail with partition.ErrIdempotencyMismatch.
func (r *Replica) LookUpAttempt(k partition.Attempt) (bool, error) {
	return lookUpWindow(r, partition.KeyQuery(k.Key), func(now int64) bool { return r.st.RemembersFor(now, k) })
}

// Remembers is LookUpKey for a replica without a Budget, where it cannot fail.
func (r *Replica) Remembers(key string) bool {
	known, err := r.LookUpKey(key)
	return known || err != nil
}

// RemembersFor is LookUpAttempt for a replica without a Budget, where it cannot fail.
func (r *Replica) RemembersFor(k partition.Attempt) bool {
	known, err := r.LookUpAttempt(k)
	return known || err != nil
}

// moment is one reading of the clocks, in milliseconds.
type moment struct {
	// wall is the wall clock, for record timestamps; it can jump. elapsed is the monotonic clock, for durations.
	wall, elapsed int64
	// The true Unix time is between earliest and latest; both are 0 unless requested. Producers and idempotency keys
	// are stamped with latest, and their age is measured with earliest. So a wrong clock cannot expire them early.
	earliest, latest int64
}

// moment reads the clocks. Set remembered for an append with a producer or idempotency key, to also read Store.Times.
func (r *Replica) moment(remembered bool) moment {
	now := r.opts.Now()
	m := moment{wall: now.UnixMilli()}
	if r.opts.Monotonic != nil {
		m.elapsed = r.opts.Monotonic().Milliseconds()
	} else {
		m.elapsed = now.Sub(r.began).Milliseconds()
	}
	if remembered {
		m.earliest, m.latest = r.store.Times()
	}
	return m
}

// clusterTime reads the clock by which keys expire, in Unix milliseconds.
func (r *Replica) clusterTime() int64 {
	if r.opts.ClusterTime == nil {
		return r.opts.Now().UnixMilli()
	}
	return r.opts.ClusterTime().UnixMilli()
}

// elapsedMs reads the monotonic clock, in milliseconds since an arbitrary origin.
func (r *Replica) elapsedMs() int64 { return r.moment(false).elapsed }

// earliest returns a lower bound of the current time in Unix milliseconds, to expire producers and idempotency keys.
func (r *Replica) earliest() int64 {
	t, _ := r.store.Times()
	return t
}

// latest returns an upper bound of the current time in Unix milliseconds, to date new producers and idempotency keys.
func (r *Replica) latest() int64 {
	_, t := r.store.Times()
	return t
}
