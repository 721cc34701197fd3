package meta

import (
	"encoding/hex"
)

// RetiredSpace has an entry for each deleted topic whose logs and remote ranges must be kept. The key is its id in
// hex, and the value is opaque here.
const RetiredSpace = "retired"

// Retired reports whether a topic has an entry in RetiredSpace.
func (m *Image) Retired(id ID) bool {
	_, ok := m.entries[RetiredSpace][hex.EncodeToString(id[:])]
	return ok
}

// RetireTopic is DeleteTopic that also stores the topic's entry in RetiredSpace.
type RetireTopic struct {
	ID          ID
	Description []byte
}

func (*RetireTopic) kind() kind          { return kindRetireTopic }
func (c *RetireTopic) encode(e *encoder) { e.id(c.ID); e.bytes(c.Description) }
func (c *RetireTopic) decode(d *decoder) { c.ID, c.Description = d.id(), d.bytes() }

func (c *RetireTopic) apply(s *step) Result {
	if len(c.Description) > MaxEntry {
		return reject(ErrInvalidCommand, "a description of %d bytes", len(c.Description))
	}
	r := (&DeleteTopic{ID: c.ID}).apply(s)
	if r.Code == 0 {
		(&SetEntry{Space: RetiredSpace, Key: hex.EncodeToString(c.ID[:]), Value: c.Description}).apply(s)
	}
	return r
}
