package schema

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/chroniklog/chronik/server/schema/internal/catalog"
	"github.com/chroniklog/chronik/storage/binread"
)

// bodies writes and reads Schema.Body. A node without schemas allocates no compressor.
type bodies struct {
	encoder func() (*zstd.Encoder, error)
	decoder func() (*zstd.Decoder, error)
	recent  *cache[*Schema, Definition]
}

func newBodies() *bodies {
	return &bodies{
		encoder: sync.OnceValues(func() (*zstd.Encoder, error) {
			return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(MaxSchemaBytes), zstd.WithAllLitEntropyCompression(true))
		}),
		decoder: sync.OnceValues(func() (*zstd.Decoder, error) {
			return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(2*(MaxSchemaBytes+MaxExtrasBytes)))
		}),
		recent: newCache[*Schema, Definition](),
	}
}

func (b *bodies) compress(d Definition) ([]byte, error) {
	encoder, err := b.encoder()
	if err != nil {
		return nil, err
	}
	return encoder.EncodeAll(appendFields(nil, []byte(d.Text), d.Metadata, d.RuleSet), nil), nil
}

func (b *bodies) definition(s *Schema) (Definition, error) {
	return b.recent.load(s, func() (Definition, int, error) {
		decoder, err := b.decoder()
		if err != nil {
			return Definition{}, 0, err
		}
		body, err := decoder.DecodeAll(s.Body, nil)
		if err != nil {
			return Definition{}, 0, fmt.Errorf("read schema %d: %w: %v", s.ID, catalog.ErrCorrupt, err)
		}
		r := binread.New(body)
		d := Definition{Type: s.Type, References: s.References, Text: string(r.Bytes())}
		d.Metadata = append(d.Metadata, r.Bytes()...)
		d.RuleSet = append(d.RuleSet, r.Bytes()...)
		return d, len(body), r.End(catalog.ErrCorrupt)
	})
}

// appendFields appends each field after its length.
func appendFields(dst []byte, fields ...[]byte) []byte {
	for _, field := range fields {
		dst = append(binary.AppendUvarint(dst, uint64(len(field))), field...)
	}
	return dst
}
