package protobuf

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jhump/protoreflect/v2/protoprint"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// parseDescriptor prints a FileDescriptorProto and compiles the text, so the result is the same after it has been stored.
func parseDescriptor(data []byte, imports []codec.Import) (*schema, error) {
	if len(data) == 0 {
		return nil, errors.New("the schema is empty; send the text of a .proto file")
	}
	file, identity, err := linkDescriptor(data, imports)
	if err != nil {
		return nil, err
	}
	// Short type names are easier to read, but a nested type can shadow them.
	s, err := printAndParse(file, identity, imports, false)
	if err != nil && !errors.Is(err, codec.ErrLimit) {
		s, err = printAndParse(file, identity, imports, true)
	}
	return s, err
}

func linkDescriptor(data []byte, references []codec.Import) (file protoreflect.FileDescriptor, identity []byte, err error) {
	c := newCompiler(references)
	descriptor := new(descriptorpb.FileDescriptorProto)
	if err := unmarshalDescriptor(data, descriptor, dynamicpb.NewTypes(c.files)); err != nil {
		return nil, nil, err
	}
	imports, err := c.loadAll(descriptor.Dependency)
	if err != nil {
		return nil, nil, err
	}
	if err := c.budget.checkDescriptor(descriptor, imports, 0); err != nil {
		return nil, nil, err
	}
	descriptor.Name = new(rootPath)
	descriptor.SourceCodeInfo = declarationOrder(descriptor)
	if file, err = c.register(descriptor); err != nil {
		return nil, nil, err
	}
	// Linking has qualified the type names and normalized the default values.
	descriptor = protodesc.ToFileDescriptorProto(file)
	descriptor.SourceCodeInfo = nil
	if data, err = marshal(nil, descriptor); err != nil {
		return nil, nil, err
	}
	identity, err = identityOf(data, dynamicpb.NewTypes(c.files))
	return file, identity, err
}

// unmarshalDescriptor also decodes the custom options that types defines.
func unmarshalDescriptor(data []byte, file *descriptorpb.FileDescriptorProto, types *dynamicpb.Types) error {
	v := validator{types: types, lenient: true}
	err := v.message(file.ProtoReflect().Descriptor(), data)
	// In text, an option value takes at least two tokens.
	if v.exceeded || 2*v.optionValues > maxOptionTokens {
		return limitError("its descriptor has too many elements or options, or more than %d levels; simplify it", codec.MaxDepth)
	}
	if err == nil {
		err = proto.UnmarshalOptions{Resolver: types, AllowPartial: true}.Unmarshal(data, file)
	}
	if err != nil || len(data) > 0 && len(file.ProtoReflect().GetUnknown()) == len(data) {
		return errors.New("the schema is neither .proto text nor a FileDescriptorProto in base64; send the text of a .proto file")
	}
	return nil
}

func printAndParse(file protoreflect.FileDescriptor, identity []byte, imports []codec.Import, qualified bool) (*schema, error) {
	var text limitedText
	printer := protoprint.Printer{Compact: true, ForceFullyQualifiedNames: qualified}
	if err := printer.PrintProtoFile(file, &text); err != nil {
		return nil, err
	}
	source := codec.Source{Text: string(text), Imports: imports}
	if err := checkSize(source); err != nil {
		return nil, err
	}
	s, err := parseText(source)
	if err != nil {
		return nil, fmt.Errorf("compile the descriptor as .proto text: %w", err)
	}
	if !bytes.Equal(s.identity, identity) {
		return nil, errors.New("the descriptor cannot be printed as equivalent .proto text; register the .proto file instead")
	}
	return s, nil
}

// limitedText collects at most codec.MaxSchemaBytes.
type limitedText []byte

func (t *limitedText) Write(p []byte) (int, error) {
	if len(*t)+len(p) > codec.MaxSchemaBytes {
		return 0, errTextTooLarge
	}
	*t = append(*t, p...)
	return len(p), nil
}

// Field numbers in descriptor.proto, which make up the paths of source locations.
const (
	fileMessagesTag   = 4
	messageFieldsTag  = 2
	nestedMessagesTag = 3
)

// declarationOrder returns source locations that keep each nested message at its index. Map and group fields declare
// nested messages too, so the printer's default order, with all fields first, would change the message indexes.
func declarationOrder(file *descriptorpb.FileDescriptorProto) *descriptorpb.SourceCodeInfo {
	info := new(descriptorpb.SourceCodeInfo)
	place := func(parent []int32, tag int32, index int) []int32 {
		path := append(slices.Clip(parent), tag, int32(index))
		line := int32(len(info.Location) + 1)
		info.Location = append(info.Location, &descriptorpb.SourceCodeInfo_Location{Path: path, Span: []int32{line, 0, 1}})
		return path
	}
	var placeBody func(*descriptorpb.DescriptorProto, []int32)
	placeBody = func(message *descriptorpb.DescriptorProto, path []int32) {
		declaring, declared := declaringFields(message)
		next := 0
		for i, nested := range message.NestedType {
			for waiting := declared[nested.GetName()]; (waiting || len(declaring) == 0) && next < len(message.Field); next++ {
				place(path, messageFieldsTag, next)
				if len(declaring) > 0 && declaring[0] == next {
					declaring, waiting = declaring[1:], false
				}
			}
			placeBody(nested, place(path, nestedMessagesTag, i))
		}
	}
	for i, message := range file.MessageType {
		placeBody(message, place(nil, fileMessagesTag, i))
	}
	return info
}

// declaringFields returns the indexes of the map and group fields, and the names of the messages that they declare.
func declaringFields(message *descriptorpb.DescriptorProto) (indexes []int, declared map[string]bool) {
	declared = make(map[string]bool)
	for _, nested := range message.NestedType {
		declared[nested.GetName()] = nested.GetOptions().GetMapEntry()
	}
	for i, field := range message.Field {
		name := string(protoreflect.FullName(field.GetTypeName()).Name())
		isMap := declared[name] && strings.EqualFold(name, strings.ReplaceAll(field.GetName(), "_", "")+"Entry")
		if isMap || field.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			indexes, declared[name] = append(indexes, i), true
		}
	}
	return indexes, declared
}
