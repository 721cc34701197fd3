package api

import (
	"context"
	"math"
	"runtime"
	"runtime/metrics"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/api/internal/cpuload"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/timerpool"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// nearTail is how many records a search may have before it without being a
	// scan: no more than any page that is read.
	nearTail = 1000
	// searchMore is how long a page of a search goes on after its first match.
	searchMore = 2 * time.Second
	// searchBeat is how often a stream tells how far its search is, and
	// searchShow how long it may keep a match back.
	searchBeat = time.Second
	searchShow = 100 * time.Millisecond
	// maxRest bounds the time that a search makes room for others at once.
	maxRest = 50 * time.Millisecond
	// maxReason bounds what is told of a record that could not be judged.
	maxReason = 200
)

// scans are the searches through the log of one node: how many there may be, and
// what they do.
type scans struct {
	places  chan struct{}
	cores   chan struct{} // so many judge records at a time
	running prometheus.Gauge
	bytes   prometheus.Counter
}

func newScans(most int) *scans {
	return &scans{
		places: make(chan struct{}, most), cores: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		running: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "chronik_scans", Help: "Searches that are scanning a log, excluding those waiting for new records.",
		}),
		bytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_scanned_bytes_total", Help: "Bytes of stored batches scanned by searches.",
		}),
	}
}

// scan makes a feed a search: it judges the records, and counts. It belongs to the
// same request.
type scan struct {
	s      *Server
	homes  []int     // the spans to look through first
	live   *liveKeys // nil: each record may be wanted
	placed bool      // it is one of the node's scans

	records, bytes, failed int64
	failure                string // of the first record that could not be judged

	crowd crowd
}

// search makes f one. Where there is much to read, it waits for a place among the
// node's scans.
func (f *feed) search(ctx context.Context, p *readParams) error {
	sc := &scan{s: f.s}
	if p.listsKeys() {
		sc.live = &liveKeys{prefix: p.prefix, plain: p.query.Where == nil, most: math.MaxInt, last: map[string]int64{}, at: map[int64]bool{}}
	}
	for _, src := range f.sources {
		src.filter = p.query.Filter(src.topic.Name)
		if !f.whole || f.merge != nil || !p.query.HasKey {
			continue
		}
		home, err := f.s.broker.ChoosePartition(ctx, src.topic, p.query.Key, "")
		if err != nil {
			return err
		}
		sc.homes = append(sc.homes, slices.IndexFunc(f.spans, func(sp span) bool { return sp.source == src && sp.partition == home }))
	}
	f.scan = sc
	if _, err := f.readable(ctx); err != nil {
		return err
	}
	if f.left() <= nearTail {
		return nil
	}
	return sc.enter(ctx)
}

// enter waits for a place.
func (sc *scan) enter(ctx context.Context) error {
	t := timerpool.Get(sc.s.limits.ScanWait)
	defer timerpool.Put(t)
	select {
	case sc.s.scans.places <- struct{}{}:
	case <-t.C:
		return problem.New(problem.CodeThrottled, "this node is already running %d searches, which is its limit: retry later, or use another node",
			cap(sc.s.scans.places))
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-sc.s.broker.Draining():
		return server.ErrShuttingDown
	}
	sc.placed = true
	sc.s.scans.running.Inc()
	sc.crowd.runnable = []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	sc.crowd.needy(sc.s.now())
	return nil
}

// crowd tells whether others need the processors: goroutines of this process, or other
// processes.
type crowd struct {
	runnable []metrics.Sample
	others   cpuload.Monitor
}

// needy is asked now and then, and tells of the time since.
func (c *crowd) needy(now time.Time) bool {
	metrics.Read(c.runnable)
	return c.others.Contended(now) || c.runnable[0].Value.Kind() == metrics.KindUint64 && c.runnable[0].Value.Uint64() > 0
}

// leave gives the place back: the search is over, or has come to the end of the log
// and judges what is written from now on.
func (sc *scan) leave() {
	if sc != nil && sc.placed {
		sc.placed = false
		sc.s.scans.running.Dec()
		<-sc.s.scans.places
	}
}

// work has a scan judge records beside few others only, and then make room: while
// others need the processors, it rests for four times as long as it has worked.
func (sc *scan) work(ctx context.Context, judge func() (int, error)) (int, error) {
	if !sc.placed {
		return judge()
	}
	select {
	case sc.s.scans.cores <- struct{}{}:
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	defer func() { <-sc.s.scans.cores }()
	began := sc.s.now()
	n, err := judge()
	worked := sc.s.now()
	if !sc.crowd.needy(worked) {
		return n, err
	}
	t := timerpool.Get(min(4*worked.Sub(began), maxRest))
	defer timerpool.Put(t)
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return n, err
}

// wants tells whether a record is looked for.
func (sc *scan) wants(sp *span, r *record.Record) bool {
	sc.records++
	if sc.live != nil && !sc.live.at[r.Offset] {
		return false
	}
	found, err := sp.filter.Match(sp.partition, r)
	if err != nil {
		if sc.failed == 0 {
			reason := err.Error()
			if len(reason) > maxReason {
				reason = reason[:maxReason] + "…"
			}
			sc.failure = sp.topic.Name + "/" + itoa(int64(sp.partition)) + " offset " + itoa(r.Offset) + ": " + reason
		}
		sc.failed++
		return false
	}
	return found
}

// unseen counts the records of a batch, between two offsets, in which nothing is
// looked for.
func (sc *scan) unseen(h *record.Header, from, to int64) {
	sc.records += min(int64(h.Count), max(min(to, h.NextOffset())-max(from, h.BaseOffset), 0))
}

// passed counts the part of a batch that lies between two offsets. All parts add up
// to its size.
func (sc *scan) passed(h *record.Header, from, to int64) {
	if sc == nil {
		return
	}
	size, count := int64(h.Size()), h.NextOffset()-h.BaseOffset
	upTo := func(offset int64) int64 {
		return size * (max(min(offset, h.NextOffset()), h.BaseOffset) - h.BaseOffset) / count
	}
	if n := upTo(to) - upTo(from); n > 0 {
		sc.bytes += n
		sc.s.scans.bytes.Add(float64(n))
	}
}

// left is how many offsets are still to be read.
func (f *feed) left() (n int64) {
	for i := range f.spans {
		switch sp := &f.spans[i]; {
		case sp.dry, f.keys && i < f.turn: // what is left holds no record, or was written since
		case sp.back:
			n += max(sp.next-max(sp.floor, sp.offsets.LogStart), 0)
		case !sp.done() && (f.keys && i == f.turn || f.mayLag(sp)): // the log may be longer than sp.offsets says
			n += max(min(sp.end, f.visible(&sp.offsets))-sp.next, 1)
		default:
			n += max(min(sp.end, f.visible(&sp.offsets))-sp.next, 0)
		}
	}
	return n
}

// appendSearch appends the member that tells what was searched.
func (f *feed) appendSearch(dst []byte) []byte {
	sc := f.scan
	if sc == nil {
		return dst
	}
	for _, m := range [...]struct {
		name string
		n    int64
	}{
		{`,"search":{"scanned_records":`, sc.records}, {`,"scanned_bytes":`, sc.bytes}, {`,"left_records":`, f.left()},
		{`,"failed":`, sc.failed},
	} {
		dst = append(append(dst, m.name...), itoa(m.n)...)
	}
	if sc.failed > 0 {
		dst = recordjson.AppendText(append(dst, `,"first_failure":`...), sc.failure)
	}
	return append(dst, '}')
}
