package csvjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// maxOutputColumns limits the work for one record, which is scanned for each column.
const maxOutputColumns = 256

// maxOuterColumns limits how often a row repeats a part of its record, as a, a.b and a.b.c do.
const maxOuterColumns = 2

// binaryPrefix precedes base64, which could otherwise begin with the plus sign of a formula.
const binaryPrefix = "base64:"

// Columns converts records, in the JSON of the HTTP API, to rows. A column is one of recordFields, or else the
// path of a field in the value, with an optional prefix "json.". It serves one export, and one goroutine at a time.
type Columns []column

type column struct {
	name      string
	ofRecord  bool // it is one of recordFields
	ambiguous bool // the user may have meant the value's field of that name

	searched, inValue bool // in any row so far
}

func recordFields() []string {
	return []string{"topic", "partition", "offset", "timestamp", "key", "value", "headers", "key_encoding", "encoding", "schema_error"}
}

// ParseColumns parses comma-separated names. Without any, it returns the fields that such a read can have.
func ParseColumns(list string, withTopic, decoded bool) (c Columns, err error) {
	if list == "" {
		for _, name := range recordFields() {
			if (name != "topic" || withTopic) && (name != "schema_error" || decoded) {
				c = append(c, column{name: name, ofRecord: true})
			}
		}
		return c, nil
	}
	if n := strings.Count(list, ",") + 1; n > maxOutputColumns {
		return nil, fmt.Errorf("expected at most %d names, got %d", maxOutputColumns, n)
	}
	names := strings.Split(list, ",")
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
	}
	for i, name := range names {
		switch outer := slices.DeleteFunc(slices.Clone(names), func(other string) bool { return !strings.HasPrefix(name, other+".") }); {
		case name == "" || !utf8.ValidString(name):
			return nil, fmt.Errorf("expected names such as offset,key,customer.id, got %.64q", list)
		case slices.Contains(names[:i], name):
			return nil, fmt.Errorf("%.64q is listed twice", name)
		case len(outer) > maxOuterColumns:
			return nil, fmt.Errorf("%.64q is inside more than %d other columns; omit one of them", name, maxOuterColumns)
		}
		ofRecord := slices.Contains(recordFields(), name)
		c = append(c, column{name: name, ofRecord: ofRecord, ambiguous: ofRecord && !slices.Contains(names, "json."+name)})
	}
	return c, nil
}

// Warnings describes the chosen columns that are probably not what the user meant, given the rows so far.
func (c Columns) Warnings() (warnings []string) {
	var missing, hidden []string
	for _, col := range c {
		if col.ambiguous && col.inValue {
			hidden = append(hidden, col.name)
		} else if !col.ofRecord && col.searched && !col.inValue {
			missing = append(missing, col.name)
		}
	}
	if missing != nil {
		warnings = append(warnings, fmt.Sprintf("no record has a JSON field for %s; check the spelling", theColumns(missing)))
	}
	if hidden != nil {
		warnings = append(warnings, fmt.Sprintf("the record's own field is in %s; for the field of the JSON value, write json.%s", theColumns(hidden), hidden[0]))
	}
	return warnings
}

// AppendHeader appends the row of names.
func (c Columns) AppendHeader(dst []byte) []byte {
	start := len(dst)
	for _, col := range c {
		dst = append(appendText(dst, []byte(col.name), beginsWithMinus(dst[start:])), ',')
	}
	return append(dst[:len(dst)-1], '\n')
}

// AppendRow appends the row of a record. A null or missing field is an empty cell, and an empty string is "".
func (c Columns) AppendRow(dst []byte, topic string, record []byte) []byte {
	embedded := jsonscan.Field(record, "json")
	value := jsonscan.Text(embedded)
	if embedded == nil {
		value = bytesField(record, "value", "encoding")
	} else if embedded[0] == '"' || value == nil {
		value = embedded // the value is this JSON, not its content
	}
	var document []byte
	checked, start := false, len(dst)
	for i := range c {
		col, name := &c[i], c[i].name
		var field, cell []byte
		if !col.ofRecord || col.ambiguous && !col.inValue {
			if !checked && json.Valid(value) {
				document = value
			}
			checked = true
			if document != nil {
				field = jsonscan.Field(document, strings.TrimPrefix(name, "json."))
			}
			col.searched, col.inValue = true, col.inValue || field != nil
		}
		switch {
		case !col.ofRecord:
			cell = jsonscan.Text(field)
		case name == "topic":
			cell = []byte(topic)
		case name == "key" && jsonscan.Field(record, "key_json") != nil:
			cell = jsonscan.Field(record, "key_json")
		case name == "key_encoding" && jsonscan.Field(record, "key_json") != nil:
		case name == "key":
			cell = bytesField(record, "key", "key_encoding")
		case name == "value":
			cell = value
		case name == "timestamp":
			if ms, _ := strconv.ParseInt(string(jsonscan.Field(record, name)), 10, 64); ms >= 0 {
				cell = time.UnixMilli(ms).UTC().AppendFormat(nil, "2006-01-02T15:04:05.000Z")
			}
		default:
			cell = jsonscan.Text(jsonscan.Field(record, name))
		}
		if cell != nil || len(c) == 1 { // readers skip an empty line
			dst = appendText(dst, cell, beginsWithMinus(dst[start:]))
		}
		dst = append(dst, ',')
	}
	return append(dst[:len(dst)-1], '\n')
}

// bytesField returns the cell for the key or the value of a record.
func bytesField(record []byte, name, encoding string) []byte {
	text := jsonscan.Text(jsonscan.Field(record, name))
	if text != nil && string(jsonscan.Field(record, encoding)) == `"base64"` {
		return append([]byte(binaryPrefix), text...)
	}
	return text
}

// beginsWithMinus reports whether the text of a row needs quotes. Where the list separator is a semicolon, the row
// -5,2+SUM(1) is one cell and a formula, but -5,"2+SUM(1)" is not a valid one.
func beginsWithMinus(row []byte) bool { return len(row) > 0 && row[0] == '-' }

var number = regexp.MustCompile(`^-?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// appendText appends a cell, with an apostrophe wherever a spreadsheet could begin a formula. That is not only at its
// start: where the list separator is a semicolon or a tab, the quotes are not recognized, and new cells begin inside.
func appendText(dst, text []byte, quoted bool) []byte {
	switch {
	case number.Match(text):
		return append(dst, text...)
	case len(text) == 0:
		return append(dst, `""`...)
	}
	quoted = quoted || bytes.ContainsAny(text, "\",;\t\r\n")
	if quoted {
		dst = append(dst, '"')
	}
	atStart := true
	for _, r := range string(text) {
		switch {
		case r == ';' || r == '\t' || r == '\r' || r == '\n':
			atStart = true
		case r == '"':
			dst = append(dst, '"')
		case r <= ' ': // an import may drop these
		default:
			if atStart && strings.ContainsRune("=+-@＝＋－＠", r) {
				dst = append(dst, '\'')
			}
			atStart = false
		}
		dst = utf8.AppendRune(dst, r)
	}
	if quoted {
		dst = append(dst, '"')
	}
	return dst
}
