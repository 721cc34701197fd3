package recordjson

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/storage/record"
)

var testLimits = Limits{MaxKeyBytes: 32 << 10, MaxHeaders: 100, MaxHeaderBytes: 32 << 10, MaxRecords: 10_000}

func scanOne(text string) (Record, error) {
	var rec Record
	err := NewScanner(testLimits).Line([]byte(text), &rec)
	return rec, err
}

func TestRecordScannerAccepts(t *testing.T) {
	tests := []struct {
		text string
		want Record
	}{
		{`{"value":"hello"}`, Record{Value: []byte("hello"), Timestamp: -1, Partition: -1}},
		{` { "value" : null , "key" : "" } `, Record{Key: []byte{}, Timestamp: -1, Partition: -1}},
		{`{"value":"AAEC","encoding":"base64"}`, Record{Value: []byte{0, 1, 2}, Timestamp: -1, Partition: -1}},
		{`{"encoding":"base64","value":""}`, Record{Value: []byte{}, Timestamp: -1, Partition: -1}},
		{
			`{"key":"/w==","key_encoding":"base64","value":"x","timestamp":9007199254740991,"partition":2147483647}`,
			Record{Key: []byte{255}, Value: []byte("x"), Timestamp: 1<<53 - 1, Partition: 1<<31 - 1},
		},
		{
			`{"value":"\u0041\ud83d\ude00\n\"\\\/\b\f\r\t"}`,
			Record{Value: []byte("A😀\n\"\\/\b\f\r\t"), Timestamp: -1, Partition: -1},
		},
		{`{"v\u0061lue":"grün"}`, Record{Value: []byte("grün"), Timestamp: -1, Partition: -1}},
		{
			`{"value":"","headers":[{"name":"a","value":"1"},{"value":null,"name":"a"},` +
				`{"name":"","value":"/w==","encoding":"base64"}]}`,
			Record{Value: []byte{}, Timestamp: -1, Partition: -1, Headers: []record.HeaderKV{
				{Key: "a", Value: []byte("1")}, {Key: "a"}, {Key: "", Value: []byte{255}},
			}},
		},
		{`{"value":"","headers":[]}`, Record{Value: []byte{}, Timestamp: -1, Partition: -1}},
		{`{"value":{ "b" : [1.50, "\u00e4 \\\" x"] },"partition":1}`, Record{Value: []byte(`{"b":[1.50,"\u00e4 \\\" x"]}`), Timestamp: -1, Partition: 1}},
		{`{"value":1e3 ,"encoding":"utf8"}`, Record{Value: []byte(`1e3`), Timestamp: -1, Partition: -1}},
		{`{"value":"a","timestamp":1.0e3,"partition":10.00}`, Record{Value: []byte("a"), Timestamp: 1000, Partition: 10}},
		{`{"value": true}`, Record{Value: []byte(`true`), Timestamp: -1, Partition: -1}},
		{`{"json":"x y"}`, Record{Value: []byte(`"x y"`), Timestamp: -1, Partition: -1}},
		{`{"json":null,"key":"k"}`, Record{Key: []byte("k"), Value: []byte(`null`), Timestamp: -1, Partition: -1}},
		{
			`{"topic":"t","partition":7,"offset":3,"timestamp":1234567890,"value":"a"}`,
			Record{Value: []byte("a"), Timestamp: 1234567890, Partition: -1, HasOffset: true, SourcePartition: 7},
		},
		{`{"offset":3,"timestamp":-1,"value":"a"}`, Record{Value: []byte("a"), Timestamp: -1, Exact: true, Partition: -1, HasOffset: true}},
		{`{"timestamp":-3.156192E11,"value":"a"}`, Record{Value: []byte("a"), Timestamp: -315619200000, Exact: true, Partition: -1}},
		{`{"timestamp":9223372036854775807,"value":"a"}`, Record{Value: []byte("a"), Timestamp: 1<<63 - 1, Partition: -1}},
	}
	for _, tt := range tests {
		got, err := scanOne(tt.text)
		if err != nil {
			t.Errorf("%s: %v", tt.text, err)
			continue
		}
		got.Document = false // TestUnsetValueOrJSON checks it
		if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", tt.text, got, tt.want)
		}
	}
}

func TestRecordScannerRejects(t *testing.T) {
	big := strings.Repeat("k", testLimits.MaxKeyBytes+1)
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
		{`{"value":1.}`, problem.CodeInvalidJSON, "value", "in numeric literal"},
		{`{"value":2024-01-01}`, problem.CodeInvalidJSON, "value", "invalid character '-'"},
		{`{"value":truee}`, problem.CodeInvalidJSON, "value", "invalid character 'e'"},
		{"{\"value\":[True],\"key\":\"caf\xe9\"}", problem.CodeInvalidJSON, "value", "invalid character 'T'"},
		{"{\"value\":[\"caf\xe9\",True]}", problem.CodeInvalidJSON, "value", "not valid UTF-8"},
		{`{"value":[“a”]}`, problem.CodeInvalidJSON, "value", "invalid character"},
		{`{"value":{"a":}}`, problem.CodeInvalidJSON, "value", "beginning of value"},
		{`{"value":{"a":1}`, problem.CodeInvalidJSON, "", "expected a comma or the end"},
		{`{"value":{"a":1`, problem.CodeInvalidJSON, "value", "unexpected end"},
		{`{"value":}`, problem.CodeInvalidJSON, "value", "beginning of value"},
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
		{`{"value":"a","timestamp":-9223372036854775808}`, problem.CodeInvalidField, "timestamp", "from -9223372036854775807"},
		{`{"value":"a","timestamp":1.5}`, problem.CodeInvalidField, "timestamp", "expected Unix milliseconds, an integer"},
		{`{"value":"a","timestamp":1e-3}`, problem.CodeInvalidField, "timestamp", "an integer"},
		{`{"value":"a","timestamp":1e99}`, problem.CodeInvalidField, "timestamp", "an integer"},
		{`{"value":"a","timestamp":1.}`, problem.CodeInvalidJSON, "timestamp", "malformed"},
		{`{"value":"a","timestamp":"1"}`, problem.CodeInvalidField, "timestamp", "Unix milliseconds, an integer, got a string"},
		{`{"value":"a","timestamp":9223372036854775808}`, problem.CodeInvalidField, "timestamp", "to 9223372036854775807"},
		{`{"value":"a","timestamp":99999999999999999999999999}`, problem.CodeInvalidField, "timestamp", "got 9999"},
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

// Python's from_dict sends null for each nullable field that the caller left out.
func TestUnsetValueOrJSON(t *testing.T) {
	for _, tc := range []struct {
		line, want string
		document   bool
	}{
		{`{"key":null,"value":null,"json":{"a": 1}}`, `{"a":1}`, true},
		{`{"json":"x","value":null}`, `"x"`, true},
		{`{"value":"x","json":null}`, `x`, false},
		{`{"json":null,"value":""}`, ``, false},
		{`{"json":null,"value":"eA==","encoding":"base64"}`, `x`, false},
		{`{"value":[1],"json":null}`, `[1]`, true},
	} {
		var rec Record
		err := NewScanner(testLimits).Line([]byte(tc.line), &rec)
		if err != nil || rec.Value == nil || string(rec.Value) != tc.want || rec.Document != tc.document {
			t.Errorf("%s: value %q, document %v, error %v; want %q, %v", tc.line, rec.Value, rec.Document, err, tc.want, tc.document)
		}
	}
	// It could be a tombstone, the document null, or a misspelled field.
	if err := NewScanner(testLimits).Line([]byte(`{"value":null,"json":null}`), new(Record)); err == nil {
		t.Error("a record whose value and json are both null was accepted")
	}
}

func TestBatchBodiesNameTheRemedy(t *testing.T) {
	for body, want := range map[string]string{
		`[{"value":"a"}]`:               `the body must be {"records":[…]}`,
		`value=a`:                       "form-encoded",
		`{records:[]}`:                  "double quotes",
		`{"records":[{"payload":"a"}]}`: "did you mean value?",
	} {
		if _, err := ParseBatch([]byte(body), testLimits); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %s", body, err, want)
		}
	}
}

// BenchmarkRecordScanner is the cost of one line of NDJSON.
func BenchmarkRecordScanner(b *testing.B) {
	value := "a value of one hundred bytes that needs no escapes at all, as most lines of text don't, whatever it is."
	for name, line := range map[string]string{
		"plain":   fmt.Sprintf(`{"value":%q}`, value),
		"keyed":   fmt.Sprintf(`{"key":"user-17","value":%q}`, value),
		"escaped": `{"value":"\tif err := f(\"a\"); err != nil {\n\t\treturn fmt.Errorf(\"b: %w\", err)\n\t}"}`,
		"headers": fmt.Sprintf(`{"value":%q,"headers":[{"name":"source","value":"x"}]}`, value),
	} {
		b.Run(name, func(b *testing.B) {
			s := NewScanner(testLimits)
			text := []byte(line)
			var rec Record
			b.SetBytes(int64(len(text)))
			b.ReportAllocs()
			for b.Loop() {
				s.Reset()
				if err := s.Line(text, &rec); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestSameValue(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{`{"a":1,"b":"é"}`, ` {"b": "\u00e9", "a": 1}`}: true, {"text", "text"}: true, {"1", "1.0"}: false, {"12 apples", "12 pears"}: false,
	} {
		if got := SameValue([]byte(pair[0]), []byte(pair[1])); got != want {
			t.Errorf("%q: %v", pair, got)
		}
	}
}
