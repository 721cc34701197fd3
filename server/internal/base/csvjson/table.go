package csvjson

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// Every record repeats the header, and encoding/csv needs 40 bytes even for an empty cell.
const maxHeaderBytes, maxColumns = 64 << 10, 4096

// table parses whole rows, and knows the header after the first.
type table struct {
	delimiter Delimiter // 0 before the header, and if that has none
	padded    bool      // each delimiter of the header has a space after it, as in typed files
	options   Options
	names     []string // without the unnamed columns at the end
	types     []columnTypes

	row    bytes.Buffer // the input of parser
	parser *csv.Reader
}

// add returns a cell for each name, or nil for a row without data. The next call reuses the result.
func (t *table) add(row []byte) ([]string, error) {
	row = bytes.TrimPrefix(row, []byte("\ufeff")) // concatenated files have several
	if !utf8.Valid(row) || bytes.IndexByte(row, 0) >= 0 {
		return nil, errors.New(`the row is not UTF-8 text: save the file as "CSV UTF-8", or convert it with iconv`)
	}
	if t.names == nil {
		return nil, t.readHeader(row)
	}
	cells, err := t.parse(row)
	if err != nil || !slices.ContainsFunc(cells, hasText) {
		return nil, err
	}
	if t.delimiter == 0 { // a title looks like the header of a single column
		if d, _ := detect(row); d != 0 {
			return nil, fmt.Errorf("the row has %q, but the header has one column: remove any title above the header, or set the delimiter option", d)
		}
	}
	if len(cells) < len(t.names) {
		return nil, fmt.Errorf("the row has %d of the header's %d cells, separated by %q: complete or remove it", len(cells), len(t.names), t.delimiter)
	}
	for i, cell := range cells {
		if !t.isField(i) && hasText(cell) {
			return nil, fmt.Errorf("cell %d has no name in the header: name the column, remove any title above the header, "+
				"or put cells that contain %q in quotes", i+1, t.delimiter)
		}
	}
	cells = cells[:len(t.names)]
	if len(cells) > 1 && slices.EqualFunc(cells, t.names, func(cell, name string) bool { return strings.TrimSpace(cell) == name }) {
		return nil, nil // the header of a concatenated file
	}
	return cells, nil
}

func hasText(cell string) bool { return strings.TrimSpace(cell) != "" }

// IsBlank reports whether a cell has only white space. CSV has no null, so such a cell gives no key.
func IsBlank(cell []byte) bool { return len(bytes.TrimSpace(cell)) == 0 }

// isField reports whether a column is written. The first needs no name, because pandas and R give their index none.
func (t *table) isField(i int) bool { return i == 0 || i < len(t.names) && t.names[i] != "" }

// readHeader sets names, unless the row is one of those that may precede the header.
func (t *table) readHeader(row []byte) (err error) {
	var declared Delimiter
	switch {
	case len(row) > maxHeaderBytes:
		return fmt.Errorf("%w: the limit of the header is %d bytes", errTooLong, maxHeaderBytes)
	case !hasText(string(bytes.Trim(row, delimiters+`" `))):
		return nil
	case bytes.HasPrefix(row, []byte("sep=")) && declared.UnmarshalText(row[len("sep="):]) == nil: // Excel's convention
		t.delimiter = cmp.Or(t.delimiter, declared)
		return nil
	case t.delimiter == 0:
		t.delimiter, err = detect(row)
		if err != nil {
			return err
		}
	}
	n, padded := t.delimiter.count(row)
	t.padded = n > 0 && t.delimiter != '\t' && padded == n
	cells, err := t.parse(row)
	if err != nil {
		return err
	}
	names, seen := make([]string, len(cells)), map[string]bool{}
	for i, cell := range cells {
		name := strings.TrimSpace(cell)
		if seen[name] {
			return fmt.Errorf("the header has the column %.64q twice: rename one, or add a header row if the file has none", name)
		}
		if name != "" {
			names[i], seen[name], t.names = name, true, names[:i+1]
		}
	}
	if key := t.options.KeyColumn; key != "" && !seen[key] {
		return fmt.Errorf("the key field %.64q is not a column: the header has %.300s", key, fmt.Sprintf("%q", t.names))
	}
	t.types = slices.Repeat([]columnTypes{{infer: t.options.InferTypes}}, len(t.names))
	for _, name := range t.options.StringColumns {
		name = strings.TrimSpace(name)
		if !seen[name] {
			return fmt.Errorf("the string column %.64q is not a column: the header has %.300s", name, fmt.Sprintf("%q", t.names))
		}
		t.types[slices.Index(t.names, name)].infer = false
	}
	return nil
}

func (t *table) parse(row []byte) ([]string, error) {
	delimiter := cmp.Or(t.delimiter, ',')
	if len(row) == 0 {
		return nil, nil
	}
	if n, _ := delimiter.count(row); n >= maxColumns {
		return nil, fmt.Errorf("%w: the limit is %d cells", errTooLong, maxColumns)
	}
	if t.parser == nil {
		t.parser = csv.NewReader(&t.row)
		t.parser.FieldsPerRecord, t.parser.ReuseRecord = -1, true
	}
	t.parser.Comma, t.parser.TrimLeadingSpace = rune(delimiter), t.padded
	t.row.Write(row)
	t.row.WriteByte('\n')
	cells, err := t.parser.Read()
	if invalid, ok := errors.AsType[*csv.ParseError](err); ok {
		return nil, fmt.Errorf(`%w: quotes must enclose a whole cell, up to the next %q, and a quote in it is written as ""`, invalid.Err, delimiter)
	}
	return cells, err
}

// appendObject appends the line for a result of add.
func (t *table) appendObject(dst []byte, cells []string) []byte {
	before := byte('{')
	for i, cell := range cells {
		if t.isField(i) {
			dst = jsonscan.AppendEscaped(append(dst, before, '"'), []byte(t.names[i]))
			dst, before = t.appendCell(append(dst, `":`...), i, cell), ','
		}
	}
	return append(dst, "}\n"...)
}

func (t *table) appendCell(dst []byte, column int, cell string) []byte {
	if c := &t.types[column]; c.infer {
		value := inferred(cell)
		if key := t.options.KeyColumn; key != "" && key == t.names[column] && cell != "" && value != cell {
			value = "" // the key is read from the JSON, so TRUE must not become true
		}
		if value != "" {
			c.hasNumber = c.hasNumber || value[0] <= '9'
			return append(dst, value...)
		}
		c.hasString = c.hasString || hasText(cell)
	}
	return append(jsonscan.AppendEscaped(append(dst, '"'), []byte(cell)), '"')
}
