package delivery

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
)

// additionsOf returns the number of the page that adds outcomes to the header, or notes to a page of records.
// It is negative, and the function is its own inverse.
func additionsOf(number int64) int64 { return ^number }

// splitPages separates the additions from the other pages of an ordered list.
func splitPages(pages []Page) (additions, plain []Page) {
	i := slices.IndexFunc(pages, func(p Page) bool { return p.Number >= headerPage })
	if i < 0 {
		return pages, nil
	}
	return pages[:i], pages[i:]
}

// pageSums identifies the stored pages. A release that does not know additions changes the other pages without
// them, so they apply only to pages with the total that they name.
type pageSums struct {
	pages map[int64]uint32
	total uint32
}

func (p *pageSums) set(page Page) {
	p.total -= p.pages[page.Number]
	if page.Data == nil {
		delete(p.pages, page.Number)
		return
	}
	sum := crc32.Update(uint32(page.Number), crc32.IEEETable, page.Data)
	p.pages[page.Number], p.total = sum, p.total+sum
}

func (s *State) beginAdditions() []byte {
	return binary.AppendUvarint(append(make([]byte, 0, 64), pageVersion), uint64(s.outcomes.series))
}

// encodeOutcomes must follow all other pages of a write.
func (s *State) encodeOutcomes() Page {
	b := binary.AppendUvarint(s.beginAdditions(), uint64(s.store.sums.total))
	return Page{additionsOf(headerPage), append(b, s.outcomes.encoded...)}
}

func (s *State) encodeNotes(number int64) Page {
	page := Page{Number: additionsOf(number)}
	if notes := s.notes.pages[number]; len(notes) > 0 {
		page.Data = appendNotes(s.beginAdditions(), notes)
		if slices.ContainsFunc(notes, func(n note) bool { return n.traceback != "" || n.abandoned }) {
			page.Data[0] = extendedVersion
		}
	}
	return page
}

// notesChanged marks the notes of a page for the next write.
func (s *State) notesChanged(number int64) {
	s.store.dirty[number], s.store.dirtyNotes[number] = struct{}{}, struct{}{}
}

// loadAdditions follows the other pages. It leaves the state without outcomes unless the additions were written with those.
func (s *State) loadAdditions(pages []Page, logEnd int64) error {
	var o outcomes
	var current []Page
	var total uint32
	for _, page := range slices.Backward(pages) {
		r, number := openPage(page.Data), additionsOf(page.Number)
		if number != headerPage && page.Extended() {
			r = binread.New(page.Data[1:])
		}
		switch series := uint32(r.UvarintMax(math.MaxUint32)); {
		case number > pageOf(maxOffset):
			r.Fail("unexpected page number")
		case number == headerPage:
			total, o = uint32(r.UvarintMax(math.MaxUint32)), readOutcomes(&r)
			o.series = series
		case o.kept && series == o.series:
			current = append(current, Page{page.Number, r.Take(r.Len())})
			s.store.sums.set(page)
		default: // of additions that were dropped
			r.Take(r.Len())
			s.notesChanged(number)
		}
		if err := r.End(ErrCorrupt); err != nil {
			return fmt.Errorf("page %d: %w", page.Number, err)
		}
	}
	if !o.kept || total != s.store.sums.total {
		for _, page := range current {
			s.store.sums.set(Page{Number: page.Number})
			s.notesChanged(additionsOf(page.Number))
		}
		return nil
	}
	s.outcomes, s.store.header.outcomes = o, string(o.encode())
	for _, page := range current {
		if err := s.readNotes(page, logEnd); err != nil {
			return fmt.Errorf("page %d: %w", page.Number, err)
		}
	}
	return nil
}

// Intact reports whether the ordered pages of a state are exactly those of one moment, as the checksum in their
// additions proves. Otherwise a write may have been lost, and with it the only page that lists an unfinished record.
func Intact(pages []Page) bool {
	s, err := decode(Config{Outcomes: true}, Session{LogEnd: maxOffset}, pages)
	return err == nil && (len(pages) == 0 || s.outcomes.kept)
}

// Restart returns a state that delivers every record from Session.Origin on, and whose writes delete the given pages.
func Restart(cfg Config, session Session, pages []Page) *State {
	s, _ := Load(cfg, session, nil) // only pages can be invalid
	locks, pages := splitLocks(pages)
	for _, page := range locks {
		s.locksChanged(additionsOf(page.Number) - lockPages)
	}
	for _, page := range pages {
		if number := max(page.Number, additionsOf(page.Number)); number != headerPage {
			s.notesChanged(number)
		}
	}
	s.NoteFailure("a part of the queue's state was lost to damage, so all jobs are delivered again")
	return s
}
