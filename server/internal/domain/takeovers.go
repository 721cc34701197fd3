package domain

import (
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
)

// Rewinds are the unclean elections and restores of a topic.
type Rewinds = meta.Rewinds

// Takeovers are the promotions of standbys that a topic's cluster has passed through, oldest first. From the end that
// a partition had at one of them, the former source may have had other records at the same offsets.
type Takeovers struct {
	Forgotten int64 // the id of the last one that is no longer listed, or 0
	List      []Takeover
	// Rewinds are the other events that have reused offsets of the topic. The methods include them, except for Epoch.
	Rewinds *Rewinds
	// Restored is when a topic restore has created the topic, in Unix milliseconds, or 0. The methods ignore it,
	// because only positions without a topic id need it.
	Restored int64
}

// Takeover is one promotion. Ends is nil if the standby did not have the topic.
type Takeover struct {
	ID    int64
	Epoch int32   // the first leader epoch after it
	Ends  []int64 // by partition
}

// End returns the offset below which a partition has the former source's records.
func (t Takeover) End(p int32) int64 {
	if int(p) < len(t.Ends) {
		return t.Ends[p]
	}
	return 0
}

// Latest returns the id of the last takeover or rewind, or 0.
func (h Takeovers) Latest() int64 {
	if len(h.List) == 0 {
		return h.Rewinds.Latest()
	}
	return max(h.List[len(h.List)-1].ID, h.Rewinds.Latest())
}

// Epoch returns the first leader epoch after the topic's last takeover, or 0.
func (h Takeovers) Epoch() int32 {
	for _, t := range slices.Backward(h.List) {
		if t.Ends != nil {
			return t.Epoch
		}
	}
	return 0
}

// Has reports whether id was once the result of Latest, and all later takeovers are listed.
func (h Takeovers) Has(id int64) bool {
	return id == h.Forgotten || slices.ContainsFunc(h.List, func(t Takeover) bool { return t.ID == id }) ||
		id > h.Forgotten && h.Rewinds.Has(id)
}

// Resume returns where a reader continues that had reached offset next while since was the result of Latest.
func (h Takeovers) Resume(since int64, p int32, next int64) int64 {
	for _, t := range h.List {
		if t.ID > since && t.Ends != nil {
			next = min(next, t.End(p))
		}
	}
	return h.Rewinds.Resume(since, p, next)
}

// Before returns the id of the topic's last takeover or rewind before a record was written, or 0.
func (h Takeovers) Before(p int32, offset int64) (id int64) {
	for _, t := range h.List {
		if t.Ends != nil && t.End(p) <= offset {
			id = t.ID
		}
	}
	for _, w := range h.Rewinds.Of(p) {
		if w.End <= offset {
			id = max(id, w.ID)
		}
	}
	return id
}
