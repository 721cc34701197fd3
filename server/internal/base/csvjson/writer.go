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

// Columns converts records, in the JSON of the HTTP API, to rows. A column is one of recordFields, or else the
// path of a field in the value, with an optional prefix "json.".
type Columns []string

func recordFields() []string {
	return []string{"topic", "partition", "offset", "timestamp", "key", "value", "headers", "key_encoding", "encoding", "schema_error"}
}

// ParseColumns parses comma-separated names. Without any, it returns the fields that such a read can have.
func ParseColumns(list string, withTopic, decoded bool) (Columns, error) {
	if list == "" {
		return slices.DeleteFunc(recordFields(), func(name string) bool {
			return name == "topic" && !withTopic || name == "schema_error" && !decoded
		}), nil
	}
	if n := strings.Count(list, ",") + 1; n > maxOutputColumns {
		return nil, fmt.Errorf("expected at most %d names, got %d", maxOutputColumns, n)
	}
	var c Columns
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name == "" || !utf8.ValidString(name) {
			return nil, fmt.Errorf("expected names such as offset,key,customer.id, got %.64q", list)
		}
		// An overlap would let a row be many times as large as its record.
		if slices.ContainsFunc(c, func(other string) bool { return covers(name, other) || covers(other, name) }) {
			return nil, fmt.Errorf("%.64q overlaps an earlier column; omit one of them", name)
		}
		c = append(c, name)
	}
	return c, nil
}

func covers(outer, inner string) bool { return strings.HasPrefix(inner+".", outer+".") }

// AppendHeader appends the row of names.
func (c Columns) AppendHeader(dst []byte) []byte {
	for _, name := range c {
		dst = append(appendText(dst, []byte(name)), ',')
	}
	return append(dst[:len(dst)-1], '\n')
}

// AppendRow appends the row of a record. A null or missing field is an empty cell, and an empty string is "".
func (c Columns) AppendRow(dst []byte, topic string, record []byte) []byte {
	embedded := jsonscan.Field(record, "json")
	value := jsonscan.Text(embedded)
	if embedded == nil {
		value = jsonscan.Text(jsonscan.Field(record, "value"))
	} else if embedded[0] == '"' || value == nil {
		value = embedded // the value is this JSON, not its content
	}
	var document []byte
	checked := false
	for _, name := range c {
		var cell []byte
		switch {
		case name == "topic":
			cell = []byte(topic)
		case name == "key" && jsonscan.Field(record, "key_json") != nil:
			cell = jsonscan.Field(record, "key_json")
		case name == "key_encoding" && jsonscan.Field(record, "key_json") != nil:
		case name == "value":
			cell = value
		case name == "timestamp":
			if ms, _ := strconv.ParseInt(string(jsonscan.Field(record, name)), 10, 64); ms >= 0 {
				cell = time.UnixMilli(ms).UTC().AppendFormat(nil, "2006-01-02T15:04:05.000Z")
			}
		case slices.Contains(recordFields(), name):
			cell = jsonscan.Text(jsonscan.Field(record, name))
		default:
			if !checked && json.Valid(value) {
				document = value
			}
			if checked = true; document != nil {
				cell = jsonscan.Text(jsonscan.Field(document, strings.TrimPrefix(name, "json.")))
			}
		}
		if cell != nil || len(c) == 1 { // readers skip an empty line
			dst = appendText(dst, cell)
		}
		dst = append(dst, ',')
	}
	return append(dst[:len(dst)-1], '\n')
}

var negativeNumber = regexp.MustCompile(`^-[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// appendText appends a cell, with an apostrophe wherever a spreadsheet could begin a formula. That is not only at its
// start: where the list separator is a semicolon or a tab, the quotes are not recognized, and new cells begin inside.
func appendText(dst, text []byte) []byte {
	switch {
	case negativeNumber.Match(text):
		return append(dst, text...)
	case len(text) == 0:
		return append(dst, `""`...)
	}
	quoted := bytes.ContainsAny(text, "\",;\t\r\n")
	if quoted {
		dst = append(dst, '"')
	}
	atStart, leading := true, true
	for _, r := range string(text) {
		switch {
		case r == ';' || r == '\t' || r == '\r' || r == '\n':
			atStart = true
		case r == '"':
			dst = append(dst, '"')
		case r < ' ' || r == ' ' && leading: // an import may drop these
		default:
			if atStart && strings.ContainsRune("=+-@＝＋－＠", r) {
				dst = append(dst, '\'')
			}
			atStart, leading = false, false
		}
		dst = utf8.AppendRune(dst, r)
	}
	if quoted {
		dst = append(dst, '"')
	}
	return dst
}
