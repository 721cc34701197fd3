package protobuf

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// identityOf returns the canonical form of a FileDescriptorProto. Its hash is stored, so the form must never change.
// That rules out protobuf-go's encoders, whose output may differ between versions.
func identityOf(descriptor []byte, types *dynamicpb.Types) ([]byte, error) {
	file := new(descriptorpb.FileDescriptorProto)
	if err := unmarshalDescriptor(descriptor, file, types); err != nil {
		return nil, err
	}
	if file.GetSyntax() == "proto2" {
		file.Syntax = nil
	}
	for _, i := range file.PublicDependency {
		file.Dependency[i] = "public " + file.Dependency[i]
	}
	slices.Sort(file.Dependency)
	file.Name, file.PublicDependency, file.WeakDependency = nil, nil, nil
	normalizeScope(file.MessageType, file.EnumType, file.Extension)
	for _, service := range file.Service {
		for _, method := range service.Method {
			method.ClientStreaming, method.ServerStreaming = new(method.GetClientStreaming()), new(method.GetServerStreaming())
		}
	}
	return appendCanonical(nil, file.ProtoReflect()), nil
}

func normalizeScope(
	messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto, extensions []*descriptorpb.FieldDescriptorProto,
) {
	slices.SortFunc(enums, byName)
	slices.SortFunc(extensions, byName)
	for _, extension := range extensions {
		extension.JsonName, extension.Proto3Optional = nil, nil
	}
	// Messages keep their indexes. Map entries are never a record's type, so they can swap places with each other.
	var entries []*descriptorpb.DescriptorProto
	for _, message := range messages {
		normalizeFields(message)
		normalizeScope(message.NestedType, message.EnumType, message.Extension)
		if message.GetOptions().GetMapEntry() {
			entries = append(entries, message)
		}
	}
	slices.SortFunc(entries, byName)
	for i, message := range messages {
		if message.GetOptions().GetMapEntry() {
			messages[i], entries = entries[0], entries[1:]
		}
	}
}

func byName[T interface{ GetName() string }](a, b T) int {
	return cmp.Compare(a.GetName(), b.GetName())
}

// normalizeFields sorts fields and oneofs by number, because printers move oneofs.
func normalizeFields(message *descriptorpb.DescriptorProto) {
	slices.SortFunc(message.Field, func(a, b *descriptorpb.FieldDescriptorProto) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) })
	var oneofs []*descriptorpb.OneofDescriptorProto
	newIndexes := make(map[int32]*int32)
	for _, field := range message.Field {
		if field.GetJsonName() == defaultJSONName(field.GetName()) {
			field.JsonName = nil
		}
		if message.GetOptions().GetMapEntry() {
			field.Options = nil // compilers differ in which features they copy from the map field
		}
		if field.OneofIndex == nil || field.GetProto3Optional() {
			field.OneofIndex = nil
			continue
		}
		old := field.GetOneofIndex()
		if newIndexes[old] == nil {
			newIndexes[old] = new(int32(len(oneofs)))
			oneofs = append(oneofs, message.OneofDecl[old])
		}
		field.OneofIndex = newIndexes[old]
	}
	message.OneofDecl = oneofs
}

func defaultJSONName(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// appendCanonical appends {number:value;...} in the order of the numbers.
func appendCanonical(dst []byte, message protoreflect.Message) []byte {
	var fields []protoreflect.FieldDescriptor
	for field := range message.Range {
		// Generated code lacks the options that have source retention.
		declared, _ := field.Options().(*descriptorpb.FieldOptions)
		if declared.GetRetention() != descriptorpb.FieldOptions_RETENTION_SOURCE {
			fields = append(fields, field)
		}
	}
	slices.SortFunc(fields, byNumber)
	dst = append(dst, '{')
	for _, field := range fields {
		start := len(dst)
		dst = append(strconv.AppendInt(dst, int64(field.Number()), 10), ':')
		dst = append(appendCanonicalValue(dst, message.Get(field)), ';')
		if field.Name() == "options" && bytes.HasSuffix(dst, []byte(":{};")) {
			dst = dst[:start]
		}
	}
	return append(dst, '}')
}

func byNumber(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) }

func appendCanonicalValue(dst []byte, value protoreflect.Value) []byte {
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		return appendCanonical(dst, v)
	case protoreflect.List:
		for item := range each(v) {
			dst = append(appendCanonicalValue(dst, item), ',')
		}
		return dst
	case protoreflect.Map:
		for _, key := range sortedKeys(v) {
			dst = append(appendCanonicalValue(dst, key.Value()), '=')
			dst = append(appendCanonicalValue(dst, v.Get(key)), ',')
		}
		return dst
	case string, []byte:
		return fmt.Appendf(dst, "%+q", v)
	default:
		return fmt.Append(dst, v)
	}
}
