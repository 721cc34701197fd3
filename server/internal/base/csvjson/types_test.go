package csvjson

import "testing"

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
