package dispatch

import (
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
)

// These limit the work for one record, which delays all subscribers.
const (
	maxFields = 64
	// maxShapes applies to each field. Further queries are woken by a record that lacks the field.
	maxShapes = 32
	// maxEvaluated is how many subscribers of one value have their whole expression tried before they are woken.
	maxEvaluated = 8
)

type subscribers map[*Subscription]struct{}

// index finds the subscribers that may want a record.
type index struct {
	// Only the dispatcher's goroutine changes these, so it reads them without the mutex.
	following bool  // if false, nobody is parked
	next      int64 // the offset to examine
	offsets   partition.Offsets
	hits      uint64 // changes with each record that may match a subscriber

	clearFrom int64     // nobody may pass the offsets below it
	holes     offsetSet // offsets without a visible record
	nextEnd   int64     // no parked subscriber ends before it

	fields []*field
	active subscribers
	parked subscribers
	ahead  subscribers // parked at an offset that was not examined yet
}

// field has the subscribers that are indexed by the key, or by one header or JSON field.
type field struct {
	term    search.Term
	byValue map[string]subscribers
	shapes  map[string]*shape
}

// shape has the subscribers with the same result for a record that lacks their field.
type shape struct {
	name     string
	where    *search.Expression // of any member; nil if they differ
	members  subscribers
	unfailed subscribers // have not been woken for a failure yet
	failures offsetSet
	streak   streak
}

// streak is the latest run of records for which an expression has failed.
type streak struct {
	offset   int64
	cause    error // for that offset
	from, to int64 // as mark.records
}

func newIndex() index {
	return index{active: subscribers{}, parked: subscribers{}, ahead: subscribers{}}
}

// add indexes s by the term that it shares with the fewest others, which is likely the most selective.
func (x *index) add(s *Subscription, terms []search.Term) bool {
	var best *search.Term
	fewest := math.MaxInt
	for i, t := range terms {
		var f *field
		others := 0
		if at := slices.IndexFunc(x.fields, func(f *field) bool { return f.term.Field == t.Field }); at >= 0 {
			f = x.fields[at]
			for _, value := range t.Values {
				others += len(f.byValue[value])
			}
		}
		if others < fewest && (f != nil || len(x.fields) < maxFields) {
			best, fewest, s.field = &terms[i], others, f
		}
	}
	if best == nil {
		return false
	}
	if s.field == nil {
		s.field = &field{term: *best, byValue: map[string]subscribers{}, shapes: map[string]*shape{}}
		x.fields = append(x.fields, s.field)
	}
	s.values, s.shape, s.clearFrom = best.Values, s.field.shapeFor(best.Shape, s.where), x.next
	for _, value := range s.values {
		if s.field.byValue[value] == nil {
			s.field.byValue[value] = subscribers{}
		}
		s.field.byValue[value][s] = struct{}{}
	}
	s.shape.members[s], x.active[s] = struct{}{}, struct{}{}
	if s.where != nil {
		s.shape.unfailed[s] = struct{}{}
	}
	return true
}

func (f *field) shapeFor(name string, where *search.Expression) *shape {
	if f.shapes[name] == nil && len(f.shapes) >= maxShapes {
		name, where = "", nil
	}
	if f.shapes[name] == nil {
		f.shapes[name] = &shape{name: name, where: where, members: subscribers{}, unfailed: subscribers{}}
	}
	return f.shapes[name]
}

func (x *index) remove(s *Subscription) {
	f := s.field
	for _, value := range s.values {
		delete(f.byValue[value], s)
		if len(f.byValue[value]) == 0 {
			delete(f.byValue, value)
		}
	}
	for _, set := range []subscribers{x.active, x.parked, x.ahead, s.shape.members, s.shape.unfailed} {
		delete(set, s)
	}
	if len(s.shape.members) == 0 {
		delete(f.shapes, s.shape.name)
	}
	if len(f.shapes) == 0 {
		x.fields = slices.DeleteFunc(x.fields, func(other *field) bool { return other == f })
	}
}

// examine handles the record at x.next.
func (x *index) examine(record *search.Probe) {
	for _, f := range x.fields {
		value, found := record.Value(&f.term)
		if !found {
			for _, sh := range f.shapes {
				x.examineWithoutField(record, sh)
			}
			continue
		}
		list := f.byValue[string(value)]
		for s := range list {
			if len(list) <= maxEvaluated {
				if rejected, failure := record.Rejects(s.where); rejected && failure == nil {
					continue
				}
			}
			x.hit(s)
		}
	}
	x.next++
}

func (x *index) examineWithoutField(record *search.Probe, sh *shape) {
	switch rejected, failure := record.Rejects(sh.where); {
	case !rejected:
		for s := range sh.members {
			x.hit(s)
		}
	case failure != nil:
		for s := range sh.unfailed { // a search reports its first failure
			x.hit(s)
			delete(sh.unfailed, s)
		}
		records := x.next - x.holes.total
		if sh.streak.cause == nil || sh.streak.to != records {
			sh.streak = streak{offset: x.next, cause: failure, from: records}
		}
		sh.streak.to = records + 1
		sh.failures.add(x.next, x.next+1)
	}
}

// examineOpaque handles a record at x.next that may match any subscriber.
func (x *index) examineOpaque() {
	for s := range x.parked {
		x.activate(s)
	}
	x.hits++
	x.next++
	x.clearFrom = x.next
}

// hit notes that s has to read the record at x.next.
func (x *index) hit(s *Subscription) {
	x.hits++
	s.clearFrom = x.next + 1
	if s.parked && s.from.offset <= x.next {
		x.activate(s)
	}
}

// moveTo passes offsets without a record, and wakes the subscribers that have reached their end.
func (x *index) moveTo(offset int64) {
	if offset > x.next {
		x.holes.add(x.next, offset)
		x.next = offset
	}
	if x.next < x.nextEnd {
		return
	}
	x.nextEnd = math.MaxInt64
	for s := range x.parked {
		if s.end <= x.next {
			x.activate(s)
		} else {
			x.nextEnd = min(x.nextEnd, s.end)
		}
	}
}

// activate wakes a parked subscriber. Its next Pass still moves it to x.next.
func (x *index) activate(s *Subscription) {
	x.locate(s)
	if s.from.offset < x.next {
		s.owed = new(x.progress(s))
	}
	x.setParked(s, false)
	s.wake()
}

func (x *index) setParked(s *Subscription, parked bool) {
	if s.parked == parked {
		return
	}
	s.parked = parked
	if parked {
		delete(x.active, s)
		x.parked[s] = struct{}{}
		return
	}
	delete(x.parked, s)
	delete(x.ahead, s)
	x.active[s] = struct{}{}
}

func (x *index) wakeActive() {
	for s := range x.active {
		s.wake()
	}
}

func (x *index) setOffsets(offsets partition.Offsets) {
	if offsets.LogStart > x.offsets.LogStart {
		for s := range x.parked {
			if s.trimmed != nil {
				s.trimmed()
			}
		}
	}
	x.offsets = offsets
}

// settle follows each read. It forgets old counts, which no parked subscriber needs.
func (x *index) settle() {
	for s := range x.ahead {
		x.locate(s)
	}
	x.holes.shorten()
	for _, f := range x.fields {
		for _, sh := range f.shapes {
			sh.failures.shorten()
		}
	}
}

// suspend makes all subscribers read for themselves.
func (x *index) suspend() {
	x.following = false
	for s := range x.parked {
		x.activate(s)
	}
}

// resume starts at an offset, which may be lower than before, and lets the subscribers park.
func (x *index) resume(next int64, offsets partition.Offsets) {
	x.following, x.next, x.clearFrom, x.offsets, x.holes = true, next, next, offsets, offsetSet{}
	for s := range x.active {
		s.clearFrom, s.shape.failures, s.shape.streak = next, offsetSet{}, streak{}
		s.wake()
	}
}
