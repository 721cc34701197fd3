package protobuf

import (
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

func (e *encoder) stringMessage(message protoreflect.Message) error {
	token, err := e.in.ReadToken()
	if err != nil {
		return syntaxError(err)
	}
	name, text := message.Descriptor().Name(), token.String()
	if name == "Timestamp" {
		// RFC 3339 allows t and z. After a decimal comma, protojson would drop digits beyond nanoseconds.
		text = strings.ToUpper(strings.Replace(text, ",", ".", 1))
	}
	e.values += strings.Count(text, ",") // the paths of a FieldMask
	if err := e.check(e.values, codec.MaxValues, "values"); err != nil {
		return err
	}
	quoted, err := jsontext.AppendQuote(nil, text)
	if err != nil || token.Kind() != '"' || protojson.Unmarshal(quoted, message.Interface()) != nil {
		return mismatchError(fmt.Sprintf("a %s such as %q", name, stringExamples[name]), token)
	}
	return nil
}

func (e *encoder) decimal(message protoreflect.Message) error {
	token, err := e.in.ReadToken()
	if err != nil {
		return syntaxError(err)
	}
	if !isNumber(token.String()) {
		return mismatchError("a decimal such as 12.50", token)
	}
	n, ok := parseNumber(token.String())
	if !ok {
		return decimalLimitError()
	}
	setDecimal(message, n)
	return nil
}

// jsonValue reads a google.protobuf.Value.
func (e *encoder) jsonValue(message protoreflect.Message) error {
	var name protoreflect.Name
	switch e.in.PeekKind() {
	case '{':
		name = "struct_value"
	case '[':
		name = "list_value"
	case '"':
		name = "string_value"
	case 't', 'f':
		name = "bool_value"
	case '0':
		return e.numberValue(message)
	default:
		name = "null_value"
	}
	return e.field(message, message.Descriptor().Fields().ByName(name))
}

// numberValue rejects integers that would be read back changed: nothing in the schema warns that a Value holds a double.
func (e *encoder) numberValue(message protoreflect.Message) error {
	token, err := e.in.ReadToken()
	if err != nil {
		return syntaxError(err)
	}
	text := token.String()
	f, ok := parseFloat(text, 64)
	if !ok || !strings.ContainsAny(text, ".eE") && strconv.FormatFloat(f, 'f', -1, 64) != text {
		return fieldError("%.60s does not fit the double in a google.protobuf.Value; send it as a string", text)
	}
	message.Set(message.Descriptor().Fields().ByName("number_value"), protoreflect.ValueOfFloat64(f))
	return nil
}

// anyMessage reads the object twice, because "@type" need not come first.
func (e *encoder) anyMessage(message protoreflect.Message) error {
	object, err := e.in.ReadValue()
	if err != nil {
		return syntaxError(err)
	}
	defer func(outer jsonReader) { e.in = outer }(e.in)
	fields := message.Descriptor().Fields()
	seen := make(map[string]bool)
	others := 0
	e.in = newJSONReader(object)
	err = e.in.object(func(name string) error {
		number := protoreflect.FieldNumber(anyTypeURL)
		if name == "@value" {
			number = anyValue
		} else if name != "@type" {
			others++
			return cmp.Or(syntaxError(e.in.SkipValue()), e.check(others, codec.MaxValues, "values"))
		}
		if seen[name] {
			return duplicateError()
		}
		seen[name] = true
		return e.field(message, fields.ByNumber(number))
	})
	switch {
	case err != nil || others == 0 && seen["@type"] == seen["@value"]:
		return err
	case !seen["@type"]:
		return fieldError(`a google.protobuf.Any needs "@type", such as "type.googleapis.com/shop.Order"`)
	case seen["@value"]:
		return fieldError(`send either "@value" or the fields of the message, not both`)
	}
	e.in = newJSONReader(object)
	data, err := e.anyContent(getField(message, anyTypeURL).String())
	setField(message, anyValue, data)
	return err
}

func (e *encoder) anyContent(url string) ([]byte, error) {
	descriptor := resolveAny(e.types, url)
	if descriptor == nil {
		return nil, fieldError(`the schema has no type %.200q; import it, or send the encoded message in base64 as "@value"`, url)
	}
	if err := e.enterAny(); err != nil {
		return nil, err
	}
	defer e.leaveAny()
	content := dynamicpb.NewMessage(descriptor)
	readField, hasValue := e.fieldReader(content), false
	err := e.in.object(func(name string) error {
		switch {
		case name == "@type":
			return syntaxError(e.in.SkipValue())
		case formOf(descriptor) == objectForm:
			return readField(name)
		case name != "value" || hasValue:
			return fieldError(`an Any with a %s has only "@type" and one "value"`, descriptor.FullName())
		}
		hasValue = true
		return e.message(content)
	})
	if err != nil {
		return nil, err
	}
	data, err := marshal(nil, content)
	if err != nil {
		return nil, fieldError("%s", libraryReason(err))
	}
	return data, nil
}
