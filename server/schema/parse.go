package schema

import (
	"errors"

	"github.com/chroniklog/chronik/server/schema/internal/avro"
	"github.com/chroniklog/chronik/server/schema/internal/catalog"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
	"github.com/chroniklog/chronik/server/schema/internal/jsonschema"
	"github.com/chroniklog/chronik/server/schema/internal/protobuf"
)

// parseSlots limits concurrent parses, and with them their memory.
const parseSlots = 2

// parser parses schemas and caches the results. Stored schemas have their own cache and slots,
// so that requests to the registry cannot hold up reads and writes of records.
type parser struct {
	bodies         *bodies
	stored         *cache[*Schema, codec.Schema]
	candidates     *cache[catalog.Hash, *candidate]
	inlined        *cache[*Schema, catalog.Hash]
	compilable     *cache[*Schema, string]
	storedSlots    slots
	candidateSlots slots
	recordSlots    recordSlots
}

type slots chan struct{}

func (s slots) acquire() (release func()) {
	s <- struct{}{}
	return func() { <-s }
}

func newParser(b *bodies) *parser {
	return &parser{
		bodies: b, stored: newCache[*Schema, codec.Schema](), candidates: newCache[catalog.Hash, *candidate](),
		inlined: newCache[*Schema, catalog.Hash](), compilable: newCache[*Schema, string](),
		storedSlots: make(slots, parseSlots), candidateSlots: make(slots, parseSlots), recordSlots: newRecordSlots(busySchemas),
	}
}

// parse also returns the size that the result has in a cache.
func (p *parser) parse(t Type, source codec.Source, dependencies []dependency) (parsed codec.Schema, size int, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			parsed, err = nil, InvalidSchema.Errorf("Invalid schema of type %s: %s", t, panicReason(cause))
		}
	}()
	size = len(source.Text)
	for _, d := range dependencies {
		definition, err := p.bodies.definition(d.schema)
		if err != nil {
			return nil, 0, err
		}
		if size += len(definition.Text); size > codec.MaxSourceBytes {
			return nil, 0, TooLarge.Errorf("The schema and its references exceed %d MiB.", codec.MaxSourceBytes>>20)
		}
		source.Imports = append(source.Imports, codec.Import{Name: d.name, Text: definition.Text})
	}
	switch parsed, err = parseSource(t, source); {
	case errors.Is(err, codec.ErrLimit):
		return nil, 0, TooLarge.Errorf("Invalid schema of type %s: %.2000s", t, err)
	case err != nil:
		return nil, 0, InvalidSchema.Errorf("Invalid schema of type %s: %.2000s", t, err)
	}
	limited := &limitedSchema{Schema: parsed, sourceBytes: size, own: newRecordSlots(1), node: p.recordSlots}
	return limited, max(size, parsed.MemoryBytes()/memoryPerTextByte), nil
}

func parseSource(t Type, source codec.Source) (codec.Schema, error) {
	switch t {
	case Avro:
		return avro.Parse(source)
	case JSON:
		return jsonschema.Parse(source)
	case Protobuf:
		return protobuf.Parse(source)
	}
	return nil, errors.New("unknown schema type")
}

// codec returns a stored schema in parsed form.
func (r *Registry) codec(s *Schema) (codec.Schema, error) {
	return r.parser.stored.load(s, func() (codec.Schema, int, error) {
		defer r.parser.storedSlots.acquire()()
		return r.parseStored(s)
	})
}

func (r *Registry) parseStored(s *Schema) (codec.Schema, int, error) {
	var dependencies []dependency
	err := r.View(func(c *Catalog) (err error) {
		_, dependencies, err = resolve(c, s.Type, s.References, true)
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	d, err := r.Definition(s)
	if err != nil {
		return nil, 0, err
	}
	return r.parser.parse(s.Type, codec.Source{Text: d.Text, Legacy: s.Type == Protobuf && !s.NumberedByText()}, dependencies)
}

// Serialized is Definition, but the text of a Protobuf schema is its file descriptor in base64.
func (r *Registry) Serialized(s *Schema) (Definition, error) {
	d, err := r.Definition(s)
	if err != nil || s.Type != Protobuf {
		return d, err
	}
	parsed, err := r.codec(s)
	if descriptor, ok := unwrap(parsed).(codec.Serialized); ok {
		d.Text = descriptor.Serialized()
	}
	return d, err
}
