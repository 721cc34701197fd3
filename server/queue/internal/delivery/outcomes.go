package delivery

import (
	"cmp"
	"slices"
)

// maxSpans limits the purged ranges, which are part of every write.
const maxSpans = 64

// span is the offsets from first to end-1.
type span struct{ first, end int64 }

// outcomes says how the finished records without a note have ended. Call update after a change.
type outcomes struct {
	kept   bool   // the state has additions
	series uint32 // the session in which they began
	// Below knownFrom their ending is unknown, and below exactFrom their deliveries and redrives.
	knownFrom, exactFrom int64
	// filter has selected the records from filterFrom on. Below formerFilterEnd another one may have, and in between none.
	filter                      uint64
	filterFrom, formerFilterEnd int64
	purged                      []span // sorted by their ends; they may overlap
	// lostRedrives is the highest count of redrives that was forgotten. A resend counts on from it, so
	// that no two deliveries have the same identity.
	lostRedrives uint16
	resendLease  uint64 // the last lease before the latest resend
	erased       int64  // see State.Erased

	plainFrom int64  // from here on, a record that is accepted at its first delivery needs no note
	notedEnd  int64  // below it, such a record needs one anyway; it is not stored
	encoded   string // for the header; empty unless kept
}

func (o *outcomes) update() {
	if !o.kept {
		return
	}
	slices.SortFunc(o.purged, func(a, b span) int { return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.first, b.first)) })
	if excess := len(o.purged) - maxSpans; excess > 0 {
		o.knownFrom = max(o.knownFrom, o.purged[excess-1].end)
	}
	o.purged = slices.DeleteFunc(o.purged, func(s span) bool { return s.end <= max(s.first, o.knownFrom) })
	if o.plainFrom = max(o.knownFrom, o.exactFrom, o.formerFilterEnd); len(o.purged) > 0 {
		o.plainFrom = max(o.plainFrom, o.purged[len(o.purged)-1].end)
	}
	o.encoded = string(o.encode())
}

func (o *outcomes) wasPurged(offset int64) bool {
	return offset >= o.knownFrom && slices.ContainsFunc(o.purged, func(s span) bool { return s.first <= offset && offset < s.end })
}

// forget gives up what a note says.
func (o *outcomes) forget(n note) {
	if n.ending == Waiting || n.ending == Dead { // the entry or the dead record has the rest
		return
	}
	o.lostRedrives, o.exactFrom = max(o.lostRedrives, n.redrives), max(o.exactFrom, n.offset+1)
	implied := Accepted
	if o.wasPurged(n.offset) {
		implied = Canceled
	}
	if n.ending != implied {
		o.knownFrom = max(o.knownFrom, n.offset+1)
	}
}

// restart drops what concerns the records from an offset on, which are examined again.
func (o *outcomes) restart(next int64, firstLease uint64) {
	o.knownFrom, o.exactFrom, o.filterFrom = min(o.knownFrom, next), min(o.exactFrom, next), min(o.filterFrom, next)
	o.formerFilterEnd = min(o.formerFilterEnd, next)
	for i := range o.purged {
		o.purged[i].end = min(o.purged[i].end, next)
	}
	if o.resendLease != 0 && !issuedAfter(firstLease, o.resendLease) { // a restored cluster counts epochs from 0
		o.resendLease = firstLease
	}
}

func issuedAfter(lease, other uint64) bool { return int64(lease-other) > 0 }

// KeepsOutcomes reports whether the state has additions, which the operations on jobs require.
func (s *State) KeepsOutcomes() bool { return s.outcomes.kept }

// assumedRedrives exceeds the redrives of a record that has ended without additions. It varies, in case
// the record was resent under earlier additions that have been lost.
func assumedRedrives(series uint32) uint16 { return uint16(1000 + 100*(series%500)) }

func (s *State) configureOutcomes() {
	switch o := &s.outcomes; {
	case !o.kept && s.cfg.Outcomes:
		*o = outcomes{kept: true, knownFrom: s.next, filter: s.cfg.Filter, filterFrom: s.next, series: s.store.session}
		if s.next > s.store.origin {
			o.lostRedrives = assumedRedrives(o.series)
		}
	case o.kept && o.filter != s.cfg.Filter:
		if o.filter != 0 {
			o.formerFilterEnd = s.next
		}
		o.filter, o.filterFrom = s.cfg.Filter, s.next
	}
	s.outcomes.update()
}
