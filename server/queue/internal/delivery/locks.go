package delivery

import (
	"iter"
	"time"
)

// lock is a worker's hold on a record.
type lock struct {
	lease          uint64
	deadline       int64
	limit          int64         // of deadline, from Config.Timeout
	firstDue       int64         // see NoteAge
	duration       time.Duration // of the latest grant or renewal
	stored         time.Duration // its span in the pages; 0: it is not stored
	storeAt        int64         // when it is written next
	member         string
	holder         *Holder // nil if the request named no worker
	probe          bool
	returnOnExpiry bool
	reserved       bool // the worker has not started the record, which it runs alone
	watched        bool // see Watch
	restored       bool // it has not been renewed since it was loaded
}

// Holder is the worker of a lock. The locks of one request share it.
type Holder struct {
	Worker string
	Since  int64
}

// Workers adds the number of locks of each named worker to counts.
func (s *State) Workers(counts map[string]int64) {
	for _, l := range s.locks.all() {
		if l.holder != nil {
			counts[l.holder.Worker]++
		}
	}
}

// blockOffsets is the number of bits in lockBlock.used.
const blockOffsets = 16

// lockBlock holds the locks of consecutive offsets.
type lockBlock struct {
	number int64
	used   uint16
	locks  [blockOffsets]lock
}

// lockTable maps offsets to locks. Workers take runs of records, so most accesses are to the
// same block as the previous one and need no map lookup.
type lockTable struct {
	blocks map[int64]*lockBlock // none is empty
	recent *lockBlock
	spare  []*lockBlock
}

func (t *lockTable) block(offset int64) *lockBlock {
	if number := offset / blockOffsets; t.recent == nil || t.recent.number != number {
		t.recent = t.blocks[number]
	}
	return t.recent
}

// get returns the lock of a locked record.
func (t *lockTable) get(offset int64) lock { return *t.at(offset) }

func (t *lockTable) at(offset int64) *lock { return &t.block(offset).locks[offset%blockOffsets] }

func (t *lockTable) set(offset int64, l lock) {
	b := t.block(offset)
	if b == nil {
		if last := len(t.spare) - 1; last >= 0 {
			b, t.spare = t.spare[last], t.spare[:last]
		} else {
			b = new(lockBlock)
		}
		b.number = offset / blockOffsets
		t.blocks[b.number], t.recent = b, b
	}
	b.locks[offset%blockOffsets] = l
	b.used |= 1 << (offset % blockOffsets)
}

// remove removes the lock of a locked record.
func (t *lockTable) remove(offset int64) {
	b := t.block(offset)
	if b.used &^= 1 << (offset % blockOffsets); b.used == 0 {
		delete(t.blocks, b.number)
		t.recent, t.spare = nil, append(t.spare, b)
	}
}

func (t *lockTable) empty() bool { return len(t.blocks) == 0 }

// all yields the offsets and their locks in no particular order.
func (t *lockTable) all() iter.Seq2[int64, lock] {
	return func(yield func(int64, lock) bool) {
		for _, b := range t.blocks {
			for i := range int64(blockOffsets) {
				if b.used&(1<<i) != 0 && !yield(b.number*blockOffsets+i, b.locks[i]) {
					return
				}
			}
		}
	}
}
