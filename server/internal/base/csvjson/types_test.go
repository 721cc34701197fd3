package csvjson

import (
	"io"
	"strings"
	"testing"
)

func TestMixedColumnsAreReported(t *testing.T) {
	for in, want := range map[string]string{
		"id;price;zip\n1;1.234;007\n2;12,50;12\n": `the column "price";`,
		"a,b,zip\n-1,x,1\nx,2,1\n":                `the columns "a", "b";`,
		"a,b,zip\n1,true,1\n,x,1\n ,x,1\n":        "",
	} {
		var got string
		_, err := io.ReadAll(NewReader(strings.NewReader(in), Options{
			MaxRowBytes: 100, InferTypes: true, StringColumns: []string{"zip"}, Warn: func(warning string) { got += warning },
		}))
		if err != nil || (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%q: %v, and the warning is %q, want %q", in, err, got, want)
		}
	}
}

func TestInferenceDamagesNoValue(t *testing.T) {
	for cell, want := range map[string]string{
		"0": "0", "-7": "-7", "9.50": "9.50", "-0.5": "-0.5", "0.30000000000000004": "0.30000000000000004",
		"9007199254740991": "9007199254740991", "TRUE": "true", "False": "false", "": "null",
	} {
		if got := inferred(cell); got != want {
			t.Errorf("%q is %q, want %q", cell, got, want)
		}
	}
	for _, cell := range []string{
		"007", "00.5", "+49151", "1e5", "12E3", "9007199254740992", "-9007199254740993", "12345678901234567890", "-0", "1.", ".5", "1,5",
		"1.2.3", " 1", "1\n", "0x1F", "NaN", "null", "yes", "-", "\u0661",
	} {
		if got := inferred(cell); got != "" {
			t.Errorf("%q is %s, want a string", cell, got)
		}
	}
}
