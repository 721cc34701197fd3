package avro

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

func sourceOf(text string, imports ...string) codec.Source {
	source := codec.Source{Text: text}
	for i, imported := range imports {
		source.Imports = append(source.Imports, codec.Import{Name: fmt.Sprint("import", i), Text: imported})
	}
	return source
}

type failer interface {
	Helper()
	Fatalf(string, ...any)
}

func mustParse(t failer, text string, imports ...string) codec.Schema {
	t.Helper()
	s, err := Parse(sourceOf(text, imports...))
	if err != nil {
		t.Fatalf("Parse(%.300s): %v", text, err)
	}
	return s
}

// recordOf takes each field as its name, a space, and its type with any further attributes.
func recordOf(name string, fields ...string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, joined(len(fields), func(i int) string {
		name, rest, _ := strings.Cut(fields[i], " ")
		return fmt.Sprintf(`{"name":%q,"type":%s}`, name, rest)
	}))
}

func generate(n int, item func(int) string) []string {
	items := make([]string, n)
	for i := range items {
		items[i] = item(i)
	}
	return items
}

func joined(n int, item func(int) string) string { return strings.Join(generate(n, item), ",") }
func unionOf(branches ...string) string          { return "[" + strings.Join(branches, ",") + "]" }
func arrayOf(items string) string                { return `{"type":"array","items":` + items + `}` }
func mapOf(values string) string                 { return `{"type":"map","values":` + values + `}` }
func logicalOf(typ, name string) string {
	return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, typ, name)
}

func decimalOf(precision, scale int) string {
	return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, precision, scale)
}

const (
	enumAB = `{"type":"enum","name":"E","symbols":["A","B"]}`
	fixed2 = `{"type":"fixed","name":"F","size":2}`
	millis = `{"type":"long","logicalType":"timestamp-millis"}`
	nanos  = `{"type":"long","logicalType":"timestamp-nanos"}`
)

func TestJSONMapping(t *testing.T) {
	twins := unionOf(recordOf("n.A", `x "int"`), recordOf("n.B", `x "long"`))
	// An empty out means the same as in.
	for _, c := range []struct{ schema, in, payload, out string }{
		{`"null"`, `null`, "", ""},
		{`"boolean"`, "\ufeff true\r\n", "01", "true"},
		{`"int"`, `1.0e2`, "c801", "100"},
		{`"int"`, `0e999999999`, "00", "0"},
		{`"long"`, `-9223372036854775808`, "ffffffffffffffffff01", ""},
		{`"float"`, `0.1`, "cdcccc3d", ""},
		{`"float"`, `"-Infinity"`, "000080ff", ""},
		{`"double"`, `"NaN"`, "000000000000f87f", ""},
		{`"double"`, `-0.0`, "0000000000000080", ""},
		{`"string"`, `"é\n\u0000\""`, "0ac3a90a0022", ""},
		{`"bytes"`, `"/wA="`, "04ff00", ""},
		{fixed2, `"/wA="`, "ff00", ""},
		{enumAB, `"B"`, "02", ""},
		{mapOf(`"int"`), `{"b":1,"a":2}`, "0402620202610400", ""},
		{decimalOf(4, 2), `"1.5"`, "040096", "1.50"},
		{decimalOf(4, 2), `-1.28`, "0280", ""},
		{decimalOf(2, 2), `-0.01`, "02ff", ""},
		{decimalOf(2, 2), `0`, "0200", "0.00"},
		{decimalOf(30, 1), `-1844674407370955161.6`, "12ff0000000000000000", ""},
		{decimalOf(2e9, 2e9), `1e-2000000000`, "0201", ""},
		{decimalOf(1, 2), `"AQ=="`, "0201", ""},
		{`{"type":"fixed","name":"D","size":3,"logicalType":"decimal","precision":6}`, `-2`, "fffffe", ""},
		{millis, `-1`, "01", `"1969-12-31T23:59:59.999Z"`},
		{millis, `"1970-01-01 01:00:00.001000+01:00"`, "02", `"1970-01-01T00:00:00.001Z"`},
		{millis, `9223372036854775807`, "feffffffffffffffff01", ""},
		{nanos, `"1677-09-21T00:12:43.145224192Z"`, "ffffffffffffffffff01", ""},
		{logicalOf("long", "local-timestamp-micros"), `"1970-01-01T00:00:00.000001"`, "02", ""},
		{logicalOf("int", "date"), `"1969-12-31"`, "01", ""},
		{logicalOf("int", "time-millis"), `"00:00:00.001"`, "02", ""},
		{logicalOf("long", "time-micros"), `-1`, "01", ""},
		{recordOf("R", `a "int"`, `b "int"`), `{"b":2,"a":1}`, "0204", `{"a":1,"b":2}`},
		{recordOf("R", `a "bytes","default":"\u00ff"`, `b ["null","int"],"default":1`), `{}`, "02ff0202", `{"a":"/w==","b":1}`},
		{recordOf("R", `a `+recordOf("S", `b "int","default":1`)+`,"default":{}`), `{}`, "02", `{"a":{"b":1}}`},
		{recordOf("R", `a ["null","int"]`, `b ["int","string","null"]`, `c "null"`), `{}`, "0004", `{"a":null,"b":null,"c":null}`},
		{recordOf("R", `a "string","default":null`), `{"a":""}`, "00", ""},
		{`["null","string","bytes"]`, `{"bytes":""}`, "0400", ""},
		{unionOf(`"null"`, `{"type":"fixed","name":"F","size":0}`), `""`, "02", ""},
		{mapOf(`"null"`), `{"":null}`, "020000", ""},
		{mapOf(mapOf(`["int","null"]`)), `{"b":{"d":null,"c":1},"a":{}}`, "04026204026402026300020002610000", ""},
		{`["null","string"]`, `{"string":"a"}`, "020261", `"a"`},
		{`["int","long"]`, `{"long":1}`, "0202", ""},
		{`["int","long"]`, `2147483648`, "028080808010", ""},
		{`["double","long"]`, `9007199254740993`, "028280808080808020", ""},
		{`["float","double"]`, `0.5`, "000000003f", ""},
		{`["float","double"]`, `0.1`, "029a9999999999b93f", ""},
		{`["float","double"]`, `{"float":0.1}`, "00cdcccc3d", ""},
		{`["null","float"]`, `0.1`, "02cdcccc3d", ""},
		{unionOf(enumAB, `"string"`), `{"string":"A"}`, "020241", ""},
		{unionOf(enumAB, `"string"`), `"C"`, "020243", ""},
		{unionOf(mapOf(`"int"`), `"int"`), `{"map":{"int":1}}`, "000206696e740200", ""},
		{unionOf(mapOf(`"int"`), `"int"`), `{"map":1}`, "0002066d61700200", ""},
		{twins, `{"B":{"x":1}}`, "0202", `{"n.B":{"x":1}}`},
		{twins, `{"x":2147483648}`, "028080808010", ""},
	} {
		if c.out == "" {
			c.out = c.in
		}
		s := mustParse(t, c.schema)
		want, _ := hex.DecodeString(c.payload)
		for _, document := range []string{c.in, c.out} {
			if got, err := s.Encode([]byte("id"), []byte(document), ""); err != nil || string(got) != "id"+string(want) {
				t.Errorf("%s: Encode(%s) = %x, %v; want %x", c.schema, document, got[2:], err, want)
			}
		}
		if got, err := s.Decode([]byte("json:"), want); err != nil || string(got) != "json:"+c.out {
			t.Errorf("%s: Decode(%x) = %s, %v; want %s", c.schema, want, got, err, c.out)
		}
	}
}

func wantFieldError(t *testing.T, err error, path, reason string) {
	t.Helper()
	if got, ok := errors.AsType[*codec.FieldError](err); !ok || got.Path != path || !strings.Contains(got.Reason, reason) {
		t.Errorf("got %v; want path %q and reason %q", err, path, reason)
	}
}

func TestInvalidDocuments(t *testing.T) {
	order := recordOf("Order", "items "+arrayOf(unionOf(`"null"`, recordOf("Gift", `to "string"`), recordOf("Item", `price "int"`))))
	for _, c := range []struct{ schema, document, path, reason string }{
		{order, `{"items":[null,{"price":"1"}]}`, "items[1].price", `expected int, got "1"`},
		{order, `{"items":[{"Item":{}}]}`, "items[0].price", "missing, and the schema has no default"},
		{order, `{"items":[{"price":1,"a b":1}]}`, `items[0]["a b"]`, "unknown field in record Item"},
		{order, `{"items":[{"price":1,"\u0070rice":1}]}`, "items[0].price", "duplicate key"},
		{order, `{"items":[1]}`, "items[0]", "expected union [null, Gift, Item], got 1"},
		{order, `{"items":[]} {}`, "", "more text follows"},
		{order, ``, "", "empty or incomplete"},
		{`"string"`, `"\ud800"`, "", "invalid JSON"},
		{`"int"`, `2147483648`, "", "whole number of 32 bits"},
		{`"long"`, `1.5`, "", "whole number of 64 bits"},
		{`"long"`, `1e999999999`, "", "whole number of 64 bits"},
		{`"float"`, `1e39`, "", "outside the range"},
		{`"double"`, `1e-999999999`, "", "outside the range"},
		{`"bytes"`, `"hello"`, "", "base64"},
		{fixed2, `"AA=="`, "", "expected 2 bytes for fixed F, got 1"},
		{enumAB, `"a"`, "", "use one of [A, B]"},
		{decimalOf(4, 2), `1.005`, "", "more than 2 decimal places"},
		{decimalOf(4, 2), `100`, "", "does not fit in 4 digits"},
		{decimalOf(4, 2), `"1/2"`, "", "expected a decimal number"},
		{decimalOf(2e9, 0), `1e999999999`, "", "does not fit in 1000 digits"},
		{decimalOf(4, 2), `1e99999999999999999999999`, "", "does not fit"},
		{millis, `"2025-01-01T00:00:00.0001Z"`, "", "more precise"},
		{millis, `"2025-01-01T00:00:00"`, "", `such as "2025-01-31T14:30:00Z"`},
		{nanos, `"2025-01-01T00:00:00.0000000001Z"`, "", "more precise"},
		{nanos, `"2263-01-01T00:00:00Z"`, "", "outside the range"},
		{logicalOf("int", "date"), `"2025-01-01T10:00:00Z"`, "", `such as "2025-01-31"`},
		{logicalOf("string", "uuid"), `"abc"`, "", "expected a UUID"},
		{recordOf("R", `a "string","default":null`), `{}`, "a", "its default is invalid: expected string, got null"},
		{recordOf("R", "a "+decimalOf(4, 2)+`,"default":"0.00"`), `{}`, "a", "its default is invalid"},
		{recordOf("R", "a "+fixed2+`,"default":""`), `{}`, "a", "its default is invalid"},
	} {
		_, err := mustParse(t, c.schema).Encode(nil, []byte(c.document), "")
		wantFieldError(t, err, c.path, c.reason)
	}
}

func TestInvalidPayloads(t *testing.T) {
	for _, c := range []struct{ schema, payload, path, reason string }{
		{`"int"`, "0000", "", "ends after 1 of 2 bytes"},
		{`"int"`, "8080808010", "", "more than 32 bits"},
		{`"long"`, "ffffffffffffffffff02", "", "more than 64 bits"},
		{`"boolean"`, "02", "", "0 or 1"},
		{`"string"`, "02ff", "", "UTF-8"},
		{`"bytes"`, "01", "", "negative"},
		{`"bytes"`, "feffffffffffffffff01", "", "ends inside"},
		{enumAB, "04", "", "no index 2"},
		{`["null"]`, "01", "", "no index -1"},
		{decimalOf(2, 0), "0264", "", "more than 2 digits"},
		{mapOf(`"null"`), "040261026100", "a", "duplicate key"},
		{arrayOf(`"int"`), "01040200", "", "ends at byte 3, but its header says 4"},
		{arrayOf(`"null"`), "ffffffffffffffffff01", "", "1048576 values"},
		{arrayOf(`"int"`), strings.Repeat("0200", 10_000) + "00", "", "too many blocks"},
		{recordOf("R", `a "string"`, "b "+arrayOf(`"null"`)), "40" + strings.Repeat("61", 32) + "80897a00", "b", "expansion limit"},
		{arrayOf(`"null"`), "80897a00", "", "expansion limit"},
		{recordOf("R", "a "+arrayOf(`"int"`)), "0402", "a[1]", "ends inside"},
	} {
		s := mustParse(t, c.schema)
		payload, _ := hex.DecodeString(c.payload)
		_, err := s.Decode(nil, payload)
		wantFieldError(t, err, c.path, c.reason)
		wantFieldError(t, s.Validate(payload), c.path, c.reason)
	}
}

func TestBlocksWithAndWithoutSize(t *testing.T) {
	got, err := mustParse(t, arrayOf(`"int"`)).Decode(nil, []byte{3, 4, 2, 4, 2, 6, 0})
	if err != nil || string(got) != "[1,2,3]" {
		t.Errorf("got %s, %v", got, err)
	}
}
