package api

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

func scanOne(text string) (batchRecord, error) {
	limits := DefaultLimits()
	var rec batchRecord
	err := newRecordScanner(limits.record()).line([]byte(text), &rec)
	return rec, err
}

func TestRecordScannerAccepts(t *testing.T) {
	tests := []struct {
		text string
		want batchRecord
	}{
		{`{"value":"hello"}`, batchRecord{value: []byte("hello"), timestamp: -1, partition: -1}},
		{` { "value" : null , "key" : "" } `, batchRecord{key: []byte{}, timestamp: -1, partition: -1}},
		{`{"value":"AAEC","encoding":"base64"}`, batchRecord{value: []byte{0, 1, 2}, timestamp: -1, partition: -1}},
		{`{"encoding":"base64","value":""}`, batchRecord{value: []byte{}, timestamp: -1, partition: -1}},
		{
			`{"key":"/w==","key_encoding":"base64","value":"x","timestamp":9007199254740991,"partition":2147483647}`,
			batchRecord{key: []byte{255}, value: []byte("x"), timestamp: 1<<53 - 1, partition: 1<<31 - 1},
		},
		{
			`{"value":"\u0041\ud83d\ude00\n\"\\\/\b\f\r\t"}`,
			batchRecord{value: []byte("A😀\n\"\\/\b\f\r\t"), timestamp: -1, partition: -1},
		},
		{`{"v\u0061lue":"grün"}`, batchRecord{value: []byte("grün"), timestamp: -1, partition: -1}},
		{
			`{"value":"","headers":[{"name":"a","value":"1"},{"value":null,"name":"a"},` +
				`{"name":"","value":"/w==","encoding":"base64"}]}`,
			batchRecord{value: []byte{}, timestamp: -1, partition: -1, headers: []record.HeaderKV{
				{Key: "a", Value: []byte("1")}, {Key: "a"}, {Key: "", Value: []byte{255}},
			}},
		},
		{`{"value":"","headers":[]}`, batchRecord{value: []byte{}, timestamp: -1, partition: -1}},
		{`{"value":{ "b" : [1.50, "\u00e4 \\\" x"] },"partition":1}`, batchRecord{value: []byte(`{"b":[1.50,"\u00e4 \\\" x"]}`), timestamp: -1, partition: 1}},
		{`{"value":1e3 ,"encoding":"utf8"}`, batchRecord{value: []byte(`1e3`), timestamp: -1, partition: -1}},
		{`{"value":"a","timestamp":1.0e3,"partition":10.00}`, batchRecord{value: []byte("a"), timestamp: 1000, partition: 10}},
		{`{"value": true}`, batchRecord{value: []byte(`true`), timestamp: -1, partition: -1}},
		{`{"json":"x y"}`, batchRecord{value: []byte(`"x y"`), timestamp: -1, partition: -1}},
		{`{"json":null,"key":"k"}`, batchRecord{key: []byte("k"), value: []byte(`null`), timestamp: -1, partition: -1}},
		{
			`{"topic":"t","partition":7,"offset":3,"timestamp":1234567890,"value":"a"}`,
			batchRecord{value: []byte("a"), timestamp: 1234567890, partition: -1, read: true, source: 7},
		},
		{`{"offset":3,"timestamp":-1,"value":"a"}`, batchRecord{value: []byte("a"), timestamp: -1, partition: -1, read: true}},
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

func sameRecord(a, b *batchRecord) bool {
	if !sameBytes(a.key, b.key) || !sameBytes(a.value, b.value) || a.timestamp != b.timestamp ||
		a.partition != b.partition || a.read != b.read || a.source != b.source {
		return false
	}
	return sameHeaders(a.headers, b.headers)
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
		{``, CodeInvalidJSON, "", "expected an object, got the end"},
		{`[]`, CodeInvalidField, "", "expected an object, got an array"},
		{`{}`, CodeInvalidField, "value", "required"},
		{`{"key":"a"}`, CodeInvalidField, "value", "null for a tombstone"},
		{`{"value":"a"`, CodeInvalidJSON, "", "comma or the end"},
		{`{"value":"a"}]`, CodeInvalidJSON, "", "unexpected data"},
		{`{"value":"a"} {"value":"b"}`, CodeInvalidJSON, "", "--data-binary"},
		{`{"value":"a",}`, CodeInvalidJSON, "", "name in double quotes"},
		{`{"value":"a" "key":"b"}`, CodeInvalidJSON, "", "comma"},
		{`{"value" "a"}`, CodeInvalidJSON, "", "colon"},
		{`{"valeu":"a"}`, CodeUnknownField, "valeu", "did you mean value?"},
		{`{"Value":"a"}`, CodeUnknownField, "Value", "did you mean value?"},
		{`{"value":"a","value":"b"}`, CodeInvalidField, "value", "duplicate"},
		{`{"value":1.}`, CodeInvalidJSON, "value", "after decimal point"},
		{`{"value":{"a":}}`, CodeInvalidJSON, "value", "beginning of value"},
		{`{"value":{"a":1}`, CodeInvalidJSON, "", "expected a comma or the end"},
		{`{"value":{"a":1`, CodeInvalidJSON, "value", "unexpected end"},
		{`{"value":}`, CodeInvalidJSON, "value", "unexpected end"},
		{`{"value":`, CodeInvalidJSON, "value", "expected a value, got the end"},
		{"{\"value\":[\"\xff\"]}", CodeInvalidJSON, "value", "not valid UTF-8"},
		{`{"value":{"a":1},"encoding":"base64"}`, CodeInvalidField, "encoding", "only a string"},
		{`{"value":"a","json":1}`, CodeInvalidField, "json", "combined with value"},
		{`{"value":"a","topic":"t"}`, CodeInvalidField, "topic", "given by the path"},
		{`{"error":{"code":"not_leader"}}`, CodeInvalidField, "error", "a read that failed"},
		{`{"end":{}`, CodeInvalidJSON, "", "unexpected end"},
		{`{"value":nul}`, CodeInvalidJSON, "value", "expected a string or null, got n"},
		{`{"value":null,"key":true}`, CodeInvalidField, "key", "got true"},
		{`nope`, CodeInvalidJSON, "", "expected an object, got n"},
		{`{"value":"a","key":{}}`, CodeInvalidField, "key", "key: expected a string or null, got an object"},
		{`{"value":"a","encoding":"hex"}`, CodeInvalidField, "encoding", `expected "utf8" or "base64"`},
		{`{"value":"a","encoding":null}`, CodeInvalidField, "encoding", "expected"},
		{`{"value":"a!","encoding":"base64"}`, CodeInvalidEncoding, "value", "is not valid base64"},
		{`{"value":"QQ","encoding":"base64"}`, CodeInvalidEncoding, "value", "padding"},
		{`{"value":"QR==","encoding":"base64"}`, CodeInvalidEncoding, "value", "is not valid base64"},
		{`{"value":"QUJD\nQUJD","encoding":"base64"}`, CodeInvalidEncoding, "value", "is not valid base64"},
		{`{"value":"a","key":"?","key_encoding":"base64"}`, CodeInvalidEncoding, "key", "is not valid base64"},
		{`{"value":"a","timestamp":-1}`, CodeInvalidField, "timestamp", "negative"},
		{`{"value":"a","timestamp":1.5}`, CodeInvalidField, "timestamp", "expected Unix milliseconds, an integer"},
		{`{"value":"a","timestamp":1e-3}`, CodeInvalidField, "timestamp", "an integer"},
		{`{"value":"a","timestamp":1e99}`, CodeInvalidField, "timestamp", "an integer"},
		{`{"value":"a","timestamp":1.}`, CodeInvalidJSON, "timestamp", "malformed"},
		{`{"value":"a","timestamp":"1"}`, CodeInvalidField, "timestamp", "Unix milliseconds, an integer, got a string"},
		{`{"value":"a","timestamp":9007199254740992}`, CodeInvalidField, "timestamp", "9007199254740991"},
		{`{"value":"a","timestamp":99999999999999999999999999}`, CodeInvalidField, "timestamp", "from 0 to"},
		{`{"value":"a","timestamp":01}`, CodeInvalidJSON, "timestamp", "leading zero"},
		{`{"value":"a","partition":2147483648}`, CodeInvalidField, "partition", "2147483647"},
		{`{"value":"\ud800"}`, CodeInvalidJSON, "value", "unpaired"},
		{`{"value":"\ud800\u0041"}`, CodeInvalidJSON, "value", "unpaired"},
		{`{"value":"\udc00\ud800"}`, CodeInvalidJSON, "value", "unpaired"},
		{`{"value":"\u12g4"}`, CodeInvalidJSON, "value", "hexadecimal"},
		{`{"value":"\x"}`, CodeInvalidJSON, "value", "escape sequence"},
		{"{\"value\":\"\xff\"}", CodeInvalidJSON, "value", "not valid UTF-8"},
		{"{\"value\":\"\\n\xff\"}", CodeInvalidJSON, "value", "not valid UTF-8"},
		{"{\"value\":\"a\nb\"}", CodeInvalidJSON, "value", "control character"},
		{`{"value":"abc`, CodeInvalidJSON, "value", "unterminated"},
		{`{"value":"abcdefghijkl\`, CodeInvalidJSON, "value", "unterminated"},
		{`{"value":"a","headers":{}}`, CodeInvalidField, "headers", "expected an array, got an object"},
		{`{"value":"a","headers":[{"value":"x"}]}`, CodeInvalidField, "headers[0].name", "required"},
		{`{"value":"a","headers":[{"name":"x"}]}`, CodeInvalidField, "headers[0].value", "required"},
		{`{"value":"a","headers":[{"name":null,"value":"x"}]}`, CodeInvalidField, "headers[0].name", "null"},
		{`{"value":"a","headers":[{"name":"a","value":"1"},{"key":"x"}]}`, CodeUnknownField, "headers[1].key", "unknown record field"},
		{
			`{"value":"a","headers":[{"name":"a","value":"!","encoding":"base64"}]}`, CodeInvalidEncoding,
			"headers[0].value", "is not valid base64",
		},
		{`{"value":"a","key":"` + big + `"}`, CodeRecordTooLarge, "key", "at most"},
	}
	for _, tt := range tests {
		_, err := scanOne(tt.text)
		var e *Error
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
