package queue

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// examineReadBytes is the size of a read of new records, and lookupReadBytes that of a read for
	// one record, whose neighbors may be finished.
	examineReadBytes = 256 << 10
	lookupReadBytes  = 32 << 10
	// acquireBudget limits the bytes that one Acquire examines, and the batches that it takes records
	// from. backgroundBudget limits what a Status or a sweep examines.
	acquireBudget    = 64 << 20
	backgroundBudget = 16 << 20
	// lookahead limits the ready records that are examined before a worker asks for them. They take
	// memory in every queue and partition with a backlog.
	lookahead = 500
	// probeLookahead limits the ready records among which probes take turns.
	probeLookahead = 10_000
	// readRetry is the pause after a record could not be read.
	readRetry = time.Second
	// downloadWait limits how long a read of tiered storage delays the partition's other requests.
	downloadWait = 2 * time.Second
)

// errNotReadable means that an offset is at or after the readable end of its log.
var errNotReadable = fmt.Errorf("%w: the offset is not readable yet", partition.ErrOffsetNotAvailable)

// errDownloading ends a background examination, which continues at the next sweep.
var errDownloading = delivery.ErrLater

func (p *ledPartition) offsets() (partition.Offsets, error) {
	offsets, err := p.l.logs.Offsets(p.topic, p.id.Index)
	if err == nil && offsets.LeaderEpoch != p.epoch {
		err = fmt.Errorf("%w: the log is in leader epoch %d, not %d", partition.ErrOffsetNotAvailable, offsets.LeaderEpoch, p.epoch)
	}
	return offsets, err
}

// epochEnd returns the first offset whose record the leader of an epoch cannot have seen. After an
// unclean election, that leader may have delivered other records at the offsets from there on.
func (p *ledPartition) epochEnd(epoch int32) (int64, error) {
	if epoch < 0 || epoch >= p.epoch {
		return math.MaxInt64, nil
	}
	end, err := p.l.logs.LeaderEpochEnd(p.topic, p.id.Index, epoch)
	if end.End < 0 {
		return math.MaxInt64, err
	}
	return end.End, err
}

// refresh updates the start and end of the log.
func (p *ledPartition) refresh() error {
	offsets, err := p.offsets()
	if err != nil {
		return p.unavailable("read", err)
	}
	p.noteOffsets(offsets)
	if err := p.loadMarkers(offsets.HighWatermark); err != nil {
		return p.unavailable("read the erasure markers of", err)
	}
	return nil
}

func (p *ledPartition) noteOffsets(offsets partition.Offsets) {
	p.logStart, p.written = offsets.LogStart, offsets.HighWatermark
	if p.end = offsets.LastStable; p.queue.Settings.ReadUncommitted {
		p.end = offsets.HighWatermark
	}
	p.passUnmatched() // first, or those that retention has deleted would count as expired
	p.state.Trim(offsets.LogStart)
}

func (p *ledPartition) isolation() partition.Isolation {
	if p.queue.Settings.ReadUncommitted {
		return partition.ReadUncommitted
	}
	return partition.ReadCommitted
}

func (p *ledPartition) source() logName { return logName{p.topic, p.id.Index} }

// chunkAt returns a chunk that covers an offset.
func (p *ledPartition) chunkAt(log logName, offset int64, maxBytes int) (*chunk, error) {
	if c := p.cache.find(log, offset); c != nil {
		return c, nil
	}
	req := server.ReadRequest{Topic: log.topic, Partition: log.index, Offset: offset, MaxBytes: maxBytes}
	res, err := p.read(req)
	if errors.Is(err, plog.ErrCorrupt) { // in tiered storage, the damage may be in a later batch
		req.MaxBytes = 1
		res, err = p.read(req)
	}
	if err != nil {
		return nil, err
	}
	if log == p.source() {
		res.Batches = p.erasure.markers.filter(res.Batches)
	}
	c, err := newChunk(log, offset, res.Batches)
	if err != nil {
		return nil, err
	}
	if c.end <= offset {
		return nil, errNotReadable
	}
	p.cache.add(c, p.needsChunk)
	return c, nil
}

// needsChunk also keeps locked records if the queue has results, because each accept reads its record.
func (p *ledPartition) needsChunk(c *chunk) bool {
	if c.log != p.source() {
		return false
	}
	if p.queue.Settings.ResultTTL > 0 {
		offset, ok := p.state.NextUnfinished(c.first)
		return ok && offset < c.end
	}
	return p.state.AnyAvailable(c.first, c.end)
}

func (p *ledPartition) read(req server.ReadRequest) (server.ReadResult, error) {
	if req.Topic != p.topic { // dead letters, which may be on another node
		ctx, cancel := context.WithTimeout(p.ctx, readRetry)
		defer cancel()
		req.Isolation = partition.ReadUncommitted
		return p.l.o.Cluster.Read(ctx, req)
	}
	req.Isolation, req.NonBlocking = p.isolation(), true
	res, err := p.l.logs.Read(p.ctx, req)
	if res.Downloading && p.background {
		return res, errDownloading
	} else if res.Downloading {
		ctx, cancel := context.WithTimeout(p.ctx, downloadWait)
		defer cancel()
		req.NonBlocking = false
		res, err = p.l.logs.Read(ctx, req)
	}
	if trimmed, ok := errors.AsType[*server.OffsetTrimmedError](err); ok {
		p.state.Trim(trimmed.LogStart)
	}
	if err == nil && res.TopicID != p.id.TopicID {
		err = errSuperseded
	}
	return res, err
}

// examination says how far examine goes.
type examination struct {
	ready int // until this many records are ready, and then up to lookahead more of the batch
	// through is an offset that a previous leader has delivered. No limit applies before it.
	through int64
	budget  int       // bytes; examine lowers it
	slice   timeSlice // takes the place of budget if the queue has a filter
	reread  *rereader // of parked records; nil until it is needed
}

// examine makes records ready: first the parked ones that are due, and then new ones.
func (p *ledPartition) examine(x *examination) error {
	p.unpark(x)
	for {
		err := p.examineNew(x)
		if !p.unpark(x) || err != nil { // new records may need a check of their keys
			return err
		}
	}
}

// examineNew passes new records to the state machine. It never skips a batch that it cannot read.
func (p *ledPartition) examineNew(x *examination) error {
	if p.examineErr != nil && p.now < p.examineNext {
		if p.examineErr != errFilterWaits {
			return p.examineErr
		} else if x.through < p.state.Next() {
			return nil
		}
	}
	p.examineErr, p.scan.examineWait = nil, ""
	suspended := p.filter != nil && p.queue.Settings.Paused
	if suspended {
		x.ready = 0 // a paused queue skips nothing, so it examines only what an acknowledgement needs
	}
	for more := true; more && p.wants(x) && p.state.Next() < p.end && x.budget > 0; {
		p.renewBudget() // other partitions may be taking the same free memory
		c, err := p.chunkAt(p.source(), p.state.Next(), examineReadBytes)
		if err == nil && p.filter != nil && !suspended {
			more, err = p.filterChunk(c, x)
			if err == nil {
				p.passUnmatched()
			}
		} else if err == nil {
			more, err = p.examineChunk(c, x)
		}
		if err == nil || errors.Is(err, server.ErrOffsetTrimmed) {
			continue
		}
		if errors.Is(err, errDownloading) {
			return nil
		}
		if err == errFilterWaits {
			p.examineErr, p.examineNext = err, p.now+int64(readRetry)
			return nil
		}
		err = fmt.Errorf("offset %d: %w", p.state.Next(), err)
		if errors.Is(err, server.ErrNotLeader) || errors.Is(err, partition.ErrOffsetNotAvailable) {
			return p.unavailable("read", err)
		}
		p.state.NoteFailure("cannot read " + err.Error())
		p.examineErr, p.examineNext = fmt.Errorf("read %s: %w", p, err), p.now+int64(readRetry)
		return p.examineErr
	}
	return nil
}

// examineInBackground does not wait for the object store, because its callers visit many partitions in turn.
// A failure becomes LastFailure.
func (p *ledPartition) examineInBackground(ready int) {
	if p.scanning {
		return
	}
	x := examination{ready: ready, through: -1, budget: backgroundBudget, slice: timeSlice{length: backgroundSlice}}
	p.background = true
	if p.filter != nil && p.queue.Settings.Paused {
		p.previewFilter(&x)
	} else if p.filter != nil {
		x.ready = max(ready, lookahead) // offsets that are not examined count as waiting, or as expired
		p.recheckInherited(&x)
	}
	_ = p.examine(&x)
	p.outdateBacklog(&x)
	p.skipSuperseded(&x)
	p.background = false
}

func (p *ledPartition) wants(x *examination) bool {
	return p.state.Ready() < x.ready || p.state.Next() <= x.through
}

func (p *ledPartition) examineChunk(c *chunk, x *examination) (more bool, err error) {
	allDelayed := p.state.Next() == c.first
	batches := c.from(p.state.Next())
	for i := range batches {
		b := &batches[i]
		if !p.wants(x) || x.budget <= 0 {
			return false, nil
		}
		if err := p.cache.index(b); err != nil {
			p.cache.clear() // the replica may be repaired before the next read
			return false, err
		}
		x.budget -= max(b.header.Size(), len(b.body))
		for _, slot := range b.from(p.state.Next()) {
			if p.state.Next() <= x.through {
				if p.state.Admit(slot.Record); p.filter != nil {
					p.checkAdmitted(b, slot.Offset)
				}
			} else if p.filter != nil || p.state.Ready() >= x.ready+lookahead || !p.state.Examine(slot.Record) {
				return false, nil
			}
			allDelayed = allDelayed && slot.DeliverAt > p.now
		}
		p.passBatch(&b.header)
	}
	if allDelayed {
		p.cache.drop(func(cached *chunk) bool { return cached == c })
	}
	return true, nil
}

// passBatch ends the examination of a batch.
func (p *ledPartition) passBatch(h *record.Header) {
	if h.Count == 0 || h.Control() {
		p.countLost(p.state.Next(), h.NextOffset())
	}
	p.state.SkipTo(h.NextOffset())
}

// countLost counts the offsets of a range without records that were lost to damage.
func (p *ledPartition) countLost(from, to int64) {
	topic, err := p.l.o.Cluster.Topic(p.topic)
	if err != nil {
		return
	}
	for losses := p.l.o.Cluster.TopicLimits(topic).Losses; ; {
		first, next, ok := losses.Overlap(p.id.Index, from, to)
		if !ok {
			return
		}
		p.state.Lost(first, next)
		from = next
	}
}

// located is a record in a batch of its partition or, if batch is nil, a copy from its dead letter.
type located struct {
	batch    *storedBatch
	encoded  []byte // a part of the batch's body
	restored *record.Record
}

// summary describes a record that is in a batch.
func (r located) summary(offset int64) delivery.Record { return r.batch.from(offset)[0].Record }

func (r located) size() int {
	if r.batch == nil {
		return record.RecordSize(r.restored.Key, r.restored.Value, r.restored.Headers)
	}
	return len(r.encoded)
}

func (p *ledPartition) decode(r located) (record.Record, error) {
	if r.batch == nil {
		return *r.restored, nil
	}
	return p.cache.decode(r.batch, r.encoded)
}

// locate finds an unfinished record. found is false if it no longer exists.
func (p *ledPartition) locate(it delivery.Item) (r located, found bool, err error) {
	if r, found, err = p.locateIn(p.source(), it.Offset); found || err != nil || !it.Letter.Exists() {
		return r, found, err
	}
	restored, found, err := p.readLetter(it)
	return located{restored: &restored}, found, err
}

func (p *ledPartition) locateIn(log logName, offset int64) (r located, found bool, err error) {
	if offset < p.logStart && log == p.source() { // the cache may still have it
		return r, false, nil
	}
	c, err := p.chunkAt(log, offset, lookupReadBytes)
	if errors.Is(err, server.ErrOffsetTrimmed) {
		return r, false, nil
	} else if err != nil {
		return r, false, err
	}
	b := &c.from(offset)[0]
	if r, found = b.find(offset); found {
		return r, true, nil
	}
	if err := p.cache.index(b); err != nil {
		p.cache.clear()
		return r, false, err
	}
	r, found = b.find(offset)
	return r, found, nil
}
