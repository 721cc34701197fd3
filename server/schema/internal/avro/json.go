package avro

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

type jsonKind = jsontext.Kind

const (
	jsonNull   jsonKind = 'n'
	jsonFalse  jsonKind = 'f'
	jsonTrue   jsonKind = 't'
	jsonNumber jsonKind = '0'
	jsonString jsonKind = '"'
	jsonArray  jsonKind = '['
	jsonObject jsonKind = '{'
)

// maxJSONDepth leaves room for codec.MaxDepth optional records in a schema, each of which takes four levels of JSON.
const maxJSONDepth = 5 * codec.MaxDepth

// value is parsed JSON that keeps the order of keys and the digits of numbers.
type value struct {
	kind jsonKind
	// key is set inside an object.
	key string
	// text is a string's content or another scalar's literal.
	text  string
	items []*value
}

func stringValue(text string) *value { return &value{kind: jsonString, text: text} }

func numberValue(i int) *value { return &value{kind: jsonNumber, text: strconv.Itoa(i)} }

func parseJSON(text []byte) (*value, *failure) {
	p := jsonParser{tokens: jsontext.NewDecoder(bytes.NewBuffer(text))}
	v, f := p.value()
	if f != nil {
		return nil, f
	}
	if end := p.tokens.InputOffset(); len(bytes.TrimLeft(text[end:], " \t\r\n")) > 0 {
		return nil, failf("invalid JSON: more text follows the value that ends at byte %d", end)
	}
	return v, nil
}

type jsonParser struct {
	tokens *jsontext.Decoder
	values int
}

func (p *jsonParser) value() (*value, *failure) {
	token, err := p.tokens.ReadToken()
	switch {
	case err != nil:
		return nil, syntaxFailure(err)
	case p.values > codec.MaxValues:
		return nil, tooManyValues()
	case p.tokens.StackDepth() > maxJSONDepth:
		return nil, tooDeep()
	}
	p.values++
	v := &value{kind: token.Kind()}
	if v.kind != jsonArray && v.kind != jsonObject {
		v.text = token.String()
		return v, nil
	}
	for next := p.tokens.PeekKind(); next != ']' && next != '}'; next = p.tokens.PeekKind() {
		var key string
		if v.kind == jsonObject {
			if token, err = p.tokens.ReadToken(); err != nil {
				return nil, syntaxFailure(err)
			}
			key = token.String()
		}
		item, f := p.value()
		switch {
		case f == nil:
			item.key = key
			v.items = append(v.items, item)
		case f.limit:
			return nil, f
		case v.kind == jsonObject:
			return nil, f.in(key)
		default:
			return nil, f.at(len(v.items))
		}
	}
	if _, err := p.tokens.ReadToken(); err != nil {
		return nil, syntaxFailure(err)
	}
	return v, nil
}

func syntaxFailure(err error) *failure {
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case !ok || errors.Is(err, io.ErrUnexpectedEOF):
		return failf("invalid JSON: the text is empty or incomplete")
	case errors.Is(err, jsontext.ErrDuplicateName):
		return duplicateKey(syntax.JSONPointer.LastToken())
	}
	return failf("invalid JSON at byte %d: %v", syntax.ByteOffset, syntax.Err)
}

func duplicateKey(key string) *failure { return failf("duplicate key; use each key once").in(key) }

// blankComments replaces comments, which Java allows in schemas, with spaces.
func blankComments(text string) []byte {
	out := []byte(text)
	for i, quoted := 0, false; i < len(text); i++ {
		length := 0
		switch rest := text[i:]; {
		case rest[0] == '"':
			quoted = !quoted
		case quoted && rest[0] == '\\':
			i++
		case !quoted && strings.HasPrefix(rest, "//"):
			if length = strings.IndexAny(rest, "\r\n"); length < 0 {
				length = len(rest)
			}
		case !quoted && strings.HasPrefix(rest, "/*"):
			comment, _, closed := strings.Cut(rest[2:], "*/")
			if !closed {
				return out
			}
			length = len(comment) + len("/**/")
		}
		if length > 0 {
			i += copy(out[i:], strings.Repeat(" ", length)) - 1
		}
	}
	return out
}

// get returns the value of an object's key, or nil.
func (v *value) get(key string) *value {
	for _, item := range v.items {
		if item.key == key {
			return item
		}
	}
	return nil
}

func (v *value) is(k jsonKind) bool { return v != nil && v.kind == k }

// stringAt returns the value of an object's key, or "" if it is not a string.
func (v *value) stringAt(key string) string {
	if item := v.get(key); item.is(jsonString) {
		return item.text
	}
	return ""
}

// intAt returns the value of an object's key if it is an integer that is not negative.
func (v *value) intAt(key string) (int, bool) {
	item := v.get(key)
	if !item.is(jsonNumber) {
		return 0, false
	}
	i, ok := parseInteger(item.text, 32)
	return int(i), ok && i >= 0
}

// with returns a copy of an object in which key has another value, or none if item is nil.
func (v *value) with(key string, item *value) *value {
	items := slices.DeleteFunc(slices.Clone(v.items), func(old *value) bool { return old.key == key })
	if item != nil {
		items = append(items, &value{kind: item.kind, key: key, text: item.text, items: item.items})
	}
	return &value{kind: jsonObject, items: items}
}

// String describes the value in a message.
func (v *value) String() string {
	switch v.kind {
	case jsonObject:
		return "an object"
	case jsonArray:
		return "an array"
	case jsonString:
		return strconv.Quote(abbreviate(v.text))
	}
	return abbreviate(v.text)
}

type printStyle uint8

const (
	asWritten printStyle = iota
	sortedKeys
	// sortedKeysAndCanonicalNumbers prints identities, so its output must not change between releases.
	sortedKeysAndCanonicalNumbers
)

func (v *value) appendJSON(out []byte, style printStyle) []byte {
	switch {
	case v.kind == jsonString:
		return appendQuoted(out, v.text)
	case v.kind == jsonNumber && style == sortedKeysAndCanonicalNumbers:
		return append(out, canonicalNumber(v.text)...)
	case v.kind != jsonArray && v.kind != jsonObject:
		return append(out, v.text...)
	}
	items, brackets := v.items, "[]"
	if v.kind == jsonObject {
		brackets = "{}"
		if style != asWritten {
			items = slices.SortedFunc(slices.Values(items), compareKeys)
		}
	}
	out = append(out, brackets[0])
	for i, item := range items {
		if i > 0 {
			out = append(out, ',')
		}
		if v.kind == jsonObject {
			out = append(appendQuoted(out, item.key), ':')
		}
		out = item.appendJSON(out, style)
	}
	return append(out, brackets[1])
}

// compareKeys puts Avro's attributes in their customary order, before all other keys.
func compareKeys(a, b *value) int {
	order := []string{"name", "type", "namespace", "doc", "fields", "symbols", "items", "values", "size", "default"}
	rank := func(v *value) int {
		if v.key == "type" && definesName(v.text) {
			return -1
		}
		if i := slices.Index(order, v.key); i >= 0 {
			return i
		}
		return len(order)
	}
	return cmp.Or(rank(a)-rank(b), strings.Compare(a.key, b.key))
}

// appendQuoted quotes text, which must be valid UTF-8.
func appendQuoted(out []byte, text string) []byte {
	out, _ = jsontext.AppendQuote(out, text)
	return out
}
