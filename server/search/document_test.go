package search

import (
	"bytes"
	"encoding/json"
	"testing"
	"unicode/utf8"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/chroniklog/chronik/test/jsontest"
)

// decoded is a document as encoding/json reads it: the plain way, which
// document has to agree with.
func decoded(value []byte) ref.Val {
	if value == nil {
		return types.WrapErr(errNull)
	}
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.UseNumber()
	var v any
	if !utf8.Valid(value) || !json.Valid(value) || decoder.Decode(&v) != nil {
		return types.WrapErr(errNoJSON)
	}
	return plain(v)
}

func plain(v any) ref.Val {
	switch v := v.(type) {
	case bool:
		return types.Bool(v)
	case string:
		return types.String(v)
	case json.Number:
		return number(string(v))
	case []any:
		list := make([]ref.Val, len(v))
		for i := range v {
			list[i] = plain(v[i])
		}
		return types.NewRefValList(types.DefaultTypeAdapter, list)
	case map[string]any:
		object := make(map[ref.Val]ref.Val, len(v))
		for name, value := range v {
			object[types.String(name)] = plain(value)
		}
		return types.NewRefValMap(types.DefaultTypeAdapter, object)
	}
	return types.NullValue
}

func sameDocument(t testing.TB, value []byte) {
	t.Helper()
	var d document
	err, want := d.open(value), decoded(value)
	if err != nil || types.IsError(want) {
		if err == nil || !types.IsError(want) {
			t.Fatalf("%q: %v, want %v", value, err, want)
		}
		return
	}
	got := d.root()
	if got.Type() != want.Type() || types.Equal(got, want) != types.True || types.Equal(want, got) != types.True {
		t.Fatalf("%q: %v, want %v", value, got, want)
	}
}

// documents are what a scanner of JSON gets wrong first.
var documents = []string{
	``, ` `, `{`, `}`, `{}`, ` { } `, `[]`, `[ ]`, `[,]`, `[1,]`, `{"a"}`, `{"a":}`, `{"a":1,}`, `{a:1}`, `{"a":1 "b":2}`,
	`null`, `nul`, `nulls`, `true`, `tru`, `false`, ` "x" `, `"x`, `"`, `"\`, `"\"`, `x`, `1 2`, `{} {}`, `[1] 2`, `'x'`,
	`0`, `-0`, `00`, `01`, `-`, `-1`, `+1`, `1.`, `.1`, `1.5`, `1e3`, `1E+3`, `1e`, `1e+`, `1.0`, `1.20e3`, `12e-1`, `120e-1`, `0.0e5`,
	`9007199254740993`, `9223372036854775807`, `9223372036854775808`, `-9223372036854775808`, `18446744073709551615`,
	`18446744073709551616`, `9007199254740993.0`, `900719925474099.30e1`, `1e400`, `-1e400`, `1e99999999999999999999`, `0x1`, `1_000`, `NaN`,
	`"\u0061\n\t\"\\\/\b\f\r"`, `"\u00e9\uD83D\uDE00"`, `"\ud83d"`, `"\ud83dx"`, `"\ud83d\u0041"`, `"\ude00\ud83d"`, `"\u00g0"`, `"\u12"`, `"\x"`,
	"\"a\nb\"", "\"a\x7fb\"", "\"a\x1fb\"", "\"a\x00\"", "\"\xff\"", "\xef\xbb\xbf{}", "\u00a0{}", "{\"a\":\"\xe2\x82\"}",
	`{"a":1,"a":2}`, `{"a":{"b":1},"a":{"c":2}}`, `{"\u0061":1,"a":2}`, `{"a":2,"\u0061":1}`, `{"a\\":1}`, `{"":1}`,
	`{"a":[1,[2,{"b":[]}],"x"],"c":{"d":null,"e":[true,false]}}`, "{\r\n\t\"a\" : [ 1 , 2 ] ,\"b\":{ }\n}",
	`{"12345678":"123456789\"","1234567890123456":"\\","x":"1234567\u0041"}`,
}

func TestDocumentsAreReadAsEncodingJSONReadsThem(t *testing.T) {
	for _, text := range documents {
		sameDocument(t, []byte(text))
	}
}

func FuzzDocument(f *testing.F) {
	jsontest.Fuzz(f, documents, func(t testing.TB, value []byte) {
		if bytes.Count(value, []byte("["))+bytes.Count(value, []byte("{")) < maxWalks {
			sameDocument(t, value)
		}
	})
}

func TestWholeNumbers(t *testing.T) {
	for text, want := range map[string]ref.Val{
		"1400": types.Int(1400), "1.4e3": types.Int(1400), "1400.0": types.Int(1400), "-14E+2": types.Int(-1400), "140000e-2": types.Int(1400),
		"0": types.Int(0), "-0.0": types.Int(0), "0e9": types.Int(0), "1.5": types.Double(1.5), "-123456789.12345": types.Double(-123456789.12345), "0.1": types.Double(0.1), "15e-1": types.Double(1.5),
		"9007199254740993": types.Int(9007199254740993), "9007199254740993.0": types.Int(9007199254740993),
		"18446744073709551615": types.Uint(18446744073709551615), "18446744073709551616": types.Double(18446744073709551616),
	} {
		d := parseShortNumber([]byte(text))
		if got, quick := number(text), d.number(); got != want || quick != want {
			t.Errorf("%s is %T %v, quickly %T %v, want %T %v", text, got, got, quick, quick, want, want)
		}
	}
}
