package recordjson

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

// What the appender writes, encoding/json and the scanner read as it was.
func TestRecordJSONRoundTrip(t *testing.T) {
	value := rapid.OneOf(rapid.Just([]byte(nil)), rapid.SliceOfN(rapid.Byte(), 0, 40))
	rapid.Check(t, func(t *rapid.T) {
		rec := record.Record{
			Offset:    rapid.Int64Range(0, server.MaxOffset).Draw(t, "offset"),
			Timestamp: rapid.Int64Range(0, server.MaxOffset).Draw(t, "timestamp"),
			Key:       value.Draw(t, "key"), Value: value.Draw(t, "value"),
		}
		for range rapid.IntRange(0, 3).Draw(t, "headers") {
			rec.Headers = append(rec.Headers, record.HeaderKV{Key: rapid.String().Draw(t, "name"), Value: value.Draw(t, "header")})
		}
		text := AppendRecord(nil, 7, &rec, false)
		if strings.ContainsAny(string(text), "\r\n") {
			t.Fatalf("%q is not one line", text)
		}
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(text, &fields); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if string(fields["offset"]) != fmt.Sprint(rec.Offset) || string(fields["partition"]) != "7" {
			t.Fatalf("%q", text)
		}
		delete(fields, "offset") // what is read is not what can be written
		again, err := json.Marshal(fields)
		if err != nil {
			t.Fatal(err)
		}
		var got Record
		if err := NewScanner(testLimits).Line(again, &got); err != nil {
			t.Fatalf("%q: %v", again, err)
		}
		want := Record{Key: rec.Key, Value: rec.Value, Headers: rec.Headers, Timestamp: rec.Timestamp, Partition: 7}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%q: got %+v, want %+v", text, got, want)
		}
	})
}

func TestEmbeddedDocuments(t *testing.T) {
	for value, want := range map[string]string{
		`{"a":1}`:           `"json":{"a":1},"headers"`,
		"{\n \"a\": 1\r\n}": `"json":{"a":1},"headers"`,
		`"x"`:               `"json":"x","headers"`,
		`plain`:             `"value":"plain","encoding":"utf8"`,
		``:                  `"value":"","encoding":"utf8"`,
		"\"\xff\"":          `"encoding":"base64"`,
		`{"a":1} x`:         `"value":"{\"a\":1} x"`,
	} {
		rec := record.Record{Value: []byte(value)}
		if got := string(AppendRecord(nil, 0, &rec, true)); !strings.Contains(got, want) || !json.Valid([]byte(got)) {
			t.Errorf("%q: %s", value, got)
		}
	}
	if got := string(AppendRecord(nil, 0, &record.Record{}, true)); !strings.Contains(got, `"value":null,"headers"`) {
		t.Errorf("tombstone: %s", got)
	}
}

// BenchmarkAppendRecordJSON is the cost of one record of a JSON answer.
func BenchmarkAppendRecordJSON(b *testing.B) {
	text := []byte(`{"user":17,"name":"somebody","note":"a value of one hundred bytes, with some quotes in it",...}`)
	plain := make([]byte, 100)
	for i := range plain {
		plain[i] = 'a' + byte(i%26)
	}
	binary := append([]byte{0xff}, plain[1:]...)
	for name, value := range map[string][]byte{"plain": plain, "escaped": text, "binary": binary} {
		b.Run(name, func(b *testing.B) {
			rec := record.Record{Offset: 123456789, Timestamp: 1767225600000, Key: []byte("user-17"), Value: value}
			dst := make([]byte, 0, 1024)
			b.SetBytes(int64(len(value)))
			b.ReportAllocs()
			for b.Loop() {
				dst = AppendRecord(dst[:0], 3, &rec, false)
			}
		})
	}
}
