// Package loss has the offset ranges of damaged records that an operator has chosen to discard.
package loss

import (
	"cmp"
	"hash/crc32"
	"slices"
	"sort"
)

// Loss is a range of offsets, From to To-1, whose records an operator has given up because they were damaged.
// A record that a log still has in the range is intact. The JSON form is stored in the metadata.
type Loss struct {
	Partition int32 `json:"partition"`
	From      int64 `json:"from"`
	To        int64 `json:"to"`
	// Keys has the KeyHash of the keys that could still be decoded, if the topic is compacted.
	Keys []uint32 `json:"keys,omitempty"`
}

// KeyHash is part of the stored format.
func KeyHash(key []byte) uint32 { return crc32.ChecksumIEEE(key) }

// Losses are those of a topic, sorted by partition and offset. They are never modified.
type Losses []Loss

// The limits of one topic's Losses.
const (
	maxLosses   = 1000
	maxLostKeys = 20_000
)

// Of returns the losses of a partition that end above an offset.
func (all Losses) Of(p int32, above int64) (list Losses) {
	for _, l := range all[sort.Search(len(all), func(i int) bool { return all[i].Partition >= p }):] {
		if l.Partition != p {
			break
		} else if l.To > above {
			list = append(list, l)
		}
	}
	return list
}

// Overlap returns the first lost offsets of a partition between from and to-1. Adjacent losses are joined.
func (all Losses) Overlap(p int32, from, to int64) (first, next int64, ok bool) {
	for _, l := range all.Of(p, from) {
		if !ok && max(l.From, from) < to {
			first, next, ok = max(l.From, from), l.To, true
		} else if ok && l.From <= next {
			next = max(next, l.To)
		}
	}
	return first, min(next, to), ok
}

// With adds losses to a partition, and drops those below its log start. Past the limits, it forgets
// keys, and joins the ranges of each partition.
func (all Losses) With(p int32, logStart int64, added ...Loss) Losses {
	list := slices.DeleteFunc(slices.Concat(added, all), func(l Loss) bool { return l.Partition == p && l.To <= logStart })
	slices.SortStableFunc(list, func(a, b Loss) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	})
	var result Losses
	keys := 0
	for _, l := range list {
		if keys+len(l.Keys) > maxLostKeys || len(list) > maxLosses {
			l.Keys = nil
		}
		n := len(result) - 1
		if n >= 0 && result[n].Partition == l.Partition && (len(list) > maxLosses || result[n].From == l.From && result[n].To == l.To) {
			result[n].To = max(result[n].To, l.To)
			continue
		}
		result, keys = append(result, l), keys+len(l.Keys)
	}
	return result
}
