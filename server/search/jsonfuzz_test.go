package search

import (
	"bytes"
	"encoding/json"
	"math/big"
	"testing"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/jsontest"
)

// The prefilter and the fast evaluator read JSON text themselves. They must match the
// records that CEL matches on what encoding/json decodes.
func FuzzFilterJSON(f *testing.F) {
	expressions := map[string]*Expression{}
	for _, where := range []string{
		`json.id == "order-17"`, `json.id.startsWith("Mü")`, `json.id.contains("/😀")`, `json.id.lowerAscii() == "order-17"`,
		`json.n == 4711`, `json.n < 1.5`, `has(json.a.b)`, `json.a.b == true`, `"x" in json.tags`,
	} {
		e, err := Compile(where)
		if err != nil {
			f.Fatal(err)
		}
		expressions[where] = e
	}
	jsontest.Fuzz(f, []string{
		`{"id":"order-17","n":4711}`, `{"id":"Müller/😀","n":47.11e2}`, `{"id":"x","id":"ORDER-17","n":-1.25}`, `{"a":{"b":true},"tags":[1,"x"]}`,
	}, func(t testing.TB, value []byte) {
		r := &record.Record{Value: value}
		for where, e := range expressions {
			filter := (&Query{Where: e}).Filter("t")
			filter.succeeded, filter.evaluated = true, prefilterAfter // enables the prefilter
			want, _ := evalReference(e, "t", 0, r)
			if got, err := filter.Match(0, r); got != want {
				t.Fatalf("%s for %q: %v, %v; want %v", where, value, got, err, want)
			}
		}
	})
}

// A whole number is exact; any other is the float64 of encoding/json.
func FuzzNumber(f *testing.F) {
	jsontest.Fuzz(f, []string{
		"1400", "-14.50E+2", "140000e-2", "0.001", "-123456789.12345", "9007199254740993.0", "18446744073709551615", "-9223372036854775808",
	}, func(t testing.TB, text []byte) {
		text = bytes.TrimSpace(text)
		var rounded float64
		if json.Unmarshal(text, &rounded) != nil {
			return
		}
		exact, ok := new(big.Rat).SetString(string(text))
		var want ref.Val = types.Double(rounded)
		switch {
		case !ok:
			return // null, or an exponent beyond math/big
		case exact.IsInt() && exact.Num().IsInt64():
			want = types.Int(exact.Num().Int64())
		case exact.IsInt() && exact.Num().IsUint64():
			want = types.Uint(exact.Num().Uint64())
		}
		d := parseShortNumber(text)
		if got, fast := number(string(text)), d.number(); got != want || fast != want {
			t.Fatalf("%s is %T %v, on the fast path %T %v; want %T %v", text, got, got, fast, fast, want, want)
		}
	})
}
