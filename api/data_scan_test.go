package api

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/storage/record"
)

func scanOne(text string) (recordjson.Record, error) {
	limits := DefaultLimits()
	var rec recordjson.Record
	err := recordjson.NewScanner(limits.record()).Line([]byte(text), &rec)
	return rec, err
}

func TestRecordScannerAccepts(t *testing.T) {
	tests := []struct {
		text string
		want recordjson.Record
	}{
		{`{"value":"hello"}`, recordjson.Record{Value: []byte("hello"), Timestamp: -1, Partition: -1}},
		{` { "value" : null , "key" : "" } `, recordjson.Record{Key: []byte{}, Timestamp: -1, Partition: -1}},
		{`{"value":"AAEC","encoding":"base64"}`, recordjson.Record{Value: []byte{0, 1, 2}, Timestamp: -1, Partition: -1}},
		{`{"encoding":"base64","value":""}`, recordjson.Record{Value: []byte{}, Timestamp: -1, Partition: -1}},
		{
			`{"key":"/w==","key_encoding":"base64","value":"x","timestamp":9007199254740991,"partition":2147483647}`,
			recordjson.Record{Key: []byte{255}, Value: []byte("x"), Timestamp: 1<<53 - 1, Partition: 1<<31 - 1},
		},
		{
			`{"value":"\u0041\ud83d\ude00\n\"\\\/\b\f\r\t"}`,
			recordjson.Record{Value: []byte("A😀\n\"\\/\b\f\r\t"), Timestamp: -1, Partition: -1},
		},
		{`{"v\u0061lue":"grün"}`, recordjson.Record{Value: []byte("grün"), Timestamp: -1, Partition: -1}},
		{
			`{"value":"","headers":[{"name":"a","value":"1"},{"value":null,"name":"a"},` +
				`{"name":"","value":"/w==","encoding":"base64"}]}`,
			recordjson.Record{Value: []byte{}, Timestamp: -1, Partition: -1, Headers: []record.HeaderKV{
				{Key: "a", Value: []byte("1")}, {Key: "a"}, {Key: "", Value: []byte{255}},
			}},
		},
		{`{"value":"","headers":[]}`, recordjson.Record{Value: []byte{}, Timestamp: -1, Partition: -1}},
		{`{"value":{ "b" : [1.50, "\u00e4 \\\" x"] },"partition":1}`, recordjson.Record{Value: []byte(`{"b":[1.50,"\u00e4 \\\" x"]}`), Timestamp: -1, Partition: 1}},
		{`{"value":1e3 ,"encoding":"utf8"}`, recordjson.Record{Value: []byte(`1e3`), Timestamp: -1, Partition: -1}},
		{`{"value":"a","timestamp":1.0e3,"partition":10.00}`, recordjson.Record{Value: []byte("a"), Timestamp: 1000, Partition: 10}},
		{`{"value": true}`, recordjson.Record{Value: []byte(`true`), Timestamp: -1, Partition: -1}},
		{`{"json":"x y"}`, recordjson.Record{Value: []byte(`"x y"`), Timestamp: -1, Partition: -1}},
		{`{"json":null,"key":"k"}`, recordjson.Record{Key: []byte("k"), Value: []byte(`null`), Timestamp: -1, Partition: -1}},
		{
			`{"topic":"t","partition":7,"offset":3,"timestamp":1234567890,"value":"a"}`,
			recordjson.Record{Value: []byte("a"), Timestamp: 1234567890, Partition: -1, HasOffset: true, SourcePartition: 7},
		},
		{`{"offset":3,"timestamp":-1,"value":"a"}`, recordjson.Record{Value: []byte("a"), Timestamp: -1, Partition: -1, HasOffset: true}},
	}
	for _, tt := range tests {
		got, err := scanOne(tt.text)
		if err != nil {
			t.Errorf("%s: %v", tt.text, err)
			continue
		}
		if !sameRecord(&got, &tt.want) {
			t.Errorf("%s: got %+v, want %+v", tt.text, got, tt.want)
		}
	}
}

func sameRecord(a, b *recordjson.Record) bool {
	if !sameBytes(a.Key, b.Key) || !sameBytes(a.Value, b.Value) || a.Timestamp != b.Timestamp ||
		a.Partition != b.Partition || a.HasOffset != b.HasOffset || a.SourcePartition != b.SourcePartition {
		return false
	}
	return sameHeaders(a.Headers, b.Headers)
}

func sameHeaders(a, b []record.HeaderKV) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Key != b[i].Key || !sameBytes(a[i].Value, b[i].Value) {
			return false
		}
	}
	return true
}

// sameBytes tells nil from empty: null is not the empty string.
func sameBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

func TestRecordScannerRefuses(t *testing.T) {
	big := strings.Repeat("k", DefaultLimits().MaxKeyBytes+1)
	tests := []struct{ text, code, field, detail string }{
		{``, problem.CodeInvalidJSON, "", "expected an object, got the end"},
		{`[]`, problem.CodeInvalidField, "", "expected an object, got an array"},
		{`{}`, problem.CodeInvalidField, "value", "required"},
		{`{"key":"a"}`, problem.CodeInvalidField, "value", "null for a tombstone"},
		{`{"value":"a"`, problem.CodeInvalidJSON, "", "comma or the end"},
		{`{"value":"a"}]`, problem.CodeInvalidJSON, "", "unexpected data"},
		{`{"value":"a"} {"value":"b"}`, problem.CodeInvalidJSON, "", "--data-binary"},
		{`{"value":"a",}`, problem.CodeInvalidJSON, "", "name in double quotes"},
		{`{"value":"a" "key":"b"}`, problem.CodeInvalidJSON, "", "comma"},
		{`{"value" "a"}`, problem.CodeInvalidJSON, "", "colon"},
		{`{"valeu":"a"}`, problem.CodeUnknownField, "valeu", "did you mean value?"},
		{`{"Value":"a"}`, problem.CodeUnknownField, "Value", "did you mean value?"},
		{`{"value":"a","value":"b"}`, problem.CodeInvalidField, "value", "duplicate"},
		{`{"value":1.}`, problem.CodeInvalidJSON, "value", "after decimal point"},
		{`{"value":{"a":}}`, problem.CodeInvalidJSON, "value", "beginning of value"},
		{`{"value":{"a":1}`, problem.CodeInvalidJSON, "", "expected a comma or the end"},
		{`{"value":{"a":1`, problem.CodeInvalidJSON, "value", "unexpected end"},
		{`{"value":}`, problem.CodeInvalidJSON, "value", "unexpected end"},
		{`{"value":`, problem.CodeInvalidJSON, "value", "expected a value, got the end"},
		{"{\"value\":[\"\xff\"]}", problem.CodeInvalidJSON, "value", "not valid UTF-8"},
		{`{"value":{"a":1},"encoding":"base64"}`, problem.CodeInvalidField, "encoding", "only a string"},
		{`{"value":"a","json":1}`, problem.CodeInvalidField, "json", "combined with value"},
		{`{"value":"a","topic":"t"}`, problem.CodeInvalidField, "topic", "given by the path"},
		{`{"error":{"code":"not_leader"}}`, problem.CodeInvalidField, "error", "a read that failed"},
		{`{"end":{}`, problem.CodeInvalidJSON, "", "unexpected end"},
		{`{"value":nul}`, problem.CodeInvalidJSON, "value", "expected a string or null, got n"},
		{`{"value":null,"key":true}`, problem.CodeInvalidField, "key", "got true"},
		{`nope`, problem.CodeInvalidJSON, "", "expected an object, got n"},
		{`{"value":"a","key":{}}`, problem.CodeInvalidField, "key", "key: expected a string or null, got an object"},
		{`{"value":"a","encoding":"hex"}`, problem.CodeInvalidField, "encoding", `expected "utf8" or "base64"`},
		{`{"value":"a","encoding":null}`, problem.CodeInvalidField, "encoding", "expected"},
		{`{"value":"a!","encoding":"base64"}`, problem.CodeInvalidEncoding, "value", "is not valid base64"},
		{`{"value":"QQ","encoding":"base64"}`, problem.CodeInvalidEncoding, "value", "padding"},
		{`{"value":"QR==","encoding":"base64"}`, problem.CodeInvalidEncoding, "value", "is not valid base64"},
		{`{"value":"QUJD\nQUJD","encoding":"base64"}`, problem.CodeInvalidEncoding, "value", "is not valid base64"},
		{`{"value":"a","key":"?","key_encoding":"base64"}`, problem.CodeInvalidEncoding, "key", "is not valid base64"},
		{`{"value":"a","timestamp":-1}`, problem.CodeInvalidField, "timestamp", "negative"},
		{`{"value":"a","timestamp":1.5}`, problem.CodeInvalidField, "timestamp", "expected Unix milliseconds, an integer"},
		{`{"value":"a","timestamp":1e-3}`, problem.CodeInvalidField, "timestamp", "an integer"},
		{`{"value":"a","timestamp":1e99}`, problem.CodeInvalidField, "timestamp", "an integer"},
		{`{"value":"a","timestamp":1.}`, problem.CodeInvalidJSON, "timestamp", "malformed"},
		{`{"value":"a","timestamp":"1"}`, problem.CodeInvalidField, "timestamp", "Unix milliseconds, an integer, got a string"},
		{`{"value":"a","timestamp":9007199254740992}`, problem.CodeInvalidField, "timestamp", "9007199254740991"},
		{`{"value":"a","timestamp":99999999999999999999999999}`, problem.CodeInvalidField, "timestamp", "from 0 to"},
		{`{"value":"a","timestamp":01}`, problem.CodeInvalidJSON, "timestamp", "leading zero"},
		{`{"value":"a","partition":2147483648}`, problem.CodeInvalidField, "partition", "2147483647"},
		{`{"value":"\ud800"}`, problem.CodeInvalidJSON, "value", "unpaired"},
		{`{"value":"\ud800\u0041"}`, problem.CodeInvalidJSON, "value", "unpaired"},
		{`{"value":"\udc00\ud800"}`, problem.CodeInvalidJSON, "value", "unpaired"},
		{`{"value":"\u12g4"}`, problem.CodeInvalidJSON, "value", "hexadecimal"},
		{`{"value":"\x"}`, problem.CodeInvalidJSON, "value", "escape sequence"},
		{"{\"value\":\"\xff\"}", problem.CodeInvalidJSON, "value", "not valid UTF-8"},
		{"{\"value\":\"\\n\xff\"}", problem.CodeInvalidJSON, "value", "not valid UTF-8"},
		{"{\"value\":\"a\nb\"}", problem.CodeInvalidJSON, "value", "control character"},
		{`{"value":"abc`, problem.CodeInvalidJSON, "value", "unterminated"},
		{`{"value":"abcdefghijkl\`, problem.CodeInvalidJSON, "value", "unterminated"},
		{`{"value":"a","headers":{}}`, problem.CodeInvalidField, "headers", "expected an array, got an object"},
		{`{"value":"a","headers":[{"value":"x"}]}`, problem.CodeInvalidField, "headers[0].name", "required"},
		{`{"value":"a","headers":[{"name":"x"}]}`, problem.CodeInvalidField, "headers[0].value", "required"},
		{`{"value":"a","headers":[{"name":null,"value":"x"}]}`, problem.CodeInvalidField, "headers[0].name", "null"},
		{`{"value":"a","headers":[{"name":"a","value":"1"},{"key":"x"}]}`, problem.CodeUnknownField, "headers[1].key", "unknown record field"},
		{
			`{"value":"a","headers":[{"name":"a","value":"!","encoding":"base64"}]}`, problem.CodeInvalidEncoding,
			"headers[0].value", "is not valid base64",
		},
		{`{"value":"a","key":"` + big + `"}`, problem.CodeRecordTooLarge, "key", "at most"},
	}
	for _, tt := range tests {
		_, err := scanOne(tt.text)
		var e *problem.Error
		if !errors.As(err, &e) {
			t.Errorf("%.80s: got %v, want an Error", tt.text, err)
			continue
		}
		if e.Code != tt.code || e.Members.Field != tt.field || !strings.Contains(e.Detail, tt.detail) ||
			strings.HasPrefix(e.Detail, ":") || !strings.HasPrefix(e.Detail, tt.field) {
			t.Errorf("%.80s: got %s field %q detail %q; want %s field %q with %q",
				tt.text, e.Code, e.Members.Field, e.Detail, tt.code, tt.field, tt.detail)
		}
	}
}
