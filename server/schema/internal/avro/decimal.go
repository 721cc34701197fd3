package avro

import (
	"math/big"
	"strconv"
)

const (
	// maxDecimalDigits limits values whatever their declared precision, since converting them takes quadratic time.
	maxDecimalDigits = 1000
	// maxLeadingZeros is where a decimal changes to exponent notation, so that a large scale does not expand the output.
	maxLeadingZeros = 40
)

func (l logicalType) maxDigits() int { return min(l.precision, maxDecimalDigits) }

// decimalBytes returns the unscaled value in big-endian two's complement.
func decimalBytes(n *node, v *value) ([]byte, *failure) {
	if v.kind == jsonString && !isNumber(v.text) {
		return nil, mismatch(n, v)
	}
	x := parseNumber(v.text)
	if x.digits != "" {
		x.exponent += int64(n.scale)
	}
	if x.exponent < 0 {
		return nil, failf("%s has more than %d decimal places; round it", v, n.scale)
	}
	if int64(len(x.digits))+x.exponent > int64(n.maxDigits()) {
		return nil, failf("%s does not fit in %d digits with %d decimal places", v, n.maxDigits(), n.scale)
	}
	unscaled, _ := new(big.Int).SetString(x.integer(), 10)
	if x.negative {
		unscaled.Not(unscaled)
	}
	raw := unscaled.FillBytes(make([]byte, max(unscaled.BitLen()/8+1, n.size)))
	if x.negative {
		for i := range raw {
			raw[i] = ^raw[i]
		}
	}
	return raw, nil
}

// unscaledDigits converts big-endian two's complement to decimal digits, using buffer if they fit.
func (l logicalType) unscaledDigits(buffer, raw []byte) (digits []byte, negative bool, f *failure) {
	var small int64
	if negative = len(raw) > 0 && raw[0] >= 0x80; negative {
		small = -1
	}
	for len(raw) > 0 && raw[0] == byte(small) {
		raw = raw[1:]
	}
	switch {
	case len(raw) < 8:
		for _, b := range raw {
			small = small<<8 | int64(b)
		}
		digits = strconv.AppendInt(buffer, max(small, -small), 10)
	case len(raw) <= l.maxDigits():
		large := new(big.Int).SetBytes(raw)
		if negative {
			large.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw))), large)
		}
		digits = large.Append(buffer, 10)
	}
	if len(digits) == 0 || len(digits) > l.maxDigits() {
		return nil, false, failf("the decimal has more than %d digits", l.maxDigits())
	}
	return digits, negative, nil
}

func (l logicalType) appendDecimal(out, raw []byte) ([]byte, *failure) {
	digits, negative, f := l.unscaledDigits(make([]byte, 0, maxInt64Digits), raw)
	if f != nil {
		return out, f
	}
	if negative {
		out = append(out, '-')
	}
	switch whole := len(digits) - l.scale; {
	case l.scale == 0:
	case whole > 0:
		out, digits = append(append(out, digits[:whole]...), '.'), digits[whole:]
	case -whole > maxLeadingZeros:
		return strconv.AppendInt(append(append(out, digits...), 'e'), int64(-l.scale), 10), nil
	default:
		out = append(out, "0."...)
		for range -whole {
			out = append(out, '0')
		}
	}
	return append(out, digits...), nil
}
