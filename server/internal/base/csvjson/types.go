package csvjson

import (
	"fmt"
	"regexp"
	"strings"
)

// columnTypes says whether the types of a column are inferred, and what that has found.
type columnTypes struct{ infer, hasNumber, hasString bool }

// warnOfMixedColumns reports the sign of a wrong guess: next to 12,50, the cell 1.234 is probably not a fraction.
func (t *table) warnOfMixedColumns() {
	var mixed []string
	for i, c := range t.types {
		if c.hasNumber && c.hasString {
			mixed = append(mixed, t.names[i])
		}
	}
	if mixed != nil && t.options.Warn != nil {
		t.options.Warn(fmt.Sprintf("both numbers and strings were stored in %s; to keep every cell as it is written, "+
			"import again with string_columns (--string-columns)", theColumns(mixed)))
	}
}

// theColumns lists names for a message of limited length.
func theColumns(names []string) string {
	if len(names) == 1 {
		return fmt.Sprintf("the column %.64q", names[0])
	}
	text := fmt.Sprintf("the columns %.64q", names[0])
	for i, name := range names[1:] {
		if len(text) > 100 {
			return fmt.Sprintf("%s and %d more", text, len(names)-1-i)
		}
		text += fmt.Sprintf(", %.64q", name)
	}
	return text
}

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
