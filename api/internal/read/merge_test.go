package read

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
)

// mergeLog is a topic whose partitions all have the same batches. It counts what is read from it.
type mergeLog struct {
	Broker
	partitions int32
	batches    [][]byte
	times      []int64 // by offset
	offsets    partition.Offsets
	limits     server.TopicLimits

	bytes, lookups int
}

// mergeShape describes a mergeLog. Timestamps are the offsets plus up to jitter.
type mergeShape struct {
	partitions, batches, records, valueBytes int
	codec                                    record.Codec
	jitter                                   int64
}

func newMergeLog(s mergeShape) *mergeLog {
	l, b, random := &mergeLog{partitions: int32(s.partitions)}, record.NewBuilder(s.codec), rand.New(rand.NewPCG(1, 2))
	for range s.batches {
		b.Reset(int64(len(l.times)), 0)
		for range s.records {
			ts := 1000 + int64(len(l.times)) + random.Int64N(s.jitter+1)
			b.Append(ts, nil, make([]byte, s.valueBytes), nil)
			l.times = append(l.times, ts)
		}
		l.batches = append(l.batches, b.Build(nil))
	}
	end := int64(len(l.times))
	l.offsets = partition.Offsets{HighWatermark: end, LastStable: end, LogEnd: end}
	return l
}

func (l *mergeLog) stored() int               { return int(l.partitions) * len(slices.Concat(l.batches...)) }
func (l *mergeLog) Draining() <-chan struct{} { return nil }

func (l *mergeLog) TopicLimits(server.Topic) server.TopicLimits {
	return l.limits
}

func (l *mergeLog) Offsets(context.Context, string, int32) (partition.Offsets, error) {
	return l.offsets, nil
}

func (l *mergeLog) OffsetForTime(_ context.Context, _ string, _ int32, ts int64) (offset, timestamp int64, ok bool, err error) {
	l.lookups++
	if i := slices.IndexFunc(l.times, func(t int64) bool { return t >= ts }); i >= 0 {
		return int64(i), l.times[i], true, nil
	}
	return 0, 0, false, nil
}

func (l *mergeLog) Read(_ context.Context, req server.ReadRequest) (server.ReadResult, error) {
	if req.Offset < l.offsets.LogStart {
		return server.ReadResult{}, &server.OffsetTrimmedError{Offset: req.Offset, LogStart: l.offsets.LogStart}
	}
	var out []byte
	for _, batch := range l.batches[int(req.Offset)*len(l.batches)/len(l.times):] {
		if out == nil {
			out = slices.Clip(batch)
		} else if len(out)+len(batch) <= req.MaxBytes {
			out = append(out, batch...)
		} else {
			break
		}
	}
	l.bytes += len(out)
	return server.ReadResult{Batches: out, Offsets: l.offsets}, nil
}

func (l *mergeLog) engine(poolBytes int) *Engine {
	return &Engine{Broker: Extend(l), Now: time.Now, Scans: NewScanLimiter(1, time.Second, time.Hour), Merges: MergePool{Bytes: poolBytes}}
}

// mergeSink collects positions, and the most that the pool has held.
type mergeSink struct {
	pool      *MergePool
	positions [][2]int64 // offset and partition
	peak      int
}

func (s *mergeSink) Emit(_ string, p int32, rec *record.Record) (int, bool) {
	s.positions = append(s.positions, [2]int64{rec.Offset, int64(p)})
	s.peak = max(s.peak, s.pool.runningBytes+s.pool.parkedBytes)
	return len(rec.Value), true
}

func (s *mergeSink) EndRound() bool { return true }
func (s *mergeSink) Idle()          {}

func mergeOptions(order Order, limit int64) Options {
	opts := DefaultOptions()
	opts.Scope, opts.Order, opts.MaxRecords = WholeTopic, order, limit
	return opts
}

// page reads one page into the sink, and moves opts to the next.
func (l *mergeLog) page(t *testing.T, e *Engine, opts *Options, to *mergeSink) (more bool, err error) {
	r, err := e.Open(t.Context(), *opts, server.Topic{Name: "t", Partitions: l.partitions})
	if err != nil {
		return false, err
	}
	defer r.Close()
	to.pool = &e.Merges
	err = r.ReadPage(t.Context(), to)
	opts.Cursor = string(r.AppendCursor(nil))
	return r.Remaining() > 0, err
}

// readAll reads all pages, each from the engine that node returns.
func (l *mergeLog) readAll(t *testing.T, opts Options, node func() *Engine) *mergeSink {
	t.Helper()
	to := new(mergeSink)
	for more, err := true, error(nil); more; {
		if more, err = l.page(t, node(), &opts, to); err != nil {
			t.Fatal(err)
		}
	}
	return to
}

func TestMergeReadsLittleMoreThanIsStored(t *testing.T) {
	const mib = 1 << 20
	for _, tt := range []struct {
		name  string
		shape mergeShape
		pool  int
		most  float64 // bytes read over bytes stored
	}{
		{"48 large batches", mergeShape{48, 1, 90, 10_000, record.CodecNone, 0}, 256 * mib, 1},
		{"small batches", mergeShape{20, 200, 1, 250, record.CodecNone, 0}, 256 * mib, 1.2},
		{"compressed", mergeShape{20, 3, 100, 1000, record.CodecZstd, 0}, 256 * mib, 1},
		{"300 partitions", mergeShape{300, 2, 10, 2000, record.CodecNone, 0}, 256 * mib, 1},
		{"just above the allowance", mergeShape{44, 2, 50, 4000, record.CodecNone, 0}, 12 * mib, 2},
		{"three times the allowance", mergeShape{120, 1, 50, 4000, record.CodecNone, 0}, 12 * mib, 4},
	} {
		for _, order := range []Order{OldestFirst, NewestFirst} {
			for _, limit := range long.Size([]int64{1000}, []int64{NoLimit, 1000, 100}) {
				t.Run(fmt.Sprintf("%s/order %d/limit %d", tt.name, order, limit), func(t *testing.T) {
					l := newMergeLog(tt.shape)
					e := l.engine(tt.pool)
					got := l.readAll(t, mergeOptions(order, limit), func() *Engine { return e })
					if order == NewestFirst {
						slices.Reverse(got.positions)
					}
					for i, pos := range got.positions {
						if want := [2]int64{int64(i / tt.shape.partitions), int64(i % tt.shape.partitions)}; pos != want {
							t.Fatalf("record %d is %v, want %v", i, pos, want)
						}
					}
					most := tt.most
					if limit <= smallMerge { // the first page keeps nothing
						most++
					}
					ratio := float64(l.bytes) / float64(l.stored())
					if len(got.positions) != tt.shape.partitions*len(l.times) || ratio > most || got.peak > tt.pool {
						t.Errorf("%d records, read %.2f times (want %.2f), held %d bytes", len(got.positions), ratio, most, got.peak)
					}
					if l.lookups > 8*tt.shape.partitions || e.Merges.runningBytes != 0 {
						t.Errorf("%d lookups; %d bytes are still counted", l.lookups, e.Merges.runningBytes)
					}
				})
			}
		}
	}
}

// Timestamps that are out of order make ranks depend on how a page reads the log.
func TestParkedMergesChangeNoResult(t *testing.T) {
	for _, shape := range []mergeShape{
		{5, 60, 7, 10, record.CodecNone, 90}, {3, 4, 90, 4000, record.CodecNone, 200},
		{4, 6, 50, 10, record.CodecLZ4, 90}, {260, 3, 3, 10, record.CodecZstd, 9},
	} {
		for _, order := range []Order{OldestFirst, NewestFirst} {
			l, opts := newMergeLog(shape), mergeOptions(order, 37+int64(shape.partitions))
			opts.Time = 1003
			want := l.readAll(t, opts, func() *Engine { return l.engine(64 << 20) }).positions
			for _, nodes := range []int{1, 3} {
				engines, turn := []*Engine{l.engine(64 << 20), l.engine(64 << 20), l.engine(64 << 20)}, 0
				got := l.readAll(t, opts, func() *Engine { turn++; return engines[turn%nodes] }).positions
				if len(want) == 0 || !slices.Equal(got, want) {
					t.Errorf("%+v, order %d, %d nodes: %d records differ from %d without parking", shape, order, nodes, len(got), len(want))
				}
			}
		}
	}
}

func TestPagesOverSeveralNodesKeepTheirBuffers(t *testing.T) {
	for _, order := range []Order{OldestFirst, NewestFirst} {
		l := newMergeLog(mergeShape{10, 1, 400, 1000, record.CodecNone, 0})
		engines, turn := []*Engine{l.engine(64 << 20), l.engine(64 << 20), l.engine(64 << 20)}, 0
		l.readAll(t, mergeOptions(order, 200), func() *Engine { turn++; return engines[turn%3] })
		if l.bytes > 3*l.stored() {
			t.Errorf("order %d: read %d of %d bytes", order, l.bytes, l.stored())
		}
	}
}

func TestSmallPageHoldsLittle(t *testing.T) {
	for _, order := range []Order{OldestFirst, NewestFirst} {
		l := newMergeLog(mergeShape{200, 1, 400, 250, record.CodecZstd, 0})
		e, opts, to := l.engine(256<<20), mergeOptions(order, 10), new(mergeSink)
		if _, err := l.page(t, e, &opts, to); err != nil || to.peak > minMergeBytes || e.Merges.parkedBytes > 200<<10 {
			t.Errorf("order %d: held %d bytes, parked %d: %v", order, to.peak, e.Merges.parkedBytes, err)
		}
	}
}

func TestNewestDecodesOnlyBatchesThatContribute(t *testing.T) {
	l := newMergeLog(mergeShape{200, 1, 400, 250, record.CodecZstd, 0})
	r, err := l.engine(256<<20).Open(t.Context(), mergeOptions(NewestFirst, 10), server.Topic{Partitions: l.partitions})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	n, _, err := r.merge.steps(t.Context(), &mergeSink{pool: new(MergePool)})
	decoded := 0
	for _, it := range r.merge.iters {
		decoded += min(len(it.peek().data), 1)
	}
	if err != nil || n != 10 || decoded != 10 {
		t.Errorf("%d records from %d decoded batches: %v", n, decoded, err)
	}
}

func TestParkedMergeIsNotUsedAfterAChange(t *testing.T) {
	for name, tt := range map[string]struct {
		change  func(*mergeLog, *Options)
		fetches bool
		fails   bool
	}{
		"none":       {change: func(*mergeLog, *Options) {}},
		"new leader": {change: func(l *mergeLog, _ *Options) { l.offsets.LeaderEpoch++ }, fetches: true},
		"compaction": {change: func(l *mergeLog, _ *Options) { l.limits.Compacted = true }, fetches: true},
		"formerly":   {change: func(l *mergeLog, _ *Options) { l.limits.WasCompacted = true }, fetches: true},
		"isolation":  {change: func(_ *mergeLog, o *Options) { o.Isolation = partition.ReadUncommitted }, fetches: true},
		"expiry":     {change: func(*mergeLog, *Options) { time.Sleep(parkTime + 1) }, fetches: true},
		"trim":       {change: func(l *mergeLog, _ *Options) { l.offsets.LogStart = 150 }, fails: true},
		"permission": {change: func(_ *mergeLog, o *Options) { o.Authorizer = denyAll{err: errors.New("denied")} }, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newMergeLog(mergeShape{2, 1, 300, 10, record.CodecNone, 0})
				e, opts := l.engine(64<<20), mergeOptions(OldestFirst, 200)
				if _, err := l.page(t, e, &opts, new(mergeSink)); err != nil {
					t.Fatal(err)
				}
				tt.change(l, &opts)
				l.bytes = 0
				if _, err := l.page(t, e, &opts, new(mergeSink)); (err != nil) != tt.fails || (l.bytes > 0) != tt.fetches {
					t.Errorf("read %d bytes: %v", l.bytes, err)
				}
			})
		})
	}
}

// Clients that together need more than the pool each keep a part of their buffers.
func TestPagedMergesShareThePool(t *testing.T) {
	const clients, pool = 3, 12 << 20
	l := newMergeLog(mergeShape{20, 1, 300, 1000, record.CodecNone, 0})
	e, to := l.engine(pool), new(mergeSink)
	opts := slices.Repeat([]Options{mergeOptions(OldestFirst, 200)}, clients)
	for more, err := true, error(nil); more; {
		for i := range opts {
			if more, err = l.page(t, e, &opts[i], to); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(to.positions) != clients*20*300 || l.bytes > 3*clients*l.stored() || to.peak > pool {
		t.Errorf("%d records, read %d of %d bytes, held %d", len(to.positions), l.bytes, clients*l.stored(), to.peak)
	}
}

func TestTrimmedBuffersChangeNoResult(t *testing.T) {
	where, err := search.Compile("offset >= 15 && offset % 3 != 0")
	if err != nil {
		t.Fatal(err)
	}
	for _, shape := range []mergeShape{
		{30, 3, 20, 10_000, record.CodecSnappy, 30}, {60, 20, 2, 5000, record.CodecNone, 9}, {260, 2, 10, 3000, record.CodecNone, 9},
	}[:long.Size(1, 3)] {
		for _, order := range []Order{OldestFirst, NewestFirst} {
			for _, query := range []search.Query{{}, {Where: where}} {
				l, opts := newMergeLog(shape), mergeOptions(order, 900)
				opts.Query = query
				ample, tight := l.engine(256<<20), l.engine(0)
				want := l.readAll(t, opts, func() *Engine { return ample }).positions
				if got := l.readAll(t, opts, func() *Engine { return tight }).positions; len(want) == 0 || !slices.Equal(got, want) {
					t.Errorf("%+v, order %d, search %v: %d records differ from %d", shape, order, opts.Searches(), len(got), len(want))
				}
			}
		}
	}
}

// The batches that a merge has dropped are gone when it fetches them again.
func TestNewestEndsAtATrimDuringTheRead(t *testing.T) {
	l := newMergeLog(mergeShape{40, 2, 60, 5000, record.CodecNone, 0})
	e := l.engine(0)
	r, err := e.Open(t.Context(), mergeOptions(NewestFirst, NoLimit), server.Topic{Partitions: l.partitions})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	to := &mergeSink{pool: &e.Merges}
	for n := 1; n > 0 || r.Progressed(); l.offsets.LogStart = 70 {
		if _, n, err = r.Next(t.Context(), to); err != nil {
			t.Fatal(err)
		}
	}
	kept := slices.DeleteFunc(to.positions, func(pos [2]int64) bool { return pos[0] < 70 })
	if len(kept) != 40*50 || r.Remaining() != 0 {
		t.Errorf("%d records after the trim, %d remaining", len(kept), r.Remaining())
	}
}
