package csvjson

import (
	"regexp"
	"strings"
)

// plainNumber has no plus sign, exponent or leading zero, which phone numbers, ids and postal codes have.
var plainNumber = regexp.MustCompile(`^(0|-?[1-9][0-9]*|-?(0|[1-9][0-9]*)\.[0-9]+)$`)

// maxExactInteger is 2^53 - 1. Many readers of JSON round larger integers.
const maxExactInteger = "9007199254740991"

// inferred returns the JSON of a cell that is a number, a boolean or empty, and "" for any other cell.
func inferred(cell string) string {
	switch cell {
	case "":
		return "null"
	case "true", "True", "TRUE", "false", "False", "FALSE":
		return strings.ToLower(cell)
	}
	whole, _, _ := strings.Cut(strings.TrimPrefix(cell, "-"), ".")
	if n := len(maxExactInteger); len(whole) > n || len(whole) == n && whole > maxExactInteger || !plainNumber.MatchString(cell) {
		return ""
	}
	return cell
}
