package catalog

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"testing"

	"pgregory.net/rapid"
)

func content(n int, refs ...Reference) Schema {
	hash := Hash{byte(n), byte(n >> 8), byte(n >> 16)}
	copy(hash[3:], fmt.Sprint(refs))
	return Schema{Type: Avro, References: refs, Fingerprint: Fingerprint{Exact: hash, Normalized: hash}, Body: []byte{1}}
}

func codeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return 0
}

func commit(t rapid.TB, c *Catalog, changes ...Change) {
	for _, change := range changes {
		if err := Apply(c, change); err != nil {
			t.Fatal(err)
		}
	}
}

// After any sequence of changes, no id has had two meanings, references resolve, and a node
// that loads the entries has the same catalog as one that followed the changes.
func TestRandomChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c, stored, meanings := New(), map[string][]byte{}, map[int32]Fingerprint{}
		names, numbers := rapid.SampledFrom([]string{"a", "b", "c"}), rapid.SampledFrom([]int32{Latest, 1, 2, 3})
		for range 60 {
			name, flag := names.Draw(t, "subject"), rapid.Bool().Draw(t, "flag")
			var changes []Change
			switch rapid.IntRange(0, 4).Draw(t, "operation") {
			case 0, 1:
				var refs []Reference
				if v, _, err := c.Version(names.Draw(t, "referenced"), numbers.Draw(t, "version"), false); err == nil && flag {
					refs = []Reference{{"r", v.Subject, v.Number}}
				}
				s := content(rapid.IntRange(1, 3).Draw(t, "content"), refs...)
				v, _, planned, err := Register(c, name, s, 0)
				if old, known := meanings[v.ID]; err != nil || known && (old != s.Fingerprint || c.schemas[v.ID] == nil) {
					t.Fatalf("id %d was assigned again: %v", v.ID, err)
				}
				changes, meanings[v.ID] = planned, s.Fingerprint
			case 2:
				_, changes, _ = DeleteVersion(c, name, numbers.Draw(t, "version"), flag)
			case 3:
				_, changes, _ = DeleteSubject(c, name, flag)
			case 4:
				changes, _ = SetConfig(c, name, Config{Normalize: &flag})
			}
			if len(changes) > 0 && changes[0].Key != StateKey {
				t.Fatalf("a change without the state: %q", changes)
			}
			for _, change := range rapid.Permutation(changes).Draw(t, "order") {
				commit(t, c, change)
				stored[change.Key] = change.Value
			}
			if err := Verify(c); err != nil || len(c.byFingerprint) != c.Len() {
				t.Fatalf("%d ids for %d schemas: %v", c.Len(), len(c.byFingerprint), err)
			}
		}
		loaded := New()
		for key, value := range stored {
			commit(t, loaded, Change{key, value})
		}
		if !reflect.DeepEqual(c, loaded) {
			t.Fatalf("followed %+v, loaded %+v", c, loaded)
		}
	})
}

func TestLimits(t *testing.T) {
	for name, fill := range map[string]func(*Catalog, *Schema){
		"ids":    func(c *Catalog, _ *Schema) { c.state.LastID = math.MaxInt32 },
		"bytes":  func(c *Catalog, _ *Schema) { c.bytes = MaxBytes },
		"change": func(_ *Catalog, s *Schema) { s.Body = make([]byte, MaxChangeBytes) },
		"schemas": func(c *Catalog, s *Schema) {
			for c.state.LastID < MaxSchemas {
				c.state.LastID++
				c.schemas[c.state.LastID] = s
			}
		},
		"subjects": func(c *Catalog, _ *Schema) {
			for i := range MaxSubjects {
				c.subjects[fmt.Sprint(i)] = subject{}
			}
		},
		"versions": func(c *Catalog, _ *Schema) { c.subjects["s"] = subject{Versions: make([]Version, MaxVersions)} },
		"number":   func(c *Catalog, _ *Schema) { c.subjects["s"] = subject{Versions: []Version{{Number: math.MaxInt32}}} },
	} {
		c, s := New(), content(1)
		fill(c, &s)
		if _, _, changes, err := Register(c, "s", s, 0); codeOf(err) != TooLarge || len(changes) > 0 {
			t.Errorf("%s: %d changes, %v", name, len(changes), err)
		}
	}
}

func TestReadable(t *testing.T) {
	c := New()
	for _, step := range []struct {
		subject string
		schema  Schema
	}{
		{"money", content(1)}, {"item", content(2, Reference{"m", "money", 1})}, {"order", content(3, Reference{"i", "item", 1})},
		{"money", content(4)}, {"copy", content(1)},
	} {
		_, _, changes, _ := Register(c, step.subject, step.schema, 0)
		commit(t, c, changes...)
	}
	for allowed, want := range map[string]string{
		"order": "true true true false true false", "money": "true false false true true false",
		"copy": "true false false false false true", "other": "false false false false false false",
	} {
		may := func(subject string) bool { return subject == allowed }
		got := fmt.Sprint(c.Readable(1, may), c.Readable(2, may), c.Readable(3, may), c.Readable(4, may),
			c.VersionReadable("money", 1, may), c.VersionReadable("copy", 1, may))
		if got != want {
			t.Errorf("%s: %s, want %s", allowed, got, want)
		}
	}
}

func FuzzApply(f *testing.F) {
	_, _, changes, _ := Register(New(), "s", content(1, Reference{"r", "t", 1}), 0)
	for _, change := range changes {
		f.Add(change.Key, change.Value)
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		c := New()
		if err := Apply(c, Change{key, value}); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
		for id, s := range c.schemas {
			if again, err := decodeSchema(id, s.change().Value); err != nil || !reflect.DeepEqual(s, again) {
				t.Fatalf("%+v became %+v, %v", s, again, err)
			}
		}
	})
}
