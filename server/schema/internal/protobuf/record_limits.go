package protobuf

import (
	"cmp"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

const (
	// maxMessages is lower than codec.MaxValues because two bytes of a record become hundreds in a dynamicpb.Message.
	maxMessages = 1 << 17
	// maxAnyDepth is lower than codec.MaxDepth because each Any copies everything in it.
	maxAnyDepth = 4
	// A record's JSON may have baseJSONBytes plus maxExpansion times the record's size. Zero values take no space in a
	// record, so without this limit each tiny record in a search could cost codec.MaxDocumentBytes.
	baseJSONBytes = 128 << 10
	maxExpansion  = 1024
	// oneofFieldsPerValue is the rate at which a wide oneof is charged: to set one of its fields, dynamicpb clears all others.
	oneofFieldsPerValue = 32
)

// recordBudget counts what one pass over a record has used.
type recordBudget struct {
	values, messages int
	depth, anyDepth  int
	exceeded         bool
}

func (b *recordBudget) check(used, limit int, what string) error {
	if used <= limit {
		return nil
	}
	b.exceeded = true
	return recordLimitError("the record has more than %d %s; split or simplify it", limit, what)
}

func (b *recordBudget) checkBytes(size int) error {
	return b.check(size, codec.MaxDocumentBytes, "bytes")
}

func (b *recordBudget) addValue(field protoreflect.FieldDescriptor) error {
	b.values++
	if oneof := field.ContainingOneof(); oneof != nil {
		b.values += oneof.Fields().Len() / oneofFieldsPerValue
	}
	return b.check(b.values, codec.MaxValues, "values")
}

func (b *recordBudget) enterMessage() error {
	b.messages++
	b.depth++
	return cmp.Or(b.check(b.depth, codec.MaxDepth, "levels of nesting"), b.check(b.messages, maxMessages, "messages"))
}

func (b *recordBudget) leaveMessage() { b.depth-- }

func (b *recordBudget) enterAny() error {
	b.anyDepth++
	return b.check(b.anyDepth, maxAnyDepth, "levels of google.protobuf.Any")
}

func (b *recordBudget) leaveAny() { b.anyDepth-- }
