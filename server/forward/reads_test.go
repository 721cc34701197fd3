package forward

import (
	"context"
	"reflect"
	"testing"

	"github.com/chroniklog/chronik/storage/plog"
)

func someListedBatches() []ListedBatches {
	return []ListedBatches{{Known: true, Found: Found{[]byte("batches"), someOffsets}, HasLatest: true, Latest: []int64{3, 5}}, {}}
}

func (*leader) ReadList(context.Context, ReadList) []ListedBatches { return someListedBatches() }

func (*leader) KeyBatch(context.Context, plog.ID, []byte) (KeyBatch, error) {
	return KeyBatch{KeyAt{Offset: 3, Live: true}, Found{[]byte("batch"), someOffsets}}, nil
}

// Whatever decodes survives a round trip.
func FuzzReadList(f *testing.F) {
	var request, response encoder
	request.readList(ReadList{Reads: []ListedRead{{ID: someID, Offset: 3, MaxBytes: 9}}, MaxBytes: 20, MaxKeys: 5, Prefix: []byte("p")})
	response.listedBatches(someListedBatches())
	f.Add(request.b)
	f.Add(response.b)
	f.Fuzz(func(t *testing.T, b []byte) {
		checkField(t, b, readList.question)
		checkField(t, b, readList.answer)
		checkField(t, b, FindKeyBatch.answer)
		checkField(t, b, KeyStream.answer)
		checkField(t, b, Erase.question)
	})
}

func checkField[T any](t *testing.T, b []byte, f field[T]) {
	t.Helper()
	d := newDecoder(b)
	v := f.get(d)
	if d.Failed() {
		return
	}
	var e encoder
	f.put(&e, v)
	if again := f.get(newDecoder(e.b)); !reflect.DeepEqual(again, v) {
		t.Fatalf("%+v became %+v", v, again)
	}
}
