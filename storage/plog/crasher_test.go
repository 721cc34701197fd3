package plog

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// modelLog is the expected state of a log.
type modelLog struct {
	id          ID
	incarnation uint32
	cfg         Config
	start       int64
	batches     [][]byte // all batches that were appended and not truncated
	discarded   [][]byte // the batches that the last recovery or truncation dropped
	acked       int64
	state       []savedState    // the state snapshots that must exist
	valid       map[string]bool // the texts of the state snapshots that may exist
	exists      bool
	l           *Log
	f           *feeder
}

// savedState is a state snapshot saved with Log.SaveState. Its text is unique within a test run.
type savedState struct {
	offset int64
	text   string
}

// renewed returns a model with the same ID and configuration that is empty and starts at offset start.
func (m *modelLog) renewed(start int64) modelLog {
	return modelLog{id: m.id, incarnation: m.incarnation, cfg: m.cfg, start: start, acked: start, valid: map[string]bool{}}
}

func (m *modelLog) end() int64 {
	if len(m.batches) == 0 {
		return m.start
	}
	return mustHeader(m.batches[len(m.batches)-1]).NextOffset()
}

// discard removes the batches that end after the offset to.
func (m *modelLog) discard(to int64) {
	all := m.batches
	for len(m.batches) > 0 && m.end() > to {
		m.batches = m.batches[:len(m.batches)-1]
	}
	m.discarded = slices.Clone(all[len(m.batches):])
}

// cut applies a truncation at offset to: it drops the model's later batches and snapshots.
func (m *modelLog) cut(to int64) {
	m.discard(to)
	if len(m.batches) > 0 && m.end() < m.start {
		m.batches = nil
	}
	m.acked = min(m.acked, m.end())
	m.state = slices.DeleteFunc(slices.Clone(m.state), func(s savedState) bool { return s.offset > to })
	maps.DeleteFunc(m.valid, func(text string, _ bool) bool { return stateOffset(text) > to })
}

func stateOffset(text string) (offset int64) {
	_, _ = fmt.Sscanf(text, "state %d", &offset)
	return offset
}

// matches checks that the log has every acknowledged batch, and only batches that were appended.
func (m *modelLog) matches(got [][]byte) error {
	l := m.l
	if l.StartOffset() != m.start || l.EndOffset() < m.acked || l.FlushedOffset() < m.acked || l.EndOffset() > m.end() {
		return fmt.Errorf("start %d, flushed %d, end %d; the model says %d, acknowledged %d, appended %d",
			l.StartOffset(), l.FlushedOffset(), l.EndOffset(), m.start, m.acked, m.end())
	}
	want := m.batches
	for len(want) > 0 && mustHeader(want[0]).NextOffset() <= m.start {
		want = want[1:]
	}
	for i := range got {
		if i >= len(want) || !bytes.Equal(got[i], want[i]) {
			return fmt.Errorf("batch %d of %d differs", i, len(got))
		}
	}
	offset, state, ok, err := l.LoadState(math.MaxInt64)
	if err != nil || ok && (!m.valid[string(state)] || offset > l.EndOffset()) {
		return fmt.Errorf("state at %d (%q, %v), the end is %d", offset, state, err, l.EndOffset())
	}
	if n := len(m.state); n > 0 {
		offset, state, ok, err := l.LoadState(m.acked)
		if err != nil || !ok || offset != m.state[n-1].offset || string(state) != m.state[n-1].text {
			return fmt.Errorf("state at %d (%q, %v, %v), want %v", offset, state, ok, err, m.state[n-1])
		}
	}
	return nil
}

// crasher runs random operations on a store, crashes it, and compares the recovered logs with their models.
type crasher struct {
	t         *testing.T
	seed      uint64
	rng       *rand.Rand
	fs        *vfs.Mem
	o         Options
	s         *Store
	p         *pauser
	pauseRate float64 // probability that a goroutine pauses at a disk call or at an Options.pause hook
	fullRate  float64 // probability that a write runs out of space
	logs      []*modelLog
	ts        int64
	saved     int
	trace     []string
	disk      *vfs.Mem // copy of the disk from just before the last Open, for failure reports
}

func newCrasher(t *testing.T, seed uint64) *crasher {
	c := &crasher{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 99)), fs: vfs.NewMem()}
	c.o = Options{
		Dir: "data", JournalFileBytes: 48 << 10, WriteBehindBytes: 6 << 10, CheckpointBytes: 24 << 10,
		DirectBytes: 4 << 10, TailBytes: 12 << 10, MaxOpenFiles: 4, MaintenanceInterval: -1, ReserveBytes: -1,
		MaintenanceRate: -1, Fatal: func(err error) { t.Errorf("seed %d: fatal: %v", seed, err) },
	}
	c.o.CommitDepth = []int{4, 1, MaxCommitDepth, 2}[seed%4]
	c.o.treeFiles = 1 + c.rng.IntN(3)
	c.o.spacePause = 100 * time.Microsecond
	c.pauseRate = []float64{0, 0.05, 0.3}[c.rng.IntN(3)]
	c.fullRate = []float64{0, 0, 0.002, 0.02}[c.rng.IntN(4)]
	for i := range 4 {
		m := &modelLog{
			id: testID(byte(i + 1)), incarnation: 1,
			cfg: Config{SegmentBytes: 3000 << (2 * (i % 3)), Delete: true},
		}
		*m = m.renewed(0)
		c.logs = append(c.logs, m)
	}
	c.logs[3].cfg.RetentionBytes = 20_000
	return c
}

func (c *crasher) note(format string, args ...any) {
	c.trace = append(c.trace, fmt.Sprintf(format, args...))
}

func (c *crasher) fatalf(format string, args ...any) {
	c.t.Helper()
	c.t.Fatalf("seed %d: %s\n\nwhat was done:\n%s\n\nthe disk as it was opened last:\n%s",
		c.seed, fmt.Sprintf(format, args...), strings.Join(c.trace, "\n"), describe(c.disk, c.o))
}

// prepare sets up fault injection for the next Open, and saves a disk image for failure reports.
func (c *crasher) prepare() {
	c.p = newPauser(c.rng.Uint64(), c.pauseRate)
	c.p.fullRate = c.fullRate
	c.o.FS, c.o.pause = c.p.over(c.fs), c.p.pause
	c.disk = c.fs.CrashKeepingAll()
}

func (c *crasher) open() {
	for c.s = nil; c.s == nil; {
		c.prepare()
		c.s = c.tryOpen()
	}
}

// tryOpen opens the store. It returns nil if Open failed on a full disk, and fails the test on other errors.
func (c *crasher) tryOpen() *Store {
	s, err := Open(context.Background(), c.o)
	if err != nil && !isDiskFull(err) {
		c.fatalf("%v", err)
	}
	if err == nil && c.o.CommitDepth > 1 {
		s.AllowOverlap()
	}
	return s
}

// unlessFull fails the test on any error except a full disk.
func (c *crasher) unlessFull(err error) {
	c.t.Helper()
	if err != nil && !isDiskFull(err) {
		c.fatalf("%v", err)
	}
}

// reopen opens the store after a crash, and may crash it again during recovery.
func (c *crasher) reopen() {
	for c.rng.IntN(3) == 0 {
		c.prepare()
		image := c.scheduleImage(1 + c.rng.Int64N(80))
		s := c.tryOpen()
		if c.rng.IntN(2) == 0 {
			c.p.letRun(c.rng.Int64N(30))
		}
		disk := image(false)
		if s != nil {
			c.abort(s)
		}
		if disk != nil {
			c.fs = disk
		}
		c.note("crash while opening; power loss: %v", disk != nil)
	}
	c.open()
}

func (c *crasher) abort(s *Store) {
	c.p.off.Store(true)
	s.Abort()
}

// scheduleImage arranges to copy the disk, as a power loss would leave it, after the given number of
// events (disk calls and pause hooks). Call the returned function to get the copy. If the copy is not
// due yet, that function returns nil, unless its argument now forces an immediate copy.
func (c *crasher) scheduleImage(events int64) func(now bool) *vfs.Mem {
	images, seed, disk := make(chan *vfs.Mem, 1), c.rng.Uint64(), c.fs
	take := func() {
		for _, m := range c.logs {
			m.learnAcked()
		}
		switch seed % 6 {
		case 0:
			images <- disk.CrashKeepingAll()
		case 1:
			writeBack(disk, c.o.Dir+"/journal")
			images <- disk.CrashLosingAll()
		case 2:
			writeBack(disk, c.o.Dir+"/logs")
			images <- disk.CrashLosingAll()
		default:
			images <- disk.Crash(seed)
		}
	}
	c.p.arm(events, take)
	return func(now bool) *vfs.Mem {
		if c.p.disarm() {
			if !now {
				return nil
			}
			take()
		}
		return <-images
	}
}

// writeBack syncs the files below a directory, as the kernel may at any time. It skips
// those that are removed meanwhile.
func writeBack(disk *vfs.Mem, dir string) {
	infos, _ := disk.ReadDir(dir)
	for _, info := range infos {
		if name := dir + "/" + info.Name; info.Dir {
			writeBack(disk, name)
		} else if f, err := disk.Open(name); err == nil {
			_, _ = f.Sync(), f.Close()
		}
	}
}

// attach creates or reopens the log that m models, and binds a new feeder to it.
func (c *crasher) attach(m *modelLog) {
	l, err := c.s.Create(m.id, m.cfg, m.incarnation)
	if err != nil {
		c.fatalf("%v", err)
	}
	m.l, m.f, m.exists = l, newFeeder(l), true
}

func (c *crasher) append(m *modelLog, batches, size int) {
	for range batches {
		m.f.add(c.nextBatch(m, size)...)
		if c.rng.IntN(3) == 0 {
			m.f.Seal() // an append during a direct write is written early
			m.l.MarkDirty()
		}
	}
}

// nextBatch returns records of about size bytes in total. After a crash or truncation has discarded batches,
// it usually returns a lookalike of the next discarded batch: the same sizes and timestamps, but different
// values. This checks that recovery does not mistake leftover bytes for a new batch of the same size.
func (c *crasher) nextBatch(m *modelLog, size int) []record.Record {
	if len(m.discarded) > 0 && c.rng.IntN(16) > 0 {
		var r record.Reader
		if _, err := r.Reset(m.discarded[0], maxDecompressed); err != nil {
			c.fatalf("%v", err)
		}
		m.discarded = m.discarded[1:]
		var recs []record.Record
		for old := (record.Record{}); r.Next(&old); {
			recs = append(recs, rec(old.Timestamp, string(old.Key), string(old.Value)))
			recs[len(recs)-1].Value[0]++
		}
		return recs
	}
	m.discarded = nil
	recs := make([]record.Record, 1+c.rng.IntN(3))
	for i := range recs {
		c.ts += c.rng.Int64N(10)
		recs[i] = rec(c.ts, fmt.Sprint("k", c.rng.IntN(20)), value(c.rng.IntN(1000), size/len(recs)))
	}
	return recs
}

// drain waits until all staged batches of a log are flushed, and updates the model.
func (c *crasher) drain(m *modelLog) {
	c.awaitFlush(m)
	c.learn(m)
	m.acked = max(m.acked, m.l.FlushedOffset())
}

func (c *crasher) awaitFlush(m *modelLog) {
	deadline := time.After(30 * time.Second)
	for {
		m.f.mu.Lock()
		done := len(m.f.staged) == 0 && max(m.f.flushed, m.l.FlushedOffset()) >= m.l.EndOffset()
		changed, failed := m.f.changed, m.f.failed
		m.f.mu.Unlock()
		if failed != nil {
			c.fatalf("owner of %s failed: %v", m.id, failed)
		}
		if done {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			c.fatalf("log %s is not flushed", m.id)
		}
	}
}

// learn moves the batches that the feeder has appended since the last call into the model.
func (c *crasher) learn(m *modelLog) {
	if m.f == nil {
		return
	}
	m.f.mu.Lock()
	defer m.f.mu.Unlock()
	m.batches = append(m.batches, m.f.model...)
	m.f.model = nil
}

// learnAcked updates the model's acknowledged offset.
func (m *modelLog) learnAcked() {
	if m.f == nil {
		return
	}
	m.f.mu.Lock()
	defer m.f.mu.Unlock()
	m.acked = max(m.acked, m.f.flushed)
}

// compare fails the test unless the log matches its model.
func (c *crasher) compare(m *modelLog, when string) {
	c.t.Helper()
	if when == "live" {
		c.drain(m)
	}
	if err := m.matches(readAll(c.t, m.l)); err != nil {
		c.fatalf("%s: log %s: %v", when, m.id, err)
	}
}

// retain runs Store.Maintain, checks that only logs with retention were trimmed, and updates the models.
func (c *crasher) retain() {
	for _, m := range c.logs {
		if m.l != nil {
			c.drain(m)
			m.l.SetHighWatermark(m.acked)
		}
	}
	c.unlessFull(c.s.Maintain(context.Background()))
	c.unlessFull(c.s.Wipe(context.Background()))
	for _, m := range c.logs {
		if m.l == nil {
			continue
		}
		if start := m.l.StartOffset(); start < m.start || start > m.start && m.cfg.RetentionBytes == 0 {
			c.fatalf("maintenance moved the start of %s from %d to %d", m.id, m.start, start)
		}
		m.start = m.l.StartOffset()
	}
}

// check compares all logs with their models, then resets the models to the logs' actual contents.
func (c *crasher) check(when string) {
	for _, m := range c.logs {
		if !m.exists {
			m.l, m.f = nil, nil
			continue
		}
		if l, ok := c.s.Log(m.id); !ok && m.end() > 0 && m.acked > 0 || ok && l.Incarnation() > m.incarnation {
			c.fatalf("%s: log %s is there: %v", when, m.id, ok)
		}
		c.attach(m)
		c.compare(m, when)
		m.discard(m.l.EndOffset())
		m.batches = m.batches[:0]
		for _, b := range readAll(c.t, m.l) {
			m.batches = append(m.batches, bytes.Clone(b))
		}
		m.acked = m.l.EndOffset()
		c.note("log %s is %d to %d", m.id, m.start, m.acked)
	}
}
