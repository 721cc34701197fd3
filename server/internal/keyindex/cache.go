package keyindex

import (
	"sort"
	"sync"
)

// maxCacheBytes limits the cache of pages. The system caches the files too, so a miss costs only a system call.
const maxCacheBytes = 256 << 20

// cacheSlot holds the page that was last read of those that map to it.
type cacheSlot struct {
	mu     sync.Mutex
	file   uint64 // its ID
	number int
	page   *[pageBytes]byte // nil if the slot is empty
}

// searchPage appends the entries of a page whose order is between low and high, inclusive.
func (s *Set) searchPage(hits []hit, f *file, number int, low, high uint64) ([]hit, error) {
	slots := s.cache()
	c := &slots[(f.ID+uint64(number))%uint64(len(slots))]
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.page == nil || c.file != f.ID || c.number != number {
		if c.page == nil {
			c.page = new([pageBytes]byte)
		}
		if err := f.readPages(s.files, number, c.page[:]); err != nil {
			c.page = nil
			return hits, err
		}
		c.file, c.number = f.ID, number
	}
	page, n := c.page[:], f.entriesIn(number)
	for i := sort.Search(n, func(i int) bool { return entryAt(page, i).order >= low }); i < n && entryAt(page, i).order <= high; i++ {
		e := entryAt(page, i)
		hits = append(hits, hit{f.From + e.delta(), e.position})
	}
	return hits, nil
}
