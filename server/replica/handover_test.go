package replica

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// handover is a test fixture with a new follower and a leader that has a snapshot of its idempotency keys,
// producer and fence. Tests remove records from the leader's log, so that the follower needs that snapshot.
type handover struct {
	t        *testing.T
	leader   *bench
	follower *member
}

func newHandover(t *testing.T, change func(*Options)) *handover {
	h := &handover{t: t, leader: openBench(t, &fakeLog{}, change)}
	h.leader.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1})
	for i := range 10 {
		h.leader.put(keyed(i))
	}
	token := "mine"
	p, err := h.leader.r.beginFence(token, nil)
	if err != nil {
		t.Fatal(err)
	}
	h.leader.log.cycle()
	h.leader.wait(p)
	h.leader.put(producing(7, 0))
	if err := h.leader.r.snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.start(&fakeLog{})
	return h
}

// keyed returns an append whose record key and Idempotency-Key are both derived from i.
func keyed(i int) partition.RecordAppend {
	a := idem(fmt.Sprint("key", i), 1)
	a.Key = fmt.Append(nil, i)
	return a
}

// producing returns an append of the idempotent producer id, with sequence number seq.
func producing(id int64, seq int32) partition.RecordAppend {
	a := rec("v")
	a.Key, a.Producer = []byte("p"), &partition.ProducerSeq{ID: id, Seq: seq}
	return a
}

// start opens the follower on log, which is either empty or left over from a crash.
func (h *handover) start(log *fakeLog) {
	b := openBench(h.t, log, func(o *Options) { o.Node, o.Config = 2, h.leader.r.Config() })
	b.r.BecomeFollower(1, 1)
	h.follower = &member{id: 2, log: log, r: b.r, epoch: 1}
}

// copied replicates and syncs until the follower reaches the leader's log end.
func (h *handover) copied() {
	h.t.Helper()
	for range 100 {
		exchange(h.t, h.leader.r, h.follower)
		h.follower.log.cycle()
	}
	if end, want := h.follower.log.EndOffset(), h.leader.log.EndOffset(); end != want {
		h.t.Fatalf("the copy ends at %d, the leader at %d", end, want)
	}
}

// remembers checks that the follower, once elected, detects the same duplicates and has the same fence.
func (h *handover) remembers() {
	h.t.Helper()
	r := h.follower.r
	r.BecomeLeader(2, 2, []int32{1, 2}, []int32{2})
	b := &bench{tb: h.t, t: h.t, r: r, log: h.follower.log}
	end := b.log.EndOffset()
	h.follower.log.cycle()
	for i := range 10 {
		if p := b.wait(b.begin(keyed(i))); !p.Duplicate || p.Offset != int64(i) {
			h.t.Errorf("repeat of key%d: %+v", i, p)
		}
	}
	if p := b.wait(b.begin(producing(7, 0))); !p.Duplicate || p.Offset != 11 {
		h.t.Errorf("repeat of a producer's record: %+v", p)
	}
	if token, at := r.st.Fence(); token != "mine" || at != 10 {
		h.t.Errorf("fence %q at %d", token, at)
	}
	if now := b.log.EndOffset(); now != end {
		h.t.Errorf("repeats were appended: %d to %d", end, now)
	}
}

// A follower cannot derive the idempotency keys and producers of trimmed or compacted records from the batches. It
// must get them from the leader's snapshot, or it would append a retry a second time once it is elected.
func TestFollowerTakesOverWhatTheLogLacks(t *testing.T) {
	remove := func(l *fakeLog, from, to int) { l.batches = append(l.batches[:from:from], l.batches[to:]...) }
	for _, tc := range []struct {
		name   string
		change func(*Options)
		lose   func(*fakeLog)
	}{
		{"trimmed", nil, func(l *fakeLog) { _ = l.Trim(t.Context(), 5) }},
		{"trimmed to the snapshot", nil, func(l *fakeLog) { _ = l.Trim(t.Context(), 12) }},
		{"compacted at the start", compacted(10), func(l *fakeLog) { remove(l, 0, 5) }},
		{"compacted in the midst", compacted(10), func(l *fakeLog) { remove(l, 2, 9); remove(l, 3, 4) }},
		{"compacted at the end", compacted(10), func(l *fakeLog) { remove(l, 8, 12) }},
		{"all compacted", compacted(10), func(l *fakeLog) { remove(l, 0, 12) }},
	} {
		for _, more := range []int{0, 3} {
			t.Run(fmt.Sprintf("%s, %d more", tc.name, more), func(t *testing.T) {
				h := newHandover(t, tc.change)
				tc.lose(h.leader.log)
				for i := range more {
					h.leader.put(producing(8, int32(i)))
				}
				h.copied()
				h.remembers()
			})
		}
	}
}

// A follower that crashes at any step while it copies the leader's snapshot and log still ends up with the
// leader's idempotency keys, producers and fence.
func TestTakingOverIsInterrupted(t *testing.T) {
	for kill := range 20 {
		for _, change := range []func(*Options){nil, compacted(10)} {
			t.Run(fmt.Sprintf("after %d, compacted %t", kill, change != nil), func(t *testing.T) {
				h := newHandover(t, change)
				if change == nil {
					_ = h.leader.log.Trim(t.Context(), 2)
				} else {
					h.leader.log.compact(func(int) int { return 1 })
					h.leader.log.compact(func(int) int { return 4 })
				}
				for i := range kill {
					exchange(t, h.leader.r, h.follower)
					if i%3 == 0 {
						h.follower.log.cycle()
					}
				}
				_ = h.follower.r.Close(canceled())
				h.start(h.follower.log.crash())
				h.copied()
				h.remembers()
			})
		}
	}
}

// The leader of a trimmed log has no snapshot, and can save none until the follower has joined the ISR.
func TestFollowerCopiesATrimmedLogWithoutASnapshot(t *testing.T) {
	before := lead(t, nil)
	for range 3 {
		before.put(rec("v"))
	}
	_ = before.log.Trim(t.Context(), 2)
	h := &handover{t: t, leader: openBench(t, before.log.crash(), nil)}
	h.leader.r.BecomeLeader(1, 1, []int32{1, 2}, []int32{1, 2})
	p := h.leader.begin(rec("waits for the follower"))
	h.leader.log.cycle()
	h.start(&fakeLog{})
	h.copied()
	h.leader.wait(p)
}

// An empty follower of an entirely trimmed log has all records, but must not be elected without the snapshot.
func TestFollowerJoinsTheISRAfterItHasTheState(t *testing.T) {
	h := newHandover(t, nil)
	_ = h.leader.log.Trim(t.Context(), 12)
	for i := 0; h.leader.r.PendingISR() == nil; i++ {
		if i == 10 {
			t.Fatal("the follower does not join the ISR")
		}
		if h.follower.stated > 0 {
			exchange(t, h.leader.r, h.follower)
		} else if exchange(t, h.leader.r, h.follower); h.leader.r.PendingISR() != nil {
			t.Fatal("the follower is proposed before it has installed the snapshot")
		}
	}
	h.remembers()
}

// If the leader's log start offset is inside a batch, a follower copies from that batch's base offset,
// because it can append only whole batches.
func TestTrimmedIntoABatch(t *testing.T) {
	l := lead(t, nil)
	l.r.BecomeLeader(2, 2, []int32{1, 2}, []int32{1})
	for range 3 {
		p, err := l.r.BeginBatch(batch(t, 4, nil))
		if err != nil {
			t.Fatal(err)
		}
		l.log.cycle()
		l.wait(p)
	}
	_ = l.log.Trim(t.Context(), 6)
	for name, log := range map[string]*fakeLog{
		"empty":                         {},
		"emptied at the leader's start": {start: 6, end: 6, flushed: 6},
		"emptied at the batch":          {start: 4, end: 4, flushed: 4},
	} {
		t.Run(name, func(t *testing.T) {
			b := openBench(t, log, func(o *Options) { o.Node = 2 })
			b.r.BecomeFollower(2, 1)
			m := &member{id: 2, log: log, r: b.r, epoch: 1}
			for range 10 {
				exchange(t, l.r, m)
				log.cycle()
			}
			if log.start != 6 || log.end != 12 || len(log.batches) != 2 {
				t.Errorf("log [%d, %d) of %d batches", log.start, log.end, len(log.batches))
			}
		})
	}
}

// A follower has installed its leader's snapshot, but has not copied the log up to the snapshot's offset.
// If it wins an unclean election, it must discard the snapshot, which describes records that are now lost.
func TestUncleanElectionForgetsTheState(t *testing.T) {
	h := newHandover(t, nil)
	_ = h.leader.log.Trim(t.Context(), 2)
	for range 3 { // the follower resets its log, installs the snapshot, and copies the first batches
		exchange(t, h.leader.r, h.follower)
		h.follower.log.cycle()
	}
	if !h.follower.r.st.Ahead() {
		t.Fatal("the follower is not on its way")
	}
	h.follower.r.BecomeLeader(2, 2, []int32{1, 2}, []int32{2})
	b := &bench{tb: t, t: t, r: h.follower.r, log: h.follower.log}
	if p := b.put(keyed(9)); p.Duplicate {
		t.Errorf("a record that is not there is a duplicate: %+v", p)
	}

	// A follower that must truncate its log below the offset of an installed snapshot copies the whole log again.
	h = newHandover(t, nil)
	_ = h.leader.log.Trim(t.Context(), 2)
	for range 4 {
		exchange(t, h.leader.r, h.follower)
		h.follower.log.cycle()
	}
	cut := partition.EpochEnd{Epoch: 1, End: 3}
	if err := h.follower.r.Diverged(t.Context(), 1, cut); err != nil {
		t.Fatal(err)
	}
	if p, _ := h.follower.r.Position(); p.Offset != 0 || h.follower.r.st.Ahead() {
		t.Errorf("position %+v", p)
	}
}

// After an unclean election, the new leader must overwrite a saved snapshot that describes lost records. If that
// snapshot reached its followers or were loaded after a restart, the new records at those offsets would be ignored.
func TestUncleanElectionReplacesTheSavedState(t *testing.T) {
	h := newHandover(t, nil)
	_ = h.leader.log.Trim(t.Context(), 2)
	for range 3 { // the follower resets its log, installs the snapshot, and copies the first batches
		exchange(t, h.leader.r, h.follower)
		h.follower.log.cycle()
	}
	r := h.follower.r
	r.BecomeLeader(2, 2, []int32{1, 2}, []int32{2})
	r.wg.Wait() // wait for the background snapshot
	state, err := r.SavedState()
	if err != nil {
		t.Fatal(err)
	}
	if offset, err := r.stateOffset(state); err != nil || offset != h.follower.log.EndOffset() {
		t.Errorf("the saved state is of offset %d, the log ends at %d: %v", offset, h.follower.log.EndOffset(), err)
	}
}

// A follower has installed a snapshot beyond its log end, and another incomplete replica wins an unclean election.
// The follower has nothing to truncate, so it must discard the snapshot when it receives a batch of the new epoch.
func TestFollowerForgetsTheStateAfterAnUncleanElection(t *testing.T) {
	for epoch, forgets := range map[int32]bool{1: false, 2: true} {
		h := newHandover(t, nil)
		_ = h.leader.log.Trim(t.Context(), 2)
		for range 3 { // the follower resets its log, installs the snapshot, and copies the first batches
			exchange(t, h.leader.r, h.follower)
			h.follower.log.cycle()
		}
		r := h.follower.r
		r.BecomeFollower(2, 3)
		b := record.NewBuilder(record.CodecNone)
		b.Reset(h.follower.log.EndOffset(), epoch)
		b.Append(1, nil, []byte("v"), nil)
		err := r.Follow(t.Context(), 2, partition.FetchAnswer{}, b.Build(nil))
		r.mu.Lock()
		if err != nil || r.st.Ahead() == forgets {
			t.Errorf("after a batch of epoch %d, the state is ahead: %t, %v", epoch, r.st.Ahead(), err)
		}
		r.mu.Unlock()
	}
}

// A restart must replay the first records after an unclean election, even if no background snapshot has run.
// If the disk is full, the replica must still forget the lost records, and stay open.
func TestLostStateIsReplacedBeforeNewRecords(t *testing.T) {
	for _, tc := range []struct{ leads, diskFull bool }{{true, false}, {false, false}, {true, true}, {false, true}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			h := newHandover(t, nil)
			_ = h.leader.log.Trim(t.Context(), 2)
			for range 3 { // the follower resets its log, installs the snapshot, and copies the first batches
				exchange(t, h.leader.r, h.follower)
				h.follower.log.cycle()
			}
			b := openBench(t, h.follower.log.crash(), func(o *Options) { o.Node, o.Go = 2, t.Cleanup })
			b.r.BecomeFollower(1, 1)
			if tc.diskFull {
				b.log.saveErr = partition.ErrDiskFull
			}
			end := b.log.EndOffset()
			if tc.leads {
				b.r.BecomeLeader(2, 2, []int32{1, 2}, []int32{2})
				b.put(producing(8, 0))
			} else {
				b.r.BecomeFollower(2, 3)
				w := record.NewBuilder(record.CodecNone)
				w.Reset(end, 2)
				w.SetProducer(8, 0, 0)
				w.Append(1, nil, []byte("v"), nil)
				if err := b.r.Follow(t.Context(), 2, partition.FetchAnswer{HighWatermark: end + 1}, w.Build(nil)); err != nil {
					t.Fatal(err)
				}
				b.log.cycle()
			}
			if !tc.diskFull {
				b = openBench(t, b.log.crash(), func(o *Options) { o.Node = 2 })
			}
			b.r.BecomeLeader(3, 3, []int32{1, 2}, []int32{2})
			if p := b.put(producing(8, 0)); !p.Duplicate || p.Offset != end {
				t.Errorf("the retry of the record at %d: %+v", end, p)
			}
			if p := b.put(keyed(9)); p.Duplicate {
				t.Errorf("a lost record is a duplicate: %+v", p)
			}
		})
	}
}

// slowSave delays one SaveState, as the log does while it syncs another file.
type slowSave struct {
	*fakeLog
	armed   atomic.Bool
	proceed chan struct{}
}

func (l *slowSave) SaveState(offset int64, state []byte) error {
	if l.armed.Swap(false) {
		<-l.proceed
	}
	return l.fakeLog.SaveState(offset, state)
}

func TestOwnSnapshotDoesNotOverwriteTheLeaders(t *testing.T) {
	h := newHandover(t, compacted(10))
	log := &slowSave{fakeLog: &fakeLog{}, proceed: make(chan struct{})}
	r := openBench(t, log.fakeLog, func(o *Options) { o.Node, o.Config, o.Log = 2, h.leader.r.Config(), log }).r
	r.BecomeFollower(1, 1)
	h.follower = &member{id: 2, log: log.fakeLog, r: r, epoch: 1}
	if err := r.Follow(t.Context(), 1, partition.FetchAnswer{HighWatermark: 1}, h.leader.log.batches[0].bytes); err != nil {
		t.Fatal(err)
	}
	log.cycle()
	h.leader.log.batches = append(h.leader.log.batches[:2:2], h.leader.log.batches[9:]...)
	log.armed.Store(true)
	var wg sync.WaitGroup
	wg.Go(func() { _ = r.SaveSnapshot(t.Context()) })
	wait.Until(t, "the follower's own save", func() bool { return !log.armed.Load() })
	var taken atomic.Bool
	wg.Go(func() { exchange(t, h.leader.r, h.follower); taken.Store(true) })
	wait.Until(t, "the leader's snapshot", func() bool { _, ok := r.Position(); return !ok || taken.Load() })
	close(log.proceed)
	wg.Wait()
	h.copied()
	h.start(log.crash())
	h.copied()
	h.remembers()
}

func TestFollowerOfAFormerlyCompactedTopicGetsTheState(t *testing.T) {
	a, b := openCompacted(t, 1), openCompacted(t, 2)
	a.lead(1, b)
	a.keyedAt(0)
	a.put("\x00", []byte("newer"))
	a.fill("x")
	a.compact(3)
	cfg := a.r.Config()
	cfg.Compact, cfg.WasCompacted = false, true
	a.r.SetConfig(cfg)
	b.r.SetConfig(cfg)
	b.copyUpTo(a, a.log.EndOffset())
	b.lead(2)
	if p := b.keyedAt(0); !p.Duplicate {
		t.Errorf("a retry was stored again at %d", p.Offset)
	}
}

func TestFollowerThatTruncatesItsOnlySnapshotGetsTheLeaders(t *testing.T) {
	a, b := openCompacted(t, 1), openCompacted(t, 2)
	cfg := a.r.Config()
	cfg.Compact = false
	a.r.SetConfig(cfg)
	b.r.SetConfig(cfg)
	a.lead(1, b)
	for i := range 4 {
		a.keyedAt(i)
	}
	b.copyUpTo(a, 4)
	a.lead(2)
	a.keyedAt(4)
	a.must(a.r.trim(t.Context(), 2)) // saves a snapshot at 5
	b.lead(3, a)                     // an unclean election
	b.keyedAt(5)
	a.fetchFrom(b, 6)
	a.lead(4)
	if p := a.keyedAt(0); !p.Duplicate {
		t.Errorf("a retry was stored again at %d", p.Offset)
	}
}

func TestFillHoles(t *testing.T) {
	one := func(base int64, n int) []byte {
		b := record.NewBuilder(record.CodecNone)
		b.Reset(base, 3)
		for range n {
			b.Append(1, []byte("k"), nil, nil)
		}
		return b.Build(nil)
	}
	for _, tc := range []struct {
		name    string
		batches []byte
		from    int64
		want    string
	}{
		{"none", one(5, 2), 5, "[5 6]x2"},
		{"before", one(5, 2), 2, "[2 4]x0 [5 6]x2"},
		{"from within a batch", one(5, 2), 6, "[5 6]x2"},
		{"between", append(one(5, 2), one(9, 1)...), 5, "[5 6]x2 [7 8]x0 [9 9]x1"},
		{"from within a hole", append(record.AppendLost(nil, 2, 5, 3), one(5, 2)...), 4, "[4 4]x0 [5 6]x2"},
		{"up to the end", nil, 4, "[4 19]x0"},
		{"nothing to fill", nil, 20, ""},
	} {
		got, next, err := fillHoles(tc.batches, tc.from, 20, 2)
		if err != nil {
			t.Fatal(err)
		}
		text, end := "", tc.from
		for len(got) > 0 {
			batch, rest, err := record.Split(got)
			if err == nil {
				err = record.CheckCRC(batch)
			}
			if err != nil {
				t.Fatalf("%s: %v", tc.name, err)
			}
			h, _ := record.ParseHeader(batch)
			if text != "" {
				text += " "
			}
			text += fmt.Sprintf("[%d %d]x%d", h.BaseOffset, h.LastOffset(), h.Count)
			got, end = rest, h.NextOffset()
		}
		if text != tc.want || next != end {
			t.Errorf("%s: %s up to %d, want %s", tc.name, text, next, tc.want)
		}
	}
}
