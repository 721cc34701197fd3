package schema

import (
	"encoding/binary"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// The record headers in which newer serializers name the schema, instead of in a prefix.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// The first byte of a prefix or header says what follows.
const (
	magicID   = 0
	magicGUID = 1
)

// schemaRef is how a record names its schema: by GUID if that is not zero, otherwise by id.
type schemaRef struct {
	id   int32
	guid [16]byte
	// indexed is set if a header also has the indexes of a Protobuf message.
	indexed bool
}

// fits reports whether a record may name a schema of this type. In any but Protobuf,
// the indexes would be read as part of the content, which consumers do not do.
func (ref schemaRef) fits(t Type) bool { return !ref.indexed || t == Protobuf }

func (ref schemaRef) find(c *Catalog) (*Schema, error) {
	if ref.guid != [16]byte{} {
		return c.SchemaByGUID(ref.guid)
	}
	return c.Schema(ref.id)
}

func lastHeader(headers []record.HeaderKV, name string) (value []byte) {
	for i := range headers {
		if headers[i].Key == name {
			value = headers[i].Value
		}
	}
	return value
}

// parseFrame splits a key or value in Confluent's wire format. The header is the value of the
// record's last KeyHeader or ValueHeader, if it has one.
func parseFrame(data, header []byte) (ref schemaRef, payload []byte, ok bool) {
	if len(header) == 0 {
		return cutSchemaRef(data)
	}
	ref, indexes, ok := cutSchemaRef(header)
	if ref.indexed = len(indexes) > 0; ref.indexed {
		return ref, slices.Concat(indexes, data), isIndexList(indexes)
	}
	return ref, data, ok
}

// isIndexList reports whether b is exactly a count and that many indexes.
func isIndexList(b []byte) bool {
	count, n := binary.Varint(b)
	for ; n > 0 && count > 0; count-- {
		b = b[n:]
		_, n = binary.Varint(b)
	}
	return count == 0 && n > 0 && n == len(b)
}

func cutSchemaRef(b []byte) (ref schemaRef, rest []byte, ok bool) {
	switch {
	case len(b) >= 5 && b[0] == magicID:
		return schemaRef{id: int32(binary.BigEndian.Uint32(b[1:]))}, b[5:], true
	case len(b) >= 17 && b[0] == magicGUID:
		return schemaRef{guid: [16]byte(b[1:])}, b[17:], true
	}
	return schemaRef{}, nil, false
}

// appendPrefix appends what precedes the payload of a key or value.
func appendPrefix(dst []byte, id int32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, magicID), uint32(id))
}
