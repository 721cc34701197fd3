package protobuf

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

func fieldError(format string, args ...any) error {
	return &codec.FieldError{Reason: fmt.Sprintf(format, args...)}
}

func recordLimitError(format string, args ...any) error {
	return &codec.FieldError{Reason: fmt.Sprintf(format, args...), Limit: true}
}

// inField prepends a field name or map key to an error's path. Paths are built on the way up, so valid records do not pay for them.
func inField(name string, err error) error {
	failure, ok := errors.AsType[*codec.FieldError](err)
	if !ok {
		return err
	}
	if failure.Path != "" && failure.Path[0] != '[' {
		failure.Path = "." + failure.Path
	}
	failure.Path = fmt.Sprintf("%.100s%s", strings.ToValidUTF8(name, "\uFFFD"), failure.Path)
	return failure
}

func inItem(index int, err error) error {
	return inField("["+strconv.Itoa(index)+"]", err)
}

// libraryReason removes protobuf-go's prefix, whose spacing varies between builds.
func libraryReason(err error) string {
	return fmt.Sprintf("%.1000s", strings.TrimSpace(strings.TrimPrefix(err.Error(), "proto:")))
}

// fieldName is a field's name in JSON and in paths.
func fieldName(field protoreflect.FieldDescriptor) string {
	if field.IsExtension() {
		return "[" + string(field.FullName()) + "]"
	}
	return string(field.Name())
}

// typeName is a field's type as in a .proto file.
func typeName(field protoreflect.FieldDescriptor) string {
	switch {
	case field.IsMap():
		return "map<" + typeName(field.MapKey()) + ", " + typeName(field.MapValue()) + ">"
	case field.Kind() == protoreflect.GroupKind:
		return "group " + string(field.Message().FullName())
	case field.Message() != nil:
		return string(field.Message().FullName())
	case field.Enum() != nil:
		return string(field.Enum().FullName())
	}
	return field.Kind().String()
}
