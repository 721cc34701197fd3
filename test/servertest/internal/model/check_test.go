package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// violation is a broken guarantee, with the writes that show it.
type violation struct {
	message string
	writes  []*write
}

func (v violation) String() string {
	lines := []string{v.message}
	for _, w := range v.writes {
		lines = append(lines, w.String())
	}
	return strings.Join(lines, "\n\t")
}

// keyState is the value of a key, and its offset if that is known.
type keyState struct {
	value  string
	offset int64
}

func (s keyState) String() string { return cmp.Or(s.value, "(absent)") }

func (s keyState) absent() bool { return s.value == "" }

// possibleStates returns the states that a key may have after writes, which are in the order
// in which they began. An applied write supersedes those before it, except for one with an
// unknown outcome: that may take effect at any later time.
func possibleStates(key string, writes []*write, applied func(*write) bool) []keyState {
	superseded, late := []keyState{{offset: noOffset}}, []keyState(nil)
	for _, w := range writes {
		for _, e := range w.effects {
			if e.key != key || w.outcome == notApplied {
				continue
			}
			if applied(w) {
				superseded = nil
			}
			if w.outcome == unknown || w.mayRepeat {
				late = append(late, keyState{e.value, noOffset})
			} else {
				superseded = append(superseded, keyState{e.value, e.offset})
			}
		}
	}
	return append(superseded, late...)
}

// checker compares a state with the history.
type checker struct {
	history *history
	state   *state
	writes  []*write
	// required tells which writes the state must contain.
	required func(*write) bool

	byValue map[string]*write
	byKey   map[string][]*write
	offsets map[string]int64 // of the values that were read
	seen    map[*write]bool  // at least one effect was read
	found   []violation
}

func newChecker(h *history, s *state, required func(*write) bool) *checker {
	c := &checker{
		history: h, state: s, writes: h.snapshot(), required: required,
		byValue: map[string]*write{}, byKey: map[string][]*write{}, offsets: map[string]int64{}, seen: map[*write]bool{},
	}
	for _, w := range c.writes {
		for _, e := range w.effects {
			if e.value != "" {
				c.byValue[e.value] = w
			}
			if e.key != "" {
				c.byKey[e.key] = append(c.byKey[e.key], w)
			}
		}
	}
	return c
}

func (c *checker) run() []violation {
	for p, records := range c.state.logs {
		c.checkLog(p, records)
	}
	for _, value := range c.state.groups {
		c.read(value, "offset "+value)
	}
	for _, w := range c.writes {
		if c.applied(w) {
			c.checkComplete(w)
			c.checkOrder(w)
		}
	}
	for _, view := range slices.Sorted(maps.Keys(c.state.views)) {
		c.checkTable(view, table, c.state.views[view])
	}
	c.checkTable("the group coordinator", groupOffsets, c.state.groups)
	return c.found
}

func (c *checker) violate(writes []*write, format string, args ...any) {
	c.found = append(c.found, violation{fmt.Sprintf(format, args...), writes})
}

// applied reports whether all effects of a write must be in the state.
func (c *checker) applied(w *write) bool {
	return w.outcome != notApplied && (c.seen[w] || c.required(w))
}

// read notes that a value is visible, and returns its write if it may be.
func (c *checker) read(value, what string) *write {
	switch w := c.byValue[value]; {
	case w == nil:
		c.violate(nil, "never written: %s is visible", what)
	case w.outcome == notApplied:
		c.violate([]*write{w}, "rejected or aborted, but applied: %s is visible", what)
	default:
		c.seen[w] = true
		return w
	}
	return nil
}

// checkLog checks that each record was written, once, to where it is.
func (c *checker) checkLog(p partitionID, records []storedRecord) {
	if start := c.state.ranges[p].Start; p.topic != expiring && start > c.history.trimmedTo(p) {
		c.violate(nil, "lost: %v starts at %d, but was trimmed to %d at most", p, start, c.history.trimmedTo(p))
	}
	last := int64(noOffset)
	for _, record := range records {
		what := fmt.Sprintf("%v@%d %s", p, record.Offset, record.Value)
		if record.Offset <= last {
			c.violate(nil, "out of order: %s follows offset %d", what, last)
		}
		if last = record.Offset; record.Value == "" {
			continue // a tombstone is checked by its effect on the table
		}
		w := c.read(record.Value, what)
		if w == nil {
			continue
		}
		e := w.effects[slices.IndexFunc(w.effects, func(e effect) bool { return e.value == record.Value })]
		first, repeated := c.offsets[record.Value]
		c.offsets[record.Value] = record.Offset
		switch {
		case e.partitionID != p && e.partitionID != partitionID{p.topic, anyPartition} || e.key != record.Key:
			c.violate([]*write{w}, "misplaced: %s has key %q", what, record.Key)
		case w.mayRepeat:
		case repeated:
			c.violate([]*write{w}, "applied twice: %s is also at offset %d", what, first)
		case e.offset != noOffset && e.offset != record.Offset:
			c.violate([]*write{w}, "wrong offset: %s", what)
		}
	}
}

// checkComplete checks that the records of an applied write are there, unless they were
// trimmed or have expired. Rows and group offsets are checked by checkTable.
func (c *checker) checkComplete(w *write) {
	for _, e := range w.effects {
		if _, present := c.offsets[e.value]; present || e.key != "" && e.topic != orders {
			continue
		}
		bounds, lowest := c.state.ranges[e.partitionID], e.offset
		if lowest == noOffset || w.mayRepeat {
			lowest = e.floor
		}
		if lowest < bounds.Start && (e.topic != expiring || c.history.clock.jumped(w.began.Add(-time.Second), time.Now())) {
			continue
		}
		kind := "lost"
		if c.seen[w] {
			kind = "partial transaction"
		}
		c.violate([]*write{w}, "%s: %v is missing; the log has offsets [%d, %d)", kind, e, bounds.Start, bounds.End)
	}
}

func (c *checker) checkTable(view, topic string, values map[string]string) {
	keys := keysOf(topic, c.writes)
	for key, value := range values {
		if _, written := slices.BinarySearch(keys, key); !written {
			c.violate(nil, "never written: %s has %s = %q", view, key, value)
		}
	}
	for _, key := range keys {
		states := possibleStates(key, c.byKey[key], c.applied)
		if !slices.ContainsFunc(states, func(s keyState) bool { return s.value == values[key] }) {
			writes := c.byKey[key]
			c.violate(writes[max(0, len(writes)-12):], "wrong key state: %s has %s = %q, want one of %v", view, key, values[key], states)
		}
	}
}

// compare checks that two replicas agree, also about writes with an unknown outcome. A late
// write may have arrived between the two states, so only what both must have is compared.
func compare(earlier, later *state) (found []violation) {
	differ := func(format string, args ...any) {
		found = append(found, violation{message: "replicas differ: " + fmt.Sprintf(format, args...)})
	}
	for p := range earlier.logs {
		a, b := earlier.ranges[p], later.ranges[p]
		shared := func(s *state) []storedRecord {
			if p.topic == table { // each replica compacts on its own
				return liveRecords(s.logs[p])
			}
			return slices.DeleteFunc(slices.Clone(s.logs[p]), func(r storedRecord) bool {
				return r.Offset < max(a.Start, b.Start) || r.Offset >= a.End
			})
		}
		switch x, y := shared(earlier), shared(later); {
		case b.End < a.End:
			differ("%v ends at %d, and ended at %d under the previous leader", p, b.End, a.End)
		case p.topic == table && b.End > a.End:
		case !slices.Equal(x, y):
			differ("in %v, only the previous leader has %v, and only this one %v", p, without(x, y), without(y, x))
		}
	}
	grown := false
	for p, a := range earlier.ranges {
		grown = grown || p.topic == groupOffsets && later.ranges[p].End > a.End
	}
	if !grown && !maps.Equal(earlier.groups, later.groups) {
		differ("group offsets are %v, and were %v under the previous leader", later.groups, earlier.groups)
	}
	return found
}

// liveRecords returns the last record of each key that has a value.
func liveRecords(records []storedRecord) []storedRecord {
	last := map[string]int64{}
	for _, r := range records {
		last[r.Key] = r.Offset
	}
	return slices.DeleteFunc(slices.Clone(records), func(r storedRecord) bool { return r.Value == "" || last[r.Key] != r.Offset })
}

func without[T comparable](records, others []T) []T {
	return slices.DeleteFunc(slices.Clone(records), func(r T) bool { return slices.Contains(others, r) })
}
