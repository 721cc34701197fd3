package catalog

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"iter"
	"math"
	"slices"
)

// FormatGUID returns a GUID in the usual 8-4-4-4-12 form.
func FormatGUID(g [16]byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// guid depends on the content alone, so that every Chronik cluster assigns the same one.
func (s Schema) guid() [16]byte {
	f := s.Fingerprint
	if s.NumberedByText() {
		f.Exact = f.Normalized
	}
	sum := sha256.Sum256(slices.Concat(f.Exact[:], f.Extras[:]))
	return [16]byte(sum[:16])
}

// NumberedByText reports whether a Protobuf schema's id stands for one spelling of its map fields.
// Otherwise the spelling has no effect, or its records are numbered by the descriptor, as in 0.3.0.
func (s Schema) NumberedByText() bool {
	return s.Type == Protobuf && s.Fingerprint.Normalized != s.Fingerprint.Exact
}

// keepNumbering returns an imported schema without a numbering if its id or GUID was assigned without one.
func (c *Catalog) keepNumbering(s Schema) Schema {
	if !s.NumberedByText() {
		return s
	}
	plain := s
	plain.Fingerprint.Normalized = s.Fingerprint.Exact
	old := c.schemas[s.ID]
	if old == nil {
		old, _ = c.SchemaByGUID(s.GUID) // nil if the GUID is new
	}
	if old != nil && old.Fingerprint == plain.Fingerprint || old == nil && s.GUID == plain.guid() {
		return plain
	}
	return s
}

// Newest yields the versions of a subject with their schemas, newest first.
func Newest(c *Catalog, subject string, deleted bool) iter.Seq2[Version, *Schema] {
	return func(yield func(Version, *Schema) bool) {
		for _, v := range slices.Backward(c.subjects[subject].Versions) {
			if s := c.schemas[v.ID]; s != nil && (deleted || !v.Deleted) && !yield(v, s) {
				return
			}
		}
	}
}

// Register plans to add a schema to a subject; the caller checks compatibility. An import sets
// s.ID, and may set s.GUID and the version number. There are no changes if it is a repeated one.
func Register(c *Catalog, name string, s Schema, number int32) (Version, *Schema, []Change, error) {
	return c.register(name, s, number, false)
}

// RegisterBeforeLatest plans to add a schema, followed by another version with the id that is now the latest.
func RegisterBeforeLatest(c *Catalog, name string, s Schema) (Version, *Schema, []Change, error) {
	return c.register(name, s, 0, true)
}

func (c *Catalog) register(name string, s Schema, number int32, keepLatest bool) (Version, *Schema, []Change, error) {
	if err := c.checkWritable(name); err != nil {
		return Version{}, nil, nil, err
	}
	importing := s.ID != 0
	switch mode := c.Settings(name).Mode; {
	case importing && c.state.Mirrored && !c.Local(name): // a new subject belongs to whoever comes first
	case importing && mode != Import:
		return Version{}, nil, nil, NotPermitted.Errorf("Subject '%s' is not in import mode. Omit the id, or set the mode to IMPORT.", name)
	case !importing && c.state.Mirrored && !c.open(name):
		return Version{}, nil, nil, MirroredError(c)
	case !importing && mode == Import:
		return Version{}, nil, nil, NotPermitted.Errorf("Subject '%s' is in import mode. Send an id, or set the mode to READWRITE.", name)
	}
	stored, err := c.identify(s)
	if err != nil {
		return Version{}, nil, nil, err
	}
	for _, v := range c.uses[stored.ID][name] {
		if !v.Deleted && (number == 0 || number == v.Number) {
			return v, stored, nil, nil
		}
	}
	v := Version{Subject: name, Number: number, ID: stored.ID}
	subject, err := c.subjects[name].with(&v, importing)
	if latest, ok := c.subjects[name].latest(false); err == nil && ok && keepLatest {
		subject, err = subject.with(&Version{Subject: name, ID: latest.ID}, false)
	}
	if err != nil {
		return Version{}, nil, nil, err
	}
	if !importing {
		subject.Local = c.state.LocalAfter
	}
	changes := []Change{c.state.reserving(v.ID).change(), subject.change(name)}
	if c.schemas[v.ID] == nil {
		changes = append(changes, stored.change())
	}
	changes, err = c.withinLimits(changes)
	return v, stored, changes, err
}

// identify returns the stored schema that equals s, or s with an id and a GUID.
func (c *Catalog) identify(s Schema) (*Schema, error) {
	if s.ID == 0 {
		if ids := c.byFingerprint[s.Fingerprint]; len(ids) > 0 {
			return c.Schema(ids[0])
		}
		if c.state.LastID == math.MaxInt32 {
			return nil, TooLarge.Errorf("The highest id, %d, is used. Register in IMPORT mode, with an id that was never used.", math.MaxInt32)
		}
		s.ID, s.GUID = c.state.LastID+1, s.guid()
		return &s, nil
	}
	s = c.keepNumbering(s)
	if old := c.schemas[s.ID]; old != nil {
		if old.Fingerprint != s.Fingerprint {
			return nil, IDMismatch.Errorf("The id %d already belongs to a different schema.", s.ID)
		}
		return old, nil
	}
	s.GUID = cmp.Or(s.GUID, s.guid())
	if old, err := c.SchemaByGUID(s.GUID); err == nil && old.Fingerprint != s.Fingerprint {
		return nil, IDMismatch.Errorf("The GUID %s already belongs to a different schema.", FormatGUID(s.GUID))
	}
	return &s, nil
}

// with returns the subject with another version, which gets the next number if it has none.
func (s subject) with(v *Version, importing bool) (subject, error) {
	last, _ := s.latest(true)
	if len(s.Versions) >= MaxVersions || v.Number == 0 && last.Number == math.MaxInt32 {
		return s, TooLarge.Errorf("Subject '%s' cannot have more versions (at most %d). Permanently delete some.", v.Subject, MaxVersions)
	}
	if v.Number = cmp.Or(v.Number, last.Number+1); !importing && v.Number != last.Number+1 {
		return s, InvalidSchema.Errorf("The latest version of subject '%s' is %d, so the next is not %d.", v.Subject, last.Number, v.Number)
	}
	s.Versions = slices.Clone(s.Versions)
	switch i, found := s.find(v.Number); {
	case !found:
		s.Versions = slices.Insert(s.Versions, i, *v)
	case s.Versions[i].ID == v.ID: // it was soft-deleted
		s.Versions[i] = *v
	default:
		return s, IDMismatch.Errorf("Version %d of subject '%s' already has the id %d.", v.Number, v.Subject, s.Versions[i].ID)
	}
	return s, nil
}
