package protobuf

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"io"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

func (s *schema) Encode(dst, document []byte, name string) ([]byte, error) {
	descriptor, err := s.findMessage(name)
	if err != nil {
		return dst, err
	}
	e := encoder{types: s.types, in: newJSONReader(bytes.TrimPrefix(document, []byte("\uFEFF")))}
	if err := e.checkBytes(len(document)); err != nil {
		return dst, err
	}
	message := dynamicpb.NewMessage(descriptor)
	if err := e.message(message); err != nil {
		return dst, err
	}
	if _, err := e.in.ReadToken(); !errors.Is(err, io.EOF) {
		return dst, fieldError("there is text after the JSON document; send one document per record")
	}
	prefix, err := s.indexes.append(dst, descriptor)
	if err != nil {
		return dst, err
	}
	out, err := marshal(prefix, message)
	if err != nil {
		return dst, fieldError("%s", libraryReason(err))
	}
	// This finds missing required fields and numbers that a closed enum lacks.
	if err := s.checkWire(descriptor, out[len(prefix):]); err != nil {
		return dst, err
	}
	return out, nil
}

// encoder reads one JSON document into a message.
type encoder struct {
	recordBudget
	types *dynamicpb.Types
	in    jsonReader
}

func (e *encoder) message(message protoreflect.Message) error {
	if err := e.enterMessage(); err != nil {
		return err
	}
	defer e.leaveMessage()
	switch formOf(message.Descriptor()) {
	case stringForm:
		return e.stringMessage(message)
	case wrapperForm:
		return e.field(message, message.Descriptor().Fields().Get(0))
	case valueForm:
		return e.jsonValue(message)
	case anyForm:
		return e.anyMessage(message)
	case decimalForm:
		if e.in.PeekKind() != '{' {
			return e.decimal(message)
		}
	}
	return e.in.object(e.fieldReader(message))
}

// fieldReader returns a function that reads the next value into the named field of message.
func (e *encoder) fieldReader(message protoreflect.Message) func(name string) error {
	seen := make(map[protoreflect.FieldNumber]bool)
	return func(name string) error {
		field := e.findField(message.Descriptor(), name)
		if field == nil {
			return fieldError("%s has no such field; remove it or add it to the schema", message.Descriptor().FullName())
		}
		if seen[field.Number()] {
			return duplicateError()
		}
		seen[field.Number()] = true
		if err := e.addValue(field); err != nil {
			return err
		}
		if e.in.PeekKind() == 'n' && !holdsNull(field) {
			return syntaxError(e.in.SkipValue())
		}
		if oneof := field.ContainingOneof(); oneof != nil {
			if other := message.WhichOneof(oneof); other != nil {
				return fieldError("oneof %s already has the field %s; send only one of them", oneof.Name(), other.Name())
			}
		}
		return e.field(message, field)
	}
}

func duplicateError() error { return fieldError("it appears more than once; remove the duplicate") }

// holdsNull reports whether null is a value of the field. For other fields, null means unset.
func holdsNull(field protoreflect.FieldDescriptor) bool {
	return !field.IsList() && (isNullValue(field) || field.Message() != nil && formOf(field.Message()) == valueForm)
}

func (e *encoder) findField(message protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if field := message.Fields().ByName(protoreflect.Name(name)); field != nil {
		return field
	}
	if strings.HasPrefix(name, "[") && strings.HasSuffix(name, "]") && len(name) <= maxNameBytes+len("[]") {
		extension, err := e.types.FindExtensionByName(protoreflect.FullName(name[1 : len(name)-1]))
		if err == nil && extension.TypeDescriptor().ContainingMessage() == message {
			return extension.TypeDescriptor()
		}
	}
	return message.Fields().ByJSONName(name)
}

func (e *encoder) field(message protoreflect.Message, field protoreflect.FieldDescriptor) error {
	switch {
	case field.IsMap():
		return e.entries(field, message.Mutable(field).Map())
	case field.IsList():
		return e.items(field, message.Mutable(field).List())
	}
	value, err := e.value(field)
	if err == nil {
		message.Set(field, value)
	}
	return err
}

func (e *encoder) items(field protoreflect.FieldDescriptor, list protoreflect.List) error {
	return e.in.array(func() error {
		value, err := e.value(field)
		if err != nil {
			return err
		}
		list.Append(value)
		return e.addValue(field)
	})
}

func (e *encoder) entries(field protoreflect.FieldDescriptor, entries protoreflect.Map) error {
	return e.in.object(func(name string) error {
		key, ok := parseScalar(field.MapKey(), name)
		if !ok {
			return mismatchError("a key of type "+typeName(field.MapKey()), jsontext.String(name))
		}
		if entries.Has(key.MapKey()) {
			return duplicateError()
		}
		value, err := e.value(field.MapValue())
		if err != nil {
			return err
		}
		entries.Set(key.MapKey(), value)
		// The validator counts the entry, its key and its value.
		return cmp.Or(e.addValue(field), e.addValue(field.MapKey()), e.addValue(field.MapValue()))
	})
}

func (e *encoder) value(field protoreflect.FieldDescriptor) (protoreflect.Value, error) {
	if field.Message() == nil {
		return e.in.scalar(field)
	}
	message := dynamicpb.NewMessage(field.Message())
	return protoreflect.ValueOfMessage(message), e.message(message)
}
