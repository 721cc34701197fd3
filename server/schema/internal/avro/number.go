package avro

import (
	"encoding/json/jsontext"
	"math"
	"strconv"
	"strings"
)

// number is digits × 10^exponent, so 1e999999999 costs no more than 1. Equal numbers are equal structs.
type number struct {
	negative bool
	// digits has no leading or trailing zeros, and is empty for zero.
	digits   string
	exponent int64
}

// exponentBits is the size at which exponents saturate, far beyond the range of every Avro type.
const exponentBits = 48

// parseNumber parses a valid JSON number.
func parseNumber(text string) number {
	var n number
	text, n.negative = strings.CutPrefix(text, "-")
	if e := strings.IndexAny(text, "eE"); e >= 0 {
		n.exponent, _ = strconv.ParseInt(text[e+1:], 10, exponentBits)
		text = text[:e]
	}
	whole, fraction, _ := strings.Cut(text, ".")
	all := strings.TrimLeft(whole+fraction, "0")
	if all == "" {
		return number{}
	}
	n.digits = strings.TrimRight(all, "0")
	n.exponent += int64(len(all) - len(n.digits) - len(fraction))
	return n
}

func isNumber(text string) bool {
	v := jsontext.Value(text)
	return v.Kind() == jsonNumber && v.IsValid() && strings.TrimSpace(text) == text
}

func (n number) sign() string {
	if n.negative {
		return "-"
	}
	return ""
}

// integer spells out the number. The caller checks that the exponent is small and not negative.
func (n number) integer() string {
	return n.sign() + "0" + n.digits + strings.Repeat("0", int(n.exponent))
}

// canonicalNumber spells 1, 1.0 and 10e-1 alike.
func canonicalNumber(text string) string {
	n := parseNumber(text)
	switch {
	case n.digits == "":
		return "0"
	case n.exponent < math.MinInt32 || n.exponent > math.MaxInt32:
		return text
	}
	return n.sign() + n.digits + "e" + strconv.FormatInt(n.exponent, 10)
}

// parseInteger parses a valid JSON number that is whole, such as 100, 100.0 or 1e2.
func parseInteger(text string, bits int) (int64, bool) {
	if i, err := strconv.ParseInt(text, 10, bits); err == nil {
		return i, true
	}
	n := parseNumber(text)
	if n.exponent < 0 || n.exponent > maxInt64Digits {
		return 0, false
	}
	i, err := strconv.ParseInt(n.integer(), 10, bits)
	return i, err == nil
}

// maxInt64Digits is the number of decimal digits that always fit in an int64.
const maxInt64Digits = 18

// bits is the size of a numeric kind.
func (k kind) bits() int {
	if k == kindInt || k == kindFloat {
		return 32
	}
	return 64
}

// parseFloat returns the float or double nearest to a valid JSON number.
// Loss is 0 if readers get the same number, 1 if it is rounded to a double, and 2 if it is rounded further.
func parseFloat(text string, k kind) (x float64, loss int, f *failure) {
	exact := parseNumber(text)
	x, err := strconv.ParseFloat(text, k.bits())
	if err != nil || x == 0 && exact.digits != "" {
		return 0, 0, failf("%s is outside the range of a %s", abbreviate(text), k)
	}
	if k == kindFloat {
		if double, _ := strconv.ParseFloat(text, 64); double != x {
			return x, 2, nil
		}
	}
	if parseNumber(strconv.FormatFloat(x, 'e', -1, 64)) != exact {
		return x, 1, nil
	}
	return x, 0, nil
}

func parseNonFinite(text string) (float64, bool) {
	switch text {
	case "NaN":
		return math.Float64frombits(0x7ff8 << 48), true // Java's bits, which differ from those of math.NaN.
	case "Infinity":
		return math.Inf(1), true
	case "-Infinity":
		return math.Inf(-1), true
	}
	return 0, false
}

func appendFloat(out []byte, x float64, bits int) []byte {
	switch {
	case math.IsNaN(x):
		return append(out, `"NaN"`...)
	case math.IsInf(x, 1):
		return append(out, `"Infinity"`...)
	case math.IsInf(x, -1):
		return append(out, `"-Infinity"`...)
	case x == 0 && math.Signbit(x):
		return append(out, "-0.0"...) // Many parsers read -0 as an integer and drop the sign.
	}
	return jsontext.AppendFloat(out, x, bits)
}
