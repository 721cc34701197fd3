package catalog

import (
	"math"
	"slices"
)

// LocalIDGap is how many ids remain for a mirror's source when clients begin to share the registry with the mirror.
const LocalIDGap = 100_000_000

// Mirrored reports whether a mirror fills the registry. Every subject that is not open is then in Import mode.
func (c *Catalog) Mirrored() bool { return c.state.Mirrored }

// StartMirroring plans to hold the registry in Import mode, and to assign no id up to lastID afterward.
func StartMirroring(c *Catalog, lastID int32) []Change {
	if c.state.Mirrored && c.state.LastID >= lastID {
		return nil
	}
	next := c.state.reserving(lastID)
	next.Mode, next.Mirrored = Import, true
	return []Change{next.change()}
}

// Local reports whether a subject of a mirrored registry belongs to clients, so that the mirror must leave it alone.
func (c *Catalog) Local(subject string) bool { return c.localMark(subject) != 0 }

func (c *Catalog) localMark(subject string) int32 {
	if c.subjects[subject].Local != c.state.LocalAfter {
		return 0
	}
	return c.state.LocalAfter
}

// open reports whether clients may register in a subject of a mirrored registry, because it is theirs or new.
func (c *Catalog) open(name string) bool {
	s := c.subjects[name]
	return c.Local(name) || c.state.LocalAfter != 0 && name != Global && len(s.Versions) == 0 && s.Mode == ""
}

// Diverged returns the subjects that clients have changed since this registry left a gap of ids to a source. It
// returns nil if there is no such gap after the source's highest id. lacks reports whether the source lacks a version.
func (c *Catalog) Diverged(highest int32, lacks func(subject string, version int32) bool) map[string]bool {
	if c.state.LastID < LocalIDGap || c.state.LastID <= highest {
		return nil
	}
	subjects := map[string]bool{}
	for name, s := range c.subjects {
		// A client's version may reuse an imported id. Once clients share the registry, only the source's deletions look like that.
		own := func(v Version) bool {
			return v.ID > max(LocalIDGap, highest) || c.state.LocalAfter == 0 && !v.Deleted && lacks(name, v.Number)
		}
		if slices.ContainsFunc(s.Versions, own) {
			subjects[name] = true
		}
	}
	return subjects
}

// OpenSubjects plans to give clients new subjects, and as many of the selected ones as fit into one change.
func OpenSubjects(c *Catalog, selected func(subject string) bool) []Change {
	const mostSubjects = 500
	next := c.state
	if !next.Mirrored {
		return nil
	} else if next.LocalAfter == 0 {
		gap := int32(LocalIDGap)
		if next.LastID >= LocalIDGap { // a mirror for each team must not use up the ids
			gap /= 100
		}
		next.LastID += min(gap, (math.MaxInt32-next.LastID)/2)
		next.LocalAfter = next.LastID
	}
	changes := []Change{next.change()}
	size := changes[0].size()
	for name, s := range c.subjects {
		if c.Local(name) || !selected(name) {
			continue
		}
		s.Local = next.LocalAfter
		change := s.change(name)
		size += change.size()
		if size > MaxChangeBytes || len(changes) > mostSubjects {
			break
		}
		changes = append(changes, change)
	}
	if len(changes) == 1 && c.state.LocalAfter != 0 {
		return nil
	}
	return changes
}

// ReserveIDs plans to assign no id up to lastID.
func ReserveIDs(c *Catalog, lastID int32) []Change {
	if c.state.LastID >= lastID {
		return nil
	}
	return []Change{c.state.reserving(lastID).change()}
}

// EndMirroring plans to leave Import mode, and to never assign the next skip ids.
func EndMirroring(c *Catalog, skip int32) []Change {
	next, highest := c.state, c.state.LastID
	if next.Mirrored {
		next.Mode, next.Mirrored, next.LocalAfter = "", false, 0
	} else { // LastID may include the ids that an earlier call has skipped
		highest = 0
		for id := range c.schemas {
			highest = max(highest, id)
		}
	}
	next = next.reserving(highest + min(max(skip, 0), math.MaxInt32-highest))
	if !c.state.Mirrored && next.LastID == c.state.LastID {
		return nil
	}
	return []Change{next.change()}
}

func (s state) reserving(id int32) state {
	s.LastID = max(s.LastID, id)
	return s
}

// MirroredError rejects a new version that does not come from the mirror.
func MirroredError(c *Catalog) error {
	if c.state.LocalAfter != 0 {
		return NotPermitted.Errorf("The subject is in import mode, because a mirror copies its schemas. Register the schema in the " +
			"mirror's source, or promote the subject's topic. If only promoted topics use the subject, set its mode to READWRITE.")
	}
	return NotPermitted.Errorf("The registry is in import mode, because a mirror copies its schemas. " +
		"Register the schema in the mirror's source, or promote the subject's topic.")
}

func modeHeldError() error {
	return NotPermitted.Errorf("A mirror keeps the registry in import mode until its last topic is promoted. " +
		"If the mirror no longer exists, set the mode with PUT /registry/mode?force=true.")
}
