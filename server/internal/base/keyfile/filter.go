package keyfile

import "math/bits"

// A new filter passes about 0.01% of absent hashes. Successive halvings raise that to 0.4%, 8% and 50%.
const (
	bitsPerEntry = 24
	probes       = 7
	lineBits     = 512
)

// filter is a Bloom filter in which all bits of a hash are in one cache line. It is immutable once it is shared.
type filter struct {
	lines    [][lineBits / 64]uint64
	original uint32 // the number of lines before any halving
	halvings uint8
}

func newFilter(entries int) *filter {
	n := entries*bitsPerEntry/lineBits + 1
	return &filter{lines: make([][lineBits / 64]uint64, n), original: uint32(n)}
}

// locate returns the line of a hash, and a number whose digits in base lineBits select its bits.
func (f *filter) locate(hash uint64) (line *[lineBits / 64]uint64, digits uint64) {
	i, _ := bits.Mul64(hash, uint64(f.original))
	return &f.lines[i>>f.halvings], hash * 0x9e3779b97f4a7c15
}

func (f *filter) add(hash uint64) {
	line, digits := f.locate(hash)
	for range probes {
		line[digits%lineBits/64] |= 1 << (digits % 64)
		digits /= lineBits
	}
}

// MayHave reports whether the file may have an entry with the hash. It does not read the file.
func (f *File) MayHave(hash uint64) bool {
	current := f.filter.Load()
	if current == nil {
		return true
	}
	line, digits := current.locate(hash)
	for range probes {
		if line[digits%lineBits/64]&(1<<(digits%64)) == 0 {
			return false
		}
		digits /= lineBits
	}
	return true
}

// FilterBytes returns the memory that the filter uses.
func (f *File) FilterBytes() int64 {
	if current := f.filter.Load(); current != nil {
		return int64(len(current.lines)) * lineBits / 8
	}
	return 0
}

// ShrinkFilter halves the filter until it has been halved the given number of times in total, or is gone. It returns
// the bytes freed. Calls must not overlap.
func (f *File) ShrinkFilter(halvings uint8) (freed int64) {
	old, before := f.filter.Load(), f.FilterBytes()
	if old == nil || old.halvings >= halvings {
		return 0
	}
	var next *filter
	if halvings < MaxHalvings {
		shift := halvings - old.halvings
		next = &filter{lines: make([][lineBits / 64]uint64, (len(old.lines)-1)>>shift+1), original: old.original, halvings: halvings}
		for i := range old.lines {
			for j, word := range old.lines[i] {
				next.lines[i>>shift][j] |= word
			}
		}
	}
	f.filter.Store(next)
	return before - f.FilterBytes()
}

// MaxHalvings is the number of halvings that removes a filter, because it would pass nearly every hash.
const MaxHalvings = 4
