// Package avro parses and compares Avro schemas, and converts records between Avro's binary encoding and plain JSON.
// docs/reference/AVRO.md describes the behavior.
//
// github.com/twmb/avro checks the structure of schemas, and the tests compare the binary encoding with it.
// The types parser, encoder, reader and comparison each say why the library cannot do their job.
package avro

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

type schema struct {
	root                       *node
	text, normalized, identity string
	// sourceBytes includes the references.
	sourceBytes int
}

// Parse parses an Avro schema, which can use every named type that its imports define.
func Parse(source codec.Source) (codec.Schema, error) {
	size := len(source.Text)
	if size > codec.MaxSchemaBytes {
		return nil, fmt.Errorf("%w: it has %d bytes, and the limit is %d", codec.ErrLimit, size, codec.MaxSchemaBytes)
	}
	for _, imported := range source.Imports {
		size += len(imported.Text)
	}
	if size > codec.MaxSourceBytes {
		return nil, fmt.Errorf("%w: it has %d bytes with its references, and the limit is %d", codec.ErrLimit, size, codec.MaxSourceBytes)
	}
	p := parser{named: map[string]definition{}}
	for _, imported := range source.Imports {
		if _, _, f := p.file(imported.Text); f != nil {
			return nil, fmt.Errorf("reference %q: %w", imported.Name, f.schemaError())
		}
	}
	written, canonical, f := p.file(source.Text)
	if f != nil {
		return nil, f.schemaError()
	}
	if err := checkStructure(p.roots); err != nil {
		return nil, err
	}
	if f := checkDefaults(p.records, size); f != nil {
		return nil, f.schemaError()
	}
	s := &schema{
		root:        p.roots[len(p.roots)-1],
		text:        string(written.appendJSON(nil, asWritten)),
		normalized:  string(canonical.appendJSON(nil, sortedKeys)),
		identity:    string(canonical.appendJSON(nil, sortedKeysAndCanonicalNumbers)),
		sourceBytes: size,
	}
	if len(s.normalized) > codec.MaxSchemaBytes {
		s.normalized = s.text // Stored text must parse again.
	}
	return s, nil
}

func (s *schema) Text(normalize bool) string {
	if normalize {
		return s.normalized
	}
	return s.text
}

// Identity always normalizes: serializers reprint a schema before they look it up, each in its own way.
func (s *schema) Identity(bool) []byte { return []byte(s.identity) }

func (s *schema) RecordName([]byte) (string, error) {
	if s.root.name == "" {
		return "", errors.New("an Avro " + s.root.kind.String() + " has no record name; use a record schema or TopicNameStrategy")
	}
	return s.root.name, nil
}

func (s *schema) Encode(dst, document []byte, _ string) ([]byte, error) {
	if len(document) > codec.MaxDocumentBytes {
		return dst, tooLarge().fieldError()
	}
	v, f := parseJSON(bytes.TrimPrefix(document, []byte("\ufeff")))
	if f != nil {
		return dst, f.fieldError()
	}
	e := encoder{out: dst, start: len(dst), steps: stepsFor(len(document)) + s.sourceBytes}
	if f := e.value(s.root, v, 0); f != nil {
		return dst, f.fieldError()
	}
	// The limits on reading apply too, so that what is written can be read.
	if err := s.Validate(e.out[len(dst):]); err != nil {
		return dst, err
	}
	return e.out, nil
}

func (s *schema) Decode(dst, payload []byte) ([]byte, error) {
	if len(payload) > codec.MaxDocumentBytes {
		return dst, tooLarge().fieldError()
	}
	// With fewer steps than Encode has, the decoder omits only tags that Encode can afford to infer.
	d := decoder{reader: newReader(payload), out: dst, start: len(dst), steps: stepsFor(len(payload)) / 4}
	if err := d.finish(d.value(s.root, 0)); err != nil {
		return dst, err
	}
	return d.out, nil
}

func (s *schema) Validate(payload []byte) error {
	if len(payload) > codec.MaxDocumentBytes {
		return tooLarge().fieldError()
	}
	r := newReader(payload)
	return r.finish(r.validate(s.root, 0))
}
