package kafka

import (
	"bytes"
	"testing"
)

// output.pieces splits a response for TLS writes without changing its bytes, and combines small parts into one piece.
func TestPieces(t *testing.T) {
	t.Parallel()
	const k = 1 << 10
	for _, tc := range []struct {
		sizes []int
		most  int // the maximum number of pieces expected
	}{
		{[]int{100}, 1},
		{[]int{200 * k}, 4},
		{[]int{100, 50, 20, 0, 3}, 1},
		{[]int{100, 64*k - 100}, 1},
		{[]int{100, 300 * k, 10, 300 * k, 5}, 11},
		{[]int{64 * k, 64 * k, 1}, 3},
		{nil, 0},
	} {
		o, pieces := &output{}, 0
		var want, got []byte
		for i, n := range tc.sizes {
			part := bytes.Repeat([]byte{byte(i + 1)}, n)
			if want = append(want, part...); i%2 == 0 {
				o.buf = append(o.buf, part...)
			} else {
				o.addRecords(part)
			}
		}
		// Run twice, because outputs are pooled and reuse their buffers.
		for range 2 {
			got, pieces = nil, 0
			if err := o.pieces(tlsPieceSize, func(p []byte) error {
				if len(p) > tlsPieceSize || len(p) == 0 {
					t.Errorf("%v: a piece of %d bytes", tc.sizes, len(p))
				}
				got = append(got, p...)
				pieces++
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got, want) || pieces > tc.most {
				t.Errorf("%v: %d bytes in %d pieces, want %d in %d", tc.sizes, len(got), pieces, len(want), tc.most)
			}
		}
	}
}
