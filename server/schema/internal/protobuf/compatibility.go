package protobuf

import (
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// maxComparedFields limits a comparison. A message is compared more than once if imports declare its name in several packages.
const maxComparedFields = 2_000_000

func (s *schema) Incompatibilities(writer codec.Schema, readerName, writerName string) []string {
	other, ok := writer.(*schema)
	if !ok {
		return []string{fmt.Sprintf("%s is a Protobuf schema and %s is not; use a new subject", readerName, writerName)}
	}
	c := comparison{readerName: readerName, writerName: writerName, seen: make(map[messagePair]bool)}
	if reader, writer := s.file.Package(), other.file.Package(); reader != writer {
		c.report("package", strconv.Quote(string(reader)), strconv.Quote(string(writer)), "keep the package name")
	}
	c.declarations(s.file.Messages(), other.file.Messages())
	for i, fields := 0, 0; i < len(c.queue) && len(c.reasons) < codec.MaxIncompatibilities; i++ {
		pair := c.queue[i]
		if fields += pair.reader.Fields().Len() + pair.writer.Fields().Len(); fields > maxComparedFields {
			return append(c.reasons, fmt.Sprintf("the comparison exceeds %d fields; change fewer imports at once", maxComparedFields))
		}
		c.fields(pair.reader, pair.writer)
		c.oneofs(pair.reader, pair.writer)
	}
	return c.reasons
}

type messagePair struct {
	reader, writer protoreflect.MessageDescriptor
}

type comparison struct {
	readerName, writerName string
	queue                  []messagePair
	seen                   map[messagePair]bool
	reasons                []string
}

// report avoids "added" and "removed", because either schema can be the newer one.
func (c *comparison) report(what, inReader, inWriter, fix string) {
	if len(c.reasons) < codec.MaxIncompatibilities {
		reason := fmt.Sprintf("%s is %s in %s but %s in %s; %s", what, inReader, c.readerName, inWriter, c.writerName, fix)
		c.reasons = append(c.reasons, reason)
	}
}

func describeField(field protoreflect.FieldDescriptor) string {
	return fmt.Sprintf("field %s (number %d)", field.FullName(), field.Number())
}

func (c *comparison) enqueue(reader, writer protoreflect.MessageDescriptor) {
	if pair := (messagePair{reader, writer}); reader != writer && !c.seen[pair] {
		c.seen[pair] = true
		c.queue = append(c.queue, pair)
	}
}

func (c *comparison) declarations(readers, writers protoreflect.MessageDescriptors) {
	for writer := range each(writers) {
		if writer.IsMapEntry() {
			continue
		}
		if reader := readers.ByName(writer.Name()); reader != nil {
			c.enqueue(reader, writer)
			c.declarations(reader.Messages(), writer.Messages())
		} else {
			c.report("message "+string(writer.FullName()), "missing", "declared", "keep the message in both, even if it is unused")
		}
	}
}

func (c *comparison) fields(reader, writer protoreflect.MessageDescriptor) {
	for field := range each(reader.Fields()) {
		if written := writer.Fields().ByNumber(field.Number()); written != nil {
			c.field(field, written)
		} else if field.Cardinality() == protoreflect.Required {
			c.report(describeField(field), "required", "missing", "add and remove only optional fields")
		}
	}
	for field := range each(writer.Fields()) {
		if field.Cardinality() == protoreflect.Required && reader.Fields().ByNumber(field.Number()) == nil {
			c.report(describeField(field), "missing", "required", "add and remove only optional fields")
		}
	}
}

func (c *comparison) field(reader, writer protoreflect.FieldDescriptor) {
	if !c.compatibleTypes(reader, writer) {
		c.report(describeField(reader), typeName(reader), typeName(writer), "keep the type, or use a new field number")
	} else if !compatibleLabels(reader, writer) {
		c.report(describeField(reader), labelOf(reader), labelOf(writer), "keep the label, or use a new field number")
	}
}

// compatibleTypes also queues the comparison of the fields' messages, which may be imported.
func (c *comparison) compatibleTypes(reader, writer protoreflect.FieldDescriptor) bool {
	switch {
	case encodingOf(reader.Kind()) != encodingOf(writer.Kind()) || reader.IsMap() != writer.IsMap():
		return false
	case reader.IsMap():
		return c.compatibleTypes(reader.MapKey(), writer.MapKey()) && c.compatibleTypes(reader.MapValue(), writer.MapValue())
	case reader.Message() != nil:
		if nameInPackage(reader.Message()) != nameInPackage(writer.Message()) {
			return false
		}
		c.enqueue(reader.Message(), writer.Message())
	}
	return true
}

// encodingOf returns the same kind for kinds that can replace each other.
func encodingOf(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return kind
}

func nameInPackage(message protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(message.FullName()), string(message.ParentFile().Package())+".")
}

func compatibleLabels(reader, writer protoreflect.FieldDescriptor) bool {
	if reader.Cardinality() == protoreflect.Required {
		return writer.Cardinality() == protoreflect.Required
	}
	// A singular field cannot read packed numbers. Confluent also rejects the reverse, if the singular field has a label.
	return !isNumeric(reader) || reader.IsList() == writer.IsList() || labelOf(writer) == "singular"
}

func labelOf(field protoreflect.FieldDescriptor) string {
	if field.Cardinality() == protoreflect.Optional && !field.HasOptionalKeyword() {
		return "singular"
	}
	return field.Cardinality().String()
}

func (c *comparison) oneofs(reader, writer protoreflect.MessageDescriptor) {
	for oneof := range each(reader.Oneofs()) {
		if oneof.IsSynthetic() {
			continue
		}
		inOneof := "in oneof " + string(oneof.Name())
		// Of the fields that the writer can set together, the reader would keep only one.
		var first protoreflect.FieldDescriptor
		for field := range each(oneof.Fields()) {
			written := writer.Fields().ByNumber(field.Number())
			if first == nil {
				first = written
			} else if written != nil && (written.ContainingOneof() == nil || written.ContainingOneof() != first.ContainingOneof()) {
				c.report(describeField(field), inOneof+" with "+string(first.Name()), "independent of it", "use a new field number")
			}
		}
		if written := writer.Oneofs().ByName(oneof.Name()); written != nil {
			for field := range each(written.Fields()) {
				if oneof.Fields().ByNumber(field.Number()) == nil {
					c.report(describeField(field), "not "+inOneof, "part of it", "keep the field in the oneof in both")
				}
			}
		}
	}
}
