package record

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSubsetKeepsItsRecords(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		b := NewBuilder([]Codec{CodecNone, CodecZstd}[seed%2])
		b.Reset(1000, 7)
		b.SetProducer(5, 1, 0)
		b.SetTransactional()
		if seed%3 == 0 {
			b.SetAppendTime(99)
		}
		const records = 300
		for i := range int64(records) {
			headers := []HeaderKV{{Key: "h", Value: []byte{byte(i)}}}[:i%2]
			b.AppendAt(1000+i*40, random.Int64N(1e6), fmt.Append(nil, i), make([]byte, random.IntN(80)), headers)
		}
		var reader Reader
		h, err := reader.Reset(b.Build(nil), 0)
		if err != nil {
			t.Fatal(err)
		}
		var spans [][]byte
		var want, got []string
		var offsets []int64
		var r Record
		for i, first := 0, random.IntN(records/3); i < records/3; i++ {
			rest, keep := reader.Rest(), i == first || i > first && random.IntN(2) == 0
			for range 3 {
				if reader.Next(&r) && keep {
					want, offsets = append(want, fmt.Sprint(r)), append(offsets, r.Offset)
				}
			}
			if keep {
				spans = append(spans, rest[:len(rest)-len(reader.Rest())])
			}
		}

		subset := AppendSubset([]byte("x"), h, spans)[1:]
		h, err = reader.Reset(subset, 0)
		for reader.Next(&r) {
			got = append(got, fmt.Sprint(r))
		}
		if err != nil || reader.Err() != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %v, %v: records %v, want %v", seed, err, reader.Err(), got, want)
		}
		if h.BaseOffset != offsets[0] || h.LastOffset() != slices.Max(offsets) || h.LeaderEpoch != 7 || h.Transactional() ||
			h.ProducerID != NoProducerID || h.Size() != len(subset) || binary.BigEndian.Uint32(subset[atCRC:]) != checksum(subset) {
			t.Fatalf("seed %d: header %+v for the offsets %v", seed, h, offsets)
		}
	}
}
