package avro

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/twmb/avro"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// orderedMap has the binary encoding of a map. The library writes Go maps in random order,
// but equal documents must give equal bytes: a key's bytes select its partition.
type orderedMap struct {
	Entries []mapEntry
}

type mapEntry struct {
	Key   string
	Value any
}

// wire is a schema with which the library reads or writes payloads. It has no logical types, since the library truncates times.
type wire struct {
	*avro.Schema
	// ordered replaces each map with an orderedMap.
	ordered bool
	// replaced is set if there was such a map.
	replaced bool
	// tags has the library's name for each complex type. No field can have a generated one, so no record looks like a tagged union.
	tags map[*node]string
}

func newWire(root *node, ordered bool) (*wire, error) {
	w := &wire{ordered: ordered, tags: map[*node]string{}}
	text, err := json.Marshal(w.describe(root))
	if err == nil {
		w.Schema, err = libraryParse(string(text))
	}
	if err != nil {
		// The types are valid, but references can nest them more deeply than any one file does.
		return nil, fmt.Errorf("%w: with its references, its types are nested too deeply", codec.ErrLimit)
	}
	return w, nil
}

func (w *wire) describe(n *node) any {
	type object = map[string]any
	parts := []any{}
	switch {
	case n.kind <= kindString:
		return n.kind.String()
	case w.tags[n] != "":
		return w.tags[n]
	case n.kind == kindArray:
		w.tags[n] = "array"
		return object{"type": "array", "items": w.describe(n.element)}
	case n.kind == kindMap && !w.ordered:
		return object{"type": "map", "values": w.describe(n.element)}
	case n.kind == kindUnion:
		for _, branch := range n.branches {
			parts = append(parts, w.describe(branch))
		}
		return parts
	}
	name := strconv.Itoa(len(w.tags))
	w.tags[n] = name
	switch n.kind {
	case kindFixed:
		return object{"type": "fixed", "name": name, "size": n.size}
	case kindEnum:
		return object{"type": "enum", "name": name, "symbols": append([]string{}, n.symbols...)}
	case kindMap:
		w.replaced = true
		fields := []object{{"name": "Key", "type": "string"}, {"name": "Value", "type": w.describe(n.element)}}
		entry := object{"type": "record", "name": name + "Entry", "fields": fields}
		parts = append(parts, object{"name": "Entries", "type": object{"type": "array", "items": entry}})
	}
	for _, field := range n.fields {
		parts = append(parts, object{"name": field.name, "type": w.describe(field.typ)})
	}
	return object{"type": "record", "name": name, "fields": parts}
}
