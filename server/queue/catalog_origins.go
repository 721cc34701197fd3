package queue

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
)

// Origins are the origins of a topic's partitions. They are stored as varints in base64, so that
// thousands fit into a metadata entry: for each partition in order, the distance to the previous
// one, the offset (signed) and the generation.
type Origins map[int32]Origin

var errBadOrigins = errors.New("malformed origins")

// MarshalText implements encoding.TextMarshaler.
func (o Origins) MarshalText() ([]byte, error) {
	var b []byte
	previous := int32(0)
	for _, p := range slices.Sorted(maps.Keys(o)) {
		b = binary.AppendUvarint(b, uint64(p-previous))
		b = binary.AppendVarint(b, o[p].Offset)
		b = binary.AppendUvarint(b, uint64(o[p].Generation))
		previous = p
	}
	return base64.RawStdEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *Origins) UnmarshalText(text []byte) error {
	b, err := base64.RawStdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	*o = Origins{}
	r := binread.New(b)
	for p := int32(0); r.Len() > 0; {
		p += int32(r.UvarintMax(uint64(math.MaxInt32 - p)))
		(*o)[p] = Origin{Offset: r.Varint(), Generation: uint32(r.UvarintMax(math.MaxUint32))}
	}
	return r.Err(errBadOrigins)
}
