package jsonschema

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"strconv"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

const whitespace = " \t\r\n"

// parseJSON returns one JSON document in the library's form, with numbers as json.Number.
func parseJSON(data []byte, maxValues int) (any, *violation) {
	// A text that is long enough for too many values is counted before any memory is spent on them.
	if len(data) > 2*maxValues {
		if err := checkJSON(data, maxValues); err != nil {
			return nil, err
		}
	}
	p := parser{maxValues: maxValues, build: true}
	return p.document(data)
}

// checkJSON checks the syntax and the limits of one JSON document.
func checkJSON(data []byte, maxValues int) *violation {
	p := parser{maxValues: maxValues}
	_, err := p.document(data)
	return err
}

type parser struct {
	decoder           *jsontext.Decoder
	values, maxValues int
	build             bool // false only checks
}

func (p *parser) document(data []byte) (any, *violation) {
	switch {
	case len(data) > codec.MaxDocumentBytes:
		return nil, overLimit("the document has %d bytes, and the limit is %d", len(data), codec.MaxDocumentBytes)
	case bytes.HasPrefix(data, []byte("\uFEFF")):
		return nil, violationf("invalid JSON: it starts with a byte order mark (BOM); use UTF-8 without one")
	case bytes.HasPrefix(data, []byte("\xff\xfe")), bytes.HasPrefix(data, []byte("\xfe\xff")):
		return nil, violationf("invalid JSON: it starts with a UTF-16 byte order mark (BOM); use UTF-8 without one")
	case len(bytes.TrimLeft(data, whitespace)) == 0:
		return nil, violationf("invalid JSON: the document is empty")
	}
	p.decoder = jsontext.NewDecoder(bytes.NewBuffer(data))
	value, err := p.value()
	if err != nil {
		return nil, err
	}
	if rest := bytes.TrimLeft(data[p.decoder.InputOffset():], whitespace); len(rest) > 0 {
		return nil, violationf("invalid JSON at byte %d: trailing data after the document", len(data)-len(rest))
	}
	return value, nil
}

func (p *parser) value() (any, *violation) {
	if p.values > p.maxValues {
		return nil, overLimit("the document exceeds the limit of %d values", p.maxValues)
	}
	p.values++
	token, err := p.decoder.ReadToken()
	if err != nil {
		return nil, syntaxViolation(err)
	}
	if p.decoder.StackDepth() > codec.MaxDepth {
		return nil, overLimit("the nesting exceeds the depth limit of %d levels", codec.MaxDepth)
	}
	switch kind := token.Kind(); {
	case kind == '{':
		return p.object()
	case kind == '[':
		return p.array()
	case !p.build || kind == 'n':
		return nil, nil
	case kind == '"':
		return token.String(), nil
	case kind == '0':
		number := json.Number(token.String())
		return number, checkNumber(number)
	}
	return token.Bool(), nil
}

func (p *parser) object() (any, *violation) {
	var object map[string]any
	if p.build {
		object = map[string]any{}
	}
	for {
		token, err := p.decoder.ReadToken()
		if err != nil {
			return nil, syntaxViolation(err)
		}
		if token.Kind() == '}' {
			return object, nil
		}
		name := token.String()
		value, invalid := p.value()
		if invalid != nil {
			return nil, invalid.inField(name)
		}
		if p.build {
			object[name] = value
		}
	}
}

func (p *parser) array() (any, *violation) {
	array := []any{}
	for i := 0; p.decoder.PeekKind() != ']'; i++ {
		value, err := p.value()
		if err != nil {
			return nil, err.inItem(i)
		}
		if p.build {
			array = append(array, value)
		}
	}
	if _, err := p.decoder.ReadToken(); err != nil {
		return nil, syntaxViolation(err)
	}
	return array, nil
}

func checkNumber(number json.Number) *violation {
	if len(number) > maxNumberLength {
		return overLimit("the number has %d characters, and the limit is %d", len(number), maxNumberLength)
	}
	if _, exponent := splitExponent(number); exponent < -maxExponent || exponent > maxExponent {
		return overLimit("the exponent of %s exceeds the limit of %d", shown{number}, maxExponent)
	}
	return nil
}

// splitExponent clamps an exponent that does not fit an int.
func splitExponent(number json.Number) (mantissa string, exponent int) {
	for i := range len(number) {
		if number[i] == 'e' || number[i] == 'E' {
			exponent, _ = strconv.Atoi(string(number[i+1:]))
			return string(number[:i]), exponent
		}
	}
	return string(number), 0
}

func syntaxViolation(err error) *violation {
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case !ok || errors.Is(err, io.ErrUnexpectedEOF):
		return violationf("invalid JSON: the document ends unexpectedly")
	case errors.Is(err, jsontext.ErrDuplicateName):
		return violationf("duplicate key: an object can have each key only once").inField(syntax.JSONPointer.LastToken())
	}
	return violationf("invalid JSON at byte %d: %v", syntax.ByteOffset, syntax.Err)
}

// appendCompact removes the whitespace of a checked document. Strings and numbers keep their spelling.
func appendCompact(dst, document []byte) ([]byte, error) {
	out, err := jsontext.AppendFormat(dst, document, jsontext.PreserveRawStrings(true), jsontext.AllowDuplicateNames(true))
	if err != nil {
		return dst, syntaxViolation(err).fieldError()
	}
	return out, nil
}

func stringField(value any, name string) string {
	object, _ := value.(map[string]any)
	text, _ := object[name].(string)
	return text
}
