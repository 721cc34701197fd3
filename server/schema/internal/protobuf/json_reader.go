package protobuf

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// jsonReader reads objects, arrays and scalars, and adds paths to errors.
type jsonReader struct{ *jsontext.Decoder }

// newJSONReader leaves duplicates to the encoder, which knows that order_id and orderId are one field.
func newJSONReader(document []byte) jsonReader {
	return jsonReader{jsontext.NewDecoder(bytes.NewBuffer(document), jsontext.AllowDuplicateNames(true))}
}

func syntaxError(err error) error {
	if err == nil {
		return nil
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fieldError("invalid JSON at byte %d: %v", syntax.ByteOffset, syntax.Err)
	}
	return fieldError("invalid JSON: the document is empty or incomplete")
}

func mismatchError(expected string, got jsontext.Token) error {
	switch got.Kind() {
	case '{':
		return fieldError("expected %s, got an object", expected)
	case '[':
		return fieldError("expected %s, got an array", expected)
	case '"':
		return fieldError("expected %s, got %.60q", expected, got.String())
	}
	return fieldError("expected %s, got %.60s", expected, got.String())
}

func (r jsonReader) expect(kind jsontext.Kind, description string) error {
	token, err := r.ReadToken()
	if err == nil && token.Kind() != kind {
		return mismatchError(description, token)
	}
	return syntaxError(err)
}

func (r jsonReader) object(readValue func(name string) error) error {
	if err := r.expect('{', "an object"); err != nil {
		return err
	}
	for {
		token, err := r.ReadToken()
		if err != nil || token.Kind() == '}' {
			return syntaxError(err)
		}
		name := token.String()
		if err := readValue(name); err != nil {
			return inField(name, err)
		}
	}
}

func (r jsonReader) array(readItem func() error) error {
	if err := r.expect('[', "an array"); err != nil {
		return err
	}
	for i := 0; r.PeekKind() != ']'; i++ {
		if err := readItem(); err != nil {
			return inItem(i, err)
		}
	}
	return r.expect(']', "the end of the array")
}

func (r jsonReader) scalar(field protoreflect.FieldDescriptor) (protoreflect.Value, error) {
	token, err := r.ReadToken()
	if err != nil {
		return protoreflect.Value{}, syntaxError(err)
	}
	var allowed bool
	switch isBool := field.Kind() == protoreflect.BoolKind; token.Kind() {
	case 'n':
		if isNullValue(field) {
			return protoreflect.ValueOfEnum(0), nil
		}
	case 't', 'f':
		allowed = isBool
	case '"':
		allowed = !isBool
	case '0':
		allowed = isNumeric(field)
	}
	if value, ok := parseScalar(field, token.String()); ok && allowed {
		return value, nil
	}
	expected := typeName(field)
	if field.Kind() == protoreflect.BytesKind {
		expected = "bytes in base64"
	} else if enum := field.Enum(); enum != nil {
		expected = fmt.Sprintf("a value of %s such as %q", expected, enum.Values().Get(0).Name())
	}
	return protoreflect.Value{}, mismatchError(expected, token)
}

// parseScalar converts the text of a JSON value or a map key.
func parseScalar(field protoreflect.FieldDescriptor, text string) (protoreflect.Value, bool) {
	switch field.Kind() {
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(text), true
	case protoreflect.BytesKind:
		data, ok := decodeBase64(text)
		return protoreflect.ValueOfBytes(data), ok
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(text == "true"), text == "true" || text == "false"
	case protoreflect.EnumKind:
		if known := field.Enum().Values().ByName(protoreflect.Name(text)); known != nil {
			return protoreflect.ValueOfEnum(known.Number()), true
		}
		n, err := strconv.ParseInt(plainInteger(text), 10, 32)
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n)), err == nil
	case protoreflect.FloatKind:
		f, ok := parseFloat(text, 32)
		return protoreflect.ValueOfFloat32(float32(f)), ok
	case protoreflect.DoubleKind:
		f, ok := parseFloat(text, 64)
		return protoreflect.ValueOfFloat64(f), ok
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		n, err := strconv.ParseInt(plainInteger(text), 10, 32)
		return protoreflect.ValueOfInt32(int32(n)), err == nil
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		n, err := strconv.ParseUint(plainInteger(text), 10, 32)
		return protoreflect.ValueOfUint32(uint32(n)), err == nil
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		n, err := strconv.ParseUint(plainInteger(text), 10, 64)
		return protoreflect.ValueOfUint64(n), err == nil
	default:
		n, err := strconv.ParseInt(plainInteger(text), 10, 64)
		return protoreflect.ValueOfInt64(n), err == nil
	}
}

func parseFloat(text string, bits int) (float64, bool) {
	f, err := strconv.ParseFloat(text, bits)
	return f, err == nil && (text == nonFiniteName(f) || isNumber(text))
}

// decodeBase64 accepts both alphabets, with or without padding.
func decodeBase64(text string) ([]byte, bool) {
	encoding := base64.RawStdEncoding
	if strings.ContainsAny(text, "-_") {
		encoding = base64.RawURLEncoding
	}
	data, err := encoding.DecodeString(strings.TrimRight(text, "=\r\n"))
	return data, err == nil
}
