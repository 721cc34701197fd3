package convert

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/storage/record"
)

// The attributes of a message of format 0 or 1.
const (
	legacyCodec      = 0x07
	legacyAppendTime = 0x08
)

// maxWrapped limits the memory for the messages in a compressed one.
const maxWrapped = 1 << 20

// upgrade converts a message of format 0 or 1, which may wrap compressed ones, to a batch of format 2.
// franz-go's consumer would ignore the wrapper's LogAppendTime, and overflow on timestamps that are not milliseconds.
func upgrade(encoded []byte) ([]byte, error) {
	wrapper, _, err := parseMessage(encoded)
	if err != nil {
		return nil, err
	}
	codec := record.Codec(wrapper.Attributes & legacyCodec)
	messages := []kmsg.MessageV1{wrapper}
	if codec != record.CodecNone {
		if messages, err = unwrap(&wrapper, codec); err != nil {
			return nil, err
		}
	}
	b := record.NewBuilder(codec)
	b.Reset(messages[0].Offset, -1)
	if wrapper.Magic == 1 && wrapper.Attributes&legacyAppendTime != 0 {
		b.SetAppendTime(wrapper.Timestamp)
	}
	for i, m := range messages {
		if m.Offset < 0 || i > 0 && m.Offset <= messages[i-1].Offset || m.Offset-messages[0].Offset >= math.MaxInt32 {
			return nil, record.ErrOffsets
		}
		b.AppendAt(m.Offset, m.Timestamp, m.Key, m.Value, nil)
	}
	return b.Build(nil), nil
}

func unwrap(wrapper *kmsg.MessageV1, codec record.Codec) (messages []kmsg.MessageV1, err error) {
	rest, err := record.DecompressMessages(codec, wrapper.Magic, wrapper.Value)
	for err == nil && len(rest) > 0 && len(messages) < maxWrapped {
		var m kmsg.MessageV1
		m, rest, err = parseMessage(rest)
		messages = append(messages, m)
	}
	if err != nil {
		return nil, err
	} else if len(messages) == 0 || len(rest) > 0 {
		return nil, fmt.Errorf("%w: a compressed message must have 1 to %d inner ones", record.ErrCount, maxWrapped)
	}
	if wrapper.Magic == 1 && wrapper.Offset != 0 { // the inner offsets are relative, and the wrapper has that of the last
		base := wrapper.Offset - messages[len(messages)-1].Offset
		for i := range messages {
			messages[i].Offset += base
		}
	}
	return messages, nil
}

// parseMessage returns a message of format 0 as one of format 1 without a timestamp.
func parseMessage(b []byte) (m kmsg.MessageV1, rest []byte, err error) {
	if len(b) <= atMagic {
		return m, nil, record.ErrShort
	}
	size := int(int32(binary.BigEndian.Uint32(b[atLength:]))) + record.LogOverhead
	if size <= atMagic || size > len(b) {
		return m, nil, record.ErrLength
	}
	switch b, rest = b[:size], b[size:]; b[atMagic] {
	case 0:
		var old kmsg.MessageV0
		err = old.ReadFrom(b)
		m = kmsg.MessageV1{Offset: old.Offset, CRC: old.CRC, Attributes: old.Attributes, Timestamp: record.NoTimestamp, Key: old.Key, Value: old.Value}
	case 1:
		err = m.ReadFrom(b)
	default:
		err = errors.New("it wraps a message of another format")
	}
	if err == nil && uint32(m.CRC) != crc32.ChecksumIEEE(b[atMagic:]) {
		err = record.ErrCRC
	}
	return m, rest, err
}
