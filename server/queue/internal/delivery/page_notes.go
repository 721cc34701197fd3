package delivery

import (
	"encoding/binary"
	"math"

	"github.com/chroniklog/chronik/storage/binread"
)

// The first byte of a stored note has its ending and these flags.
const (
	noteEndingMask   = 7
	noteDueNow       = 8
	noteHasError     = 16
	noteHasTraceback = 32
	noteAbandoned    = 64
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
	if o.erased > 0 {
		b = binary.AppendUvarint(b, uint64(o.erased))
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
	if r.Len() > 0 {
		o.erased = offset()
	}
	return o
}

func appendNotes(b []byte, notes []note) []byte {
	b = binary.AppendUvarint(b, uint64(len(notes)))
	reasons, tracebacks, changedAt := map[string]int{}, map[string]int{}, int64(0)
	for i := range notes {
		n, at := &notes[i], len(b)
		b = binary.AppendUvarint(append(b, byte(n.ending)), uint64(n.offset%pageOffsets))
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(n.deliveries)), uint64(n.redrives))
		if b, changedAt = binary.AppendVarint(b, n.changedAt-changedAt), n.changedAt; n.dueNow {
			b[at] |= noteDueNow
		}
		if n.abandoned {
			b[at] |= noteAbandoned
		}
		if n.reason == "" {
			continue
		}
		b[at] |= noteHasError
		b = appendShared(binary.AppendVarint(b, n.changedAt-n.errorAt), reasons, n.reason)
		if n.traceback != "" {
			b[at] |= noteHasTraceback
			b = appendShared(b, tracebacks, n.traceback)
		}
	}
	return b
}

// appendShared appends the index of a text among the distinct ones so far, and the text itself if it is new.
func appendShared(b []byte, seen map[string]int, text string) []byte {
	if index, known := seen[text]; known {
		return binary.AppendUvarint(b, uint64(index))
	}
	index := len(seen)
	seen[text] = index
	return append(binary.AppendUvarint(binary.AppendUvarint(b, uint64(index)), uint64(len(text))), text...)
}

func readShared(r *binread.Reader, seen *[]string, maxBytes uint64) string {
	index := int(r.UvarintMax(uint64(len(*seen))))
	if index == len(*seen) {
		*seen = append(*seen, string(r.Take(int(r.UvarintMax(maxBytes)))))
	}
	return (*seen)[index]
}

// readNotes adds the notes of a page. It drops those from logEnd on, whose records the log has lost.
func (s *State) readNotes(page Page, logEnd int64) error {
	r, number := binread.New(page.Data), additionsOf(page.Number)
	var reasons, tracebacks []string
	previous := note{offset: -1}
	for range r.UvarintMax(pageOffsets) {
		flags := r.Byte()
		n := note{offset: firstOffset(number) + int64(r.UvarintMax(pageOffsets-1))}
		n.ending, n.dueNow, n.abandoned = JobState(flags&noteEndingMask), flags&noteDueNow != 0, flags&noteAbandoned != 0
		n.deliveries, n.redrives = uint16(r.UvarintMax(math.MaxUint16)), uint16(r.UvarintMax(math.MaxUint16))
		if n.changedAt = previous.changedAt + r.Varint(); flags&noteHasError != 0 {
			n.errorAt = n.changedAt - r.Varint()
			n.reason = readShared(&r, &reasons, MaxStoredReason)
		}
		if flags&noteHasTraceback != 0 {
			n.traceback = readShared(&r, &tracebacks, MaxTraceback)
		}
		switch {
		case r.Failed():
			return r.End(ErrCorrupt)
		case flags >= 2*noteAbandoned || flags&noteHasTraceback != 0 && n.reason == "" || n.ending > Skipped:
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
