// Package jsontest varies the formatting of JSON in tests, so that no code that parses JSON depends on how one encoder
// happens to write it. Reencoder changes the whitespace, field order and escapes of request bodies. Fuzz gives a
// differential test reformatted and damaged documents.
//
// The choices depend only on the test's name and on CHRONIK_JSON_SEED, which may be any
// text: a failure repeats, and another seed tries other encodings.
package jsontest

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

func seeded(name string) *rand.Rand {
	return rand.New(rand.NewChaCha8(sha256.Sum256([]byte(os.Getenv("CHRONIK_JSON_SEED") + "\x00" + name))))
}

// Field is a field of an object, with its value as it is written.
type Field struct {
	Name  string
	Value json.RawMessage
}

// Fields returns the fields of an object in order, including repeated ones. ok is false
// if encoding/json does not read doc as an object.
func Fields(doc []byte) (fields []Field, ok bool) {
	dec := json.NewDecoder(bytes.NewReader(doc))
	if token, _ := dec.Token(); token != json.Delim('{') || !json.Valid(doc) {
		return nil, false
	}
	for dec.More() {
		name, _ := dec.Token() // doc is valid
		f := Field{Name: name.(string)}
		_ = dec.Decode(&f.Value)
		fields = append(fields, f)
	}
	return fields, true
}

// Reformat returns doc with other whitespace, field order and escapes at every level.
// Invalid JSON is returned as it is.
func Reformat(seed string, doc []byte) []byte {
	return formatter{Rand: seeded(seed)}.document(doc)
}

// maxDepth limits the levels that are reformatted, because each is decoded again.
const maxDepth = 16

type formatter struct {
	*rand.Rand
	oneLine bool
	records bool // keep nested JSON that is stored as a record's value
}

func (f formatter) document(doc []byte) []byte {
	if !json.Valid(doc) {
		return doc
	}
	return f.padded(f.value(bytes.TrimSpace(doc), 0))
}

func (f formatter) padded(b []byte) []byte {
	spaces := []string{"", "", " ", " ", "\t", " \r", "\n  "}
	if f.oneLine {
		spaces = spaces[:len(spaces)-1]
	}
	return slices.Concat([]byte(spaces[f.IntN(len(spaces))]), b, []byte(spaces[f.IntN(len(spaces))]))
}

func (f formatter) value(raw []byte, depth int) []byte {
	switch {
	case depth == maxDepth:
	case raw[0] == '{':
		return f.object(raw, depth)
	case raw[0] == '[':
		var elements []json.RawMessage
		_ = json.Unmarshal(raw, &elements) // raw is valid
		parts := make([][]byte, len(elements))
		for i, e := range elements {
			parts[i] = f.padded(f.value(e, depth+1))
		}
		return fmt.Appendf(nil, "[%s]", f.padded(bytes.Join(parts, []byte(","))))
	case raw[0] == '"':
		var s string
		if json.Unmarshal(raw, &s) == nil && !lossy(s) {
			return f.quote(s)
		}
	}
	return raw
}

// lossy reports whether decoding may have replaced invalid UTF-8 or a lone surrogate.
func lossy(s string) bool { return strings.ContainsRune(s, utf8.RuneError) }

func (f formatter) object(raw []byte, depth int) []byte {
	fields, _ := Fields(raw)
	parts, names := make([][]byte, len(fields)), map[string]bool{}
	for i, field := range fields {
		if lossy(field.Name) {
			return raw
		}
		names[strings.ToLower(field.Name)] = true
		value := field.Value
		if stored := field.Name == "json" || field.Name == "value" && value[0] != '"'; !f.records || !stored {
			value = f.value(value, depth+1)
		}
		parts[i] = fmt.Appendf(nil, "%s:%s", f.padded(f.quote(field.Name)), f.padded(value))
	}
	if len(names) == len(fields) { // the order of repeated fields has a meaning
		f.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	}
	return fmt.Appendf(nil, "{%s}", f.padded(bytes.Join(parts, []byte(","))))
}

func (f formatter) quote(s string) []byte {
	b, minimal := []byte{'"'}, f.IntN(2) == 0 // readers have a fast path for strings without escapes
	for _, r := range s {
		escape := r < ' ' || r == '"' || r == '\\' || !minimal && f.IntN(4) == 0
		switch short := strings.IndexRune("\"\\/\b\f\n\r\t", r); {
		case !escape:
			b = utf8.AppendRune(b, r)
		case short >= 0 && f.IntN(3) > 0:
			b = append(b, '\\', `"\/bfnrt`[short])
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				b = fmt.Appendf(b, [...]string{`\u%04x`, `\u%04X`}[f.IntN(2)], unit)
			}
		}
	}
	return append(b, '"')
}
