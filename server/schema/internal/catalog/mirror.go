package catalog

import "math"

// Mirrored reports whether a mirror fills the registry. Every subject is then in Import mode, whatever its own mode is.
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

// EndMirroring plans to leave Import mode, and to never assign the next skip ids.
func EndMirroring(c *Catalog, skip int32) []Change {
	next, highest := c.state, c.state.LastID
	if next.Mirrored {
		next.Mode, next.Mirrored = "", false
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
func MirroredError() error {
	return NotPermitted.Errorf("The registry is in import mode, because a mirror copies its schemas. " +
		"Register the schema in the mirror's source, or promote the mirror's remaining topics.")
}

func modeHeldError() error {
	return NotPermitted.Errorf("A mirror keeps the registry in import mode until its last topic is promoted. " +
		"If the mirror no longer exists, set the mode with PUT /registry/mode?force=true.")
}
