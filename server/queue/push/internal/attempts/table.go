package attempts

import (
	"maps"
	"slices"
	"sort"
)

const (
	// MaxPerResult is how many failed attempts a queue keeps, and how many successful ones.
	MaxPerResult = 1000
	// keptSuccesses is how many successful attempts a queue that must shrink prefers to its failed ones.
	keptSuccesses = 10
)

// Table holds the latest attempts of some queues. It forgets them in the order of their arrival, not of their times,
// so that a node with a wrong clock cannot displace the attempts that follow.
type Table struct {
	// MaxBytes limits the size of all attempts. The largest queues shrink first.
	MaxBytes int
	// Journal receives the records that reproduce each change in a Replay. Optional.
	Journal func(key, value []byte)

	queues map[[16]byte]*queue
	bytes  int
}

type queue struct {
	failed, succeeded ring
	bytes             int
}

// ring has the attempts of one result, oldest first. Their slots are consecutive modulo MaxPerResult,
// so the record of a new attempt replaces that of the oldest, and compaction limits the log.
type ring []*entry

type entry struct {
	Attempt
	slot uint16
}

func (q *queue) ringOf(a *Attempt) *ring {
	if a.Failed() {
		return &q.failed
	}
	return &q.succeeded
}

func (t *Table) ensure(id [16]byte) *queue {
	q := t.queues[id]
	if q == nil {
		if t.queues == nil {
			t.queues = map[[16]byte]*queue{}
		}
		q = new(queue)
		t.queues[id] = q
	}
	return q
}

// Add adds a copy of an attempt.
func (t *Table) Add(a *Attempt) {
	q := t.ensure(a.Queue)
	r := q.ringOf(a)
	var e *entry
	switch n := len(*r); n {
	case MaxPerResult:
		e = t.pop(q, r)
	case 0:
		e = new(entry)
	default:
		e = &entry{slot: ((*r)[n-1].slot + 1) % MaxPerResult}
	}
	e.Attempt = *a
	t.push(q, e)
	if t.Journal != nil {
		t.Journal(e.key(), e.Append(make([]byte, 0, e.size())))
	}
	if t.bytes > t.MaxBytes {
		t.shrink(t.MaxBytes - t.MaxBytes/16) // with room to spare, because it visits all queues
	}
}

// Merge adds the attempts that the table does not have, so a batch may be sent again.
func (t *Table) Merge(batch []Attempt) {
	fresh, queues := make(map[Position]bool, len(batch)), map[[16]byte]bool{}
	for i := range batch {
		fresh[batch[i].Position], queues[batch[i].Queue] = true, true
	}
	for id := range queues {
		t.each(id, func(a *Attempt) { delete(fresh, a.Position) })
	}
	for i := range batch {
		if fresh[batch[i].Position] {
			t.Add(&batch[i])
		}
	}
}

func (t *Table) push(q *queue, e *entry) {
	r := q.ringOf(&e.Attempt)
	*r, q.bytes, t.bytes = append(*r, e), q.bytes+e.size(), t.bytes+e.size()
}

func (t *Table) pop(q *queue, r *ring) *entry {
	e := (*r)[0]
	(*r)[0] = nil
	*r, q.bytes, t.bytes = (*r)[1:], q.bytes-e.size(), t.bytes-e.size()
	return e
}

// shrink limits all queues to the greatest size at which they take at most target bytes together.
func (t *Table) shrink(target int) {
	limit := sort.Search(target, func(limit int) bool {
		total := 0
		for _, q := range t.queues {
			total += min(q.bytes, limit+1)
		}
		return total > target
	})
	for id := range t.queues {
		t.Trim(id, limit)
	}
}

// Trim forgets the oldest attempts of a queue until it has at most limit bytes.
func (t *Table) Trim(id [16]byte, limit int) {
	q := t.queues[id]
	if q == nil || q.bytes <= limit {
		return
	}
	for q.bytes > limit {
		r := &q.failed
		if len(q.succeeded) > keptSuccesses || len(q.failed) == 0 {
			r = &q.succeeded
		}
		if e := t.pop(q, r); t.Journal != nil {
			t.Journal(e.key(), nil)
		}
	}
	q.failed, q.succeeded = slices.Clone(q.failed), slices.Clone(q.succeeded) // frees the longer arrays
	if q.bytes == 0 {
		delete(t.queues, id)
	}
}

// Erasure names records of a queue's partition. Job.Offset is unused.
type Erasure struct {
	Queue   [16]byte
	Job     Job
	Offsets []int64 // in order
}

// Erase forgets the attempts of some records, and returns the other offsets of that partition that have any, in order.
func (t *Table) Erase(e *Erasure) (offsets []int64) {
	var kept []*Attempt
	erased := false
	t.each(e.Queue, func(a *Attempt) {
		own := a.TopicID == e.Job.TopicID && a.Partition == e.Job.Partition
		if _, found := slices.BinarySearch(e.Offsets, a.Offset); own && found {
			erased = true
			return
		}
		kept = append(kept, a)
		if own {
			offsets = append(offsets, a.Offset)
		}
	})
	if erased { // The others are added again, because their slots must be consecutive.
		t.Trim(e.Queue, 0)
		for _, a := range kept {
			t.Add(a)
		}
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

func (t *Table) each(id [16]byte, visit func(*Attempt)) {
	if q := t.queues[id]; q != nil {
		for _, r := range [...]ring{q.failed, q.succeeded} {
			for _, e := range r {
				visit(&e.Attempt)
			}
		}
	}
}

// Queues returns the ids of the queues that have attempts.
func (t *Table) Queues() [][16]byte { return slices.Collect(maps.Keys(t.queues)) }

// Encode returns all attempts as a batch for Decode.
func (t *Table) Encode() []byte {
	b := make([]byte, 0, t.bytes)
	for id := range t.queues {
		t.each(id, func(a *Attempt) { b = a.Append(b) })
	}
	return b
}

// Query selects attempts of a queue. A nil field selects all.
type Query struct {
	Queue  [16]byte
	Job    *Job      `json:",omitempty"`
	Failed *bool     `json:",omitempty"`
	Before *Position `json:",omitempty"`
	Limit  int
}

// List returns the attempts that a query selects, newest first, as a batch for Decode.
func (t *Table) List(q *Query) (batch []byte) {
	var found []*Attempt
	t.each(q.Queue, func(a *Attempt) {
		if (q.Job == nil || a.Job == *q.Job) && (q.Failed == nil || a.Failed() == *q.Failed) && (q.Before == nil || a.Compare(*q.Before) < 0) {
			found = append(found, a)
		}
	})
	slices.SortFunc(found, func(a, b *Attempt) int { return b.Compare(a.Position) })
	for _, a := range found[:min(len(found), max(q.Limit, 0))] {
		batch = a.Append(batch)
	}
	return batch
}
