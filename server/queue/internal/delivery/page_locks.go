package delivery

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/storage/binread"
)

// A page of locks looks like the notes of an abandoned series, for offsets that no log reaches. Release 0.5.0 deletes
// such a page, so its backup command still copies the rest of the state.
const (
	// lockPrefix is pageVersion, and the series 2³² − 1.
	lockPrefix   = "\x01\xff\xff\xff\xff\x0f"
	locksVersion = 1
	// lockPages is added to the number of the page of records.
	lockPages = 1 << 52
	// maxStoredMillis is more than any lock or time limit, and fits a time.Duration.
	maxStoredMillis = 1 << 40
)

// Flags of a stored lock.
const (
	lockProbe = 1 << iota
	lockReturnOnExpiry
	lockReserved
	lockLimit
	lockFirstDue
	lockHolder     // it differs from that of the previous lock
	knownLockFlags = 1<<iota - 1
)

// splitLocks separates the pages of locks from the other additions.
func splitLocks(additions []Page) (locks, others []Page) {
	for _, page := range additions {
		if bytes.HasPrefix(page.Data, []byte(lockPrefix)) && additionsOf(page.Number) > lockPages {
			locks = append(locks, page)
		} else {
			others = append(others, page)
		}
	}
	return locks, others
}

// encodeLocks returns the stored locks of a page of records.
func (s *State) encodeLocks(number int64) Page {
	page, first, previous := Page{Number: additionsOf(lockPages + number)}, firstOffset(number), lock{}
	for _, e := range s.between(first, first+pageOffsets) {
		if e.phase != locked || s.locks.at(e.offset).stored == 0 {
			continue
		}
		if page.Data == nil {
			page.Data = append([]byte(lockPrefix), locksVersion)
		}
		l := s.locks.at(e.offset)
		s.noteStored(l)
		page.Data = s.appendLock(binary.AppendUvarint(page.Data, uint64(e.offset-first)), l, &previous)
		previous = *l
	}
	return page
}

func (s *State) appendLock(b []byte, l, previous *lock) []byte {
	at := len(b)
	b = binary.AppendVarint(append(b, 0), int64(l.lease-previous.lease))
	b = appendMillis(b, l.stored)
	if l.probe {
		b[at] |= lockProbe
	}
	if l.returnOnExpiry {
		b[at] |= lockReturnOnExpiry
	}
	if l.reserved {
		b[at] |= lockReserved
	}
	if l.limit != Never {
		b[at] |= lockLimit
		b = appendMillis(b, time.Duration(l.limit-s.now))
	}
	if l.firstDue > 0 {
		b[at] |= lockFirstDue
		b = binary.AppendUvarint(b, uint64(l.firstDue))
	}
	if l.holder != previous.holder {
		b[at] |= lockHolder
		h := cmp.Or(l.holder, &Holder{})
		b = append(binary.AppendUvarint(binary.AppendVarint(b, h.Since), uint64(len(h.Worker))), h.Worker...)
	}
	return b
}

// appendMillis rounds up.
func appendMillis(b []byte, d time.Duration) []byte {
	return binary.AppendUvarint(b, uint64(min(max((d-1).Milliseconds()+1, 1), maxStoredMillis)))
}

func readMillis(r *binread.Reader) time.Duration {
	millis := r.UvarintMax(maxStoredMillis)
	if millis == 0 {
		r.Fail("a lock has no time left")
	}
	return time.Duration(millis) * time.Millisecond
}

func (s *State) readLock(r *binread.Reader, previous lock) lock {
	flags := r.Byte()
	if flags&^knownLockFlags != 0 {
		r.Fail("unknown flags")
	}
	l := lock{
		lease: previous.lease + uint64(r.Varint()), holder: previous.holder, limit: Never, storeAt: after(s.now, storeAge), restored: true,
		probe: flags&lockProbe != 0, returnOnExpiry: flags&lockReturnOnExpiry != 0, reserved: flags&lockReserved != 0,
	}
	l.stored = readMillis(r)
	if flags&lockLimit != 0 {
		l.limit = after(s.now, readMillis(r))
	}
	if flags&lockFirstDue != 0 {
		l.firstDue = int64(r.UvarintMax(uint64(Never)))
	}
	if flags&lockHolder != 0 {
		l.holder = &Holder{Since: r.Varint(), Worker: string(r.Take(int(r.UvarintMax(MaxWorkerName))))}
		if l.holder.Worker == "" {
			l.holder = nil
		}
	}
	return l
}

// loadLocks follows the pages of records. It drops the locks of records that those do not list as waiting for a delivery.
func (s *State) loadLocks(page Page) error {
	r, number := binread.New(page.Data[len(lockPrefix):]), additionsOf(page.Number)-lockPages
	if r.Byte() != locksVersion || number > lockPages {
		r.Fail("unknown version or page number")
	}
	var l lock
	for last := int64(-1); r.Len() > 0 && !r.Failed(); {
		offset := firstOffset(number) + int64(r.UvarintMax(pageOffsets-1))
		l = s.readLock(&r, l)
		switch e := s.find(offset); {
		case r.Failed():
		case offset <= last:
			r.Fail("offsets out of order")
		case e == nil || !e.available():
			s.locksChanged(number)
		default:
			e.phase, e.tried = locked, true
			s.setLock(offset, l, l.stored)
			s.nextStore = min(s.nextStore, l.storeAt)
		}
		last = offset
	}
	if err := r.End(ErrCorrupt); err != nil {
		return fmt.Errorf("page %d: %w", page.Number, err)
	}
	return nil
}
