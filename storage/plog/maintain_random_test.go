package plog

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/long"
)

// maintenanceRun is a random history of one log: it appends records, tombstones and control batches, and
// runs all kinds of maintenance, sometimes concurrently. Readers from any offset must always reach the
// log's end and read only what was written. No key may lose its last value or revert to an older one.
type maintenanceRun struct {
	*kit
	t     *testing.T
	rng   *rand.Rand
	cfg   Config
	puts  []put // the records written so far, indexed by offset
	start int64
	hw    int64
	epoch int32
	have  []int64 // offsets of the records that were in the log at the last call of check
	trace []string
}

// put describes the record that was written at one offset.
type put struct {
	key, value string // an empty value is a tombstone
	epoch      int32
	control    bool
	ts, came   int64
	// gone means that the record may be missing even if it is the last one with its key. This happens in
	// two steps. Compaction removes the record in favor of a newer one. A truncation below the high
	// watermark then removes the newer one.
	gone bool
}

func (u *maintenanceRun) note(format string, args ...any) {
	u.trace = append(u.trace, fmt.Sprintf(format, args...))
}

func (u *maintenanceRun) fatalf(format string, args ...any) {
	u.t.Helper()
	u.t.Fatalf("%s\n%s\nsegments: %+v", fmt.Sprintf(format, args...), strings.Join(u.trace, "\n"), u.l.Segments())
}

func (u *maintenanceRun) must(err error) {
	u.t.Helper()
	if err != nil {
		u.fatalf("%v", err)
	}
}

func (u *maintenanceRun) end() int64 { return int64(len(u.puts)) }

func TestUpkeep(t *testing.T) {
	for seed := range long.Size[uint64](4, 25) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runUpkeep(t, seed) })
	}
}

func runUpkeep(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 77))
	pick := func(of ...int64) int64 { return of[rng.IntN(len(of))] }
	u := &maintenanceRun{t: t, rng: rng, cfg: Config{
		SegmentBytes: 500 + rng.Int64N(6000), SegmentAge: time.Hour, Compact: rng.IntN(5) > 0, Delete: rng.IntN(2) == 0,
		Retention:        time.Duration(pick(0, 0, 5)) * time.Hour,
		DeleteRetention:  time.Duration(rng.IntN(5)) * time.Hour,
		MinDirtyRatio:    []float64{0.01, 0.5}[rng.IntN(2)],
		MinCompactionLag: time.Duration(pick(0, 0, 2)) * time.Hour,
		MaxCompactionLag: time.Duration(pick(0, 0, 3)) * time.Hour,
	}}
	u.kit = newKit(t, u.cfg)
	u.s.Abort()
	u.o.CompactionMemory, u.o.TailBytes, u.o.DirectBytes = 200+rng.Int64N(2000), pick(1, 1<<20), pick(-1, 1, 500)
	u.p = newPauser(seed, []float64{0, 0.1}[rng.IntN(2)])
	u.open(u.cfg)
	defer func() { u.s.Abort() }()
	for range 40 {
		u.step()
		u.check()
	}
}

func (u *maintenanceRun) step() {
	ctx := context.Background()
	switch p := u.rng.IntN(100); {
	case p < 50:
		u.append()
	case p < 60:
		u.must(u.s.Checkpoint(ctx))
		u.note("checkpoint")
	case p < 77:
		u.maintainAndTrim()
	case p < 84:
		u.truncate()
	case p < 93:
		disk := u.fs.Crash(u.rng.Uint64())
		u.s.Abort()
		u.note("crash")
		u.fs = disk
		u.open(u.cfg)
		u.l.SetHighWatermark(u.hw)
	default:
		u.must(u.s.Close(ctx))
		u.note("close")
		u.fs = u.fs.CrashLosingAll()
		u.open(u.cfg)
		u.l.SetHighWatermark(u.hw)
	}
}

// append appends some batches, and usually advances the high watermark.
func (u *maintenanceRun) append() {
	if u.rng.IntN(4) == 0 {
		u.epoch += int32(u.rng.IntN(3))
	}
	for range 1 + u.rng.IntN(10) {
		if u.rng.IntN(12) == 0 {
			u.control()
			continue
		}
		var recs []record.Record
		for range 1 + u.rng.IntN(3) {
			x := put{key: fmt.Sprint("k", u.rng.IntN(10)), epoch: u.epoch, ts: u.ms() + u.rng.Int64N(300) - 200, came: u.ms()}
			if u.rng.IntN(12) == 0 {
				x.ts -= 100 * time.Hour.Milliseconds()
			}
			r := record.Record{Timestamp: x.ts, Key: []byte(x.key)}
			if u.rng.IntN(3) > 0 {
				x.value = value(len(u.puts), u.rng.IntN(300))
				r.Value = []byte(x.value)
			}
			u.puts = append(u.puts, x)
			recs = append(recs, r)
		}
		u.f.mu.Lock()
		u.f.epoch = u.epoch
		u.f.mu.Unlock()
		u.f.add(recs...)
		u.f.wait(u.t, u.end())
	}
	if u.rng.IntN(4) > 0 {
		u.hw = u.end()
	}
	u.l.SetHighWatermark(u.hw)
	u.note("append up to %d in epoch %d, watermark %d", u.end(), u.epoch, u.hw)
}

// control appends a control batch, which compaction must not treat as a keyed record.
func (u *maintenanceRun) control() {
	b := record.FenceControl("token", u.ms())
	record.Place(b, u.l.EndOffset(), u.epoch)
	u.puts = append(u.puts, put{control: true, epoch: u.epoch, ts: u.ms(), came: u.ms()})
	u.l.Append(b, mustHeader(b))
	u.l.MarkDirty()
	u.f.wait(u.t, u.end())
}

// maintainAndTrim runs a maintenance pass, sometimes with a concurrent trim.
func (u *maintenanceRun) maintainAndTrim() {
	u.ck.pass(time.Duration(u.rng.IntN(4)) * time.Hour)
	done := make(chan error, 1)
	go func() { done <- u.s.Maintain(context.Background()) }()
	if u.rng.IntN(2) == 0 && u.start < u.hw {
		u.p.letRun(u.rng.Int64N(40))
		u.start += u.rng.Int64N(min(u.hw-u.start, 8) + 1)
		u.must(u.l.Trim(context.Background(), u.start))
		u.note("trim to %d during maintenance", u.start)
	}
	u.must(<-done)
	u.note("maintained: %+v", u.l.Segments())
	u.retained()
}

// retained checks that retention has removed only expired records, and updates u.start to the log's start.
func (u *maintenanceRun) retained() {
	start, cutoff := u.l.StartOffset(), u.ms()-u.cfg.Retention.Milliseconds()
	if start > u.start && (!u.cfg.Delete || u.cfg.Retention == 0 || start > u.hw) {
		u.fatalf("the log starts at %d", start)
	}
	cutoff += 1000 // allow one second, because the test adds random jitter to record timestamps
	for _, o := range u.have {
		if o >= u.start && o < start && max(u.puts[o].ts, u.puts[o].came) >= cutoff {
			u.fatalf("offset %d is gone before its time: %+v", o, u.puts[o])
		}
	}
	u.start = max(u.start, start)
}

// truncate cuts the log, sometimes below its high watermark.
func (u *maintenanceRun) truncate() {
	to := u.hw + u.rng.Int64N(u.end()-u.hw+1)
	unclean := u.rng.IntN(3) == 0
	if unclean {
		to = u.start + u.rng.Int64N(u.end()-u.start+1)
	}
	u.must(u.l.Truncate(context.Background(), to))
	end := u.l.EndOffset()
	if end > to || end < u.start {
		u.fatalf("a truncation to %d leaves the end at %d", to, end)
	}
	u.note("truncate to %d: %d", to, end)
	u.f.rewind(end)
	u.puts = u.puts[:end]
	u.hw = min(u.hw, end)
	u.l.SetHighWatermark(u.hw)
	u.epoch++
	if unclean {
		have := map[int64]bool{}
		u.read(func(o int64, _ *record.Record) { have[o] = true })
		for o := u.start; o < end; o++ {
			u.puts[o].gone = !have[o]
		}
	}
}

// read reads the log from its start, a random amount at a time.
func (u *maintenanceRun) read(fn func(offset int64, r *record.Record)) {
	var r record.Reader
	for from := u.start; from < u.end(); {
		b, err := u.l.Read(from, u.end(), 1+u.rng.IntN(3000))
		if err != nil || len(b) == 0 {
			u.fatalf("read from %d of %d: %d bytes, %v", from, u.end(), len(b), err)
		}
		for len(b) > 0 {
			h, err := r.Reset(b, 0)
			if err == nil {
				err = record.CheckCRC(b[:h.Size()])
			}
			u.must(err)
			if e := u.puts[h.LastOffset()].epoch; h.LeaderEpoch != e {
				u.fatalf("the batch with offsets %d to %d is of epoch %d, it was %d", h.BaseOffset, h.LastOffset(), h.LeaderEpoch, e)
			}
			var x record.Record
			for r.Next(&x) {
				if x.Offset >= u.start {
					fn(x.Offset, &x)
				}
			}
			u.must(r.Err())
			from, b = h.NextOffset(), b[h.Size():]
		}
	}
}

func (u *maintenanceRun) check() {
	u.t.Helper()
	if u.l.EndOffset() != u.end() || u.l.StartOffset() != u.start {
		u.fatalf("the log has offsets %d to %d, want %d to %d", u.l.StartOffset(), u.l.EndOffset(), u.start, u.end())
	}
	want, got := map[string]string{}, map[string]string{}
	for _, x := range u.puts[u.start:] {
		if !x.gone && !x.control {
			want[x.key] = x.value
		}
	}
	last := u.start - 1
	var have []int64
	u.read(func(o int64, r *record.Record) {
		x := &u.puts[o]
		if o <= last || !x.control && (x.key != string(r.Key) || x.value != string(r.Value)) || x.ts != r.Timestamp {
			u.fatalf("offset %d, after %d, is %s=%q at %d; written was %+v", o, last, r.Key, r.Value, r.Timestamp, x)
		}
		last = o
		have = append(have, o)
		if !x.control {
			got[x.key] = x.value
		}
	})
	for key, v := range want {
		if got[key] != v {
			u.fatalf("%s is %.20q, want %.20q", key, got[key], v)
		}
	}
	for range 5 {
		from := u.start + u.rng.Int64N(u.end()-u.start+1)
		if at := readOn(u.t, u.l, from, u.end(), 1+u.rng.IntN(1000)); at != u.end() {
			u.fatalf("a reader from %d stops at %d of %d", from, at, u.end())
		}
	}
	u.have = have
	u.checkTimes(have)
}

// checkTimes compares lookups by time with a scan of all records.
func (u *maintenanceRun) checkTimes(have []int64) {
	ts, most := u.ms()-u.rng.Int64N(1000)*36_000, int64(-1)
	first := int64(-1)
	for _, o := range have {
		if first < 0 && u.puts[o].ts >= ts {
			first = o
		}
		if most < 0 || u.puts[o].ts > u.puts[most].ts {
			most = o
		}
	}
	if o, _, ok, err := u.l.OffsetForTime(ts, u.end()); err != nil || ok != (first >= 0) || ok && o != first {
		u.fatalf("the first record since %d is %d (%v, %v), want %d", ts, o, ok, err, first)
	}
	if o, _, ok, err := u.l.MaxTimestamp(u.end()); err != nil || ok != (most >= 0) || ok && o != most {
		u.fatalf("the newest record is %d (%v, %v), want %d", o, ok, err, most)
	}
	if _, err := u.l.Read(u.end()+1, u.end()+2, 1); !errors.Is(err, ErrBeyondEnd) {
		u.fatalf("a read beyond the end gives %v", err)
	}
}
