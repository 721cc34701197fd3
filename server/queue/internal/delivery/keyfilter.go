package delivery

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

const (
	// maxPlanes makes a false match too rare to matter.
	maxPlanes = 24
	// maxWidth columns fit in a word that starts at a byte.
	maxWidth = 57
	// Each attempt to build a filter adds a byte to its planes.
	maxFilterAttempts = 16
)

// keyFilter is a ribbon filter. Each key is a linear equation over a few adjacent columns, and each plane is a
// solution for one bit of all keys. Another key satisfies a plane half of the time.
//
// A check asks thousands of filters, so false matches decide its cost. With 17 bits for each key, a Bloom filter has
// about 40 times as many, and it cannot give up a bit without the keys. A filter without planes matches every key.
type keyFilter struct {
	data          []byte // the planes in turn, and padding for a word
	keys, columns uint16
	planes        uint8
}

// probe is a key that is prepared for many lookups.
type probe struct {
	hash         uint64 // differs for all keys; its high bits choose the columns, and its low bits are the results
	coefficients uint64
}

// mix is the bijection of SplitMix64. The values of HashKey are similar for similar keys.
func mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

func newProbe(hash uint64) probe { return probe{hash, mix(hash) | 1} }

// scale maps a hash to a number below n, and keeps the order.
func scale(hash uint64, n uint) uint { return uint(hash >> 32 * uint64(n) >> 32) }

// newKeyFilter takes distinct hashes, and about size bits.
func newKeyFilter(hashes []uint64, size int) keyFilter {
	f := keyFilter{keys: uint16(len(hashes)), columns: uint16(len(hashes)) &^ 7}
	for range maxFilterAttempts {
		f.columns += 8
		if f.solve(hashes, f.planesFor(size)) {
			break
		}
	}
	return f
}

func (f *keyFilter) planesFor(size int) uint8 { return uint8(min(size/int(f.keys), maxPlanes)) }

func (f *keyFilter) length() int { return int(f.planes)*int(f.columns)/8 + 7 }

func (f *keyFilter) equation(p probe) (column uint, coefficients uint64) {
	width := min(uint(f.columns), maxWidth)
	return scale(p.hash, uint(f.columns)-width+1), p.coefficients & (1<<(width%64) - 1)
}

// solve is Gaussian elimination. It changes nothing if the equations contradict each other.
func (f *keyFilter) solve(hashes []uint64, planes uint8) bool {
	var rows [pageOffsets + maxFilterAttempts*8]struct{ coefficients, results uint64 }
	for _, results := range hashes {
		column, coefficients := f.equation(newProbe(results))
		for rows[column].coefficients != 0 {
			coefficients ^= rows[column].coefficients
			results ^= rows[column].results
			if coefficients == 0 {
				return false
			}
			shift := uint(bits.TrailingZeros64(coefficients))
			column, coefficients = column+shift, coefficients>>shift
		}
		rows[column].coefficients, rows[column].results = coefficients, results
	}
	f.planes = planes
	f.data = make([]byte, f.length())
	solved, stride := make([]uint64, planes, maxPlanes), int(f.columns/8) // each plane from the current column on
	for column := int(f.columns) - 1; column >= 0; column-- {
		row := rows[column]
		for plane, later := range solved {
			solved[plane] = later<<1 | parity(later<<1&row.coefficients|row.results&1)
			row.results >>= 1
		}
		if column%8 == 0 {
			for plane, word := range solved {
				f.data[plane*stride+column/8] = byte(word)
			}
		}
	}
	return true
}

func parity(word uint64) uint64 { return uint64(bits.OnesCount64(word) & 1) }

func (f *keyFilter) mayContain(p probe) bool {
	column, coefficients := f.equation(p)
	coefficients <<= column % 8
	result := func(plane uint) uint64 {
		at := column/8 + plane*uint(f.columns/8)
		return parity(binary.LittleEndian.Uint64(f.data[at:at+8:at+8]) & coefficients)
	}
	// A branch for each of the first planes would be mispredicted half of the time.
	if f.planes >= 4 && result(0)|result(1)<<1|result(2)<<2|result(3)<<3 != p.hash&15 {
		return false
	}
	for plane := uint(f.planes); plane > 0; plane-- {
		if result(plane-1) != p.hash>>(plane-1)&1 {
			return false
		}
	}
	return true
}

// truncate drops the planes beyond about size bits.
func (f *keyFilter) truncate(size int) {
	if planes := f.planesFor(size); planes < f.planes {
		f.planes = planes
		f.data = slices.Clone(f.data[:f.length()])
	}
}
