package delivery

import (
	"encoding/binary"
	"math"

	"github.com/chroniklog/chronik/storage/binread"
)

// The first byte of a stored note has its ending and these flags.
const (
	noteEndingMask = 7
	noteDueNow     = 8
	noteHasError   = 16
)

func (o *outcomes) encode() (b []byte) {
	for _, n := range [...]uint64{
		uint64(o.knownFrom), uint64(o.exactFrom), o.filter, uint64(o.filterFrom), uint64(o.formerFilterEnd),
		uint64(o.lostRedrives), o.resendLease, uint64(len(o.purged)),
	} {
		b = binary.AppendUvarint(b, n)
	}
	for _, s := range o.purged {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.first)), uint64(s.end-s.first))
	}
	return b
}

func readOutcomes(r *binread.Reader) outcomes {
	offset := func() int64 { return int64(r.UvarintMax(maxOffset)) }
	o := outcomes{kept: true, knownFrom: offset(), exactFrom: offset(), filter: r.Uvarint(), filterFrom: offset(), formerFilterEnd: offset()}
	o.lostRedrives, o.resendLease = uint16(r.UvarintMax(math.MaxUint16)), r.Uvarint()
	for range r.UvarintMax(maxSpans) {
		first := offset()
		o.purged = append(o.purged, span{first, first + int64(r.UvarintMax(uint64(maxOffset-first)))})
	}
	return o
}

func appendNotes(b []byte, notes []note) []byte {
	b = binary.AppendUvarint(b, uint64(len(notes)))
	reasons, changedAt := map[string]int{}, int64(0)
	for i := range notes {
		n, at := &notes[i], len(b)
		b = binary.AppendUvarint(append(b, byte(n.ending)), uint64(n.offset%pageOffsets))
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(n.deliveries)), uint64(n.redrives))
		if b, changedAt = binary.AppendVarint(b, n.changedAt-changedAt), n.changedAt; n.dueNow {
			b[at] |= noteDueNow
		}
		if n.reason == "" {
			continue
		}
		b[at] |= noteHasError
		index, known := reasons[n.reason]
		if !known {
			index = len(reasons)
			reasons[n.reason] = index
		}
		if b = binary.AppendUvarint(binary.AppendVarint(b, n.changedAt-n.errorAt), uint64(index)); !known {
			b = append(binary.AppendUvarint(b, uint64(len(n.reason))), n.reason...)
		}
	}
	return b
}

// readNotes adds the notes of a page. It drops those from logEnd on, whose records the log has lost.
func (s *State) readNotes(page Page, logEnd int64) error {
	r, number := binread.New(page.Data), additionsOf(page.Number)
	var reasons []string
	previous := note{offset: -1}
	for range r.UvarintMax(pageOffsets) {
		flags := r.Byte()
		n := note{offset: firstOffset(number) + int64(r.UvarintMax(pageOffsets-1))}
		n.ending, n.dueNow = JobState(flags&noteEndingMask), flags&noteDueNow != 0
		n.deliveries, n.redrives = uint16(r.UvarintMax(math.MaxUint16)), uint16(r.UvarintMax(math.MaxUint16))
		if n.changedAt = previous.changedAt + r.Varint(); flags&noteHasError != 0 {
			n.errorAt = n.changedAt - r.Varint()
			index := int(r.UvarintMax(uint64(len(reasons))))
			if index == len(reasons) {
				reasons = append(reasons, string(r.Take(int(r.UvarintMax(MaxStoredReason)))))
			}
			n.reason = reasons[index]
		}
		switch {
		case r.Failed():
			return r.End(ErrCorrupt)
		case flags >= 2*noteHasError || n.ending > Skipped:
			r.Fail("unknown flags")
		case n.offset <= previous.offset:
			r.Fail("offsets out of order")
		case n.offset >= logEnd:
			s.notesChanged(number)
		case n.offset >= s.next:
			s.notes.addMark(n)
		default:
			s.notes.set(n)
		}
		previous = n
	}
	return r.End(ErrCorrupt)
}
