package replication

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/peer/peertest"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/test/wait"
)

// pair is a leader node, a follower node and their connection.
type pair struct {
	t       *testing.T
	leader  tapes
	fetcher *Fetcher
	mu      sync.Mutex
	conn    *peertest.End
	down    bool
	dials   int
}

func newPair(t *testing.T) *pair {
	p := &pair{t: t, leader: tapes{}}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	dial := func(context.Context, int32) (peer.Conn, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.dials++
		if p.down {
			return nil, errRefused
		}
		mine, theirs := peertest.Pipe()
		p.conn = mine
		wg.Go(func() { _ = Serve(ctx, theirs, 2, p.leader) })
		return mine, nil
	}
	p.fetcher = NewFetcher(1, dial, func() uint64 { return 5 }, slog.New(slog.DiscardHandler))
	wg.Go(func() { p.fetcher.Run(ctx) })
	t.Cleanup(func() { cancel(); wg.Wait() })
	return p
}

func (p *pair) cut(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
	if p.conn != nil {
		_ = p.conn.Close()
	}
}

func partitionID(n int) plog.ID { return plog.ID{Topic: [16]byte{7}, Partition: int32(n)} }

// leads adds partition n to the leader node. It returns the leader's fake log and an empty one for the follower.
func (p *pair) leads(n int) (leader, follower *tape) {
	leader, follower = newTape(1), newTape(2)
	leader.leads, leader.streams = true, n%2 == 0
	p.leader[partitionID(n)] = leader
	return leader, follower
}

// A record reaches the follower before either node has synced it, and is committed only when both have synced it.
func TestStagedRecordsTravelAndFlushCommits(t *testing.T) {
	p := newPair(t)
	leader, follower := p.leads(0)
	p.fetcher.Add(partitionID(0), follower)
	leader.append(0, "abc")
	wait.Until(t, "copied", func() bool { r, _ := follower.snapshot(); return r == "abc" })
	leader.sync()
	if _, hw := leader.snapshot(); hw != 0 {
		t.Fatalf("committed %d before the follower synced", hw)
	}
	follower.sync()
	wait.Until(t, "committed", func() bool { _, hw := leader.snapshot(); return hw == 3 })
	wait.Until(t, "the follower knows", func() bool { _, hw := follower.snapshot(); return hw == 3 })
}

func TestManyPartitionsAndReconnects(t *testing.T) {
	p := newPair(t)
	const n = 200
	var leaders, followers []*tape
	for i := range n {
		l, f := p.leads(i)
		leaders, followers = append(leaders, l), append(followers, f)
	}
	for i := range n {
		p.fetcher.Add(partitionID(i), followers[i])
	}
	var want string
	for round := range 5 {
		s := fmt.Sprintf("round %d ", round)
		want += s
		for _, l := range leaders {
			l.append(0, s)
		}
		p.cut(round == 2)
		for _, l := range leaders {
			l.sync()
		}
		p.cut(false)
	}
	for i, f := range followers {
		wait.Until(t, fmt.Sprint("copied ", i), func() bool { return f.synced() == want })
	}
}

func TestFollowerTruncatesByEpoch(t *testing.T) {
	p := newPair(t)
	leader, follower := p.leads(0)
	leader.append(0, "ab")
	leader.append(2, "XY")
	leader.epoch, follower.epoch = 2, 2
	follower.append(0, "ab")
	follower.append(1, "lost")
	p.fetcher.Add(partitionID(0), follower)
	wait.Until(t, "repaired", func() bool { r, _ := follower.snapshot(); return r == "abXY" })
}

func TestFollowerBelowTheStartResets(t *testing.T) {
	p := newPair(t)
	leader, follower := p.leads(0)
	leader.start = 10
	leader.append(0, "k")
	p.fetcher.Add(partitionID(0), follower)
	wait.Until(t, "reset", func() bool {
		follower.mu.Lock()
		defer follower.mu.Unlock()
		return follower.start == 10 && string(follower.records) == "k"
	})
}

// A new leader epoch reaches the leader and the follower at different times. The follower must resend its
// rejected position until both have the same epoch.
func TestEpochsThatDisagreeForAWhile(t *testing.T) {
	p := newPair(t)
	leader, follower := p.leads(0)
	follower.epoch = 3
	leader.append(0, "a")
	p.fetcher.Add(partitionID(0), follower)
	time.Sleep(3 * refusedRetry / 2) // let the position be rejected at least once
	if r, _ := follower.snapshot(); r != "" {
		t.Fatalf("took %q of another epoch", r)
	}
	leader.change(func() { leader.epoch = 3 })
	wait.Until(t, "copied", func() bool { r, _ := follower.snapshot(); return r == "a" })
}

func TestNoPositionFollowsARemoval(t *testing.T) {
	_, follower := newPair(t).leads(0)
	f := NewFetcher(1, nil, func() uint64 { return 1 }, nil)
	f.Add(partitionID(0), follower)
	f.Remove(partitionID(0))
	if sent := f.positions(nil); len(sent) != 1 || !sent[0].Gone {
		t.Errorf("sent %+v", sent)
	}
}

func TestRemovedPartitionIsNotCopied(t *testing.T) {
	p := newPair(t)
	leader, follower := p.leads(0)
	other, copied := p.leads(1)
	p.fetcher.Add(partitionID(0), follower)
	p.fetcher.Add(partitionID(1), copied)
	leader.append(0, "a")
	wait.Until(t, "copied", func() bool { r, _ := follower.snapshot(); return r == "a" })
	p.fetcher.Remove(partitionID(0))
	wait.Until(t, "the leader forgets", func() bool {
		leader.mu.Lock()
		defer leader.mu.Unlock()
		return len(leader.watchers) == 0
	})
	leader.append(0, "b")
	other.append(0, "c")
	wait.Until(t, "the other goes on", func() bool { return copied.synced() == "c" })
	if r, _ := follower.snapshot(); r != "a" {
		t.Fatalf("copied %q", r)
	}
	if n := p.fetcher.Len(); n != 1 {
		t.Fatalf("%d partitions", n)
	}
}

// A diverged follower gets no batches until it has reported its position after truncating. Batches
// appended after the divergence would hide it permanently.
func TestNothingIsSentPastADivergence(t *testing.T) {
	leader, other := newTape(1), newTape(1)
	leader.leads, other.leads, leader.epoch = true, true, 6
	leader.append(5, "a")
	mine, theirs := peertest.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = Serve(ctx, theirs, 2, tapes{partitionID(0): leader, partitionID(1): other}) })
	defer wg.Wait()
	defer cancel()
	ask := func(p ...Position) {
		if err := mine.Send(AppendFetch(nil, &Fetch{BrokerEpoch: 1, Positions: p})); err != nil {
			t.Fatal(err)
		}
	}
	var got []Data
	receive := func(until func(*Data) bool) {
		t.Helper()
		for {
			msg, err := mine.Receive()
			if err != nil {
				t.Fatal(err)
			}
			for len(msg) > 0 {
				var d Data
				if msg, err = DecodeData(msg, &d); err != nil {
					t.Fatal(err)
				}
				got = append(got, d)
			}
			if until(&got[len(got)-1]) {
				return
			}
		}
	}
	// The follower has "ab" from epoch 5, but the leader has only "a" from that epoch, so the logs diverge at offset 1.
	ask(Position{ID: partitionID(0), LeaderEpoch: 6, Offset: 2, Flushed: 2, LastEpoch: 5, Wants: true})
	receive(func(d *Data) bool { return d.Code == CodeDiverging })
	leader.append(6, "XY")
	leader.sync()
	other.append(0, "z")
	ask(Position{ID: partitionID(1), LastEpoch: -1, Wants: true})
	receive(func(d *Data) bool { return d.ID == partitionID(1) })
	for _, d := range got {
		if d.ID == partitionID(0) && d.Code == CodeOK {
			t.Fatalf("sent %q at watermark %d to a log that diverges", d.Batches, d.HighWatermark)
		}
	}
	ask(Position{ID: partitionID(0), LeaderEpoch: 6, Offset: 1, Flushed: 1, LastEpoch: 5, Wants: true})
	receive(func(d *Data) bool { return d.ID == partitionID(0) && string(d.Batches) == "XY" })
}

// A follower requests batches once and then waits. Here the leader queues a rejection, but accepts a newer
// position before sending it. The leader must still serve the request, or both sides would wait forever.
func TestWishOutlivesRefusal(t *testing.T) {
	leader := newTape(1)
	leader.leads, leader.epoch = true, 9
	leader.append(9, "a")
	s := newSession(nil, 2, tapes{partitionID(0): leader})
	defer s.close()
	for _, p := range []Position{
		{ID: partitionID(0), LeaderEpoch: 7, LastEpoch: -1, Wants: true}, // rejected, but the rejection is not sent yet
		{ID: partitionID(0), LeaderEpoch: 9, LastEpoch: -1},              // the follower has learned of epoch 9
	} {
		if err := s.handlePosition(1, &p); err != nil {
			t.Fatal(err)
		}
	}
	msg, _ := s.appendResponse(nil, s.parts[partitionID(0)], maxPartitionBytes, false)
	var d Data
	if _, err := DecodeData(msg, &d); err != nil || d.Code != CodeOK || string(d.Batches) != "a" {
		t.Fatalf("answered %+v, %v", d, err)
	}
}

// A follower that needs the leader's state snapshot gets no batches before it has installed that snapshot.
// The leader sends the snapshot once, and again only after a failure.
func TestStateComesBeforeBatches(t *testing.T) {
	for _, tc := range []struct {
		name     string
		saved    string // the leader's snapshot; "" makes the first read of it fail
		owed     int64  // -1 makes the follower's first attempt to install the snapshot fail
		repaired string
	}{
		{"at once", "now", 0, "[state now at 0]"},
		{"the leader can't read it at first", "", 0, "[state later at 0]"},
		{"the follower can't save it at first", "now", -1, "[state now at 0 state now at 0]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := newPair(t)
			leader, follower := p.leads(0)
			leader.owed, leader.saved, follower.owed = 3, tc.saved, tc.owed
			leader.append(0, "abcd")
			p.fetcher.Add(partitionID(0), follower)
			wait.Until(t, "copied", func() bool { r, _ := follower.snapshot(); return r == "abcd" })
			leader.append(0, "e")
			wait.Until(t, "copied", func() bool { return follower.synced() == "abcde" })
			follower.mu.Lock()
			defer follower.mu.Unlock()
			if got := fmt.Sprint(follower.repaired); got != tc.repaired {
				t.Errorf("%s, want %s", got, tc.repaired)
			}
		})
	}
}

// Only a request for batches that follows the snapshot shows that the follower has installed it.
func TestStateIsConfirmedByTheNextRequest(t *testing.T) {
	leader := newTape(1)
	leader.leads, leader.owed = true, 3
	s := newSession(&sink{}, 2, tapes{partitionID(0): leader})
	defer s.close()
	for _, step := range []struct {
		name               string
		epoch              int32
		wants, unconfirmed bool
	}{
		{"the first request, for which the snapshot is unreadable", 0, true, true},
		{"its retry", 0, true, true},
		{"a report while the follower installs the snapshot", 0, false, true},
		{"the next request", 0, true, false},
		{"a later report", 0, false, false},
		{"a request in a new epoch", 1, true, true},
	} {
		leader.epoch = step.epoch
		err := s.handlePosition(1, &Position{ID: partitionID(0), LeaderEpoch: step.epoch, LastEpoch: -1, Wants: step.wants})
		if err == nil {
			s.appendResponse(nil, s.parts[partitionID(0)], maxPartitionBytes, false)
		}
		if err != nil || leader.stateUnconfirmed != step.unconfirmed {
			t.Fatalf("%s: the state is unconfirmed: %t, %v", step.name, leader.stateUnconfirmed, err)
		}
	}
}

// A follower that empties its log loses the snapshot, also if the trim comes after its request was accepted.
func TestStateIsSentAgainAfterATrimOvertakesARequest(t *testing.T) {
	leader := newTape(1)
	leader.leads, leader.owed, leader.saved = true, 3, "state"
	leader.append(0, "abcd")
	s := newSession(&sink{}, 2, tapes{partitionID(0): leader})
	defer s.close()
	for i, step := range []struct {
		offset, trim int64
		want         Code
	}{{0, 0, CodeState}, {0, 2, CodeBelowStart}, {2, 0, CodeState}, {2, 0, CodeOK}} {
		if err := s.handlePosition(1, &Position{ID: partitionID(0), Offset: step.offset, LastEpoch: -1, Wants: true}); err != nil {
			t.Fatal(err)
		}
		leader.start, leader.records, leader.epochs = leader.start+step.trim, leader.records[step.trim:], leader.epochs[step.trim:]
		msg, _ := s.appendResponse(nil, s.parts[partitionID(0)], maxPartitionBytes, true)
		var d Data
		if _, err := DecodeData(msg, &d); err != nil || d.Code != step.want {
			t.Fatalf("response %d has the code %v, want %v: %v", i, d.Code, step.want, err)
		}
	}
}

// The leader takes the next request as proof that the snapshot is installed, so a follower that lacks it must send none.
func TestFollowerWithoutTheStateSendsNoRequest(t *testing.T) {
	for _, dropped := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		follower := newTape(2)
		follower.owed = -1
		var log strings.Builder
		f := NewFetcher(1, nil, func() uint64 { return 5 }, slog.New(slog.NewTextHandler(&log, nil)))
		f.disconnect = cancel
		if f.Add(partitionID(0), follower); !dropped {
			f.Next()
		}
		state := AppendData(nil, &Data{ID: partitionID(0), Code: CodeState, Batches: []byte("state")})
		if err := f.handleMessage(ctx, state, Repairs(func(fn func()) { fn() })); err != nil && !dropped {
			t.Fatal(err)
		}
		if ctx.Err() == nil || !dropped && !strings.Contains(log.String(), errDisk.Error()) {
			t.Errorf("dropped %t: the connection ended with %v, and the log has %q", dropped, ctx.Err(), &log)
		}
		cancel()
		var conn sink
		if _ = f.send(ctx, &conn); len(conn.sent) > 0 {
			t.Errorf("dropped %t: the follower sent a request", dropped)
		}
	}
}

// Leader and follower send a message only for requested batches, a changed follower position, or a new
// high watermark that was not already sent with batches.
func TestMessagesAreFew(t *testing.T) {
	leader, follower := newTape(1), newTape(2)
	leader.leads = true
	feeder := NewFeeder(2, tapes{partitionID(0): leader})
	defer feeder.Close()
	f := NewFetcher(1, nil, func() uint64 { return 5 }, slog.New(slog.DiscardHandler))
	f.Begin()
	f.Add(partitionID(0), follower)
	defer f.Remove(partitionID(0))
	up := func(want int) {
		t.Helper()
		list := f.Next()
		for _, msg := range list {
			if err := feeder.Take(msg); err != nil {
				t.Fatal(err)
			}
		}
		if len(list) != want {
			t.Fatalf("%d messages up, want %d", len(list), want)
		}
	}
	down := func(list [][]byte, want int) {
		t.Helper()
		for _, msg := range list {
			if err := f.Take(t.Context(), msg, func(fn func()) { fn() }); err != nil {
				t.Fatal(err)
			}
		}
		if len(list) != want {
			t.Fatalf("%d messages down, want %d", len(list), want)
		}
	}
	ready := func() (sent [][]byte) {
		for len(feeder.s.ready) > 0 {
			feeder.out.sent = nil
			feeder.buf, feeder.list, _ = feeder.s.sendReady(feeder.buf, feeder.list)
			sent = append(sent, feeder.out.sent...)
		}
		return sent
	}
	up(1)
	down(feeder.Next(), 1) // the first high watermark is sent even if it is 0
	leader.append(0, "a")
	leader.sync()
	down(ready(), 1)
	up(1) // the follower reports the new batch and requests the next
	follower.sync()
	up(1)
	follower.change(func() {})
	up(0)
	if down(ready(), 0); leader.hw != 1 || follower.hw != 0 {
		t.Fatalf("watermark %d, known as %d", leader.hw, follower.hw)
	}
	down(feeder.Next(), 1)
	if up(0); follower.hw != 1 {
		t.Fatal("a watermark without batches is not told")
	}
}

// straggling is a follower's connection whose last message is delayed until the connection closes or the
// test releases it.
type straggling struct {
	first, last []byte
	late, ended chan struct{}
	once        sync.Once
}

func (c *straggling) Send([]byte) error { return nil }

func (c *straggling) Close() error {
	c.once.Do(func() { close(c.ended) })
	return nil
}

func (c *straggling) Receive() (msg []byte, err error) {
	if msg, c.first = c.first, nil; msg != nil {
		return msg, nil
	}
	select {
	case <-c.late:
	case <-c.ended:
	}
	if msg, c.last = c.last, nil; msg != nil {
		return msg, nil
	}
	return nil, io.EOF
}

// After a follower has reported its position on a new connection, a late message on the old one is
// ignored.
func TestOldConnectionTakesNoProgressBack(t *testing.T) {
	leader := newTape(1)
	leader.leads = true
	leader.append(0, "abc")
	leader.sync()
	told := func(flushed int64) []byte {
		return AppendFetch(nil, &Fetch{BrokerEpoch: 5, Positions: []Position{
			{ID: partitionID(0), Offset: 3, Flushed: flushed},
		}})
	}
	counts := func() int64 { leader.mu.Lock(); defer leader.mu.Unlock(); return leader.follower }
	var sessions Sessions
	ctx, cancel := context.WithCancel(t.Context())
	var all, old sync.WaitGroup
	defer all.Wait()
	defer cancel()
	before := &straggling{first: told(1), last: told(2), late: make(chan struct{}), ended: make(chan struct{})}
	old.Go(func() { _ = sessions.Serve(ctx, before, 2, tapes{partitionID(0): leader}) })
	wait.Until(t, "the old connection is served", func() bool { return counts() == 1 })
	mine, theirs := peertest.Pipe()
	all.Go(func() { _ = sessions.Serve(ctx, theirs, 2, tapes{partitionID(0): leader}) })
	if err := mine.Send(told(3)); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the new one is", func() bool { return counts() == 3 })
	close(before.late)
	old.Wait()
	if n := counts(); n != 3 {
		t.Fatalf("the follower counts with %d, and has 3", n)
	}
}

// A Fetcher without partitions does not dial its leader, which may have left the cluster.
func TestNothingToCopyDialsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		f := NewFetcher(1, func(context.Context, int32) (peer.Conn, error) {
			dials.Add(1)
			return nil, errRefused
		}, func() uint64 { return 5 }, slog.New(slog.DiscardHandler))
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		wg.Go(func() { f.Run(ctx) })
		during := func(what string, some bool) {
			t.Helper()
			time.Sleep(2 * lastRedial) // let a dial in progress finish
			before := dials.Load()
			time.Sleep(time.Minute)
			if n := dials.Load() - before; (n > 0) != some {
				t.Errorf("%s: dialled %d times in a minute", what, n)
			}
		}
		during("no partition", false)
		f.Add(partitionID(0), newTape(2))
		during("one partition", true)
		f.Remove(partitionID(0))
		during("none any more", false)
	})
}

func TestIdleLeaderSendsANewLogStart(t *testing.T) {
	leader := newTape(1)
	leader.leads = true
	leader.append(0, "abc")
	f := NewFeeder(2, tapes{partitionID(0): leader})
	defer f.Close()
	request := Fetch{Positions: []Position{{ID: partitionID(0), Offset: 3, Flushed: 3, Wants: true}}}
	if err := f.Take(AppendFetch(nil, &request)); err != nil {
		t.Fatal(err)
	}
	f.Next()
	leader.change(func() { leader.start, leader.records, leader.epochs = 2, leader.records[2:], leader.epochs[2:] })
	var d Data
	if _, err := DecodeData(slices.Concat(f.Next()...), &d); err != nil || d.Code != CodeOK || d.LogStart != 2 {
		t.Fatalf("the response after a trim is %+v: %v", d, err)
	}
	leader.change(func() {})
	if again := f.Next(); len(again) > 0 {
		t.Errorf("the log start was sent again: %v", again)
	}
}

// synced syncs the log, as a store would, and returns its records.
func (l *tape) synced() string {
	l.sync()
	records, _ := l.snapshot()
	return records
}

// The next request waits for the follower's sync only after a small message with uncommitted batches.
func TestRequestTravelsWithTheSync(t *testing.T) {
	for name, tc := range map[string]struct {
		bytes     int
		committed int64
		early     bool
	}{
		"small":       {bytes: 100},
		"bulk":        {bytes: bulkBytes, early: true},
		"catching up": {bytes: 100, committed: 500, early: true},
	} {
		t.Run(name, func(t *testing.T) {
			follower := newTape(2)
			f := NewFetcher(1, nil, func() uint64 { return 1 }, nil)
			f.Add(partitionID(0), follower)
			first := f.positions(nil)
			d := Data{ID: partitionID(0), LeaderEpoch: first[0].LeaderEpoch, HighWatermark: tc.committed, Batches: make([]byte, tc.bytes)}
			if err := f.handleMessage(t.Context(), AppendData(nil, &d), nil); err != nil {
				t.Fatal(err)
			}
			if sent := f.positions(nil); (len(sent) == 1 && sent[0].Wants) != tc.early {
				t.Errorf("before the sync: sent %+v", sent)
			}
			follower.sync()
			if sent := f.positions(nil); len(sent) != 1 || sent[0].Wants == tc.early || sent[0].Flushed != int64(tc.bytes) {
				t.Errorf("after the sync: sent %+v", sent)
			}
		})
	}
}
