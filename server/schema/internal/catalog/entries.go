package catalog

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/storage/binread"
)

// The keys of the metadata entries. server/schema/FORMAT.md describes their values.
const (
	// StateKey is part of every change, so that a change can depend on its version alone.
	StateKey      = "state"
	schemaPrefix  = "id/"
	subjectPrefix = "subject/"
	// TurnKey is never stored. Its deletion asks the other nodes to leave the next change to the proposer.
	TurnKey = "turn"
)

// The formats of a schema's entry have the same layout. The second makes 0.3.0 reject a backup whose records it would misread.
const (
	plainFormat    = 1
	numberedFormat = 2
)

func (s *Schema) format() byte {
	if s.NumberedByText() {
		return numberedFormat
	}
	return plainFormat
}

// ErrCorrupt means that an entry cannot be read.
var ErrCorrupt = errors.New("invalid entry of the schema registry")

// Change is the new value of an entry. An empty value deletes the entry.
type Change struct {
	Key   string
	Value []byte
}

type state struct {
	LastID int32 `json:"last_id"`
	Settings
	Mirrored bool `json:"mirrored,omitempty"` // implies the mode Import
	// LocalAfter is set while clients share the registry with a mirror. Their ids are higher.
	LocalAfter int32 `json:"local_after,omitempty"`
}

type subject struct {
	Versions []Version `json:"versions,omitempty"` // ascending
	Settings
	// Local equals the state's LocalAfter if the subject belongs to clients. It thus means nothing to a later mirror.
	Local int32 `json:"local,omitempty"`
}

func (s state) change() Change {
	value, _ := json.Marshal(s) // SetConfig has checked the only part that could fail
	return Change{Key: StateKey, Value: value}
}

func (s subject) change(name string) Change {
	change := Change{Key: subjectPrefix + name}
	if len(s.Versions) > 0 || s.Mode != "" || !s.Config.IsZero() || s.Local != 0 {
		change.Value, _ = json.Marshal(s) // as for state
	}
	return change
}

// ClaimTurn plans a change that has no effect on the catalog. See TurnKey.
func ClaimTurn(c *Catalog) []Change { return []Change{c.state.change(), {Key: TurnKey}} }

func schemaKey(id int32) string { return schemaPrefix + strconv.Itoa(int(id)) }

func (s *Schema) change() Change {
	b := []byte{s.format()}
	for _, field := range s.fixedFields() {
		b = append(b, field...)
	}
	b = binary.AppendUvarint(appendString(b, string(s.Type)), uint64(len(s.References)))
	for _, ref := range s.References {
		b = binary.AppendUvarint(appendString(appendString(b, ref.Name), ref.Subject), uint64(ref.Version))
	}
	return Change{Key: schemaKey(s.ID), Value: append(b, s.Body...)}
}

func (s *Schema) fixedFields() [][]byte {
	return [][]byte{s.GUID[:], s.Fingerprint.Exact[:], s.Fingerprint.Normalized[:], s.Fingerprint.Extras[:]}
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func decodeSchema(id int32, value []byte) (*Schema, error) {
	s, r := &Schema{ID: id}, binread.New(value)
	if format := r.Byte(); format != plainFormat && format != numberedFormat {
		r.Fail("unknown format; upgrade this node")
	}
	for _, field := range s.fixedFields() {
		r.Fill(field)
	}
	s.Type = Type(r.Bytes())
	for range r.Count(3) {
		ref := Reference{Name: string(r.Bytes()), Subject: string(r.Bytes()), Version: int32(r.UvarintMax(math.MaxInt32))}
		s.References = append(s.References, ref)
	}
	s.Body = r.Rest()
	return s, r.Err(ErrCorrupt)
}

// Apply takes a committed entry, and keeps its value. The entries of one change may come in any order.
func Apply(c *Catalog, change Change) (err error) {
	if name, ok := strings.CutPrefix(change.Key, subjectPrefix); ok {
		err = c.applySubject(name, change.Value)
	} else if id, ok := strings.CutPrefix(change.Key, schemaPrefix); ok {
		err = c.applySchema(id, change.Value)
	} else if change.Key == StateKey {
		c.state = state{}
		if json.Unmarshal(change.Value, &c.state) != nil || c.state.LastID < 0 {
			err = ErrCorrupt
		}
	}
	if err != nil {
		return fmt.Errorf("read %q: %w", change.Key, err)
	}
	c.bytes += change.size() - c.sizes[change.Key]
	if c.sizes[change.Key] = change.size(); len(change.Value) == 0 {
		delete(c.sizes, change.Key)
	}
	return nil
}

func (c Change) size() int {
	if len(c.Value) == 0 {
		return 0
	}
	return len(c.Key) + len(c.Value)
}

func (c *Catalog) applySchema(number string, value []byte) error {
	id, err := strconv.ParseInt(number, 10, 32)
	if err != nil || id < 1 {
		return ErrCorrupt
	}
	if old := c.schemas[int32(id)]; old != nil {
		delete(c.schemas, old.ID)
		c.setIndexed(old, false)
	}
	if len(value) == 0 {
		return nil
	}
	s, err := decodeSchema(int32(id), value)
	if err == nil {
		c.schemas[s.ID] = s
		c.setIndexed(s, true)
	}
	return err
}

func (c *Catalog) setIndexed(s *Schema, present bool) {
	c.byFingerprint.set(s.Fingerprint, s.ID, present)
	c.byGUID.set(s.GUID, s.ID, present)
	for _, ref := range s.References {
		c.referrers.set(versionKey{ref.Subject, ref.Version}, s.ID, present)
	}
}

func (c *Catalog) applySubject(name string, value []byte) error {
	for _, v := range c.subjects[name].Versions {
		if delete(c.uses[v.ID], name); len(c.uses[v.ID]) == 0 {
			delete(c.uses, v.ID)
		}
	}
	if len(value) == 0 {
		delete(c.subjects, name)
		return nil
	}
	var s subject
	if err := json.Unmarshal(value, &s); err != nil {
		return fmt.Errorf("%w: %v", ErrCorrupt, err)
	}
	var previous int32
	for i := range s.Versions {
		v := &s.Versions[i]
		if v.Number <= previous {
			return fmt.Errorf("%w: versions out of order", ErrCorrupt)
		}
		v.Subject, previous = name, v.Number
		if c.uses[v.ID] == nil {
			c.uses[v.ID] = map[string][]Version{}
		}
		c.uses[v.ID][name] = append(c.uses[v.ID][name], *v)
	}
	c.subjects[name] = s
	return nil
}

// Verify checks that the entries agree with each other.
func Verify(c *Catalog) error {
	for id := range c.uses {
		if c.schemas[id] == nil {
			return fmt.Errorf("%w: schema %d is missing", ErrCorrupt, id)
		}
	}
	for id := range c.schemas {
		if id > c.state.LastID || len(c.uses[id]) == 0 {
			return fmt.Errorf("%w: schema %d was not registered", ErrCorrupt, id)
		}
	}
	for ref := range c.referrers {
		if _, ok := c.subjects[ref.subject].find(ref.number); !ok {
			return fmt.Errorf("%w: version %d of subject %q is referenced but missing", ErrCorrupt, ref.number, ref.subject)
		}
	}
	return nil
}

// withinLimits returns changes unless they would make the registry too large.
func (c *Catalog) withinLimits(changes []Change) ([]Change, error) {
	const remedy = "Permanently delete subjects that are no longer used."
	size, growth := 0, 0
	for _, change := range changes {
		size += change.size()
		growth += change.size() - c.sizes[change.Key]
		switch {
		case c.sizes[change.Key] > 0:
		case strings.HasPrefix(change.Key, schemaPrefix) && len(c.schemas) >= MaxSchemas:
			return nil, TooLarge.Errorf("The registry has reached its limit of %d schemas. %s", MaxSchemas, remedy)
		case strings.HasPrefix(change.Key, subjectPrefix) && len(c.subjects) >= MaxSubjects:
			return nil, TooLarge.Errorf("The registry has reached its limit of %d subjects. %s", MaxSubjects, remedy)
		}
	}
	switch {
	case size > MaxChangeBytes:
		return nil, TooLarge.Errorf("The schema and its subject take %d bytes after compression; the limit is %d.", size, MaxChangeBytes)
	case growth > 0 && c.bytes+growth > MaxBytes:
		return nil, TooLarge.Errorf("The registry has reached its limit of %d MiB. %s", MaxBytes>>20, remedy)
	}
	return changes, nil
}
