package replication

import (
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// minLinkWindow and minDiskWindow are the bytes that catch-up may always have in flight.
	minLinkWindow = 2 << 10
	minDiskWindow = 128 << 10
	// startDiskRate is the bytes per second that a disk is first assumed to write. If a sync takes a second, a window
	// that grows from minDiskWindow leaves the follower further behind for a long time.
	startDiskRate = 16 << 20
	// maxFragmentBytes limits a fragment, which otherwise has a quarter of the link's window.
	maxFragmentBytes = 256 << 10
	// maxLoadPartitions limits the partitions in one message of catch-up.
	maxLoadPartitions = 128
	// unsyncedTimeout is the minimum time before a response stops counting against the disk's window. A follower
	// does not report one that it has dropped, for example because its disk is full.
	unsyncedTimeout = time.Second
)

// catchUp is a session's state for the partitions in which the follower lacks committed records. No write waits for
// those, so they take turns with the capacity that live traffic leaves. session.mu guards it.
type catchUp struct {
	waiting []*sessionPartition // in the order of their turns
	// held has the partitions of the loads below. Nothing else is sent for them, which keeps each partition's
	// responses in order. The value is true if a response was put off.
	held    map[plog.ID]bool
	reading bool  // the next load is being read
	next    *load // has been read
	current *load // is being sent
	spare   []byte

	link      window   // bytes that the follower has not received
	fragments []flight // those without a receipt, oldest first

	disk window // bytes that the follower has not synced
	// A period ends at each timeout. disk counts only the responses of this period and the one before.
	period      int
	periodBytes [2]int // by period modulo 2
	stopTimeout func()

	stopPause func() // is set while no load may start
	// urgent has the lagging partitions that have grown at least half as fast as they were copied. Until they have
	// caught up, the windows ignore the latency of live traffic, because a slower catch-up might never end.
	urgent map[plog.ID]bool
}

func newCatchUp() catchUp {
	return catchUp{
		held: map[plog.ID]bool{}, urgent: map[plog.ID]bool{},
		link: window{least: minLinkWindow, stretch: 1.5},
		disk: window{least: minDiskWindow, stretch: 2}, // a response usually waits for the running sync, too
	}
}

// load is one message of catch-up.
type load struct {
	msg        []byte
	sent       int
	fragmented bool
	parts      []*sessionPartition
	sizes      []int // of each partition's batches or snapshot
}

// unsynced is a response that the follower has not reported as synced.
type unsynced struct {
	flight
	period int
	end    int64 // the follower's log end after the response, or -1 until its next request tells
}

// awaitTurn lists a lagging partition for a later load. The caller holds session.mu.
func (c *catchUp) awaitTurn(pl *sessionPartition) {
	if !pl.waiting {
		pl.waiting = true
		c.waiting = append(c.waiting, pl)
	}
}

func (c *catchUp) canRead() bool { return !c.reading && c.next == nil && len(c.waiting) > 0 }
func (c *catchUp) canSend() bool { return c.current != nil && c.link.admits(c.fragmentBytes()) }

func (c *catchUp) fragmentBytes() int { return min(c.link.size()/4, maxFragmentBytes) }

func (c *catchUp) canStart() bool {
	if c.current != nil || c.next == nil || c.stopPause != nil {
		return false
	}
	if n := len(c.next.msg); c.disk.delaysLive(n) {
		return c.disk.admits(n)
	}
	return c.disk.admits(1) // one more load keeps the disk busy
}

// advanceCatchUp sends at most one fragment, using buf, and starts to read the next load. It reports whether it did
// either. The caller must have sent all responses that it has built.
func (s *session) advanceCatchUp(buf []byte) (_ []byte, advanced bool, err error) {
	c := &s.catchUp
	s.mu.Lock()
	if c.canStart() {
		c.current, c.next = c.next, nil
	}
	var turn []*sessionPartition
	var spare, out []byte
	if c.canRead() {
		turn = c.takeTurn()
		spare, c.spare = c.spare, nil
	}
	l, maxBytes := c.current, min(c.disk.size()*2/3, maxResponseBytes)
	if c.canSend() {
		out = s.cut(l)
	}
	s.mu.Unlock()
	if len(turn) > 0 {
		s.background(func() { s.read(&load{msg: spare}, turn, maxBytes) }) // old batches come from the disk
	}
	if out == nil {
		return buf, len(turn) > 0, nil
	}
	if l.fragmented {
		buf = append(appendMarked(buf, len(l.msg)-l.sent), out...)
		out = buf
	}
	return buf[:0], true, s.conn.Send(out)
}

// takeTurn holds and returns the partitions that have waited longest.
func (c *catchUp) takeTurn() (turn []*sessionPartition) {
	for len(c.waiting) > 0 && len(turn) < maxLoadPartitions {
		pl := c.waiting[0]
		c.waiting, pl.waiting = c.waiting[1:], false
		if pl.lagging && pl.wants && !pl.removed {
			c.held[pl.ID] = false
			turn = append(turn, pl)
		}
	}
	c.reading = len(turn) > 0
	return turn
}

// read fills l with about maxBytes of responses. The partitions that do not fit keep their turn.
func (s *session) read(l *load, turn []*sessionPartition, maxBytes int) {
	for len(l.sizes) < len(turn) && len(l.msg) < maxBytes/2 {
		var size int
		l.msg, size = s.appendResponse(l.msg, turn[len(l.sizes)], maxBytes-len(l.msg), true)
		l.sizes = append(l.sizes, size)
	}
	l.parts, turn = turn[:len(l.sizes)], turn[len(l.sizes):]
	s.mu.Lock()
	led, ok := l.parts[0].led.(Fragmenting)
	s.mu.Unlock()
	l.fragmented = ok && led.Fragments()

	c := &s.catchUp
	s.mu.Lock()
	for _, pl := range turn {
		pl.waiting = true
	}
	c.waiting, c.reading = slices.Insert(c.waiting, 0, turn...), false
	s.release(turn)
	if len(l.msg) > 0 {
		c.next = l
	} else {
		s.release(l.parts)
	}
	s.mu.Unlock()
	wake.Signal(s.wake)
}

// release lets held partitions have other responses again. The caller holds session.mu.
func (s *session) release(parts []*sessionPartition) {
	for _, pl := range parts {
		if latest := s.parts[pl.ID]; latest != nil && s.catchUp.held[pl.ID] {
			s.enqueueLocked(latest)
		}
		delete(s.catchUp.held, pl.ID)
	}
}

// cut returns the next bytes of the current load, and counts them as sent. The caller holds session.mu.
func (s *session) cut(l *load) []byte {
	c, now, out := &s.catchUp, s.now(), l.msg[l.sent:]
	if l.fragmented {
		out = out[:min(len(out), c.fragmentBytes())]
		c.fragments = append(c.fragments, c.link.sent(now, len(out)))
		c.disk.startRate = startDiskRate // without fragments, the disk's window also protects the link
	}
	l.sent += len(out)
	if l.sent < len(l.msg) {
		return out
	}
	for i, pl := range l.parts {
		if n := l.sizes[i]; n > 0 && !pl.removed {
			u := unsynced{flight: c.disk.sent(now, n), period: c.period, end: -1}
			if pl.wants && pl.sentTo > 0 {
				u.end = pl.sentTo // the partition is held, so these are its last batches
			}
			pl.unsynced = append(pl.unsynced, u)
			c.periodBytes[c.period%2] += n
		}
	}
	s.release(l.parts)
	s.startPeriod()
	c.current, c.spare = nil, shrink(l.msg)
	return out
}

// startPeriod runs the timeout while there are unsynced responses. The caller holds session.mu.
func (s *session) startPeriod() {
	c := &s.catchUp
	if c.stopTimeout != nil || c.disk.inFlight == 0 || s.parts == nil {
		return
	}
	c.stopTimeout = s.after(unsyncedTimeout+4*c.disk.base, func() {
		s.mu.Lock()
		c.period++
		c.disk.inFlight -= c.periodBytes[c.period%2]
		c.periodBytes[c.period%2], c.stopTimeout = 0, nil
		s.startPeriod()
		s.mu.Unlock()
		wake.Signal(s.wake)
	})
}

// settle stops counting the responses that position p shows as synced or dropped. If p is nil, all are dropped. The
// caller holds session.mu.
func (s *session) settle(pl *sessionPartition, p *Position) {
	if len(pl.unsynced) == 0 {
		return
	}
	c, kept := &s.catchUp, pl.unsynced[:0]
	for _, u := range pl.unsynced {
		if p != nil && (p.Wants || p.Withdraws) && (u.end < 0 || u.end > p.Offset) {
			u.end = p.Offset
		}
		if p != nil && (u.end < 0 || p.Flushed < u.end) {
			kept = append(kept, u)
			continue
		}
		if p != nil && p.Flushed > pl.Flushed {
			now := s.now()
			c.disk.measure(now, u.flight)
			s.pause(c.disk.pauseAfter(now, u.flight))
		}
		if c.period-u.period < 2 {
			c.disk.inFlight -= u.bytes
			c.periodBytes[u.period%2] -= u.bytes
		}
	}
	pl.unsynced = kept
	wake.Signal(s.wake)
}

// pause delays the next load by d. The caller holds session.mu.
func (s *session) pause(d time.Duration) {
	c := &s.catchUp
	if d <= 0 || c.stopPause != nil {
		return
	}
	c.stopPause = s.after(d, func() {
		s.mu.Lock()
		c.stopPause = nil
		s.mu.Unlock()
		wake.Signal(s.wake)
	})
}

// track decides whether a partition lags, and is urgent. copied is how many offsets the follower has newly reported.
// The caller holds session.mu.
func (s *session) track(pl *sessionPartition, copied, highWatermark int64) {
	c, lagged := &s.catchUp, pl.lagging
	pl.lagging = pl.from() < highWatermark && (pl.goal == 0 || pl.from() < pl.goal)
	if !pl.lagging {
		delete(c.urgent, pl.ID)
	} else if lagged && copied > 0 && 2*(highWatermark-pl.copiedHW) >= copied {
		c.urgent[pl.ID] = true
	}
	if !lagged || copied > 0 {
		pl.copiedHW = highWatermark
	}
}

// handleReceipt stops counting the fragments that the follower has received.
func (s *session) handleReceipt(msg []byte) error {
	n, liveSync, err := decodeReceipt(msg)
	if err != nil {
		return err
	}
	c, now := &s.catchUp, s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if n > len(c.fragments) {
		return fmt.Errorf("%w: receipt for %d of %d fragments", ErrMessage, n, len(c.fragments))
	}
	for _, f := range c.fragments[:n] {
		c.link.measure(now, f)
		c.link.inFlight -= f.bytes
	}
	c.fragments = c.fragments[n:]
	var latency time.Duration
	if liveSync > 0 && len(c.urgent) == 0 {
		latency = c.link.base + liveSync
	}
	c.link.setLiveLatency(latency)
	c.disk.setLiveLatency(latency)
	wake.Signal(s.wake)
	return nil
}
