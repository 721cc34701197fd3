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

// detect returns the most frequent delimiter of a row, or 0 if it has none. A tie is an error.
func detect(row []byte) (best Delimiter, err error) {
	most := 0
	for _, d := range []Delimiter(delimiters) {
		switch n, _ := d.count(row); {
		case n > most:
			best, most, err = d, n, nil
		case n == most && n > 0:
			err = fmt.Errorf("the columns may be separated by %q or by %q: set the delimiter option", best, d)
		}
	}
	return best, err
}
