package write

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// randomPartition is a partition as a forwarding (front) node sees it. Its leader changes, the
// front node learns of that before or after the new leader does, and responses arrive late.
// Events are drawn from rng, during and between calls.
type randomPartition struct {
	Broker
	mu        sync.Mutex
	rng       *rand.Rand
	front     server.NodeID
	led, seen server.Leader // the truth, and what the front node knows
	accepts   bool          // the true leader knows that it leads, and does not yield
	yielding  bool
	reported  server.Leader // with Resumed as the front node last saw it
	proven    int32         // the last epoch whose leader has responded to the front node
	log       []string
	committed int
	inFlight  []*pendingResponse
	waitsLeft int            // AwaitLeader calls until it gives up
	stability int            // the higher, the fewer elections
	links     map[int64]bool // that were accepted; nil if the leaders run an earlier release
	faults    []error        // with which a leader sometimes rejects an append, or the network loses it
}

type pendingResponse struct {
	resolve func(partition.Appended, error)
	offset  int // of what was accepted, and waits for its commit
	epoch   int32
	resumed int32
	err     error
	decided bool
}

func (r *randomPartition) steps() {
	for range r.rng.IntN(4) {
		r.step()
	}
}

func (r *randomPartition) step() {
	switch n := r.rng.IntN(13); {
	case n < 5 && len(r.inFlight) > 0: // a response arrives
		i := r.rng.IntN(len(r.inFlight))
		if f := r.inFlight[i]; f.decided {
			r.inFlight = slices.Delete(r.inFlight, i, i+1)
			if f.err == nil {
				r.proven = max(r.proven, f.epoch)
			} else {
				r.learn(f)
			}
			f.resolve(partition.Appended{Offset: int64(f.offset), LeaderEpoch: f.epoch}, f.err)
		}
	case n < 8 && r.committed < len(r.log):
		r.commit(r.committed + 1 + r.rng.IntN(len(r.log)-r.committed))
	case n == 8:
		r.accepts = true
		if r.yielding {
			r.yielding = false
			r.led.Resumed++
		}
	case n < 11:
		r.seen = r.led
	case n == 11 && r.rng.IntN(r.stability) == 0:
		r.elect()
	case n == 12 && r.rng.IntN(r.stability) == 0: // it yields, and may not be replaced
		r.yielding = r.yielding || r.accepts
		r.accepts = false
	}
}

// learn takes from a rejection how often the leader has resumed.
func (r *randomPartition) learn(f *pendingResponse) {
	if f.epoch > r.reported.Epoch || f.epoch == r.reported.Epoch && f.resumed > r.reported.Resumed {
		r.reported = server.Leader{Epoch: f.epoch, Resumed: f.resumed}
	}
}

func (r *randomPartition) commit(to int) {
	r.committed = to
	for _, f := range r.inFlight {
		if !f.decided && f.offset < to {
			f.decided = true
		}
	}
}

// elect installs a new leader, whose log is a prefix of the old one that includes all
// committed records. Uncommitted appends get an unknown outcome.
func (r *randomPartition) elect() {
	r.log = r.log[:r.committed+r.rng.IntN(len(r.log)-r.committed+1)]
	r.led = server.Leader{Node: 1 + r.rng.Int32N(3), Epoch: r.led.Epoch + 1}
	r.led.Here = r.led.Node == r.front
	r.accepts, r.yielding = false, false
	for _, f := range r.inFlight {
		if !f.decided {
			f.decided, f.err = true, partition.ErrOutcomeUnknown
		}
	}
	if r.led.Here { // the front node itself knows when it leads
		r.seen = r.led
	}
}

func (r *randomPartition) Leader(string, int32) (server.Leader, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steps()
	l := r.seen
	l.Resumed = 0
	if r.reported.Epoch == l.Epoch {
		l.Resumed = r.reported.Resumed
	}
	l.Proven = l.Here || r.proven == l.Epoch
	l.ChecksLinks = !l.Here && r.links != nil
	return l, nil
}

func (r *randomPartition) AwaitLeader(ctx context.Context) bool {
	runtime.Gosched()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steps()
	r.waitsLeft--
	return ctx.Err() == nil && r.waitsLeft > 0
}

// send handles an append as the node does that the front node takes for the leader. It
// deduplicates idempotent ones, and checks expect unless it is negative.
func (r *randomPartition) send(value string, expect int, idempotent bool, pin partition.Pin, link partition.Link) (*replica.Pending, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steps()
	f := &pendingResponse{decided: true, err: server.ErrNotLeader, epoch: r.led.Epoch, resumed: r.led.Resumed}
	allowed := pin == 0 || pin == partition.PinTo(r.led.Epoch) || pin == r.led.Pin()
	switch {
	case !r.seen.Here && link.After != 0 && !r.links[link.After]: // only a forwarded append is checked
		f.err = &partition.ThrottledError{}
	case len(r.faults) > 0 && r.rng.IntN(8) == 0:
		f.err = r.faults[r.rng.IntN(len(r.faults))]
	case r.accepts && r.seen.Node == r.led.Node && allowed:
		f.err = nil
		f.offset = len(r.log)
		if at := slices.Index(r.log, value); idempotent && at >= 0 {
			f.offset = at
		} else if expect >= 0 && expect != len(r.log) {
			f.err = partition.ErrOffsetConflict
		} else {
			r.log = append(r.log, value)
		}
		f.decided = f.err != nil || f.offset < r.committed
	}
	if f.err == nil && link.ID != 0 {
		r.links[link.ID] = true
	}
	if r.seen.Here && f.err != nil {
		r.learn(f)
		return nil, f.err
	}
	var p *replica.Pending
	p, f.resolve = replica.NewRelayed()
	r.inFlight = append(r.inFlight, f)
	return p, nil
}

// run generates events until stop is called.
func (r *randomPartition) run() (stop func()) {
	done, gone := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(gone)
		for {
			select {
			case <-done:
				return
			default:
				r.mu.Lock()
				r.step()
				r.mu.Unlock()
				runtime.Gosched()
			}
		}
	}()
	return func() { close(done); <-gone }
}

// Whatever the leaders do, appends are stored in order and once, or not at all if they failed.
// The log is a prefix of them, so the client can retry the others.
func TestQueueOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		r := &randomPartition{
			rng: rand.New(rand.NewPCG(seed, 1)), front: rapid.Int32Range(1, 4).Draw(t, "front"),
			waitsLeft: rapid.SampledFrom([]int{5, 1_000_000}).Draw(t, "waitsLeft"), accepts: true,
			stability: rapid.SampledFrom([]int{1, 4, 40}).Draw(t, "stability"),
		}
		r.led = server.Leader{Node: 2, Epoch: 1, Here: r.front == 2}
		r.seen = r.led
		if rapid.Bool().Draw(t, "links") {
			r.links = map[int64]bool{}
		}
		r.faults = rapid.SliceOfN(rapid.SampledFrom([]error{
			&partition.ThrottledError{RetryAfter: 1}, partition.ErrNotEnoughReplicas, partition.ErrDiskFull, partition.ErrOutcomeUnknown, server.ErrNoLeader,
		}), 0, 2).Draw(t, "faults")
		stop := r.run()
		q := newTestQueue(r)
		q.streaming = rapid.Bool().Draw(t, "waitsForRoom")
		idempotent, chained := rapid.Bool().Draw(t, "idempotent"), rapid.Bool().Draw(t, "chained")
		ops := make([]*appendOp, rapid.IntRange(1, 30).Draw(t, "n"))
		begun := make(chan *appendOp, len(ops))
		begin := func() {
			defer close(begun)
			for i := range ops {
				value, expect := fmt.Sprint(i), -1
				if chained {
					expect = i
				}
				op := &appendOp{idempotent: idempotent, send: func(pin partition.Pin, link partition.Link) (*replica.Pending, error) {
					return r.send(value, expect, idempotent, pin, link)
				}}
				ops[i] = op
				q.add(op)
				begun <- op
			}
		}
		if rapid.IntRange(0, 3).Draw(t, "stream") > 0 { // one goroutine begins, the other waits
			go begin()
		} else {
			begin()
		}
		for op := range begun {
			op.wait(t.Context())
		}
		stop()
		if len(q.open) > 0 {
			t.Fatalf("%d are open still", len(q.open))
		}
		r.check(t, ops)
	})
}

// check compares the log with the results.
func (r *randomPartition) check(t *rapid.T, ops []*appendOp) {
	lost := false
	for i, op := range ops {
		value := fmt.Sprint(i)
		at := slices.Index(r.log, value)
		switch {
		case at >= 0 && slices.Contains(r.log[at+1:], value):
			t.Fatalf("%s is there twice: %v", value, r.log)
		case op.err == nil && (at < 0 || at >= r.committed || int(op.appended.Offset) != at):
			t.Fatalf("%s was acknowledged at %d, it lies at %d of %v", value, op.appended.Offset, at, r.log)
		case op.err != nil && !errors.Is(op.err, partition.ErrOutcomeUnknown) && at >= 0:
			t.Fatalf("%s was refused (%v), it lies at %d", value, op.err, at)
		case at >= 0 && at != i:
			t.Fatalf("the order is lost at %s: %v", value, r.log)
		case len(r.faults) > 0:
			continue
		}
		lost = lost || outcomeUnknown(op.err) // then what must follow it may fail
		if r.waitsLeft > 0 && op.err != nil && !lost {
			t.Fatalf("%s ended with %v", value, op.err)
		}
		if op.idempotent && r.waitsLeft > 0 && op.err != nil {
			t.Fatalf("%s, which may be repeated, ended with %v", value, op.err)
		}
	}
}

// scripted is a partition whose responses the test prescribes. It runs on the test's goroutine.
type scripted struct {
	Broker
	led       server.Leader
	responses map[string][]error // for each attempt; errLater: through later; none: accepted
	sent      []string
	later     map[string]func(error)
	waits     []time.Time     // when AwaitLeader would have given up
	moves     []server.Leader // each AwaitLeader sees the next; then there is no leader

	onSend func(value string) // is called when something is sent
}

var errLater = errors.New("later")

func (b *scripted) Leader(string, int32) (server.Leader, error) { return b.led, nil }

func (b *scripted) AwaitLeader(ctx context.Context) bool {
	until, _ := ctx.Deadline()
	b.waits = append(b.waits, until)
	if ctx.Err() != nil || len(b.moves) == 0 {
		return false
	}
	b.led, b.moves = b.moves[0], b.moves[1:]
	return true
}

func (b *scripted) send(value string) (*replica.Pending, error) {
	b.sent = append(b.sent, value)
	if b.onSend != nil {
		b.onSend(value)
	}
	p, resolve := replica.NewRelayed()
	var err error
	if list := b.responses[value]; len(list) > 0 {
		err, b.responses[value] = list[0], list[1:]
	}
	if errors.Is(err, errLater) {
		b.later[value] = func(err error) { resolve(partition.Appended{}, err) }
	} else {
		resolve(partition.Appended{}, err)
	}
	return p, nil
}

func (b *scripted) append(q *sendQueue, idempotent bool, values ...string) (list []*appendOp) {
	for _, value := range values {
		op := &appendOp{idempotent: idempotent, send: func(partition.Pin, partition.Link) (*replica.Pending, error) { return b.send(value) }}
		q.add(op)
		list = append(list, op)
	}
	return list
}

func (b *scripted) expect(t *testing.T, what string, sent ...string) {
	t.Helper()
	if !slices.Equal(b.sent, sent) {
		t.Errorf("%s: sent %q, want %q", what, b.sent, sent)
	}
	b.sent = nil
}

func script(responses map[string][]error, moves ...server.Leader) (*scripted, *sendQueue) {
	b := &scripted{
		led: server.Leader{Node: 2, Epoch: 3, Proven: true, ChecksLinks: true}, responses: responses, later: map[string]func(error){}, moves: moves,
	}
	return b, newTestQueue(b)
}

func newTestQueue(b Broker) *sendQueue {
	return &sendQueue{w: &Writer{Broker: Extend(b), Timeout: 30 * time.Second}, topic: "t"}
}

// A leader that is not proven gets one append at a time, and a new leader gets none before
// the previous one has responded.
func TestQueueHoldsAppends(t *testing.T) {
	b, q := script(map[string][]error{"1": {errLater}, "3": {errLater}})
	b.led.Proven = false
	list := b.append(q, false, "1", "2", "3")
	b.expect(t, "a new leader", "1")
	b.later["1"](nil)
	b.led.Proven = true
	list[0].wait(t.Context())
	list[1].wait(t.Context())
	b.expect(t, "it has taken the first", "2", "3")
	list = append(list, b.append(q, false, "4")...)
	b.expect(t, "the same leader", "4")
	b.led = server.Leader{Node: 1, Epoch: 4, Proven: true, ChecksLinks: true}
	list = append(list, b.append(q, false, "5")...)
	b.expect(t, "while answers of the last leader are due")
	b.later["3"](nil)
	for _, op := range list {
		op.wait(t.Context())
		if op.err != nil {
			t.Error(op.err)
		}
	}
	b.expect(t, "then", "5")
}

// An outcome stays unknown, also if the append was resent together with an earlier one and
// then rejected.
func TestQueueKeepsUnknownOutcome(t *testing.T) {
	b, q := script(map[string][]error{
		"1": {errLater, errLater}, "2": {errLater, server.ErrNotLeader},
	}, server.Leader{Node: 1, Epoch: 4, Proven: true, ChecksLinks: true})
	list := b.append(q, true, "1", "2")
	b.later["1"](server.ErrNotLeader)
	b.later["2"](partition.ErrOutcomeUnknown)
	b.onSend = func(value string) { // both are in flight again
		if value == "2" {
			b.later["1"](server.ErrNotLeader)
		}
	}
	list[0].wait(t.Context())
	b.expect(t, "by the next leader", "1", "2", "1", "2")
	list[1].wait(t.Context())
	if err := list[0].err; !errors.Is(err, server.ErrNotLeader) || outcomeUnknown(err) {
		t.Errorf("refused twice: %v", err)
	}
	if err := list[1].err; !outcomeUnknown(err) {
		t.Errorf("in doubt, then refused: %v", err)
	}
}

// Too few in-sync replicas are a reason to retry only after an election.
func TestQueueAwaitsFollowers(t *testing.T) {
	next := server.Leader{Node: 1, Epoch: 4, Proven: true, ChecksLinks: true}
	b, q := script(map[string][]error{
		"1": {server.ErrNotLeader, partition.ErrNotEnoughReplicas}, "2": {partition.ErrNotEnoughReplicas},
	}, next, next)
	first := b.append(q, false, "1")[0]
	if first.wait(t.Context()); first.err != nil {
		t.Error(first.err)
	}
	b.expect(t, "behind an election", "1", "1", "1")
	second := b.append(q, false, "2")[0]
	if second.wait(t.Context()); !errors.Is(second.err, partition.ErrNotEnoughReplicas) {
		t.Error(second.err)
	}
	b.expect(t, "later", "2")
}

// Without a leader, only the first append waits for one. The others are not sent.
func TestQueueGivesUpOnce(t *testing.T) {
	refuse := func() []error { return slices.Repeat([]error{server.ErrNoLeader}, 9) }
	b, q := script(map[string][]error{"1": refuse(), "2": refuse(), "3": refuse()})
	for _, op := range b.append(q, false, "1", "2", "3") {
		op.wait(t.Context())
		if !errors.Is(op.err, server.ErrNoLeader) {
			t.Error(op.err)
		}
	}
	b.expect(t, "all", "1")
	if len(b.waits) != 1 {
		t.Errorf("waited %d times", len(b.waits))
	}
}

func TestQueueStopsAfterTemporaryFailure(t *testing.T) {
	for _, failure := range []error{partition.ErrNotEnoughReplicas, partition.ErrDiskFull, partition.ErrOutcomeUnknown} {
		b, q := script(map[string][]error{"1": {partition.ErrFenced}, "2": {failure}})
		for _, value := range []string{"1", "2"} {
			b.append(q, false, value)[0].wait(t.Context())
		}
		op := b.append(q, false, "3")[0]
		op.wait(t.Context())
		b.expect(t, failure.Error(), "1", "2")
		if p, _ := problem.From(op.err); !p.Retryable || p.Outcome != problem.NotApplied || outcomeUnknown(op.err) {
			t.Errorf("after %v: %+v", failure, p)
		}
	}
}

// A stream waits for a throttled leader on another node, and then resends what was behind the rejected append.
func TestQueueWaitsForRemoteRoom(t *testing.T) {
	full := &partition.ThrottledError{RetryAfter: 1}
	b, q := script(map[string][]error{"1": {errLater, full}, "2": {errLater}})
	q.streaming = true
	list := b.append(q, false, "1", "2")
	b.expect(t, "pipelined", "1", "2")
	b.later["1"](full)
	b.later["2"](&partition.ThrottledError{})
	for _, op := range list {
		op.wait(t.Context())
		if op.err != nil {
			t.Error(op.err)
		}
	}
	b.expect(t, "retries", "1", "1", "2")
}

// The retry timeout starts at the first failure, however long that response took.
func TestQueueTimesOutFromTheFirstFailure(t *testing.T) {
	b, q := script(map[string][]error{"1": {errLater}}, server.Leader{Node: 1, Epoch: 4, Proven: true, ChecksLinks: true})
	op := b.append(q, false, "1")[0]
	const late = 200 * time.Millisecond
	begun := time.Now()
	time.AfterFunc(late, func() { b.later["1"](server.ErrNotLeader) })
	op.wait(t.Context())
	if op.err != nil {
		t.Fatal(op.err)
	}
	if got := b.waits[0].Sub(begun); got < server.FailoverTime+late {
		t.Errorf("%v are left of %v after an answer that took %v", got-late, server.FailoverTime, late)
	}
}

// An append that is held when its request ends is not sent, and is reported as not applied.
func TestQueueEndsWithItsRequest(t *testing.T) {
	b, q := script(map[string][]error{"1": {errLater}})
	b.led.Proven = false
	ctx, cancel := context.WithCancel(t.Context())
	list := b.append(q, true, "1", "2")
	cancel()
	for _, op := range list {
		op.wait(ctx)
	}
	b.expect(t, "all", "1")
	if err := list[0].err; !outcomeUnknown(err) {
		t.Errorf("in flight when the request ended: %v", err)
	}
	if prob, _ := problem.From(list[1].err); prob.Outcome != problem.NotApplied || outcomeUnknown(list[1].err) {
		t.Errorf("not sent when the request ended: %v", list[1].err)
	}
}
