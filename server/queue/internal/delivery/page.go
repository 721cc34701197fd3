package delivery

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/chroniklog/chronik/storage/binread"
)

// ErrCorrupt means that a stored page cannot be decoded.
var ErrCorrupt = errors.New("the stored delivery state is corrupt or has a newer format")

// The page format is described in server/queue/FORMAT.md.
const (
	pageVersion     = 1
	extendedVersion = 2 // of a page with parked records or tracebacks
	headerPage      = 0
	pageOffsets     = 512
	maxOffset       = 1 << 62
	// MaxStoredReason is where a reason is truncated, which keeps a page smaller than a write.
	MaxStoredReason = 256
)

// Flags of a stored record.
const (
	flagDead = 1 << iota
	flagDying
	flagKey
	flagRedriven
	flagLetter
	knownFlags = 1<<iota - 1
)

func pageOf(offset int64) int64      { return offset/pageOffsets + 1 }
func firstOffset(number int64) int64 { return (number - 1) * pageOffsets }

type header struct {
	frontier, expired int64
	epoch             int32  // of the leader that wrote it
	outcomes          string // encoded, for the additions; empty without them
}

func (h header) encode() []byte {
	b := binary.AppendUvarint(binary.AppendUvarint([]byte{pageVersion}, uint64(h.frontier)), uint64(h.expired))
	return binary.AppendUvarint(b, uint64(h.epoch))
}

func openPage(data []byte) binread.Reader {
	r := binread.New(data)
	if r.Byte() != pageVersion {
		r.Fail("unknown version")
	}
	return r
}

func decodeHeader(data []byte) (header, error) {
	r := openPage(data)
	h := header{frontier: int64(r.UvarintMax(maxOffset)), expired: int64(r.UvarintMax(math.MaxInt64))}
	h.epoch = int32(r.UvarintMax(math.MaxInt32))
	return h, r.End(ErrCorrupt)
}

// encodePage returns nil if the page lists no record.
func (s *State) encodePage(number int64) []byte {
	first := firstOffset(number)
	entries, dead := s.between(first, min(first+pageOffsets, s.store.frontier)), s.dead.pages[number]
	b := s.beginPage(number)
	due := int64(0)
	for i := range entries {
		e := &entries[i]
		if !e.unfinished() || e.phase == locked && s.cfg.Mutation.ForgetsLocked {
			continue
		}
		flags := byte(0)
		if e.phase == dying {
			flags = flagDying
		}
		b = appendRecord(b, flags, e.offset, e.key, e.redrives, s.item(e, 0).Letter)
		b = binary.AppendUvarint(b, uint64(e.failures))
		b, due = binary.AppendVarint(b, e.due-due), e.due
		if e.phase == dying {
			reason := StoredReason(s.dead.pending[e.offset].reason)
			b = append(binary.AppendUvarint(b, uint64(len(reason))), reason...)
		}
	}
	for _, d := range dead {
		b = appendRecord(b, flagDead, d.offset, d.key, d.redrives, d.letter())
	}
	if len(b) == 1 {
		return nil
	}
	return b
}

// appendRecord appends the fields that unfinished and dead records share.
func appendRecord(b []byte, flags byte, offset int64, key uint64, redrives uint16, letter Location) []byte {
	at := len(b)
	b = binary.AppendUvarint(append(b, flags), uint64(offset%pageOffsets))
	if key != 0 {
		b[at] |= flagKey
		b = binary.BigEndian.AppendUint64(b, key)
	}
	if redrives > 0 {
		b[at] |= flagRedriven
		b = binary.AppendUvarint(b, uint64(redrives))
	}
	if letter.Exists() {
		b[at] |= flagLetter
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(letter.Partition)), uint64(letter.Offset))
	}
	return b
}

func readRecord(r *binread.Reader, first int64) (flags byte, e entry, letter Location) {
	flags, letter = r.Byte(), NoLetter()
	if flags&^knownFlags != 0 || flags&flagDead != 0 && flags&flagDying != 0 {
		r.Fail("unknown flags")
	}
	e.offset = first + int64(r.UvarintMax(pageOffsets-1))
	if flags&flagKey != 0 {
		var key [8]byte
		r.Fill(key[:])
		e.key = binary.BigEndian.Uint64(key[:])
	}
	if flags&flagRedriven != 0 {
		e.redrives = uint16(r.UvarintMax(math.MaxUint16))
	}
	if flags&flagLetter != 0 {
		letter = Location{Partition: int32(r.UvarintMax(math.MaxInt32)), Offset: int64(r.UvarintMax(maxOffset))}
	}
	return flags, e, letter
}

// decodePage adds the records of a page. It drops those from s.next on, which the log has lost.
func (s *State) decodePage(page Page) error {
	r := binread.New(page.Data)
	var listed [pageOffsets]bool
	if version := r.Byte(); version == extendedVersion {
		s.readGroups(&r, page.Number, &listed)
	} else if version != pageVersion {
		r.Fail("unknown version")
	}
	for due := int64(0); r.Len() > 0 && !r.Failed(); {
		flags, e, letter := readRecord(&r, firstOffset(page.Number))
		reason := ""
		if flags&flagDead == 0 {
			e.failures = uint16(r.UvarintMax(math.MaxUint16))
			due += r.Varint()
		}
		if flags&flagDying != 0 {
			reason = string(r.Take(int(r.UvarintMax(MaxStoredReason))))
		}
		switch {
		case r.Failed():
		case listed[e.offset%pageOffsets], flags&flagDead == 0 && len(s.entries) > 0 && e.offset < s.entries[len(s.entries)-1].offset:
			r.Fail("offsets out of order")
		case e.offset >= s.next:
			s.store.dirty[page.Number] = struct{}{}
		case flags&flagDead != 0:
			s.dead.add(deadRecord{e.offset, e.key, letter.Offset, letter.Partition, e.redrives})
		default:
			if e.due = due; s.cfg.Mutation.ForgetsDueTimes {
				e.due = s.now
			}
			if letter.Exists() {
				s.dead.redriven[e.offset] = letter
			}
			if flags&flagDying != 0 {
				e.phase, s.dead.nextAttempt = dying, s.now
				s.dead.pending[e.offset] = pendingLetter{reason: reason, attemptAt: s.now}
			}
			s.entries = append(s.entries, e)
		}
		listed[e.offset%pageOffsets] = true
	}
	return r.End(ErrCorrupt)
}

// Extended reports whether a page has the version that release 0.4.0 cannot load.
func (p Page) Extended() bool { return len(p.Data) > 0 && p.Data[0] == extendedVersion }
