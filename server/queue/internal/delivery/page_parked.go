package delivery

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/chroniklog/chronik/storage/binread"
)

// beginPage encodes the version of a page of records, and its parked records below the frontier.
func (s *State) beginPage(number int64) []byte {
	var groups []byte
	count := uint64(0)
	for _, g := range s.parked.inPage(number) {
		stored := *g
		if stored.cut(s.store.frontier) > 0 {
			groups, count = stored.append(groups), count+1
		}
	}
	b := make([]byte, 0, 64)
	if count == 0 {
		return append(b, pageVersion)
	}
	return append(binary.AppendUvarint(append(b, extendedVersion), count), groups...)
}

// cut drops the records from an offset on, and returns the number of the others.
func (g *group) cut(end int64) uint16 {
	g.count = 0
	for i := range g.members {
		g.members[i] &= lowBits(end - firstOffset(g.page) - int64(64*i))
		g.count += uint16(bits.OnesCount64(g.members[i]))
	}
	return g.count
}

func (g *group) append(b []byte) []byte {
	kind := uint64(0)
	if g.retry {
		kind = 1 + uint64(g.failures)
	}
	b = binary.AppendVarint(binary.AppendUvarint(b, kind), g.latest)
	b = binary.AppendUvarint(b, uint64(g.latest-min(g.due, g.latest)))
	full, mixed := len(b), len(b)+1
	b = append(b, 0, 0)
	for i, word := range g.members {
		if word == math.MaxUint64 {
			b[full] |= 1 << i
		} else if word != 0 {
			b[mixed] |= 1 << i
			b = binary.BigEndian.AppendUint64(b, word)
		}
	}
	return b
}

func readGroup(r *binread.Reader, number int64) *group {
	g := &group{page: number}
	if kind := r.UvarintMax(1 + math.MaxUint16); kind > 0 {
		g.retry, g.failures = true, uint16(kind-1)
	}
	g.latest = r.VarintIn(0, Never)
	g.due = g.latest - int64(r.UvarintMax(uint64(g.latest)))
	full, mixed := r.Byte(), r.Byte()
	if full&mixed != 0 {
		r.Fail("a word is both full and mixed")
	}
	for i := range g.members {
		if full&(1<<i) != 0 {
			g.members[i] = math.MaxUint64
		} else if mixed&(1<<i) != 0 {
			var word [8]byte
			r.Fill(word[:])
			g.members[i] = binary.BigEndian.Uint64(word[:])
		}
	}
	return g
}

// readGroups adds the parked records of a page, except those from s.next on.
func (s *State) readGroups(r *binread.Reader, number int64, listed *[pageOffsets]bool) {
	for range r.UvarintMax(pageOffsets) {
		g := readGroup(r, number)
		for offset := range g.all() {
			if listed[offset%pageOffsets] {
				r.Fail("an offset is listed twice")
			}
			listed[offset%pageOffsets] = true
			if offset >= s.next {
				s.store.dirty[number] = struct{}{}
			}
		}
		if g.cut(s.next) > 0 {
			s.parked.insert(g)
		}
	}
}
