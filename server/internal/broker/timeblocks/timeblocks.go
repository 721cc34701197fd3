// Package timeblocks caches the highest timestamp of the data records (not the transaction markers) in each offset
// range that a lookup by time has read.
//
// The stored time index counts control records. When old events are loaded in
// transactions, every marker is newer than all the data, so the index points at the
// first marker and a lookup has to read on from there. With this cache only the first
// lookup does; later ones skip the ranges that are too old.
//
// Trims and compaction only remove records, so a block stays a valid upper bound. An
// unclean election can replace records, so blocks belong to one leader epoch.
package timeblocks

import (
	"slices"
	"sort"
	"sync"
)

const (
	// MinBytes is how much a lookup should read at a time. A block of less than half
	// of it is cheap to read again, and is kept only as part of its predecessor.
	MinBytes = 64 << 10
	// maxBlocks limits a cache to about 16 KiB.
	maxBlocks = 512
)

// Block says that no data record in the offsets [From, To) is newer than Highest.
type Block struct {
	From, To int64
	Highest  int64 // Unix milliseconds
	Bytes    int
}

// Cache holds the blocks of one partition at one isolation level. The zero value is
// empty. It is safe for concurrent use.
type Cache struct {
	mu     sync.Mutex
	epoch  int32
	blocks []Block // sorted, without overlap
	grain  int     // adjacent blocks are joined up to this many bytes
}

// Pass records a block that was read in a leader epoch. It returns the first offset
// at or after the block's end that may hold a record at or after the time ts.
func (c *Cache) Pass(epoch int32, b Block, ts int64) (next int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch != c.epoch {
		c.epoch, c.blocks, c.grain = epoch, nil, 0
	}
	c.add(b)
	next = b.To
	for _, known := range c.blocks[c.after(next):] {
		if known.From > next || known.Highest >= ts {
			break
		}
		next = known.To
	}
	return next
}

// after is the index of the first block that ends after an offset.
func (c *Cache) after(offset int64) int {
	return sort.Search(len(c.blocks), func(i int) bool { return c.blocks[i].To > offset })
}

// add stores the first part of b that no block covers.
func (c *Cache) add(b Block) {
	i := c.after(b.From)
	for ; i < len(c.blocks) && c.blocks[i].From <= b.From; i++ {
		b.From = c.blocks[i].To
	}
	if i < len(c.blocks) {
		b.To = min(b.To, c.blocks[i].From)
	}
	small := b.Bytes < MinBytes/2
	switch {
	case b.From >= b.To:
	case i > 0 && c.blocks[i-1].To == b.From && (small || c.blocks[i-1].Bytes < c.grain):
		c.blocks[i-1].join(b)
	case !small:
		if c.blocks = slices.Insert(c.blocks, i, b); len(c.blocks) >= maxBlocks {
			c.shrink()
		}
	}
}

func (b *Block) join(next Block) {
	b.To, b.Highest, b.Bytes = next.To, max(b.Highest, next.Highest), b.Bytes+next.Bytes
}

// shrink halves the number of blocks: of each pair it keeps both as one if they are
// adjacent, and otherwise the larger.
func (c *Cache) shrink() {
	kept, total := c.blocks[:0], 0
	for pair := range slices.Chunk(c.blocks, 2) {
		first, last := pair[0], pair[len(pair)-1]
		if first.To == last.From {
			first.join(last)
		} else if last.Bytes > first.Bytes {
			first = last
		}
		kept, total = append(kept, first), total+first.Bytes
	}
	c.blocks, c.grain = kept, total/len(kept)
}
