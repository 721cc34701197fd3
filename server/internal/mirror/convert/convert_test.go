package convert

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const maxBatch = 1 << 20

// data has a record at each offset, whose value is that offset. A producer of 0 or more makes it transactional.
func data(codec record.Codec, producer int64, base, last int64, offsets ...int64) []byte {
	b := record.NewBuilder(codec)
	if b.Reset(base, 7); producer >= 0 {
		b.SetProducer(producer, 1, 0)
		b.SetTransactional()
	}
	for _, offset := range offsets {
		b.AppendAt(offset, 1000+offset, nil, fmt.Append(nil, offset), nil)
	}
	b.SetLastOffset(last)
	return b.Build(nil)
}

func marker(producer, offset int64, commit bool) []byte {
	b := record.NewBuilder(record.CodecNone)
	b.Reset(offset, 7)
	b.SetProducer(producer, 1, -1)
	b.SetTransactional()
	b.SetControl()
	b.Append(0, []byte{0, 0, 0, map[bool]byte{true: 1}[commit]}, make([]byte, 6), nil)
	return b.Build(nil)
}

func withAttributes(batch []byte, bits int16) []byte {
	binary.BigEndian.PutUint16(batch[21:], binary.BigEndian.Uint16(batch[21:])|uint16(bits))
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	return batch
}

// stored checks the invariants of an output, and describes its records as OFFSET@TIMESTAMP=VALUE.
func stored(t *testing.T, from int64, out Output) (records []string) {
	t.Helper()
	for _, batch := range out.Batches {
		h, err := record.Validate(batch, record.Limits{Stored: true})
		if gaps := h.Attributes&record.MarkSourceGaps != 0; err != nil || h.BaseOffset != from || h.ProducerID >= 0 || h.Transactional() || gaps != (h.Count <= h.LastOffsetDelta) {
			t.Fatalf("at %d: %+v, %v", from, h, err)
		}
		var r record.Reader
		_, _ = r.Reset(batch, 0)
		for rec := (record.Record{}); !h.Control() && r.Next(&rec); {
			records = append(records, fmt.Sprintf("%d@%d=%s", rec.Offset, rec.Timestamp, rec.Value))
		}
		from = h.NextOffset()
	}
	if from != out.Next {
		t.Fatalf("the batches end at %d instead of %d", from, out.Next)
	}
	return records
}

// However fetches split a log of interleaved, compacted transactions, the copy has exactly its committed records.
func TestCopyHasExactlyTheCommittedRecords(t *testing.T) {
	type aborted struct{ producer, first, marker int64 }
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var log [][]byte
		var aborts []aborted
		var committed []int64
		open, first, end := map[int64][]int64{}, map[int64]int64{}, int64(0)
		finish := func(producer int64) {
			commit := rng.IntN(2) == 0
			if commit {
				committed = append(committed, open[producer]...)
			} else {
				aborts = append(aborts, aborted{producer, first[producer], end})
			}
			log, end = append(log, marker(producer, end, commit)), end+1
			delete(first, producer)
			delete(open, producer)
		}
		for range 30 {
			producer := rng.Int64N(4) - 1
			_, running := first[producer]
			if running && rng.IntN(2) == 0 {
				finish(producer)
				continue
			}
			end += rng.Int64N(8) / 6 // compaction has removed a batch
			var offsets []int64
			last := end + rng.Int64N(4)
			for offset := end; offset <= last; offset++ {
				if rng.IntN(4) > 0 {
					offsets = append(offsets, offset)
				}
			}
			if producer < 0 {
				committed = append(committed, offsets...)
			} else if open[producer] = append(open[producer], offsets...); !running {
				first[producer] = end
			}
			codec := record.Codec(rng.IntN(5) * min(len(offsets), 1))
			log, end = append(log, data(codec, producer, end, last, offsets...)), last+1
		}
		for producer := range int64(3) {
			if _, running := first[producer]; running {
				finish(producer)
			}
		}
		start := rng.Int64N(10)
		var got, want []string
		for _, offset := range slices.Sorted(slices.Values(committed)) {
			if offset >= start {
				want = append(want, fmt.Sprintf("%d@%d=%d", offset, 1000+offset, offset))
			}
		}
		for from := start; from < end; {
			rest := log[slices.IndexFunc(log, func(b []byte) bool { h, _ := record.ParseHeader(b); return h.NextOffset() > from }):]
			in := Input{Batches: slices.Concat(rest...), From: from, Epoch: -1, MaxBatch: maxBatch}
			in.Batches = in.Batches[:min(len(in.Batches), len(rest[0])+rng.IntN(400))]
			for _, a := range aborts { // in the order of their markers, as Kafka lists them
				if a.marker >= from {
					in.Aborted = append(in.Aborted, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.producer, FirstOffset: a.first})
				}
			}
			out, err := Convert(in)
			if err != nil || out.Next <= from || !slices.Equal(out.Epochs, []mirrorspec.Epoch{{Epoch: 7, Start: from}}) {
				t.Fatalf("seed %d, offset %d: %+v, %v", seed, from, out, err)
			}
			got, from = append(got, stored(t, from, out)...), out.Next
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d:\n got %v\nwant %v", seed, got, want)
		}
	}
}

func message(magic int8, attributes int8, offset, timestamp int64, value []byte) []byte {
	b := (&kmsg.MessageV1{Offset: offset, Magic: magic, Attributes: attributes, Timestamp: timestamp, Value: value}).AppendTo(nil)
	if magic == 0 {
		b = (&kmsg.MessageV0{Offset: offset, Attributes: attributes, Value: value}).AppendTo(nil)
	}
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-record.LogOverhead))
	binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[atMagic:]))
	return b
}

func compressed(codec kgo.CompressionCodec, messages ...[]byte) []byte {
	c, _ := kgo.DefaultCompressor(codec)
	out, _ := c.Compress(new(bytes.Buffer), slices.Concat(messages...))
	return out
}

func legacyLog() []byte {
	a, b := []byte("a"), []byte("b")
	brokenLZ4 := compressed(kgo.Lz4Compression(), message(0, 0, 3, 0, a), message(0, 0, 5, 0, b))
	brokenLZ4[6]++
	return slices.Concat(
		message(0, 1, 1, 0, compressed(kgo.GzipCompression(), message(0, 0, 0, 0, a), message(0, 0, 1, 0, b))),
		message(0, 0, 2, 0, a),
		message(0, 3, 5, 0, brokenLZ4),
		message(1, 0, 6, 1<<60, a),
		message(1, 2, 10, 80, compressed(kgo.SnappyCompression(), message(1, 0, 0, 70, a), message(1, 0, 2, 80, b))),
		message(1, 1|legacyAppendTime, 12, 99, compressed(kgo.GzipCompression(), message(1, 0, 0, 1, a), message(1, 0, 1, 2, b))),
		data(record.CodecNone, -1, 13, 13, 13),
	)
}

func TestOldFormatsKeepTheirOffsets(t *testing.T) {
	out, err := Convert(Input{Batches: legacyLog(), From: 1, Epoch: -1, MaxBatch: maxBatch})
	want := []string{"1@-1=b", "2@-1=a", "3@-1=a", "5@-1=b", "6@1152921504606846976=a", "8@70=a", "10@80=b", "11@99=a", "12@99=b", "13@1013=13"}
	if got := stored(t, 1, out); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestBadBatchEndsTheOutput(t *testing.T) {
	flipped := func(b []byte) []byte { b[len(b)-2]++; return b }
	oversized := data(record.CodecNone, -1, 1, 1, 1)
	binary.BigEndian.PutUint32(oversized[atLength:], maxBatch)
	for name, c := range map[string]struct {
		batch []byte
		want  error
	}{
		"flipped bit":         {flipped(data(record.CodecGzip, -1, 1, 1, 1)), record.ErrCRC},
		"flipped in format 1": {flipped(message(1, 0, 1, 0, []byte("value"))), record.ErrCRC},
		"oversized and cut":   {oversized, record.ErrTooLarge},
		"zeros":               {make([]byte, 100), record.ErrLength},
		"unknown codec":       {withAttributes(data(record.CodecNone, -1, 1, 1, 1), 7), record.ErrCodec},
		"not compressed":      {withAttributes(data(record.CodecNone, -1, 1, 1, 1), 1), record.ErrDecompress},
		"overlap":             {data(record.CodecNone, -1, 0, 1, 0, 1), record.ErrOffsets},
		"absurd offset":       {data(record.CodecNone, -1, 1<<60, 1<<60, 1<<60), record.ErrOffsets},
	} {
		out, err := Convert(Input{Batches: slices.Concat(data(record.CodecNone, -1, 0, 0, 0), c.batch, data(record.CodecNone, -1, 2, 2, 2)), MaxBatch: maxBatch})
		if got := stored(t, 0, out); !errors.Is(err, c.want) || len(got) != 1 || out.Next != 1 {
			t.Errorf("%s: %v up to %d, %v", name, got, out.Next, err)
		}
	}
}

func TestOnlyChroniksMarksAreKept(t *testing.T) {
	const deleteHorizon = 1 << 6
	for _, chronik := range []bool{false, true} {
		fence := record.FenceControl("token", 1)
		record.Place(fence, 1, 7)
		marked := withAttributes(data(record.CodecNone, -1, 0, 0, 0), partition.MarkIdempotency|deleteHorizon)
		out, err := Convert(Input{Batches: slices.Concat(marked, fence, record.Placeholder(9, 9, 7)), MaxBatch: maxBatch, Chronik: chronik})
		first, _ := record.ParseHeader(out.Batches[0])
		second, _ := record.ParseHeader(out.Batches[1])
		if len(stored(t, 0, out)) != 1 || err != nil || out.Next != 10 || first.Attributes&deleteHorizon != 0 || partition.Marked(&first) != chronik || second.Control() != chronik {
			t.Errorf("Chronik %v: %+v, %+v, %v", chronik, first, second, err)
		}
	}
}

func TestACutBatchKeepsItsMarks(t *testing.T) {
	for _, marks := range []int16{0, partition.MarkIdempotency, partition.MarkUpload, record.MarkStream} {
		for chronik, want := range map[bool]int16{false: 0, true: marks} {
			batch := withAttributes(data(record.CodecNone, -1, 0, 2, 0, 1, 2), marks)
			out, err := Convert(Input{Batches: batch, From: 1, MaxBatch: maxBatch, Chronik: chronik})
			if h, _ := record.ParseHeader(out.Batches[0]); err != nil || len(stored(t, 1, out)) != 2 || h.Attributes != want {
				t.Errorf("marks %x, Chronik %v: %+v, %v", marks, chronik, h, err)
			}
		}
	}
}

func TestOnlyChroniksErasuresAreKept(t *testing.T) {
	for _, chronik := range []bool{false, true} {
		erasure := (&record.Erasure{Keys: []record.KeyDigest{record.DigestOf([]byte("k"))}}).Batch()
		record.Place(erasure, 0, 7)
		out, err := Convert(Input{Batches: erasure, MaxBatch: maxBatch, Chronik: chronik, Omit: func(*record.Header) bool { return true }})
		if err != nil || out.Next != 1 || isErasure(out.Batches[0]) != chronik {
			t.Errorf("Chronik %v: %+v, %v", chronik, out, err)
		}
	}
}

func FuzzConvert(f *testing.F) {
	f.Add(legacyLog(), uint8(1))
	f.Add(slices.Concat(data(record.CodecZstd, 1, 0, 5, 1, 4), marker(1, 6, false), data(record.CodecNone, 1, 9, 9, 9)), uint8(2))
	f.Fuzz(func(t *testing.T, batches []byte, from uint8) {
		aborted := []kmsg.FetchResponseTopicPartitionAbortedTransaction{{ProducerID: 1, FirstOffset: int64(from / 2)}}
		out, _ := Convert(Input{Batches: bytes.Clone(batches), Aborted: aborted, From: int64(from), MaxBatch: maxBatch, Chronik: from%2 == 0})
		stored(t, int64(from), out)
	})
}
