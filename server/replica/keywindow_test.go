package replica

import (
	"context"
	"fmt"
	"testing"
)

// A client that lists keys in log order looks up a few at a time. One log scan caches as many keys as
// Limits.Keys allows, so that most lookups need no scan, even if keys are written in between.
func TestListingKeysReadsTheLogSeldom(t *testing.T) {
	const room, keys, asked = 50, 1000, 10
	b := lead(t, compacted(room))
	v := "v"
	for i := range keys {
		b.put(kv(fmt.Sprint("k", i), &v))
	}
	if _, _, err := b.r.Key(context.Background(), []byte("k999")); err != nil { // builds the index
		t.Fatal(err)
	}
	before := b.log.reads
	for from := 0; from < keys; from += asked {
		var list [][]byte
		for i := range asked {
			list = append(list, fmt.Append(nil, "k", from+i))
		}
		found, err := b.r.KeysFrom(context.Background(), int64(from), list)
		if err != nil {
			t.Fatal(err)
		}
		for i, k := range found {
			if want := int64(from + i); k.Offset != want || !k.Live {
				t.Fatalf("key %d: %+v", want, k)
			}
		}
		b.put(kv(fmt.Sprint("k", from), &v)) // overwrite a key that has already been listed
	}
	if reads := b.log.reads - before; reads > 2*keys/room {
		t.Errorf("the log was read %d times", reads)
	}
	for want := range 2 { // the first call keeps the recently used key caches, and the second frees them
		if b.r.expireWindows(); (len(b.r.keys.windows.list) == 0) != (want == 1) {
			t.Errorf("%d windows", len(b.r.keys.windows.list))
		}
	}
}

// KeysFrom must find all keys even if it needs more log scans than a replica caches (maxWindows). Each new scan
// then evicts one that holds other keys of the same call.
func TestKeysThatSpanMoreWindowsThanAreKept(t *testing.T) {
	const room, keys = 2, 20
	b := lead(t, compacted(room))
	v := "v"
	var list [][]byte
	for i := range keys {
		list = append(list, fmt.Append(nil, "k", i))
		b.put(kv(string(list[i]), &v))
	}
	for _, asked := range [][][]byte{list[:4], list[4:8], list[:12]} {
		found, err := b.r.KeysFrom(t.Context(), 0, asked)
		if err != nil {
			t.Fatal(err)
		}
		for i, k := range found {
			if k.Offset < 0 || string(list[k.Offset]) != string(asked[i]) {
				t.Errorf("%s: %+v", asked[i], k)
			}
		}
	}
}
