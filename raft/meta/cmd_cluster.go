package meta

import "bytes"

// MaxEntry limits an entry's value, in bytes.
const MaxEntry = 64 << 10

// MaxConditions limits the length of SetEntry.While and SetEntries.While.
const MaxConditions = 16

// EntryAt is the condition that an entry has a certain version. Version 0 means that it must not exist.
type EntryAt struct {
	Space, Key string
	Version    uint64
}

// SetClusterInfo sets the cluster's id and secret once. Repeating it with the same values succeeds, and
// different values are rejected.
type SetClusterInfo struct {
	ID     string
	Secret []byte
}

func (*SetClusterInfo) kind() kind          { return kindSetClusterInfo }
func (c *SetClusterInfo) encode(e *encoder) { e.str(c.ID); e.bytes(c.Secret) }
func (c *SetClusterInfo) decode(d *decoder) { c.ID, c.Secret = d.str(), d.bytes() }

func (c *SetClusterInfo) apply(s *step) Result {
	if c.ID == "" || len(c.ID) > 64 || len(c.Secret) > 256 {
		return reject(ErrInvalidCommand, "a cluster needs an id of 1 to 64 bytes")
	}
	if s.info.ID != "" {
		if s.info.ID != c.ID || !bytes.Equal(s.info.Secret, c.Secret) {
			return reject(ErrConflict, "the cluster is %q", s.info.ID)
		}
		return Result{}
	}
	s.info = ClusterInfo{ID: c.ID, Secret: c.Secret}
	s.put([]byte{keyInfo}, encodeInfo(s.info))
	s.emit(ClusterInfoSet{ClusterID: c.ID})
	return Result{}
}

// SetEntry sets or deletes an Entry, such as a user, ACL or quota. Result.Value is the new version.
type SetEntry struct {
	Space, Key string
	Value      []byte
	Delete     bool
	// If Check is set, the entry's current version must equal IfVersion, which is 0 for a missing entry.
	Check     bool
	IfVersion uint64
	// While lists the entries that the proposer read to validate or authorize this change. If any of them has
	// a different version now, the command is rejected with ErrOvertaken.
	While []EntryAt
}

func (*SetEntry) kind() kind { return kindSetEntry }

func (c *SetEntry) encode(e *encoder) {
	e.str(c.Space)
	e.str(c.Key)
	e.bytes(c.Value)
	e.bool(c.Delete)
	e.bool(c.Check)
	e.u64(c.IfVersion)
	if e.version >= ConditionsVersion {
		e.conditions(c.While)
	}
}

func (c *SetEntry) decode(d *decoder) {
	c.Space, c.Key, c.Value = d.str(), d.str(), d.bytes()
	c.Delete, c.Check, c.IfVersion = d.Bool(), d.Bool(), d.Uvarint()
	if d.version >= ConditionsVersion {
		c.While = d.conditions()
	}
}

func (c *SetEntry) apply(s *step) Result {
	if !validEntryName(c.Space, c.Key) || len(c.Value) > MaxEntry {
		return reject(ErrInvalidCommand, "an entry needs a space and a key, and at most %d bytes", MaxEntry)
	}
	if rejection, ok := s.checkConditions(c.While); !ok {
		return rejection
	}
	old, ok := s.entries[c.Space][c.Key]
	if c.Check && old.Version != c.IfVersion {
		return reject(ErrConflict, "%s/%s is at version %d", c.Space, c.Key, old.Version)
	}
	if c.Delete {
		if !ok {
			return Result{}
		}
		delete(s.entries[c.Space], c.Key)
		s.del(entryKey(c.Space, c.Key))
		s.emit(EntryChanged{Space: c.Space, Key: c.Key, Deleted: true})
		return Result{}
	}
	v := Entry{Space: c.Space, Key: c.Key, Value: c.Value, Version: s.index}
	s.setEntry(v)
	s.put(entryKey(c.Space, c.Key), encodeEntry(v))
	s.emit(EntryChanged{Space: c.Space, Key: c.Key})
	return Result{Value: int64(s.index)}
}

func (m *Image) setEntry(v Entry) {
	if m.entries[v.Space] == nil {
		m.entries[v.Space] = map[string]Entry{}
	}
	m.entries[v.Space][v.Key] = v
}
