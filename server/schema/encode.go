package schema

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// ErrNoEncoder means that the subject or version to encode with does not exist.
var ErrNoEncoder = errors.New("no schema to encode with")

const byteOrderMark = "\ufeff"

// prefixBytes is the length of the magic byte and a schema id.
const prefixBytes = 5

// maxEarlierVersions limits the versions that EncodeWithEarlier tries.
const maxEarlierVersions = 3

// Encoder turns JSON documents into keys or values in Confluent's wire format.
type Encoder struct {
	finder           *Finder
	subject, message string
	schema           *Schema
	parsed           codec.Schema
	earlier          []*Encoder // nil until EncodeWithEarlier needs them
}

// Encoder returns the encoder for a version of a subject, or Latest. message names a Protobuf message; empty means the first.
func (f *Finder) Encoder(subject string, version int32, message string) (*Encoder, error) {
	s, err := f.version(subject, version)
	if e, ok := errors.AsType[*Error](err); ok && IsNotFound(e) {
		if f.count(reasonUnknownSubject); e.Code == VersionNotFound {
			return nil, fmt.Errorf("%w: subject %q has no version %d", ErrNoEncoder, subject, version)
		}
		return nil, fmt.Errorf("%w: subject %q does not exist; register a schema under that name", ErrNoEncoder, subject)
	}
	if err != nil {
		return nil, err
	}
	parsed, err := f.codec(s)
	if err != nil {
		return nil, err
	}
	return &Encoder{finder: f, subject: subject, message: message, schema: s, parsed: parsed}, nil
}

// Subject returns the subject of the encoder's schema.
func (e *Encoder) Subject() string { return e.subject }

// Registered reports whether the encoder's schema is still a version of its subject.
func (e *Encoder) Registered() (registered bool) {
	err := e.finder.r.View(func(c *Catalog) error {
		registered = c.Registered(e.schema.ID, e.subject)
		return nil
	})
	return registered && err == nil
}

// Type returns the type of the encoder's schema.
func (e *Encoder) Type() Type { return e.schema.Type }

// Encode returns the schema id followed by the encoded document. An invalid document results in a *RecordError.
func (e *Encoder) Encode(document []byte) ([]byte, error) {
	if err := e.finder.checkTime(); err != nil {
		return nil, err
	}
	encoded, err := e.encode(document)
	if err != nil {
		return nil, e.finder.invalidContent("", err)
	}
	return encoded, nil
}

func (e *Encoder) encode(document []byte) ([]byte, error) {
	switch document = bytes.Trim(bytes.TrimPrefix(document, []byte(byteOrderMark)), " \t\r\n"); {
	case len(document) == 0:
		return nil, errors.New("is empty; send a JSON document")
	case document[0] >= 0xfe || bytes.IndexByte(document[:min(len(document), 2)], 0) >= 0:
		return nil, errors.New("is UTF-16 or already encoded; send JSON in UTF-8, or omit the schema parameter")
	}
	return e.parsed.Encode(appendPrefix(make([]byte, 0, prefixBytes+len(document)), e.schema.ID), document, e.message)
}

// EncodeWithEarlier returns the encodings of a document, up to maxBytes each, under the other
// versions that were recently the subject's latest.
func (e *Encoder) EncodeWithEarlier(document []byte, maxBytes int) (list [][]byte) {
	if e.earlier == nil {
		e.loadEarlier()
	}
	for _, other := range e.earlier {
		if encoded, err := other.encode(document); err == nil && len(encoded) <= maxBytes {
			list = append(list, encoded)
		}
	}
	return list
}

// loadEarlier ignores errors: they mean that the subject or a schema has just been deleted permanently.
func (e *Encoder) loadEarlier() {
	var schemas []*Schema
	_ = e.finder.r.View(func(c *Catalog) error {
		versions, err := c.Versions(e.subject, true) // deleting a version also moves latest
		for _, v := range slices.Backward(versions) {
			if len(schemas) == maxEarlierVersions {
				break
			}
			if s, err := c.Schema(v.ID); err == nil && s.ID != e.schema.ID {
				schemas = append(schemas, s)
			}
		}
		return err
	})
	e.earlier = []*Encoder{}
	for _, s := range schemas {
		if parsed, err := e.finder.codec(s); err == nil {
			e.earlier = append(e.earlier, &Encoder{message: e.message, schema: s, parsed: parsed})
		}
	}
}
