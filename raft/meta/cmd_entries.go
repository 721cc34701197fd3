package meta

import "strings"

// MaxEntryChanges limits the entries of one SetEntries, which are stored in one transaction.
const MaxEntryChanges = 12_000

// SetEntries sets and deletes several entries of one space, all or none. Their values
// are limited only by MaxCommand.
type SetEntries struct {
	Space   string
	Changes []EntryChange
	// While lists the entries that the proposer relied on; see SetEntry.While.
	While []EntryAt
}

// EntryChange is the new value of an entry. An empty value deletes the entry.
type EntryChange struct {
	Key   string
	Value []byte
}

func (*SetEntries) kind() kind { return kindSetEntries }

func (c *SetEntries) encode(e *encoder) {
	e.str(c.Space)
	e.u64(uint64(len(c.Changes)))
	for _, change := range c.Changes {
		e.str(change.Key)
		e.bytes(change.Value)
	}
	e.conditions(c.While)
}

func (c *SetEntries) decode(d *decoder) {
	c.Space = d.str()
	n := d.Count(2)
	if n > MaxEntryChanges {
		d.Fail("too many entries")
		return
	}
	for range n {
		c.Changes = append(c.Changes, EntryChange{Key: d.str(), Value: d.bytes()})
	}
	c.While = d.conditions()
}

func (c *SetEntries) apply(s *step) Result {
	for _, change := range c.Changes {
		if !validEntryName(c.Space, change.Key) {
			return reject(ErrInvalidCommand, "an entry needs a space and a key")
		}
	}
	if rejection, ok := s.checkConditions(c.While); !ok {
		return rejection
	}
	for _, change := range c.Changes {
		if len(change.Value) == 0 {
			delete(s.entries[c.Space], change.Key)
			s.del(entryKey(c.Space, change.Key))
			continue
		}
		v := Entry{Space: c.Space, Key: change.Key, Value: change.Value, Version: s.index}
		s.setEntry(v)
		s.put(entryKey(c.Space, change.Key), encodeEntry(v))
	}
	s.emit(EntriesChanged{Space: c.Space, Changes: c.Changes, Version: s.index})
	return Result{Value: int64(s.index)}
}

func validEntryName(space, key string) bool {
	return space != "" && key != "" && len(space)+len(key) <= 1024 && !strings.Contains(space, "\x00")
}

func (s *step) checkConditions(while []EntryAt) (rejection Result, ok bool) {
	for _, w := range while {
		if version := s.entries[w.Space][w.Key].Version; version != w.Version {
			return reject(ErrOvertaken, "%s/%s is at version %d, not %d", w.Space, w.Key, version, w.Version), false
		}
	}
	return Result{}, true
}

func (e *encoder) conditions(while []EntryAt) {
	e.u64(uint64(len(while)))
	for _, w := range while {
		e.str(w.Space)
		e.str(w.Key)
		e.u64(w.Version)
	}
}

func (d *decoder) conditions() (while []EntryAt) {
	n := d.Count(1)
	if n > MaxConditions {
		d.Fail("too many conditions")
		return nil
	}
	for range n {
		while = append(while, EntryAt{Space: d.str(), Key: d.str(), Version: d.Uvarint()})
	}
	return while
}
