// Package jsonschema implements [codec.Schema] for JSON Schema, drafts 4 to 2020-12.
//
// The library santhosh-tekuri/jsonschema compiles schemas and validates documents. It cannot be interrupted and keeps
// every error that it finds, so this package measures a schema before the library compiles it (cost.go), and wraps each
// subschema in an extension that limits time and memory (guard.go). The library does not compare schemas; compare.go does.
package jsonschema

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

type schema struct {
	text, sortedText string
	title            string
	root             *node
	subschemas       int
	memoryBytes      int
	dynamic          bool
}

// Parse compiles a schema. One without $schema is draft 7.
func Parse(source codec.Source) (codec.Schema, error) {
	if err := checkSourceSize(source); err != nil {
		return nil, err
	}
	g, err := compile(source)
	if err != nil {
		return nil, err
	}
	source.Imports = slices.Clone(source.Imports)
	g.attachPool(func() (*graph, error) { return compile(source) })
	s := &schema{title: g.title, root: g.nodes[0], subschemas: len(g.nodes), memoryBytes: g.memoryBytes, dynamic: g.hasDynamicRefs()}
	if s.text, err = formatSchema(source.Text, false); err != nil {
		return nil, err
	}
	if s.sortedText, err = formatSchema(s.text, true); err != nil {
		return nil, err
	}
	return s, nil
}

func parseSchemaText(text string) (any, error) {
	document, err := parseJSON([]byte(text), maxSchemaValues)
	switch {
	case err == nil:
		return document, nil
	case err.limit:
		return nil, limitErrorf("%v", err.fieldError())
	}
	return nil, fmt.Errorf("%v", err.fieldError())
}

func (s *schema) MemoryBytes() int { return s.memoryBytes }

func (s *schema) Text(normalize bool) string {
	if normalize {
		return s.sortedText
	}
	return s.text
}

func (s *schema) Identity(normalize bool) []byte {
	return withCanonicalNumbers(s.Text(normalize))
}

func (s *schema) RecordName([]byte) (string, error) {
	if s.title == "" {
		return "", errors.New(`the schema has no record name: add a "title" to it`)
	}
	return s.title, nil
}

func (s *schema) Encode(dst, document []byte, _ string) ([]byte, error) {
	if err := s.Validate(document); err != nil {
		return dst, err
	}
	return appendCompact(dst, document)
}

// Decode does not validate, so that records of producers that do not validate stay readable.
func (s *schema) Decode(dst, payload []byte) ([]byte, error) {
	if err := checkJSON(payload, codec.MaxValues); err != nil {
		return dst, err.fieldError()
	}
	return appendCompact(dst, payload)
}

func (s *schema) Validate(payload []byte) error {
	document, err := parseJSON(payload, codec.MaxValues)
	if err != nil {
		return err.fieldError()
	}
	limit := min(baseSteps+stepsPerSubschema*s.subschemas+stepsPerByte*len(payload), maxSteps)
	b := budget{steps: limit}
	err = b.validate(s.root, document)
	switch {
	case b.exhausted():
		return &codec.FieldError{Reason: fmt.Sprintf("validation exceeds the limit of %d steps for a document of %d bytes: "+
			"simplify the schema's allOf, anyOf, oneOf or patterns, or split the document", limit, len(payload))}
	case err != nil:
		return err.fieldError()
	}
	return nil
}
