package result

import (
	"slices"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

func encode(t *testing.T, r *Result) (rec record.Record) {
	t.Helper()
	b, e := record.NewBuilder(record.CodecNone), Encoder{Prefix: KeyPrefix("bulk", 2)}
	b.Reset(0, 0)
	e.Append(b, 1, 17, r)
	var reader record.Reader
	if _, err := reader.Reset(b.Build(nil), 0); err != nil || !reader.Next(&rec) {
		t.Fatalf("the batch has no record: %v", err)
	}
	return rec
}

// The headers are a stored format.
func TestSamples(t *testing.T) {
	for text, r := range map[string]Result{
		"AQECAwQFBgcIgKCr_vliAQOsAg": {Source: 0x0102030405060708, Timestamp: 1_700_000_000_000, Order: Order{1, 3, 300}, Value: `{"pages":3}`},
		"AQAAAAAAAAABAQAAAf8AAAAAAAAAAAAAAAAAAAA": {
			Source: 1, Timestamp: -1, Order: Order{Sequence: 1}, HasKey: true, Key: record.KeyDigest{0xff}, Error: "too large",
		},
	} {
		rec := encode(t, &r)
		if string(rec.Key) != "bulk/2/17" || string(rec.Headers[0].Value) != text || (rec.Value == nil) != (r.Error != "") {
			t.Errorf("%+v has the key %s, the header %s and the value %q", r, rec.Key, rec.Headers[0].Value, rec.Value)
		}
		if got, ok := Decode(&rec); !ok || got != r {
			t.Errorf("decoded %+v, %v; want %+v", got, ok, r)
		}
	}
}

func TestOffsetOf(t *testing.T) {
	for key, want := range map[string]bool{"bulk/2/17": true, "bulk/21/7": false, "bulk/2/": false, "bulk/2/17/1": false, "17": false} {
		if offset, ok := OffsetOf([]byte(key), KeyPrefix("bulk", 2)); ok != want || ok && offset != 17 {
			t.Errorf("%s: %d, %v", key, offset, ok)
		}
	}
}

func TestOrder(t *testing.T) {
	if list := []Order{{0, 1, 9}, {0, 2, 1}, {0, 2, 2}, {1, 1, 1}}; !slices.IsSortedFunc(list, Order.Compare) || list[0].Compare(list[3]) >= 0 {
		t.Error("the order is not redrives, session, sequence")
	}
}

// Any client can write to the topic.
func FuzzDecode(f *testing.F) {
	f.Add([]byte("AQECAwQFBgcIgKCr_vliAQOsAg"))
	f.Add([]byte("AQAAAAAAAAABAQAAAf8AAAAAAAAAAAAAAAAAAAA"))
	f.Add([]byte("AQ=="))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, ok := Decode(&record.Record{Value: []byte("1"), Headers: []record.HeaderKV{{Key: header, Value: text}}})
		if !ok {
			return
		}
		rec := encode(t, &r)
		if again, ok := Decode(&rec); !ok || again != r {
			t.Fatalf("%+v became %+v", r, again)
		}
	})
}
