package schema

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strconv"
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
	case strings.TrimSpace(q.Text) == "":
		return InvalidSchema.Errorf(`Empty schema. Send its text as a string in the field "schema".`)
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
	for name, value := range object {
		if value == nil {
			delete(object, name)
		}
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(object)
	return bytes.TrimSpace(out.Bytes()), err
}

// candidate parses a clean request. Deleted allows references to soft-deleted versions.
func (r *Registry) candidate(q Request, deleted bool) (*candidate, error) {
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
	key := appendFields(strconv.AppendBool(nil, q.Normalize), []byte(q.Text), q.Metadata, q.RuleSet)
	for _, d := range dependencies { // a version can be deleted and registered again with another schema
		key = append(key, d.schema.Fingerprint.Exact[:]...)
	}
	return r.parser.candidates.load(hashSchema(q.Type, key, q.References), func() (*candidate, int, error) {
		return r.parser.parseCandidate(q, dependencies)
	})
}

func (p *parser) parseCandidate(q Request, dependencies []dependency) (*candidate, int, error) {
	defer p.candidateSlots.acquire()()
	parsed, size, err := p.parse(q.Type, q.Text, dependencies)
	if err != nil {
		return nil, 0, err
	}
	c := &candidate{Definition: q.Definition, parsed: parsed, normalized: q.Normalize}
	if c.Text = parsed.Text(q.Normalize); len(c.Text) > MaxSchemaBytes {
		return nil, 0, TooLarge.Errorf("As it is stored, the schema has %d bytes; the limit is %d.", len(c.Text), MaxSchemaBytes)
	}
	// Every node will parse the stored text, so that is what must be valid. Compacting Avro cannot change the result.
	if compacted := q.Type == Avro && !q.Normalize; c.Text != q.Text && !compacted {
		if c.parsed, size, err = p.parse(q.Type, c.Text, dependencies); err != nil {
			return nil, 0, err
		}
	}
	// Clients list the same references in different orders.
	refs := slices.Compact(slices.SortedStableFunc(slices.Values(q.References), func(a, b Reference) int { return cmp.Compare(a.Name, b.Name) }))
	c.fingerprint = catalog.Fingerprint{
		Exact: hashSchema(q.Type, c.parsed.Identity(false), refs), Normalized: hashSchema(q.Type, c.parsed.Identity(true), refs),
		Extras: hashExtras(c.Definition),
	}
	return c, size + len(c.Metadata) + len(c.RuleSet) + len(refs)*MaxSubjectBytes, nil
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
