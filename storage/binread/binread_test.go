package binread

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

var errTest = errors.New("test")

// reads has a valid encoding and invalid ones for each method.
var reads = []struct {
	read    func(*Reader) any
	want    any
	valid   string
	invalid []string
}{
	{func(r *Reader) any { return r.Take(2) }, []byte("ab"), "ab", nil},
	{func(r *Reader) any { var v [2]byte; r.Fill(v[:]); return v }, [2]byte{1, 2}, "\x01\x02", nil},
	{func(r *Reader) any { return r.Byte() }, byte(7), "\x07", nil},
	{func(r *Reader) any { return r.Bool() }, true, "\x01", []string{"\x02"}},
	{func(r *Reader) any { return r.Int16() }, int16(-2), "\xff\xfe", nil},
	{func(r *Reader) any { return r.Int32() }, int32(258), "\x00\x00\x01\x02", nil},
	{func(r *Reader) any { return r.Uvarint() }, uint64(128), "\x80\x01", []string{strings.Repeat("\xff", 9) + "\x02"}},
	{func(r *Reader) any { return r.UvarintMax(5) }, uint64(5), "\x05", []string{"\x06"}},
	{func(r *Reader) any { return r.Varint() }, int64(-65), "\x81\x01", []string{strings.Repeat("\xff", 11)}},
	{func(r *Reader) any { return r.VarintIn(-1, 1) }, int64(-1), "\x01", []string{"\x03", "\x04"}},
	{func(r *Reader) any { return r.Take(2 * r.Count(2)) }, []byte("ab"), "\x01ab", []string{"\x02abc"}},
	{func(r *Reader) any { return r.Bytes() }, []byte("a"), "\x01a", []string{strings.Repeat("\xff", 9) + "\x01"}},
}

func TestReader(t *testing.T) {
	for _, tc := range reads {
		r := New([]byte(tc.valid + "x"))
		if got := tc.read(&r); !reflect.DeepEqual(got, tc.want) || r.Err(errTest) != nil || !errors.Is(r.End(errTest), errTest) {
			t.Errorf("%q and a trailing byte: got %v, %v", tc.valid, got, r.Err(errTest))
		}
		for _, in := range append(tc.invalid, "", tc.valid[:len(tc.valid)-1]) {
			r := New([]byte(in))
			if got := tc.read(&r); !reflect.ValueOf(got).IsZero() || !errors.Is(r.Err(errTest), errTest) {
				t.Errorf("%q instead of %q: got %v, %v", in, tc.valid, got, r.Err(errTest))
			}
		}
	}
	if r := New([]byte("a")); r.Take(-1) != nil || !r.Failed() {
		t.Error("a negative length is accepted")
	}
}

// In any sequence of reads, each one consumes input or fails, and the first failure is final.
func FuzzReader(f *testing.F) {
	for i, tc := range reads {
		f.Add([]byte{byte(i), byte(i), 0}, []byte(tc.valid))
	}
	f.Fuzz(func(t *testing.T, ops, in []byte) {
		r := New(in)
		for _, op := range ops {
			before := r
			got := reads[int(op)%len(reads)].read(&r)
			if r.Failed() && r.Len() > 0 || !r.Failed() && r.Len() >= before.Len() {
				t.Fatalf("read %d: %+v after %+v", op, r, before)
			}
			if before.Failed() && (r.reason != before.reason || !reflect.ValueOf(got).IsZero()) {
				t.Fatalf("read %d after %q: got %v, %q", op, before.reason, got, r.reason)
			}
		}
	})
}
