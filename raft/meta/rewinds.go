package meta

import (
	"cmp"
	"slices"
)

// Rewinds are the unclean elections and restores after which a topic's partitions have reused offsets. Their ids and
// those of takeovers form one sequence. A stored position is "as of" the latest id at the time when it was formed,
// and only the later ids apply to it. A nil pointer is a topic without rewinds.
type Rewinds struct {
	latest, foreign int64
	byPartition     map[int32][]Rewind
	dropping        []int32 // the partitions that have a rewind with DropsLater
}

// ReadRewinds returns the rewinds of a topic. entry returns the value of a key in RewindSpace, or nil.
// The rewinds up to the id foreign have happened in a former source, whose leader epochs mean nothing here.
func ReadRewinds(topic ID, partitions int32, foreign int64, entry func(key string) []byte) *Rewinds {
	h := &Rewinds{foreign: foreign, byPartition: map[int32][]Rewind{}}
	for p := range partitions {
		list := decodeRewinds(entry(RemoteKey(topic, p)))
		if len(list) == 0 {
			continue
		}
		h.byPartition[p], h.latest = list, max(h.latest, list[len(list)-1].ID)
		if slices.ContainsFunc(list, func(w Rewind) bool { return w.DropsLater }) {
			h.dropping = append(h.dropping, p)
		}
	}
	if h.latest == 0 {
		return nil
	}
	return h
}

// Latest returns the id of the last rewind of any partition, or 0.
func (h *Rewinds) Latest() int64 {
	if h == nil {
		return 0
	}
	return h.latest
}

// Of returns the rewinds of a partition, oldest first. The result is read-only.
func (h *Rewinds) Of(p int32) []Rewind {
	if h == nil {
		return nil
	}
	list := h.byPartition[p]
	for _, lower := range h.dropping {
		for _, w := range h.byPartition[lower] {
			if w.DropsLater && lower < p { // The partition was added after that restore.
				at, _ := slices.BinarySearchFunc(list, w.ID, func(x Rewind, id int64) int { return cmp.Compare(x.ID, id) })
				list = slices.Insert(slices.Clone(list), at, Rewind{ID: w.ID})
			}
		}
	}
	return list
}

// Resume returns where a reader continues that had reached offset next as of an id.
func (h *Rewinds) Resume(asOf int64, p int32, next int64) int64 {
	if asOf >= h.Latest() {
		return next
	}
	for _, w := range h.Of(p) {
		if w.ID > asOf {
			next = min(next, w.End)
		}
	}
	return next
}

// AsOfEpoch returns the id as of which a log or a position is whose last record has a leader epoch. It precedes the
// rewinds that began later epochs. For epoch -1, it is Latest.
func (h *Rewinds) AsOfEpoch(p, epoch int32) int64 {
	for _, w := range h.Of(p) {
		if epoch >= 0 && epoch < w.Epoch && w.ID > h.foreign {
			return w.ID - 1
		}
	}
	return h.Latest()
}

// Has reports whether id is that of one of the rewinds.
func (h *Rewinds) Has(id int64) bool {
	if h == nil || id >= h.latest {
		return h != nil && id == h.latest
	}
	for _, list := range h.byPartition {
		if slices.ContainsFunc(list, func(w Rewind) bool { return w.ID == id }) {
			return true
		}
	}
	return false
}
