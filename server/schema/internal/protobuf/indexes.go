package protobuf

import (
	"encoding/binary"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// indexEntry is a node in the tree of messages without map entries.
type indexEntry struct {
	message protoreflect.MessageDescriptor
	nested  []indexEntry
}

func indexMessages(messages protoreflect.MessageDescriptors) []indexEntry {
	var entries []indexEntry
	for message := range each(messages) {
		if !message.IsMapEntry() {
			entries = append(entries, indexEntry{message, indexMessages(message.Messages())})
		}
	}
	return entries
}

func (s *schema) RecordName(payload []byte) (string, error) {
	message, _, err := s.split(payload)
	if err != nil {
		return "", err
	}
	return string(message.FullName()), nil
}

// split returns the message type that a payload's indexes select, and the bytes after them.
func (s *schema) split(payload []byte) (protoreflect.MessageDescriptor, []byte, error) {
	var buffer [8]int64
	indexes, body, ok := readIndexes(buffer[:0], payload)
	if !ok {
		return nil, nil, fieldError("the message indexes after the schema id are missing or malformed; use a schema registry serializer")
	}
	// Python counts map entries among the nested messages, and JavaScript does not. Where both make sense, the content decides.
	message, other := s.countingMapEntries(indexes), s.skippingMapEntries(indexes)
	if message == nil || other != nil && other != message && s.checkWire(message, body) != nil && s.checkWire(other, body) == nil {
		message = other
	}
	if message == nil {
		return nil, nil, fieldError("the schema has no message with the indexes %v; check the record's schema id", slices.Clone(indexes))
	}
	return message, body, nil
}

func readIndexes(dst []int64, payload []byte) (indexes []int64, body []byte, ok bool) {
	count, n := binary.Varint(payload)
	if n <= 0 || count < 0 || count > codec.MaxDepth {
		return nil, nil, false
	}
	body = payload[n:]
	if count == 0 {
		return append(dst, 0), body, true
	}
	for range count {
		index, n := binary.Varint(body)
		if n <= 0 || index < 0 {
			return nil, nil, false
		}
		dst, body = append(dst, index), body[n:]
	}
	return dst, body, true
}

func (s *schema) countingMapEntries(indexes []int64) (message protoreflect.MessageDescriptor) {
	messages := s.file.Messages()
	for _, i := range indexes {
		if i >= int64(messages.Len()) || messages.Get(int(i)).IsMapEntry() {
			return nil
		}
		message = messages.Get(int(i))
		messages = message.Messages()
	}
	return message
}

func (s *schema) skippingMapEntries(indexes []int64) (message protoreflect.MessageDescriptor) {
	entries := s.indexes
	for _, i := range indexes {
		if i >= int64(len(entries)) {
			return nil
		}
		message, entries = entries[i].message, entries[i].nested
	}
	return message
}

func appendIndexes(dst []byte, message protoreflect.Descriptor) []byte {
	var indexes []int
	for ; message.Parent() != nil; message = message.Parent() {
		indexes = append(indexes, message.Index())
	}
	if len(indexes) == 1 && indexes[0] == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(indexes)))
	for _, index := range slices.Backward(indexes) {
		dst = binary.AppendVarint(dst, int64(index))
	}
	return dst
}

// findMessage accepts a name with or without the package. Imported messages have no indexes, so it does not find them.
func (s *schema) findMessage(name string) (protoreflect.MessageDescriptor, error) {
	if len(s.indexes) == 0 {
		return nil, fieldError("the schema declares no message; use a schema that does")
	}
	first := s.indexes[0].message
	if name == "" {
		return first, nil
	}
	for _, full := range []string{strings.TrimPrefix(name, "."), string(s.file.Package()) + "." + name} {
		found, err := s.types.FindMessageByName(protoreflect.FullName(full))
		if err == nil && found.Descriptor().ParentFile() == s.file && !found.Descriptor().IsMapEntry() {
			return found.Descriptor(), nil
		}
	}
	return nil, fieldError("the schema declares no message %.100q; use a name such as %s", name, first.FullName())
}
