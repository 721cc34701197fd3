package avro

import (
	"strings"
	"unicode"
)

type kind uint8

const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindBytes
	kindString
	kindArray
	kindMap
	kindRecord
	kindEnum
	kindFixed
	kindUnion
)

func (k kind) String() string {
	return [...]string{
		"null", "boolean", "int", "long", "float", "double", "bytes", "string", "array", "map", "record", "enum", "fixed", "union",
	}[k]
}

func kindOf(name string) (kind, bool) {
	for k := range kindUnion + 1 {
		if k.String() == name {
			return k, true
		}
	}
	return kindRecord, name == "error"
}

func isPrimitive(name string) bool {
	k, ok := kindOf(name)
	return ok && k <= kindString
}

// nests reports whether the kind counts toward codec.MaxDepth.
func (k kind) nests() bool { return k == kindArray || k == kindMap || k == kindRecord }

// node is a type. All uses of a named type share one node, so the graph can have cycles.
type node struct {
	kind kind
	logicalType
	name        string   // record, enum, fixed: the full name
	aliases     []string // record, enum, fixed: full names, sorted
	fields      []field  // record
	symbols     []string // enum
	enumDefault string   // enum: empty if there is none
	size        int      // fixed
	element     *node    // array, map
	branches    []*node  // union
	// index has the position of each field name, symbol or branch tag.
	index map[string]int
}

type field struct {
	name string
	// key is the name in JSON, with the colon and any comma before it.
	key          string
	aliases      []string
	typ          *node
	defaultValue *value
}

// tag names the type as a branch of a union.
func (n *node) tag() string {
	if n.name != "" {
		return n.name
	}
	return n.kind.String()
}

// String describes the type in a message.
func (n *node) String() string {
	switch {
	case n.kind == kindUnion:
		return "union " + listOf(n.branches, (*node).tag)
	case n.name != "":
		return n.kind.String() + " " + abbreviate(n.name)
	}
	return n.kind.String()
}

func (n *node) nullable() bool {
	i, ok := n.index["null"]
	return n.kind == kindNull || n.kind == kindUnion && ok && n.branches[i].kind == kindNull
}

// accepts reports whether some JSON values of a kind fit the type.
func (n *node) accepts(k jsonKind) bool {
	switch n.kind {
	case kindNull:
		return k == jsonNull
	case kindBoolean:
		return k == jsonTrue || k == jsonFalse
	case kindInt, kindLong:
		return k == jsonNumber || k == jsonString && n.logical != noLogical
	case kindFloat, kindDouble:
		return k == jsonNumber || k == jsonString
	case kindBytes, kindFixed:
		return k == jsonString || k == jsonNumber && n.logical == logicalDecimal
	case kindString, kindEnum:
		return k == jsonString
	case kindArray:
		return k == jsonArray
	case kindMap, kindRecord:
		return k == jsonObject
	}
	return true
}

// isName follows Java, which allows the letters of every script.
func isName(name string) bool {
	for i, r := range name {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || !unicode.IsDigit(r)) {
			return false
		}
	}
	return name != ""
}

func qualify(name, namespace string) string {
	if !strings.Contains(name, ".") {
		name = namespace + "." + name
	}
	return strings.TrimPrefix(name, ".")
}

func splitName(full string) (namespace, short string) {
	dot := strings.LastIndexByte(full, '.')
	return full[:max(dot, 0)], full[dot+1:]
}

func shortName(full string) string {
	_, short := splitName(full)
	return short
}
