package record

import (
	"bytes"
	"testing"
)

func TestRestore(t *testing.T) {
	marker := (&Marker{ProducerID: 7, Commit: true, First: 3}).Batch(1)
	b := NewBuilder(CodecNone)
	b.Append(1, nil, []byte("value"), nil)
	for name, batch := range map[string][]byte{"marker": marker, "data": b.Build(nil)} {
		Place(batch, 5, 2)
		for bit := range 8 * len(batch) {
			damaged := bytes.Clone(batch)
			damaged[bit/8] ^= 1 << (bit % 8)
			want := batch
			if name == "data" && bit/8 >= atCRC {
				want = nil
			}
			if got := Restore(damaged, 5, 2); !bytes.Equal(got, want) {
				t.Fatalf("%s, bit %d: got %x, want %x", name, bit, got, want)
			}
			damaged[len(damaged)-1] += 3
			damaged[len(damaged)-2] += 3
			if got := Restore(damaged, 5, 2); got != nil {
				t.Fatalf("%s, bit %d and two bytes: got %x", name, bit, got)
			}
		}
	}
}
