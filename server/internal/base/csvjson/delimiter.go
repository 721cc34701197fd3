package csvjson

import (
	"fmt"
	"strings"
)

// Delimiter separates the cells of a row.
type Delimiter byte

const delimiters = ",;\t|"

// UnmarshalText accepts a delimiter or its name, which needs no quoting in a URL or a shell.
func (d *Delimiter) UnmarshalText(text []byte) error {
	switch strings.ToLower(string(text)) {
	case ",", "comma":
		*d = ','
	case ";", "semicolon":
		*d = ';'
	case "\t", `\t`, "tab":
		*d = '\t'
	case "|", "pipe":
		*d = '|'
	default:
		return fmt.Errorf("expected comma, semicolon, tab or pipe, got %.32q", text)
	}
	return nil
}

// count returns how often d occurs outside quotes, and how often a space follows it there.
func (d Delimiter) count(row []byte) (n, padded int) {
	quoted := false
	for i, c := range row {
		if c == '"' {
			quoted = !quoted
		} else if c == byte(d) && !quoted {
			n++
			if i+1 < len(row) && row[i+1] == ' ' {
				padded++
			}
		}
	}
	return n, padded
}

// detect returns a delimiter that a row has outside quotes, or 0. A second one is an error, however
// rare it is, because spreadsheets do not quote the commas in a file with semicolons.
func detect(row []byte) (found Delimiter, err error) {
	for _, d := range []Delimiter(delimiters) {
		if n, _ := d.count(row); n == 0 {
			continue
		}
		if found != 0 {
			return found, fmt.Errorf("the columns may be separated by %q or by %q: set the delimiter option", found, d)
		}
		found = d
	}
	return found, nil
}
