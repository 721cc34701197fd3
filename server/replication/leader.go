package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// These limit a leader's responses.
const (
	// maxResponseBytes is the size at which a message is sent without adding more partitions. Small messages stay
	// in the CPU's cache between their copies and checksums, and let the follower start while the leader reads on.
	maxResponseBytes = 1 << 20
	// maxPartitionBytes limits the batches in one response for a partition, unless a single batch is larger.
	maxPartitionBytes = 1 << 20
	// maxStateBytes limits a state snapshot sent to a follower. A partition's own limits keep it far smaller.
	maxStateBytes = 64 << 20
	// maxSessionPartitions limits the partitions of one connection.
	maxSessionPartitions = 1 << 20
	// watermarkInterval is the minimum time between two messages that carry only high watermarks. After a quiet
	// period, a new high watermark is sent immediately, because consumers on the follower wait for it. Under load,
	// it usually travels with the next batches instead.
	watermarkInterval = 2 * time.Millisecond
	// busyWatermarkDelay is how long a high watermark waits for batches if the follower has more uncommitted batches.
	// Another high watermark follows soon then, and most likely more batches.
	busyWatermarkDelay = 10 * time.Millisecond
)

// Led is a partition that this node leads. It has the methods that are needed to serve a follower's fetches.
type Led interface {
	// Fetched records a follower's fetch position, and reports whether the follower's log is a prefix of the leader's.
	Fetched(f partition.Fetch, lastEpoch int32) (partition.FetchAnswer, error)
	// Staged returns whole batches from offset from, including unsynced ones, with the high watermark and
	// log start. It returns no batches if maxBytes is 0, and partition.ErrNotLeader unless this node leads
	// in the given epoch.
	Staged(epoch int32, from int64, maxBytes int) ([]byte, partition.FetchAnswer, error)
	// Life returns the number that a follower's fetches must carry to prove that they are not stale, or 0 for any.
	Life(follower int32) uint64
	// SavedState returns a snapshot of the partition's state, for a follower that cannot derive it from the log.
	SavedState() ([]byte, error)
	// Watch calls fn, which must not block, whenever a batch is appended or the high watermark, log start
	// or leadership changes.
	Watch(fn func()) (cancel func())
}

// purging is implemented by a Led whose compaction may remove tombstones between the calls to Fetched and Staged.
type purging interface {
	// MissedPurge reports whether compaction may have removed a tombstone or transaction marker that the
	// follower needs from the batches that were just read at offset from.
	MissedPurge(follower int32, from int64) bool
}

var _ purging = (*replica.Replica)(nil) // the broker's and the simulator's Led types embed a Replica

// streaming is implemented by a Led whose Staged sets FetchAnswer.Next.
type streaming interface {
	// Streams reports whether the followers' release understands a request that stays open.
	Streams() bool
}

// Leaders looks up the partitions that this node leads.
type Leaders interface {
	Led(plog.ID) (Led, bool)
}

// Serve serves one follower's connection until it fails or ctx is done. It closes the connection and
// returns the reason.
func Serve(ctx context.Context, conn peer.Conn, follower int32, leaders Leaders) error {
	s := newSession(conn, follower, leaders)
	var reads sync.WaitGroup
	s.background = reads.Go
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	sent := make(chan error, 1)
	go func() {
		sent <- s.send(ctx)
		_ = conn.Close()
	}()
	received := s.receive()
	cancel()
	_ = conn.Close()
	err := errors.Join(received, <-sent)
	reads.Wait()
	s.close()
	return fmt.Errorf("replicate to node %d: %w", follower, err)
}

// Sessions serves each follower on its newest connection only. The zero value is ready to use.
//
// An old connection may still hold unread fetch positions. Processing them after newer ones would move the
// follower's progress backward, and on an idle partition nothing would correct that. So the old session ends
// before the new one reads its first message.
type Sessions struct {
	mu   sync.Mutex
	last map[int32]*activeSession // by follower
}

// activeSession lets Sessions stop a running session and wait for it.
type activeSession struct {
	stop context.CancelFunc
	done chan struct{}
}

// Serve closes the follower's previous connection, and then calls the function Serve.
func (s *Sessions) Serve(ctx context.Context, conn peer.Conn, follower int32, leaders Leaders) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	own := &activeSession{stop: stop, done: make(chan struct{})}
	s.mu.Lock()
	if s.last == nil {
		s.last = map[int32]*activeSession{}
	}
	before := s.last[follower]
	s.last[follower] = own
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		if s.last[follower] == own {
			delete(s.last, follower)
		}
		s.mu.Unlock()
		close(own.done)
	}()
	if before != nil {
		before.stop()
		<-before.done
	}
	return Serve(ctx, conn, follower, leaders)
}

// session is the leader's side of one follower's connection.
type session struct {
	conn     peer.Conn
	follower int32
	leaders  Leaders
	wake     chan struct{}
	after    func(time.Duration, func()) (stop func())
	now      func() time.Time
	// background runs a read for the catch-up.
	background func(func())

	mu        sync.Mutex
	parts     map[plog.ID]*sessionPartition
	ready     []*sessionPartition // partitions that may have a response to send, each listed once
	delayed   []*sessionPartition // partitions whose new high watermark is sent when the timer fires
	timer     *time.Timer
	lastFired time.Time // when timer last fired
	due       time.Time // when timer fires, unless delayed is empty
	catchUp   catchUp
}

func newSession(conn peer.Conn, follower int32, leaders Leaders) *session {
	s := &session{
		conn: conn, follower: follower, leaders: leaders,
		parts: make(map[plog.ID]*sessionPartition), wake: make(chan struct{}, 1),
		timer: time.NewTimer(watermarkInterval), after: afterFunc, now: time.Now, catchUp: newCatchUp(),
	}
	s.timer.Stop()
	return s
}

// sessionPartition is the state of one partition in a session. session.mu guards it.
type sessionPartition struct {
	Position
	led    Led
	cancel func()
	queued bool
	// accepted means that the follower's log was a prefix of the leader's at its last fetch. Only then are batches
	// sent, because appending them to a diverged log would hide the divergence.
	accepted bool
	// wants means that the follower's request for batches is outstanding. The follower does not repeat the
	// request, so a later message that only reports its progress must not clear wants.
	wants bool
	// discards means that the follower is being told to truncate or empty its log. Until its next request, its
	// reports describe records that it is about to lose, and must not let it join the ISR.
	discards bool
	request
	rejection    *Data
	sentHW       int64
	sentStart    int64
	delayed      bool // the partition is listed in session.delayed
	watermarkDue bool // send the high watermark even if there are no batches
	removed      bool
	stopThrottle func() // stops the timer that runs while the partition is throttled
	// stateNeeded is the offset of the snapshot of the partition's state that the follower must install
	// before it gets batches, or 0. stateSent is the offset of the last snapshot sent to the follower.
	stateNeeded, stateSent int64
	// stateInstalled means that the follower has requested batches after it got a snapshot, which it does only
	// once that is durable.
	stateInstalled bool
	// These fields filter out fetches that describe a log that the follower may have discarded since. In that case
	// the partition picks a new number (Led.Life), and rejects fetches without it. The number is not on the wire,
	// so the session attaches lifeAcked to each fetch. Sending a rejection stores the new number in lifeSent. The
	// follower's next request for batches proves that it has seen the rejection, and copies lifeSent to lifeAcked.
	lifeSent, lifeAcked uint64

	lagging bool // batches and snapshots are sent as catch-up
	waiting bool // the partition is listed in catchUp.waiting
	// goal is the high watermark that was sent with the last batches, or 0. A follower that has reached it lacks only
	// what was written since. That counts as live traffic, or the follower could never join a busy partition's ISR.
	goal     int64
	copiedHW int64 // the high watermark when the follower's log last grew, or began to lag
	unsynced []unsynced
}

// request is the progress of the responses to a follower's request for batches.
type request struct {
	number uint64 // distinguishes the request from earlier ones
	sentTo int64  // the end of the batches that were sent and kept the request open, or 0
}

// restart makes the next batches begin at the follower's reported position.
func (r *request) restart() { *r = request{number: r.number + 1} }

// from returns the offset of the next batches to send. The caller holds session.mu.
func (pl *sessionPartition) from() int64 { return cmp.Or(pl.sentTo, pl.Offset) }

// receive handles the follower's messages until the connection fails.
func (s *session) receive() error {
	var f Fetch
	for {
		msg, err := s.conn.Receive()
		if err != nil {
			return err
		}
		if err := s.handleFetch(msg, &f); err != nil {
			return err
		}
	}
}

// handleFetch decodes a follower's message into f, which is reused, and handles each partition's fetch position.
func (s *session) handleFetch(msg []byte, f *Fetch) error {
	if isMarked(msg) {
		return s.handleReceipt(msg)
	}
	if err := DecodeFetch(msg, f); err != nil {
		return err
	}
	for i := range f.Positions {
		if err := s.handlePosition(f.BrokerEpoch, &f.Positions[i]); err != nil {
			return err
		}
	}
	return nil
}

// handlePosition reports a follower's fetch position to the partition, stores it, and schedules the response.
func (s *session) handlePosition(brokerEpoch uint64, p *Position) error {
	if p.Gone {
		s.remove(p.ID)
		return nil
	}
	pl, err := s.bind(p.ID)
	if err != nil {
		return err
	}
	if pl.discards && !p.Wants { // no lock is needed: only this goroutine uses pl.discards
		return nil
	}
	rejection, answer, stale := s.checkPosition(pl, brokerEpoch, p)
	if stale && !p.Wants && !p.Withdraws {
		return nil // ignore a stale progress report; the rejection waits for the next request for batches
	}
	s.mu.Lock()
	if p.LeaderEpoch != pl.LeaderEpoch || rejection != nil {
		pl.stateSent, pl.stateInstalled = 0, false // the follower may have discarded the state snapshot, or will empty its log
		pl.goal = 0
		s.settle(pl, nil)
	}
	if p.LeaderEpoch != pl.LeaderEpoch {
		pl.sentHW = -1 // resend the high watermark in the new epoch
	}
	if p.Wants || p.LeaderEpoch != pl.LeaderEpoch || rejection != nil {
		pl.restart()
	}
	s.settle(pl, p)
	copied := p.Offset - pl.Offset
	pl.stateNeeded = answer.Owed
	pl.Position, pl.rejection, pl.accepted = *p, rejection, rejection == nil
	s.track(pl, copied, answer.HighWatermark)
	pl.wants = p.Wants || pl.wants && !p.Withdraws
	respond := pl.wants
	pl.discards = respond && rejection != nil && (rejection.Code == CodeBelowStart || rejection.Code == CodeDiverging)
	if !respond { // no request is outstanding; the follower sends one when the response in flight arrives
		pl.rejection = nil
	}
	s.mu.Unlock()
	if respond {
		s.enqueue(pl)
	}
	return nil
}

// bind finds or creates the session's entry for a partition, and attaches it to the current replica.
func (s *session) bind(id plog.ID) (*sessionPartition, error) {
	led, _ := s.leaders.Led(id)
	s.mu.Lock()
	pl := s.parts[id]
	if pl == nil {
		if len(s.parts) >= maxSessionPartitions {
			s.mu.Unlock()
			return nil, fmt.Errorf("%w: more than %d partitions", ErrMessage, maxSessionPartitions)
		}
		pl = &sessionPartition{Position: Position{ID: id}, sentHW: -1}
		s.parts[id] = pl
	}
	if led == pl.led {
		s.mu.Unlock()
		return pl, nil
	}
	cancel := pl.cancel
	pl.led, pl.cancel, pl.sentHW, pl.lifeSent, pl.lifeAcked = led, nil, -1, 0, 0
	pl.restart()
	s.mu.Unlock()
	if cancel != nil {
		cancel()
	}
	if led != nil {
		cancel = led.Watch(func() { s.onChange(pl) })
		s.mu.Lock()
		pl.cancel = cancel
		s.mu.Unlock()
	}
	return pl, nil
}

// checkPosition passes a follower's fetch position to the partition. If the position is invalid, it returns the
// rejection to send instead of batches. Otherwise it returns the partition's answer.
// stale means that the position may describe a log that the follower has since discarded.
func (s *session) checkPosition(pl *sessionPartition, brokerEpoch uint64, p *Position) (rejection *Data, a partition.FetchAnswer, stale bool) {
	led := pl.led // no lock is needed: only this goroutine writes pl.led
	if led == nil {
		return &Data{ID: p.ID, Code: CodeNotLeader, LeaderEpoch: p.LeaderEpoch}, a, false
	}
	s.mu.Lock()
	if p.Wants {
		pl.lifeAcked, pl.stateInstalled = pl.lifeSent, pl.stateSent > 0
	}
	life, installed := pl.lifeAcked, pl.stateInstalled && p.LeaderEpoch == pl.LeaderEpoch
	s.mu.Unlock()
	a, err := led.Fetched(partition.Fetch{
		Node: s.follower, BrokerEpoch: brokerEpoch, LeaderEpoch: p.LeaderEpoch,
		Offset: p.Offset, Flushed: p.Flushed, Life: life, StateUnconfirmed: !installed,
	}, p.LastEpoch)
	d := &Data{
		ID: p.ID, LeaderEpoch: p.LeaderEpoch,
		HighWatermark: max(a.HighWatermark, 0), LogStart: a.LogStart,
	}
	switch {
	case errors.Is(err, partition.ErrOldLife):
		d.Code, stale = CodeAgain, true
		if p.Wants {
			s.mu.Lock()
			pl.lifeSent = a.Life
			s.mu.Unlock()
		}
	case err != nil:
		d.Code = codeOf(err)
	case a.Diverging != nil:
		d.Code, d.DivergingEpoch, d.DivergingEnd = CodeDiverging, a.Diverging.Epoch, a.Diverging.End
	default:
		return nil, a, false
	}
	return d, partition.FetchAnswer{}, stale
}

// codeOf returns the wire code for the error with which a partition rejected a fetch.
func codeOf(err error) Code {
	switch {
	case errors.Is(err, partition.ErrOffsetTrimmed):
		return CodeBelowStart
	case errors.Is(err, partition.ErrStaleLeaderEpoch):
		return CodeStaleEpoch
	case errors.Is(err, partition.ErrUnknownLeaderEpoch):
		return CodeUnknownEpoch
	case errors.Is(err, partition.ErrStaleBrokerEpoch):
		return CodeStaleBroker
	case errors.Is(err, partition.ErrNotReplica):
		return CodeNotReplica
	case errors.Is(err, partition.ErrNotLeader):
		return CodeNotLeader
	}
	return CodeFailed
}

// onChange is called for every change of a partition. A follower with an outstanding request may get
// batches. Any other follower gets at most the new high watermark and log start.
func (s *session) onChange(pl *sessionPartition) {
	s.mu.Lock()
	wants := pl.wants
	s.mu.Unlock()
	if wants {
		s.enqueue(pl)
	} else {
		s.delayWatermark(pl, false)
	}
}

// delayWatermark schedules a high watermark to be sent when the timer fires, unless batches carry it
// first. busy selects busyWatermarkDelay.
func (s *session) delayWatermark(pl *sessionPartition, busy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pl.queued || pl.removed {
		return
	}
	due := s.lastFired.Add(watermarkInterval)
	if busy {
		due = time.Now().Add(busyWatermarkDelay)
	}
	if len(s.delayed) == 0 || due.Before(s.due) {
		s.due = due
		s.timer.Reset(max(time.Until(due), 0))
	}
	if !pl.delayed {
		pl.delayed = true
		s.delayed = append(s.delayed, pl)
	}
}

// releaseWatermarks queues the partitions whose high watermarks were delayed.
func (s *session) releaseWatermarks() {
	s.mu.Lock()
	delayed := s.delayed
	s.delayed, s.lastFired = nil, time.Now()
	for _, pl := range delayed {
		pl.delayed, pl.watermarkDue = false, true
	}
	s.mu.Unlock()
	for _, pl := range delayed {
		s.enqueue(pl)
	}
}

// enqueue queues a partition, so that the sending goroutine checks whether it has a response for the follower.
func (s *session) enqueue(pl *sessionPartition) {
	s.mu.Lock()
	s.enqueueLocked(pl)
	s.mu.Unlock()
	wake.Signal(s.wake)
}

func (s *session) enqueueLocked(pl *sessionPartition) {
	if !pl.queued && !pl.removed {
		pl.queued = true
		s.ready = append(s.ready, pl)
	}
}

func (s *session) remove(id plog.ID) {
	s.mu.Lock()
	pl := s.parts[id]
	delete(s.parts, id)
	delete(s.catchUp.urgent, id)
	var cancel func()
	if pl != nil {
		pl.removed, cancel = true, pl.cancel
		s.settle(pl, nil)
		pl.cancelThrottle()
	}
	s.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// close stops watching all partitions.
func (s *session) close() {
	s.mu.Lock()
	places := s.parts
	s.parts = nil
	for _, stop := range []func(){s.catchUp.stopTimeout, s.catchUp.stopPause} {
		if stop != nil {
			stop()
		}
	}
	for _, pl := range places {
		pl.removed = true
		pl.cancelThrottle()
	}
	s.mu.Unlock()
	for _, pl := range places {
		if pl.cancel != nil {
			pl.cancel()
		}
	}
}

// cancelThrottle stops the throttle timer. The caller holds session.mu.
func (pl *sessionPartition) cancelThrottle() {
	if pl.stopThrottle != nil {
		pl.stopThrottle()
	}
}

// send sends responses until ctx is done or the connection fails.
func (s *session) send(ctx context.Context) error {
	var msg []byte
	var batch []*sessionPartition
	for {
		var err error
		if msg, batch, err = s.sendReady(msg, batch); err != nil {
			return err
		}
		var advanced bool
		if msg, advanced, err = s.advanceCatchUp(msg); err != nil {
			return err
		}
		if len(batch) > 0 || advanced {
			select {
			case <-s.timer.C: // high watermarks do not wait for a pause in other traffic
				s.releaseWatermarks()
			default:
			}
			continue
		}
		select {
		case <-s.wake:
		case <-s.timer.C:
			s.releaseWatermarks()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// sendReady sends the responses for the queued partitions. It returns the message buffer and the list of
// those partitions, which the caller passes back for reuse.
func (s *session) sendReady(msg []byte, spare []*sessionPartition) ([]byte, []*sessionPartition, error) {
	s.mu.Lock()
	batch := s.ready
	s.ready = spare[:0]
	s.mu.Unlock()
	for i, pl := range batch {
		msg, _ = s.appendResponse(msg, pl, maxPartitionBytes, false)
		if len(msg) == 0 || len(msg) < maxResponseBytes && i < len(batch)-1 {
			continue
		}
		if err := s.conn.Send(msg); err != nil {
			return msg, batch, err
		}
		msg = shrink(msg)
	}
	return msg, batch, nil
}

// appendResponse appends a partition's response to msg, if it has one, and returns the size of its batches or
// snapshot. A lagging partition gets those only in its turn.
func (s *session) appendResponse(msg []byte, pl *sessionPartition, maxBytes int, inTurn bool) ([]byte, int) {
	s.mu.Lock()
	if !inTurn {
		pl.queued = false
		if _, held := s.catchUp.held[pl.ID]; held {
			s.catchUp.held[pl.ID] = true
			s.mu.Unlock()
			return msg, 0
		}
	}
	p, wants, rejection, sentHW, watermarkDue := pl.Position, pl.wants, pl.rejection, pl.sentHW, pl.watermarkDue
	req, stateSent := pl.request, pl.stateSent
	p.Offset = pl.from()
	pl.watermarkDue, pl.rejection = false, nil
	if rejection != nil {
		pl.wants = false
	}
	led, gone, accepted, sentStart := pl.led, pl.removed, pl.accepted, pl.sentStart
	if wants && accepted && rejection == nil {
		rejection = s.rejectOldLife(pl)
	}
	if pl.wants && pl.lagging && !inTurn {
		s.catchUp.awaitTurn(pl)
		wants = false
	}
	needsState := led != nil && accepted && wants && rejection == nil && pl.stateNeeded > pl.stateSent
	if needsState {
		pl.stateSent, pl.wants = pl.stateNeeded, false
	}
	s.mu.Unlock()
	switch {
	case gone:
	case rejection != nil:
		return AppendData(msg, rejection), 0
	case needsState:
		d := s.stateResponse(pl, led, &p)
		return AppendData(msg, d), len(d.Batches)
	case led != nil && accepted:
		r := s.reserve(led, wants, maxBytes)
		d, a, ok := s.readBatches(led, &p, wants, r.maxBytes)
		if r.settle(len(d.Batches)); r.wait > 0 {
			s.retryAfter(pl, r.wait)
		}
		if len(d.Batches) > 0 && a.Owed > stateSent {
			s.requireState(pl, req, a.Owed)
			return msg, 0
		}
		switch moved := d.HighWatermark > sentHW || d.LogStart > sentStart; {
		case ok || moved && watermarkDue:
		case moved:
			s.delayWatermark(pl, d.HighWatermark < req.sentTo && d.LogStart <= sentStart)
			return msg, 0
		default:
			return msg, 0
		}
		if l, ok := led.(streaming); ok && len(d.Batches) > 0 {
			d.Open, d.Continued = l.Streams(), req.sentTo > 0
		}
		s.markSent(pl, req, &d, &a, inTurn)
		return AppendData(msg, &d), len(d.Batches)
	}
	return msg, 0
}

// rejectOldLife rejects a waiting request if the follower has since left the ISR or registered again. The leader then
// needs a fresh fetch position, and an idle follower sends one only after a rejection. The caller holds session.mu.
func (s *session) rejectOldLife(pl *sessionPartition) *Data {
	if pl.led == nil {
		return nil
	}
	life := pl.led.Life(s.follower)
	if life == 0 || life == pl.lifeAcked {
		return nil
	}
	pl.lifeSent, pl.wants = life, false
	return &Data{ID: pl.ID, LeaderEpoch: pl.LeaderEpoch, Code: CodeAgain}
}

// requireState sends a snapshot before further batches. One can become necessary after a position was accepted.
func (s *session) requireState(pl *sessionPartition, req request, offset int64) {
	s.mu.Lock()
	if pl.request == req {
		pl.stateNeeded = offset
	}
	s.mu.Unlock()
	s.enqueue(pl)
}

// stateResponse returns a response with the snapshot of the partition's state that a follower needs. If
// reading the snapshot fails, the follower retries, and gets no batches until it has the snapshot.
func (s *session) stateResponse(pl *sessionPartition, led Led, p *Position) *Data {
	d := &Data{ID: p.ID, LeaderEpoch: p.LeaderEpoch, Code: CodeState}
	var err error
	if d.Batches, err = led.SavedState(); err != nil || len(d.Batches) > maxStateBytes {
		d.Code, d.Batches = CodeFailed, nil
		s.mu.Lock()
		pl.stateSent = 0
		s.mu.Unlock()
	}
	return d
}

// readBatches reads up to maxBytes of batches at a follower's fetch position. ok reports whether the
// response has batches or an error to send, and not just a high watermark.
func (s *session) readBatches(led Led, p *Position, wants bool, maxBytes int) (d Data, _ partition.FetchAnswer, ok bool) {
	batches, a, err := led.Staged(p.LeaderEpoch, p.Offset, maxBytes)
	d = Data{ID: p.ID, LeaderEpoch: p.LeaderEpoch, HighWatermark: max(a.HighWatermark, 0), LogStart: a.LogStart}
	if err != nil {
		// Send the error only in response to a request, so that it is not repeated at every change. The
		// follower switches leaders when the new metadata reaches it.
		d.Code = codeOf(err)
		return d, a, wants
	}
	if l, ok := led.(purging); ok && len(batches) > 0 && l.MissedPurge(s.follower, p.Offset) {
		d.Code = CodeAgain // the follower resends its position, and Fetched then makes it copy the log again
		return d, a, true
	}
	d.Batches, d.Traced = batches, a.Traced
	return d, a, len(batches) > 0
}

// markSent records that d, a response to req, is being sent. A newer request stays outstanding.
func (s *session) markSent(pl *sessionPartition, req request, d *Data, a *partition.FetchAnswer, inTurn bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(d.Batches) > 0 {
		pl.goal = d.HighWatermark
	}
	if !inTurn {
		s.catchUp.link.live += int64(len(d.Batches))
		s.catchUp.disk.live += int64(len(d.Batches))
	}
	if d.Code == CodeOK {
		pl.sentHW, pl.sentStart = d.HighWatermark, d.LogStart
	}
	if d.Code == CodeBelowStart { // a trim has overtaken the request, and the follower loses the snapshot with its log
		pl.stateSent, pl.stateInstalled = 0, false
	}
	switch {
	case pl.request != req:
	case d.Open:
		pl.sentTo = a.Next
		s.track(pl, 0, d.HighWatermark)
		if a.More {
			s.enqueueLocked(pl)
		}
	case len(d.Batches) > 0 || d.Code != CodeOK:
		pl.wants = false
	}
}

// shrink empties a message buffer for reuse, or drops it if it has grown unusually large.
func shrink(msg []byte) []byte {
	if cap(msg) > 4*maxResponseBytes {
		return nil
	}
	return msg[:0]
}
