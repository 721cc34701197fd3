package read

import (
	"context"
	"fmt"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/api/internal/cpuload"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// smallSearch is how many offsets a search may cover without a slot: no more than a page reads.
	smallSearch = 1000
	// OpenScansPerSlot limits the scans that have started, as a multiple of those that may run.
	// A paused scan needs no slot, but it keeps its buffers.
	OpenScansPerSlot = 4
	// maxYield limits each pause of a scan under CPU pressure.
	maxYield = 50 * time.Millisecond
	// resumeWait limits one wait for a slot by a scan that has started. Its caller can then
	// send a heartbeat or end its page.
	resumeWait = time.Second
	// maxDecodeTime limits a round that decodes records, whose stored size says little about that cost.
	maxDecodeTime = 50 * time.Millisecond
	// maxFailureBytes limits the error text in SearchStats.FirstFailure.
	maxFailureBytes = 200
)

// ScanLimiter limits and measures a node's scans: searches that have many records to read.
type ScanLimiter struct {
	open               chan struct{} // held by a scan until it ends or has caught up
	slots              chan struct{} // held by a scan, except while it waits for its client or for records
	handover           chan struct{} // passes a slot to a scan that has started, ahead of new ones
	cores              chan struct{} // held while evaluating records
	slotWait, pageTime time.Duration
	running            prometheus.Gauge
	bytes              prometheus.Counter
}

// NewScanLimiter allows a number of concurrent scans. Another one waits for up to slotWait.
// A page without a match ends after pageTime.
func NewScanLimiter(slots int, slotWait, pageTime time.Duration) *ScanLimiter {
	return &ScanLimiter{
		slots: make(chan struct{}, slots), handover: make(chan struct{}), cores: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		open: make(chan struct{}, slots*OpenScansPerSlot), slotWait: slotWait, pageTime: pageTime,
		running: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "chronik_scans", Help: "Searches that are scanning a log, excluding those waiting for their client, a slot or new records.",
		}),
		bytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_scanned_bytes_total", Help: "Bytes of stored batches scanned by searches.",
		}),
	}
}

// Collectors returns the limiter's metrics.
func (l *ScanLimiter) Collectors() []prometheus.Collector {
	return []prometheus.Collector{l.running, l.bytes}
}

// SearchStats is the work that a search has done.
type SearchStats struct {
	Records, Bytes int64
	Failed         int64 // records that could not be evaluated
	FirstFailure   string
	Mismatch       string // the first of search.Filter.Mismatch
}

// SearchStats must be called only if Options.Searches is true.
func (r *Reader) SearchStats() SearchStats {
	stats := r.search.SearchStats
	if r.opts.Query.HasKey { // clients compute their progress from Records, so it includes what the key index has ruled out
		stats.Records = max(stats.Records, r.search.offsets)
	}
	return stats
}

// searchState is nil for a read that is not a search. run, resume, release, roundIsOver and countBytes allow that.
type searchState struct {
	SearchStats
	engine  *Engine
	first   []int // indexes of the partitions to search first, because the key belongs there
	isScan  bool  // it counts as open, and each round needs a slot
	hasSlot bool
	hasCore bool

	undecided bool  // it is a read of one key, which may yet become a scan
	offsets   int64 // that it has moved past

	decodeStart time.Time // when the round had decoded its first record
	overtime    bool      // the round has exceeded maxDecodeTime

	runnable []metrics.Sample // goroutines that wait for a processor
	others   cpuload.Monitor
}

// Start must precede the first read. If the read is a scan, it waits for a slot.
func (r *Reader) Start(ctx context.Context) error {
	if !r.opts.Searches() {
		return nil
	}
	r.search = &searchState{engine: r.engine}
	for _, ts := range r.topics {
		ts.filter = r.opts.Query.Filter(ts.topic.Name)
		if r.opts.Scope == OnePartition || r.merge != nil || !r.opts.Query.HasKey {
			continue
		}
		if err := r.searchKeyPartitionsFirst(ctx, ts); err != nil {
			return err
		}
	}
	if err := r.refreshWhere(ctx, func(ps *partitionState) bool { return !ps.refreshed() }, nil); err != nil || r.Remaining() <= smallSearch {
		return err
	}
	if _, byKey := r.indexedKey(); byKey && r.engine.Broker.layouts != nil {
		r.search.undecided = true
		return nil
	}
	return r.search.begin(ctx)
}

// begin makes the search a scan.
func (s *searchState) begin(ctx context.Context) error {
	s.runnable = []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	err := s.admit(ctx)
	s.cpuPressure(s.engine.Now())
	return err
}

// admit waits until another scan may be open, and then for its first slot.
func (s *searchState) admit(ctx context.Context) error {
	scans := s.engine.Scans
	t := time.NewTimer(scans.slotWait)
	defer t.Stop()
	if err := s.enter(ctx, scans.open, nil, t.C, ErrTooManyOpenScans); err != nil {
		return err
	}
	s.isScan = true
	err := s.acquire(ctx, t.C, nil)
	if err != nil {
		s.release()
	}
	return err
}

// acquire waits for a free slot, or for one from handover, which may be nil.
func (s *searchState) acquire(ctx context.Context, timeout <-chan time.Time, handover <-chan struct{}) error {
	if err := s.enter(ctx, s.engine.Scans.slots, handover, timeout, ErrTooManyScans); err != nil {
		return err
	}
	s.hasSlot = true
	s.engine.Scans.running.Inc()
	return nil
}

// enter takes a unit of a semaphore, or one from handover. At the timeout it fails with full.
func (s *searchState) enter(
	ctx context.Context, sem chan<- struct{}, handover <-chan struct{}, timeout <-chan time.Time, full error,
) error {
	select {
	case sem <- struct{}{}:
	case <-handover:
	case <-timeout:
		select {
		case sem <- struct{}{}: // both were ready
		default:
			return &Error{Err: full}
		}
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.engine.Broker.Draining():
		return server.ErrShuttingDown
	}
	return nil
}

// resume takes a slot again after PauseScan, and reports whether a round may run. If not, the caller
// tries again: a scan that has started is never rejected.
func (s *searchState) resume(ctx context.Context) bool {
	if s == nil || !s.isScan || s.hasSlot {
		return true
	}
	t := time.NewTimer(min(resumeWait, s.engine.Scans.slotWait))
	defer t.Stop()
	return s.acquire(ctx, t.C, s.engine.Scans.handover) == nil
}

// PauseScan frees a scan's slot until its next round. Call it before anything that may block on a client:
// between rounds, or for the last record of one. It does nothing for other reads.
func (r *Reader) PauseScan() { r.search.freeSlot() }

// release ends the scan: the search has ended, or has caught up and sees only new records.
func (s *searchState) release() {
	if s != nil && s.isScan {
		s.isScan = false
		s.freeSlot()
		<-s.engine.Scans.open
	}
}

func (s *searchState) freeSlot() {
	if s == nil || !s.hasSlot {
		return
	}
	scans := s.engine.Scans
	s.freeCore()
	s.hasSlot = false
	scans.running.Dec()
	select {
	case scans.handover <- struct{}{}:
	default:
		<-scans.slots
	}
}

func (s *searchState) freeCore() {
	if s.hasCore {
		s.hasCore = false
		<-s.engine.Scans.cores
	}
}

// cpuPressure reports whether other goroutines or processes have needed a CPU since the last call.
func (s *searchState) cpuPressure(now time.Time) bool {
	metrics.Read(s.runnable)
	return s.others.Contended(now) || s.runnable[0].Value.Kind() == metrics.KindUint64 && s.runnable[0].Value.Uint64() > 0
}

// run runs a scan's work on one of the cores reserved for scans. Under CPU pressure it
// then pauses for four times as long as the work took.
func (s *searchState) run(ctx context.Context, work func() (int, error)) (int, error) {
	if s == nil {
		return work()
	}
	if s.decodeStart, s.overtime = (time.Time{}), false; !s.hasSlot {
		return work()
	}
	if err := s.takeCore(ctx); err != nil {
		return 0, err
	}
	defer s.freeCore()
	start := s.engine.Now()
	n, err := work()
	end := s.engine.Now()
	s.yield(ctx, end.Sub(start), end)
	return n, err
}

func (s *searchState) takeCore(ctx context.Context) error {
	select {
	case s.engine.Scans.cores <- struct{}{}:
		s.hasCore = true
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *searchState) yield(ctx context.Context, worked time.Duration, now time.Time) {
	if !s.cpuPressure(now) {
		return
	}
	t := time.NewTimer(min(4*worked, maxYield))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// matches evaluates a record for a search. A record that cannot be evaluated does not match.
func (r *Reader) matches(ps *partitionState, rec *record.Record) bool {
	s := r.search
	s.Records++
	if r.keys != nil && !r.keys.latest[rec.Offset] || ps.streams != nil && ps.erased(rec.Offset) {
		return false
	}
	found, err := ps.filter.Match(ps.partition, rec)
	if r.opts.Decoder != nil && r.opts.Decoder.Used() {
		s.checkDecodeTime()
	}
	if mismatch := ps.filter.Mismatch(); mismatch != nil && s.Mismatch == "" {
		s.Mismatch = fmt.Sprintf("%s/%d offset %d: %v", ps.topic.Name, ps.partition, rec.Offset, mismatch)
	}
	if err == nil {
		return found
	}
	s.countFailure(ps.topic.Name, ps.partition, rec.Offset, err)
	return false
}

func (s *searchState) countFailure(topic string, partition int32, offset int64, err error) {
	if s.Failed++; s.Failed == 1 {
		reason := err.Error()
		if len(reason) > maxFailureBytes {
			reason = reason[:maxFailureBytes] + "…"
		}
		s.FirstFailure = fmt.Sprintf("%s/%d offset %d: %s", topic, partition, offset, reason)
	}
}

func (s *searchState) checkDecodeTime() {
	now := s.engine.Now()
	if s.decodeStart.IsZero() {
		s.decodeStart = now
	}
	s.overtime = now.Sub(s.decodeStart) >= maxDecodeTime
}

// roundIsOver reports whether the round must end after the current record, so that the search's time limits apply.
func (s *searchState) roundIsOver() bool { return s != nil && s.overtime }

// countSkipped counts the records between two offsets of a batch that the filter has ruled out.
func (s *searchState) countSkipped(h *record.Header, from, to int64) {
	s.Records += min(int64(h.Count), max(min(to, h.NextOffset())-max(from, h.BaseOffset), 0))
}

// countBytes counts the part of a batch between two offsets. All parts add up to its size.
func (s *searchState) countBytes(h *record.Header, from, to int64) {
	if s == nil {
		return
	}
	s.offsets += max(to-from, 0)
	size, count := int64(h.Size()), h.NextOffset()-h.BaseOffset
	upTo := func(offset int64) int64 {
		return size * (max(min(offset, h.NextOffset()), h.BaseOffset) - h.BaseOffset) / count
	}
	if n := upTo(to) - upTo(from); n > 0 {
		s.Bytes += n
		s.engine.Scans.bytes.Add(float64(n))
	}
}
