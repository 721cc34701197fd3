package protobuf

import (
	"encoding/json/jsontext"
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// maxDecimalDigits limits the digits and the scale of a number, because base conversion is not linear.
	maxDecimalDigits = 1000

	// Field numbers of confluent.type.Decimal. The value is big-endian two's complement.
	decimalValue     = 1
	decimalPrecision = 2
	decimalScale     = 3
)

// isDecimal also checks the fields, because a reference can replace the built-in file.
func isDecimal(message protoreflect.MessageDescriptor) bool {
	has := func(number protoreflect.FieldNumber, kind protoreflect.Kind) bool {
		field := message.Fields().ByNumber(number)
		return field != nil && field.Kind() == kind && !field.IsList() && !field.HasPresence()
	}
	return message.FullName() == "confluent.type.Decimal" && message.Fields().Len() == 3 && message.ExtensionRanges().Len() == 0 &&
		has(decimalValue, protoreflect.BytesKind) && has(decimalPrecision, protoreflect.Uint32Kind) &&
		has(decimalScale, protoreflect.Int32Kind)
}

// exactNumber is digits × 10^-scale. The digits have no leading zeros, and are empty for zero.
type exactNumber struct {
	sign, digits string
	scale        int
}

// isNumber reports whether text is a JSON number.
func isNumber(text string) bool {
	value := jsontext.Value(text)
	return value.Kind() == '0' && strings.TrimSpace(text) == text && value.IsValid()
}

func parseNumber(text string) (n exactNumber, ok bool) {
	if !isNumber(text) {
		return n, false
	}
	if text[0] == '-' {
		n.sign, text = "-", text[1:]
	}
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		exponent, err := strconv.ParseInt(text[i+1:], 10, 16)
		if err != nil {
			return n, false
		}
		n.scale, text = -int(exponent), text[:i]
	}
	whole, fraction, _ := strings.Cut(text, ".")
	n.digits = strings.TrimLeft(whole+fraction, "0")
	n.scale += len(fraction)
	return n, n.withinLimits()
}

func (n exactNumber) withinLimits() bool {
	return len(n.digits) <= maxDecimalDigits && -maxDecimalDigits <= n.scale && n.scale <= maxDecimalDigits
}

// plainInteger rewrites an integer such as 1e3 or 7.0 for strconv. It returns other text unchanged.
func plainInteger(text string) string {
	if !strings.ContainsAny(text, ".eE") {
		return text
	}
	n, ok := parseNumber(text)
	switch {
	case !ok:
		return text
	case n.digits == "":
		return "0"
	case n.scale <= 0:
		return n.sign + n.digits + strings.Repeat("0", -n.scale)
	case len(n.digits)-len(strings.TrimRight(n.digits, "0")) >= n.scale:
		return n.sign + n.digits[:len(n.digits)-n.scale]
	}
	return text
}

func setDecimal(message protoreflect.Message, n exactNumber) {
	unscaled, _ := new(big.Int).SetString(n.sign+"0"+n.digits, 10)
	negative := unscaled.Sign() < 0
	if negative {
		unscaled.Not(unscaled)
	}
	value := unscaled.FillBytes(make([]byte, unscaled.BitLen()/8+1))
	if negative {
		for i := range value {
			value[i] = ^value[i]
		}
	}
	setField(message, decimalValue, value)
	setField(message, decimalPrecision, uint32(max(len(n.digits), 1)))
	setField(message, decimalScale, int32(n.scale))
}

// appendDecimal keeps the scale, as in 12.50. It ignores the precision, which could only round the value.
func appendDecimal(dst []byte, message protoreflect.Message) ([]byte, error) {
	value := getField(message, decimalValue).Bytes()
	if len(value) > maxDecimalDigits {
		return dst, decimalLimitError()
	}
	n := exactNumber{scale: int(getField(message, decimalScale).Int())}
	magnitude := new(big.Int).SetBytes(value)
	if len(value) > 0 && value[0] >= 0x80 {
		n.sign = "-"
		magnitude.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(value))), magnitude)
	}
	if n.digits = strings.TrimLeft(magnitude.String(), "0"); !n.withinLimits() {
		return dst, decimalLimitError()
	}
	digits := strings.Repeat("0", max(max(n.scale, 0)+1-len(n.digits), 0)) + n.digits
	switch point := len(digits) - n.scale; {
	case n.scale < 0:
		return fmt.Appendf(dst, "%s%se%d", n.sign, digits, -n.scale), nil
	case n.scale > 0:
		return fmt.Appendf(dst, "%s%s.%s", n.sign, digits[:point], digits[point:]), nil
	}
	return append(dst, n.sign+digits...), nil
}

func decimalLimitError() error {
	return fieldError("the decimal's digits or scale exceed the limit of %d", maxDecimalDigits)
}
