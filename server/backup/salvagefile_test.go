package backup

import (
	"bytes"
	"cmp"
	"io"
	"testing"

	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/storage/record"
)

// salvageOf damages a file of ten batches, and returns the offsets that are restored or reported as lost.
func salvageOf(t *testing.T, damage func(file []byte) []byte) (restored, lost int64) {
	t.Helper()
	var file []byte
	builder := record.NewBuilder(record.CodecNone)
	for offset := range int64(10) {
		builder.Reset(offset, 1)
		builder.Append(offset, nil, []byte("value"), nil)
		file = builder.Build(file)
	}
	var out bytes.Buffer
	w := newGapWriter(&out, &damagedLog{log: Log{End: 10, Records: 10, LeaderEpoch: 3}, cause: ErrCorrupt})
	if err := cmp.Or(salvageFile(&oneFile{data: damage(file), err: io.EOF}, w), w.finish()); err != nil || len(w.gaps) == 0 {
		t.Fatalf("%v, %v", w.gaps, err)
	}
	for ; out.Len() > 0; restored++ {
		h, _ := record.ParseHeader(out.Bytes())
		if h.BaseOffset != h.MaxTimestamp || record.CheckCRC(out.Next(h.Size())) != nil {
			t.Fatalf("record %d has the offset %d", h.MaxTimestamp, h.BaseOffset)
		}
	}
	return restored, storestatus.LostOffsets(w.gaps)
}

func TestFlippedBitInAFileCostsLittle(t *testing.T) {
	for bit, bits := 0, 1; bit < bits; bit++ {
		restored, lost := salvageOf(t, func(file []byte) []byte {
			bits = 8 * len(file)
			file[bit/8] ^= 1 << (bit % 8)
			return file
		})
		if restored+lost != 10 || lost > 2 {
			t.Fatalf("bit %d: %d offsets are restored, and %d lost", bit, restored, lost)
		}
	}
}

func FuzzSalvageFile(f *testing.F) {
	f.Add(uint16(100), uint16(200), uint16(0), byte(0))
	f.Add(uint16(0), uint16(0), uint16(73), byte(0))
	f.Fuzz(func(t *testing.T, at, length, cut uint16, fill byte) {
		restored, lost := salvageOf(t, func(file []byte) []byte {
			copy(file[int(at)%len(file):], bytes.Repeat([]byte{fill}, int(length)))
			return file[:len(file)-int(cut)%len(file)]
		})
		if restored+lost != 10 {
			t.Errorf("%d offsets are restored, and %d lost", restored, lost)
		}
	})
}

func TestBatchesInAValueAreNotSalvaged(t *testing.T) {
	restored, _ := salvageOf(t, func(file []byte) []byte {
		size, builder := len(file)/10, record.NewBuilder(record.CodecNone)
		builder.Reset(0, 1)
		builder.Append(0, nil, file[6*size:8*size], nil)
		file = append(builder.Build(nil), file[size:]...)
		file[10] ^= 0x10 // its length
		return file
	})
	if restored != 10 {
		t.Errorf("%d records are restored", restored)
	}
}
