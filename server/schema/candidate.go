package schema

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/schema/internal/catalog"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// candidate is the parsed schema of a request. It is immutable, and shared by equal requests.
type candidate struct {
	Definition  // as it would be stored
	parsed      codec.Schema
	fingerprint catalog.Fingerprint
	normalized  bool
	numbering   []byte // see codec.Numbered
	// skipsEntries is set if the client's indexes are known to differ from those of the descriptor.
	skipsEntries bool
}

// clean checks a request's limits, and removes differences that have no meaning.
func (q *Request) clean() (err error) {
	q.Type, q.Text = cmp.Or(q.Type, Avro), strings.TrimPrefix(q.Text, "\ufeff")
	switch {
	case len(q.Text) > MaxSchemaBytes:
		return TooLarge.Errorf("The schema has %d bytes; the limit is %d.", len(q.Text), MaxSchemaBytes)
	case len(q.Metadata)+len(q.RuleSet) > MaxExtrasBytes:
		return TooLarge.Errorf("The metadata and rules exceed %d bytes.", MaxExtrasBytes)
	case len(q.References) > MaxReferences:
		return TooLarge.Errorf("The schema has %d references; the limit is %d.", len(q.References), MaxReferences)
	case !utf8.ValidString(q.Text):
		return InvalidSchema.Errorf("The schema is not valid UTF-8. Convert the file to UTF-8.")
	case q.ID < 0 || q.Version < 0:
		return InvalidSchema.Errorf("An id or version must be from 1 to 2147483647.")
	}
	for _, ref := range q.References {
		if ref.Name == "" || len(ref.Name) > MaxSubjectBytes || len(ref.Subject) > MaxSubjectBytes {
			return InvalidSchema.Errorf("Each reference needs a name and a subject of 1 to %d bytes.", MaxSubjectBytes)
		}
	}
	if q.Metadata, err = cleanObject("metadata", q.Metadata); err == nil {
		q.RuleSet, err = cleanObject("ruleSet", q.RuleSet)
	}
	return err
}

func (q *Request) hasText() bool { return strings.TrimSpace(q.Text) != "" }

// onlyExtras reports whether a clean request gives the latest version's schema other metadata or rules.
func (q *Request) onlyExtras() bool {
	return !q.hasText() && q.ID == 0 && len(q.References) == 0 && (q.Metadata != nil || q.RuleSet != nil)
}

func emptySchemaError() error {
	return InvalidSchema.Errorf(`Empty schema. Send its text as a string in the field "schema".`)
}

// cleanObject sorts and compacts a JSON object, and drops its null fields. An empty object stays,
// because it tells Register not to inherit.
func cleanObject(field string, text json.RawMessage) (json.RawMessage, error) {
	if len(text) == 0 {
		return nil, nil
	}
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&object); err != nil {
		return nil, InvalidSchema.Errorf("The field %q must be a JSON object.", field)
	}
	if object == nil {
		return nil, nil
	}
	maps.DeleteFunc(object, func(_ string, value any) bool { return value == nil })
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(object)
	return bytes.TrimSpace(out.Bytes()), err
}

// candidate parses a clean request. Deleted allows references to soft-deleted versions.
func (r *Registry) candidate(q Request, deleted bool) (*candidate, error) {
	if !q.hasText() {
		return nil, emptySchemaError()
	}
	source := r.source(q)
	var dependencies []dependency
	err := r.View(func(c *Catalog) (err error) {
		if always := c.Settings(q.Subject).Config.Normalize; always != nil && *always && q.ID == 0 { // an import keeps its text
			q.Normalize = true
		}
		q.References, dependencies, err = resolve(c, q.Type, q.References, deleted)
		return err
	})
	if err != nil {
		return nil, err
	}
	key := appendFields(fmt.Append(nil, q.Normalize, source.SkipsMapEntries, source.Legacy), []byte(q.Text), q.Metadata, q.RuleSet)
	for _, d := range dependencies { // a version can be deleted and registered again with another schema
		key = append(key, d.schema.Fingerprint.Exact[:]...)
	}
	return r.parser.candidates.load(hashSchema(q.Type, key, q.References), func() (*candidate, int, error) {
		return r.parser.parseCandidate(q, source, dependencies)
	})
}

func (p *parser) parseCandidate(q Request, source codec.Source, dependencies []dependency) (*candidate, int, error) {
	defer p.candidateSlots.acquire()()
	parsed, size, err := p.parse(q.Type, source, dependencies)
	if err != nil {
		return nil, 0, err
	}
	c := &candidate{Definition: q.Definition, parsed: parsed, normalized: q.Normalize}
	if !source.Legacy {
		c.numbering = numberingOf(parsed)
		c.skipsEntries = c.numbering != nil && source.SkipsMapEntries && parsed.Text(false) != q.Text
	}
	if c.Text = parsed.Text(q.Normalize); len(c.Text) > MaxSchemaBytes {
		return nil, 0, TooLarge.Errorf("As it is stored, the schema has %d bytes; the limit is %d.", len(c.Text), MaxSchemaBytes)
	}
	// Every node will parse the stored text, so that is what must be valid. Compacting Avro cannot change the result.
	if compacted := q.Type == Avro && !q.Normalize; c.Text != q.Text && !compacted {
		if c.parsed, size, err = p.parse(q.Type, codec.Source{Text: c.Text, Legacy: source.Legacy}, dependencies); err != nil {
			return nil, 0, err
		}
	}
	refs := sortReferences(q.References)
	c.fingerprint = catalog.Fingerprint{
		Exact: hashSchema(q.Type, c.parsed.Identity(false), refs), Normalized: hashSchema(q.Type, c.parsed.Identity(true), refs),
		Extras: hashExtras(c.Definition),
	}
	if c.numbering != nil {
		c.fingerprint.Normalized = sha256.Sum256(appendFields(nil, c.fingerprint.Exact[:], c.numbering))
	}
	return c, size + len(c.Metadata) + len(c.RuleSet) + len(refs)*MaxSubjectBytes, nil
}

func numberingOf(parsed codec.Schema) []byte {
	if numbered, ok := unwrap(parsed).(codec.Numbered); ok {
		return numbered.Numbering()
	}
	return nil
}

// sortReferences makes lists comparable, because clients list the same references in different orders.
func sortReferences(refs []Reference) []Reference {
	return slices.Compact(slices.SortedStableFunc(slices.Values(refs), func(a, b Reference) int { return cmp.Compare(a.Name, b.Name) }))
}

func hashSchema(t Type, identity []byte, refs []Reference) catalog.Hash {
	b := appendFields(nil, []byte(t), identity)
	for _, ref := range refs {
		b = binary.AppendUvarint(appendFields(b, []byte(ref.Name), []byte(ref.Subject)), uint64(ref.Version))
	}
	return sha256.Sum256(b)
}

func hashExtras(d Definition) catalog.Hash {
	if max(len(d.Metadata), len(d.RuleSet)) <= len("{}") {
		return catalog.Hash{}
	}
	return sha256.Sum256(appendFields(nil, d.Metadata, d.RuleSet))
}
