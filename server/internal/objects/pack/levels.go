package pack

import (
	"cmp"
	"slices"
	"strings"
)

// Packs are merged like the tables of an LSM tree. A merge sorts the members of overlapping packs by partition, so each
// level has fewer packs that a reader of one partition must open.

const (
	// mergeDepth is how many packs of a level must overlap before they are merged.
	mergeDepth = 16
	// topLevel limits how often a member is copied.
	topLevel = 4
	// fullPacksPerStep limits the memory and the time of one merge.
	fullPacksPerStep = 8
	// Beyond these limits, the indexes of overlapping packs would not fit in a reader's memory.
	maxDepth, maxDepthMembers = 512, 160_000
)

// Limit is the size of a full pack, and of a merged log object.
type Limit int64

// MaxLimit is the Limit with default settings and enough memory.
const MaxLimit = 8 << 20

// LimitFor returns the Limit of a node whose full log objects have a size.
func LimitFor(objectBytes int64) Limit {
	return Limit(min(objectBytes, max(objectBytes/fullPacksPerStep, 1<<20), MaxLimit))
}

// MemberBytes returns the largest upload that is packed. A larger one would cost more to merge than to write by itself.
func (l Limit) MemberBytes() int64 { return min(int64(l)/4, 128<<10) }

// Step returns the first packs of one level that fit in memory together, and at least one.
func (l Limit) Step(packs []Info) []Info {
	size, members := int64(0), uint32(0)
	for i, p := range packs {
		size, members = size+p.Size, members+p.Members
		if i > 0 && (size > fullPacksPerStep*int64(l) || members > fullPacksPerStep*MaxMembers || p.Level != packs[0].Level) {
			return packs[:i]
		}
	}
	return packs
}

// Deepest returns the most packs that cover one partition.
func Deepest(packs []Info) (deepest []Info) {
	var open []Info
	for _, p := range slices.SortedFunc(slices.Values(packs), func(a, b Info) int { return strings.Compare(a.First, b.First) }) {
		open = append(slices.DeleteFunc(open, func(o Info) bool { return o.Last < p.First }), p)
		if len(open) > len(deepest) {
			deepest = append(deepest[:0], open...)
		}
	}
	return deepest
}

func deepestAt(packs []Info, level uint8) []Info {
	return Deepest(slices.DeleteFunc(slices.Clone(packs), func(p Info) bool { return p.Level != level }))
}

// Due returns packs that should be merged into the next level, the oldest first.
func Due(packs []Info) []Info {
	for level := range uint8(topLevel) {
		if due := deepestAt(packs, level); len(due) >= mergeDepth {
			slices.SortFunc(due, func(a, b Info) int { return cmp.Compare(a.Time, b.Time) })
			return due
		}
	}
	return nil
}

// Crowded reports whether so many packs wait for their first merge that no more may be added.
func Crowded(packs []Info) bool {
	waiting, members := deepestAt(packs, 0), uint32(0)
	for _, p := range waiting {
		members += p.Members
	}
	return len(waiting) >= maxDepth || members >= maxDepthMembers
}
