package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unsafe"
)

// outcome is what a client knows about a write.
type outcome int

const (
	unknown      outcome = iota // it may be applied, now or later, or never
	acknowledged                // it is applied
	notApplied                  // it is not, and never will be
)

func (o outcome) String() string { return [...]string{"unknown", "acknowledged", "not applied"}[o] }

const noOffset = -1

type partitionID struct {
	topic     string
	partition int32
}

func (p partitionID) String() string { return fmt.Sprintf("%s/%d", p.topic, p.partition) }

// effect is one change that a write makes: a record, a tombstone or a group's offset. An
// offset is modeled as a table row: the topic is groupOffsets, and the key is the group.
type effect struct {
	partitionID
	key    string // outside orders, a key is written by one worker, one write at a time
	value  string // unique within the run; empty in a tombstone
	offset int64  // if it is known where the record must be
	floor  int64  // the record is not below this offset
}

func (e effect) String() string {
	where := e.partitionID.String()
	if e.offset != noOffset {
		where += fmt.Sprint("@", e.offset)
	}
	if e.key == "" {
		return fmt.Sprintf("{%s %s}", where, e.value)
	}
	return fmt.Sprintf("{%s %s=%s}", where, e.key, cmp.Or(e.value, "(tombstone)"))
}

// write is a request with its retries, or a transaction. Its effects are applied together
// or not at all.
type write struct {
	id         int
	operation  string
	effects    []effect
	outcome    outcome
	began      time.Time
	ended      time.Time // of the last attempt; zero while one is in flight
	ackedAt    time.Time // of the first acknowledgment
	attempts   []string
	idempotent bool
	unresolved bool // an attempt had an unknown outcome
	// mayRepeat: the cluster was allowed to forget the write before an attempt arrived.
	mayRepeat bool
	// request sends an idempotent HTTP write again.
	request *request
	// follows is the value of the previous line of the same upload and partition, or empty.
	follows string
}

func (w write) String() string {
	attempts := w.attempts
	if n := len(attempts); n > 6 {
		attempts = slices.Concat(attempts[:3], []string{fmt.Sprint(n-6, " more")}, attempts[n-3:])
	}
	return fmt.Sprintf("#%d %s %s %v: %v (%s)", w.id, timestamp(w.began), w.operation, w.effects, w.outcome, strings.Join(attempts, "; "))
}

// history is the model: every write of a run, and what its client was told.
type history struct {
	clock *clock
	// forgetful: partitions remember few Idempotency-Keys.
	forgetful bool

	mu      sync.Mutex
	writes  []*write
	ends    map[partitionID]int64 // after the highest acknowledged offset
	trimmed map[partitionID]int64 // the highest offset that a trim has asked for
}

func newHistory(c *clock, forgetful bool) *history {
	return &history{clock: c, forgetful: forgetful, ends: map[partitionID]int64{}, trimmed: map[partitionID]int64{}}
}

// begin records a write before its first attempt.
func (h *history) begin(w *write) *write {
	h.mu.Lock()
	defer h.mu.Unlock()
	w.id, w.began = len(h.writes), time.Now()
	for i := range w.effects {
		w.effects[i].floor = h.ends[w.effects[i].partitionID]
	}
	h.writes = append(h.writes, w)
	return w
}

// heapBytes is the memory of the writes, without the allocator's rounding.
func (h *history) heapBytes() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	size, counted := 0, map[*byte]bool{}
	add := func(bytes uintptr, texts ...string) {
		size += int(bytes)
		for _, text := range texts {
			if data := unsafe.StringData(text); text != "" && !counted[data] { // writes share some strings
				size, counted[data] = size+len(text), true
			}
		}
	}
	for _, w := range h.writes {
		add(unsafe.Sizeof(w)+unsafe.Sizeof(*w)+unsafe.Sizeof("")*uintptr(cap(w.attempts)), w.attempts...)
		for _, e := range w.effects {
			add(unsafe.Sizeof(e), e.key, e.value)
		}
		if q := w.request; q != nil {
			add(unsafe.Sizeof(*q), q.line, q.body)
			add(unsafe.Sizeof("")*uintptr(cap(q.header)), q.header...)
		}
	}
	return int64(size)
}

// mayHaveExpiredTombstone reports whether the key of the record at an offset may have been deleted after that record,
// by a tombstone that has expired. That takes a later clock jump, unless delete.retention.ms was shortened.
func (h *history) mayHaveExpiredTombstone(p partitionID, offset int64, shortened bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	keys := map[string]bool{} // those that the record may have
	for _, w := range h.writes {
		for _, e := range w.effects {
			switch {
			case e.partitionID != p || e.key == "" || w.outcome == notApplied && !w.ended.IsZero():
			case e.value == "" && keys[e.key] && (shortened || h.clock.jumped(w.began, time.Now())):
				return true
			case e.offset == offset || e.floor <= offset && (e.offset == noOffset || h.mayRepeat(w)):
				keys[e.key] = true
			}
		}
	}
	return false
}

// attempt is the result of sending a write once.
type attempt struct {
	outcome outcome
	text    string
	offsets []int64 // of the first effects, if the client was told
}

// record adds an attempt. It is an error if an acknowledgment contradicts a known offset.
func (h *history) record(w *write, a attempt) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	w.ended = time.Now()
	w.attempts = append(w.attempts, timestamp(w.ended)+" "+a.text)
	w.unresolved = w.unresolved || a.outcome == unknown
	switch {
	case a.outcome == acknowledged || w.outcome == acknowledged:
		w.outcome = acknowledged
	case w.unresolved: // a rejection says nothing about earlier attempts
		w.outcome = unknown
	default:
		w.outcome = notApplied
	}
	if a.outcome == acknowledged && w.ackedAt.IsZero() {
		w.ackedAt = w.ended
	}
	for i, offset := range a.offsets {
		e := &w.effects[i]
		if e.offset != noOffset && e.offset != offset && !h.mayRepeat(w) {
			return fmt.Errorf("acknowledged at offset %d instead of %d\n\t%v", offset, e.offset, w)
		}
		e.offset = offset
		h.ends[e.partitionID] = max(h.ends[e.partitionID], offset+1)
	}
	return nil
}

// mayRepeat reports whether an attempt may have arrived after the cluster had to remember
// the write. An attempt without a definite response may still be in flight. Called with mu held.
func (h *history) mayRepeat(w *write) bool {
	if !w.idempotent {
		return false
	}
	last := w.ended
	switch {
	case last.IsZero():
		last = time.Now()
	case w.unresolved:
		last = last.Add(requestTimeout)
	}
	return h.clock.jumped(w.began, last) || h.forgetful && w.unresolved && w.request != nil && !w.request.transaction
}

// trim returns an offset that a partition can be trimmed to, and allows the loss of
// the records below it.
func (h *history) trim(p partitionID, share float64) int64 {
	before := int64(float64(h.end(p)) * share)
	h.allowTrim(p, before)
	return before
}

func (h *history) allowTrim(p partitionID, before int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.trimmed[p] = max(h.trimmed[p], before)
}

func (h *history) trimmedTo(p partitionID) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.trimmed[p]
}

func (h *history) end(p partitionID) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ends[p]
}

// snapshot copies all writes, in the order in which they began.
func (h *history) snapshot() []*write { return h.matching(func(*write) bool { return true }) }

// ofKey copies the writes of one key.
func (h *history) ofKey(key string) []*write {
	return h.matching(func(w *write) bool {
		return slices.ContainsFunc(w.effects, func(e effect) bool { return e.key == key })
	})
}

func (h *history) matching(match func(*write) bool) (list []*write) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.writes {
		if match(w) {
			c := *w
			c.effects, c.mayRepeat = slices.Clone(w.effects), h.mayRepeat(w)
			list = append(list, &c)
		}
	}
	return list
}

func (h *history) summary() string {
	var count [3]int
	for _, w := range h.snapshot() {
		count[w.outcome]++
	}
	return fmt.Sprintf("%d writes acknowledged, %d not applied, %d unknown", count[acknowledged], count[notApplied], count[unknown])
}
