package jsonschema

import (
	"encoding/json"
	"encoding/json/jsontext"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// formatSchema removes whitespace. It escapes strings, and sorts keys if asked, as RFC 8785 does.
func formatSchema(text string, sorted bool) (string, error) {
	out, err := jsontext.AppendFormat(nil, []byte(text), jsontext.ReorderRawObjects(sorted))
	return string(out), err
}

// withCanonicalNumbers respells the numbers of valid JSON, because clients that parse and print a schema turn 1.0 into 1.
func withCanonicalNumbers(text string) []byte {
	out := make([]byte, 0, len(text))
	decoder := jsontext.NewDecoder(strings.NewReader(text))
	copied := 0
	for {
		token, err := decoder.ReadToken()
		if err != nil {
			return append(out, text[copied:]...)
		}
		if token.Kind() == '0' {
			number, end := json.Number(token.String()), int(decoder.InputOffset())
			out = appendNumber(append(out, text[copied:end-len(number)]...), number)
			copied = end
		}
	}
}

// decimal returns a number as digits × 10^exponent, without leading or trailing zeros. Zero has no digits.
func decimal(number json.Number) (digits string, exponent int) {
	mantissa, exponent := splitExponent(number)
	whole, fraction, _ := strings.Cut(mantissa, ".")
	padded := strings.TrimLeft(whole+fraction, "-0")
	if digits = strings.TrimRight(padded, "0"); digits == "" {
		return "", 0
	}
	return digits, exponent - len(fraction) + len(padded) - len(digits)
}

func appendNumber(dst []byte, number json.Number) []byte {
	digits, exponent := decimal(number)
	if digits == "" {
		return append(dst, '0')
	}
	if number[0] == '-' {
		dst = append(dst, '-')
	}
	if dst = append(dst, digits...); exponent != 0 {
		dst = strconv.AppendInt(append(dst, 'e'), int64(exponent), 10)
	}
	return dst
}

// appendKey appends a map key that two values share exactly if JSON Schema calls them equal.
func appendKey(dst []byte, value any) []byte {
	switch value := value.(type) {
	case bool:
		dst = strconv.AppendBool(dst, value)
	case json.Number:
		dst = appendNumber(dst, value)
	case string:
		dst = append(append(strconv.AppendInt(dst, int64(len(value)), 10), '"'), value...)
	case []any:
		dst = append(dst, '[')
		for _, item := range value {
			dst = appendKey(dst, item)
		}
		dst = append(dst, ']')
	case map[string]any:
		dst = append(dst, '{')
		for _, name := range sortedKeys(value) {
			dst = appendKey(appendKey(dst, name), value[name])
		}
		dst = append(dst, '}')
	}
	return append(dst, ',')
}

func sortedKeys[V any](m map[string]V) []string {
	keys := slices.AppendSeq(make([]string, 0, len(m)), maps.Keys(m))
	slices.Sort(keys)
	return keys
}
