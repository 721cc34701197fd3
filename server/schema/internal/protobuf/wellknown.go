package protobuf

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// jsonForm is how a message type appears in JSON.
type jsonForm int

const (
	objectForm  jsonForm = iota
	stringForm           // a string that protojson converts
	wrapperForm          // the value of its only field
	valueForm            // any JSON value
	anyForm              // an object with "@type"
	decimalForm          // an exact number
)

// Field numbers of google.protobuf.Any.
const (
	anyTypeURL = 1
	anyValue   = 2
)

// stringExamples has the types of stringForm, with an example for error messages.
var stringExamples = map[protoreflect.Name]string{
	"Timestamp": "2026-01-31T12:00:00Z",
	"Duration":  "1.5s",
	"FieldMask": "user.displayName,photo",
}

func formOf(message protoreflect.MessageDescriptor) jsonForm {
	if isDecimal(message) {
		return decimalForm
	}
	// The path identifies a built-in type. A name does not, since a schema can declare its own google.protobuf.Any.
	switch message.ParentFile().Path() {
	case "google/protobuf/timestamp.proto", "google/protobuf/duration.proto", "google/protobuf/field_mask.proto":
		return stringForm
	case "google/protobuf/any.proto":
		return anyForm
	case "google/protobuf/wrappers.proto", "google/protobuf/struct.proto":
		if message.Name() == "Value" {
			return valueForm
		}
		return wrapperForm
	}
	return objectForm
}

func isNullValue(field protoreflect.FieldDescriptor) bool {
	return field.Enum() != nil && field.Enum().FullName() == "google.protobuf.NullValue"
}

// resolveAny returns the message that a type URL names, or nil if neither the schema nor its imports declare it.
func resolveAny(types *dynamicpb.Types, url string) protoreflect.MessageDescriptor {
	name := url[strings.LastIndexByte(url, '/')+1:]
	if len(name) > maxNameBytes {
		return nil
	}
	found, err := types.FindMessageByName(protoreflect.FullName(name))
	if err != nil || found.Descriptor().IsMapEntry() {
		return nil
	}
	return found.Descriptor()
}

func getField(message protoreflect.Message, number protoreflect.FieldNumber) protoreflect.Value {
	return message.Get(message.Descriptor().Fields().ByNumber(number))
}

func setField(message protoreflect.Message, number protoreflect.FieldNumber, value any) {
	message.Set(message.Descriptor().Fields().ByNumber(number), protoreflect.ValueOf(value))
}
