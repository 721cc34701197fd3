package delivery

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// Page is a part of the stored state. In a write, nil Data deletes the page.
type Page struct {
	Number int64
	Data   []byte
}

// pageOverhead is the most that the store adds to a page.
const pageOverhead = 128

// storeState tracks the difference between the state and its pages.
type storeState struct {
	// frontier is the offset below which the pages describe the records. Nothing has happened to
	// those from there on, so a new leader can examine them again.
	frontier int64
	epoch    int32
	header   header // as last flushed
	session  uint32
	origin   int64
	dirty    map[int64]struct{}
	// dirtyNotes are those of the dirty pages whose notes have changed.
	dirtyNotes map[int64]struct{}
	// dirtyLocks are those whose stored locks have changed.
	dirtyLocks map[int64]struct{}
	sums       pageSums
	// finished and flushed are the entries whose end is in no write yet, and in the current one.
	finished, flushed []int64
	// purges counts all purges, and the others those up to the current write and the last one.
	purges, flushedPurges, storedPurges int
	extended                            bool // see TakeExtended
}

// Session describes the leader that loads a state.
type Session struct {
	// Number is unique among the sessions of a state, and makes their leases differ.
	Number uint32
	Epoch  int32  // the leader epoch of the partition
	Seed   uint64 // random
	Now    int64
	// Origin is the first offset of a state without pages.
	Origin int64
	// LogEnd is where the log's records up to StoredEpoch end. It is below stored offsets if the log
	// has lost records, whose offsets are used again.
	LogEnd int64
}

// StoredEpoch returns the leader epoch in which pages were last written, or false if they have no
// valid header. They describe no record of a later epoch.
func StoredEpoch(pages []Page) (int32, bool) {
	if _, pages = splitPages(pages); len(pages) == 0 || pages[0].Number != headerPage {
		return 0, false
	}
	h, err := decodeHeader(pages[0].Data)
	return h.epoch, err == nil
}

// firstLease has the low 16 bits of the epoch and of the session's number, and a counter of 32 bits.
func (s Session) firstLease() uint64 { return uint64(s.Epoch)<<48 | uint64(uint16(s.Number))<<32 }

// LeaseEpoch returns the leader epoch in which a lease was issued.
func (s *State) LeaseEpoch(lease uint64) int32 {
	return s.store.epoch + int32(int16(lease>>48)-int16(s.store.epoch))
}

// Load restores a state from its pages, which are in order. Its stored locks last for their span from Session.Now.
func Load(cfg Config, session Session, pages []Page) (*State, error) {
	s, err := decode(cfg, session, pages)
	if err == nil {
		s.Configure(cfg)
	}
	return s, err
}

// decode ignores the additions without Config.Outcomes.
func decode(cfg Config, session Session, pages []Page) (*State, error) {
	s := &State{
		cfg: cfg, now: session.Now, seed: session.Seed, lease: session.firstLease(),
		locks: lockTable{blocks: map[int64]*lockBlock{}}, nextExpiry: Never, nextStore: Never, lastProbe: -1,
		progress: map[int64]string{}, awaited: map[int64]struct{}{},
		dead: deadRecords{
			pages: map[int64][]deadRecord{}, pending: map[int64]pendingLetter{}, redriven: map[int64]Location{}, nextAttempt: Never,
			ranks: map[int64]rankRange{},
		},
		notes: noteTable{pages: map[int64][]note{}},
		store: storeState{
			epoch: session.Epoch, header: header{frontier: -1}, session: session.Number, origin: session.Origin,
			dirty: map[int64]struct{}{}, dirtyNotes: map[int64]struct{}{}, dirtyLocks: map[int64]struct{}{},
			sums: pageSums{pages: map[int64]uint32{}},
		},
	}
	s.next = min(session.Origin, session.LogEnd)
	additions, pages := splitPages(pages)
	for i, page := range pages {
		var err error
		s.store.sums.set(page)
		switch {
		case i == 0 && page.Number == headerPage:
			s.store.header, err = decodeHeader(page.Data)
			s.next, s.expired = min(s.store.header.frontier, session.LogEnd), s.store.header.expired
		case i == 0 || page.Number <= pages[i-1].Number || page.Number > pageOf(maxOffset):
			err = fmt.Errorf("%w: unexpected page number", ErrCorrupt)
		default:
			err = s.decodePage(page)
		}
		if err != nil {
			return nil, fmt.Errorf("page %d: %w", page.Number, err)
		}
	}
	locks, additions := splitLocks(additions)
	for _, page := range locks {
		if err := s.loadLocks(page); err != nil {
			return nil, err
		}
	}
	if cfg.Outcomes {
		if err := s.loadAdditions(additions, session.LogEnd); err != nil {
			return nil, err
		}
	}
	s.store.frontier, s.blank = s.next, s.next == 0
	s.outcomes.restart(s.next, s.lease)
	s.outcomes.erased = min(s.outcomes.erased, session.LogEnd)
	s.outcomes.update()
	s.reindex()
	return s, nil
}

// Truncate returns the pages of a state whose log has lost the records from end on. They have no
// locks, because they are for another cluster than that of the workers.
func Truncate(pages map[int64][]byte, end int64) (map[int64][]byte, error) {
	h, _ := decodeHeader(pages[headerPage]) // Rebase reports a corrupt header
	return Rebase(pages, end, h.epoch)
}

// Rebase is Truncate for a copy of the log, whose records have leader epochs up to epoch.
func Rebase(pages map[int64][]byte, end int64, epoch int32) (map[int64][]byte, error) {
	if len(pages) == 0 {
		return pages, nil
	}
	var list []Page
	for _, number := range slices.Sorted(maps.Keys(pages)) {
		list = append(list, Page{number, pages[number]})
	}
	s, err := decode(Config{Outcomes: true}, Session{Epoch: epoch, LogEnd: end}, list)
	if err != nil {
		return nil, err
	}
	if pages[headerPage] == nil { // only the additions of a deleted state are left
		return nil, nil
	}
	for _, offset := range s.lockedWhere(func(lock) bool { return true }) {
		s.giveBack(s.find(offset))
	}
	changed, _ := s.Flush(math.MaxInt)
	pages = maps.Clone(pages)
	for _, page := range changed {
		if pages[page.Number] = page.Data; page.Data == nil {
			delete(pages, page.Number)
		}
	}
	return pages, nil
}

// changed marks a record for the next write.
func (s *State) changed(offset int64) {
	s.advanceFrontier(offset + 1)
	s.store.dirty[pageOf(offset)] = struct{}{}
	s.touch(offset)
}

func (s *State) advanceFrontier(to int64) {
	if to <= s.store.frontier {
		return
	}
	marked := int64(headerPage)
	for i := s.search(s.store.frontier); i < len(s.entries) && s.entries[i].offset < to; i++ {
		if n := pageOf(s.entries[i].offset); n != marked {
			s.store.dirty[n], marked = struct{}{}, n
		}
	}
	for _, g := range s.parked.between(s.store.frontier, to) {
		s.store.dirty[g.page] = struct{}{}
	}
	s.store.frontier = to
}

// Dirty reports whether there are changes that Flush has not returned.
func (s *State) Dirty() bool {
	return len(s.store.dirty) > 0 || s.store.header != s.header()
}

func (s *State) header() header {
	return header{s.store.frontier, s.expired, s.store.epoch, s.outcomes.encoded}
}

// Flush returns the changed pages, to be written atomically. If they exceed maxBytes, it returns
// the first of them and complete is false. Call Stored before the next Flush. If the write fails,
// discard the state and load it again.
func (s *State) Flush(maxBytes int) (pages []Page, complete bool) {
	// Pass the offsets without a record, so that they do not count as expired after a reload.
	end := s.next
	if i := s.search(s.store.frontier); i < len(s.entries) {
		end = s.entries[i].offset
	}
	s.store.frontier = s.parked.first(s.store.frontier, end)
	h := s.header()
	pages, complete = []Page{{Number: headerPage}}, true
	size := 4*pageOverhead + len(h.outcomes) // the header and its additions
	var lockList []Page                      // they are not part of the checksum
	for _, number := range slices.Sorted(maps.Keys(s.store.dirty)) {
		data, notes, locks := s.encodePage(number), Page{}, Page{}
		_, withNotes := s.store.dirtyNotes[number]
		if withNotes {
			notes = s.encodeNotes(number)
			size += len(notes.Data) + pageOverhead
		}
		_, withLocks := s.store.dirtyLocks[number]
		if withLocks {
			locks = s.encodeLocks(number)
			size += len(locks.Data) + pageOverhead
		}
		if size += len(data) + pageOverhead; size > maxBytes && len(pages) > 1 {
			// A record below the header's frontier is done unless a page lists it.
			h.frontier, complete = min(h.frontier, max(s.store.header.frontier, firstOffset(number))), false
			break
		}
		if pages = append(pages, Page{number, data}); withNotes {
			pages = append(pages, notes)
		}
		if withLocks {
			lockList = append(lockList, locks)
		}
		delete(s.store.dirtyLocks, number)
		delete(s.store.dirty, number)
		delete(s.store.dirtyNotes, number)
	}
	if complete {
		s.store.flushed, s.store.finished = s.store.finished, s.store.flushed
		s.store.flushedPurges = s.store.purges
		if len(pages) > 8 {
			s.store.dirty = map[int64]struct{}{} // a map keeps its size, and iterating takes that long
		}
	}
	if h == s.store.header {
		pages = pages[1:]
	} else {
		pages[0].Data, s.store.header = h.encode(), h
	}
	for _, page := range pages {
		s.store.sums.set(page)
	}
	if s.outcomes.kept && len(pages) > 0 {
		pages = append(pages, s.encodeOutcomes())
	}
	return append(pages, lockList...), complete
}

// Stored reports that the pages of the last Flush are durable.
func (s *State) Stored() {
	for _, offset := range s.store.flushed {
		e := s.find(offset)
		s.releaseKey(e.key)
		s.retire(e)
	}
	s.store.flushed, s.store.storedPurges = shrink(s.store.flushed[:0]), s.store.flushedPurges
	s.compact()
}
