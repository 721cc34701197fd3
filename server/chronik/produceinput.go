package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/csvjson"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/jsonscan"
)

// The values of --input. Without the flag, the input is read as raw, with a warning if it looks like another.
const inputRaw, inputText, inputJSON, inputCSV = "raw", "text", "json", "csv"

// inputFormat is the flag --input.
type inputFormat string

// UnmarshalText is called by kong.
func (f *inputFormat) UnmarshalText(text []byte) error {
	*f = inputFormat(bytes.ToLower(text))
	if *f != inputRaw && *f != inputText && !f.structured() {
		return fmt.Errorf("%q: use raw, text, json or csv", text)
	}
	return nil
}

func (f *inputFormat) structured() bool { return *f == inputJSON || *f == inputCSV }

func (c ProduceCmd) checkInput() error {
	switch {
	case c.Input != "" && len(c.File) > 0:
		return usagef("--input applies to stdin, and --file writes a whole file as one record: use < FILE instead of --file")
	case c.Input.structured() && c.KeySeparator != "":
		return usagef("--key-separator cannot be used with --input %s: use --key-field", c.Input)
	case c.Delimiter != 0 && c.Input != inputCSV:
		return usagef("--delimiter requires --input csv")
	case c.InferTypes && c.Input != inputCSV:
		return usagef("--infer-types requires --input csv")
	case len(c.StringColumns) > 0 && !c.InferTypes:
		return usagef("--string-columns requires --infer-types: without it, every cell is a string")
	}
	return nil
}

// asLines returns the input with one record on each line.
func (l *lineParser) asLines(in io.Reader) io.Reader {
	switch c := &l.cmd; c.Input {
	case inputJSON:
		return newDocumentReader(in)
	case inputCSV:
		return csvjson.NewReader(in, csvjson.Options{
			Delimiter: c.Delimiter, KeyColumn: c.KeyField, MaxRowBytes: maxLineBytes, InferTypes: c.InferTypes, StringColumns: c.StringColumns,
			Warn: func(warning string) { l.csvWarning.Store(&warning) },
		})
	}
	return in
}

// lineParser makes records of the lines of asLines, and warns once about each likely mistake.
type lineParser struct {
	cmd      ProduceCmd
	warnings io.Writer

	read      int64  // lines
	separator []byte // what --key-separator stands for; nil until a line has it
	keyless   int64  // lines that lack the key that a flag asks for
	began     bool   // a line was not blank
	warnedCR  bool

	csvWarning atomic.Pointer[string] // another goroutine reads the input
}

// position names line n as the user knows it.
func (l *lineParser) position(n int64) string {
	if l.cmd.Input == inputJSON {
		return fmt.Sprint("document ", n)
	}
	return fmt.Sprint("line ", n)
}

func (l *lineParser) warnf(format string, args ...any) {
	if !l.cmd.Quiet {
		fmt.Fprintf(l.warnings, "warning: %s\n", fmt.Sprintf(format, args...))
	}
}

// parse sets the key and value of r, which may alias line. It returns false for a line that is skipped.
func (l *lineParser) parse(line []byte, r *client.OutRecord) (bool, error) {
	c := &l.cmd
	l.read++
	line = bytes.TrimPrefix(line, []byte(textinput.BOM)) // concatenated files have several
	if c.Input == inputText {
		line = bytes.TrimSuffix(line, []byte("\r"))
	}
	blank := len(bytes.TrimSpace(line)) == 0
	if blank && (c.Schema != 0 || c.KeyField != "" || c.Input.structured()) {
		return false, nil
	}
	if c.Input == "" && c.Schema == 0 && !blank {
		l.checkFormat(line)
	}
	r.Value = line
	switch {
	case c.KeySeparator != "":
		r.Key, r.Value = l.cutKey(line)
	case c.KeyField != "":
		if err := json.Unmarshal(line, new(json.RawMessage)); err != nil {
			return false, fmt.Errorf("line %d: --key-field requires one JSON document per line, or --input json or csv: %w", l.read, err)
		}
		r.Key = l.fieldKey(line)
	default:
		return true, nil
	}
	if r.Key == nil && !blank {
		l.noteKeyless(line)
	}
	return true, nil
}

// cutKey splits a line at --key-separator. A separator such as \t is either those characters or, as
// in kcat, an escape. The spelling that the input has first applies to all of it.
func (l *lineParser) cutKey(line []byte) (key, value []byte) {
	if l.separator == nil {
		unescaped, _ := strconv.Unquote(`"` + l.cmd.KeySeparator + `"`) // empty if it is invalid
		first := len(line)
		for _, spelling := range []string{l.cmd.KeySeparator, unescaped} {
			if i := bytes.Index(line, []byte(spelling)); spelling != "" && i >= 0 && i < first {
				l.separator, first = []byte(spelling), i
			}
		}
	}
	if key, value, ok := bytes.Cut(line, l.separator); ok && l.separator != nil {
		return key, value
	}
	return nil, line
}

// fieldKey returns the key for --key-field, which may be spelled as in jq (.id) or JSONPath ($.id).
func (l *lineParser) fieldKey(document []byte) []byte {
	field := jsonscan.Field(document, l.cmd.KeyField)
	if path, ok := strings.CutPrefix(strings.TrimPrefix(l.cmd.KeyField, "$"), "."); ok && field == nil {
		field = jsonscan.Field(document, path)
	}
	key := jsonscan.Text(field)
	if l.cmd.Input == inputCSV && csvjson.IsBlank(key) {
		return nil
	}
	if key != nil && l.cmd.KeySchema != 0 {
		return field
	}
	return key
}

// noteKeyless warns at the first such line, because the input may be endless.
func (l *lineParser) noteKeyless(line []byte) {
	l.keyless++
	switch {
	case l.keyless > 1:
	case l.cmd.KeySeparator != "":
		l.warnf("line %d has no key, because it lacks the --key-separator %q", l.read, l.cmd.KeySeparator)
	case l.cmd.Input == inputCSV:
		l.warnf("line %d has no key, because its cell in the --key-field %q is blank", l.read, l.cmd.KeyField)
	default:
		var fields map[string]json.RawMessage
		_ = json.Unmarshal(line, &fields) // only an object has fields
		l.warnf("%s has no key, because the --key-field %q is missing or null; its fields are %.300s",
			l.position(l.read), l.cmd.KeyField, fmt.Sprintf("%q", slices.Sorted(maps.Keys(fields))))
	}
}

// finish reports a CSV without rows or with mixed columns, and how many lines the warning about a missing key has stood for.
func (l *lineParser) finish(written int64) {
	if written == 0 && l.cmd.Input == inputCSV {
		l.warnf("no record was written, because the CSV has only a header row; check that it has line breaks, and pass a file with < FILE")
	}
	if warning := l.csvWarning.Load(); warning != nil {
		l.warnf("%s", *warning)
	}
	if l.keyless > 1 {
		l.warnf("%d records have no key", l.keyless)
	}
}

// columnName is quoted, or lacks the punctuation of JSON, markup and log lines. It does not begin
// with a space, because prose has one after each comma.
const columnName = `(("[^"]*")+|[^\s,;"{<=:\[]([^,;"{<=:]|, )*)`

var (
	// startsJSONFile matches an array of objects, and a line that leaves a document open.
	startsJSONFile = regexp.MustCompile(`^(\[\s*\{|[\[{]$|[\[{].*[\[{,]$)`)
	// startsCSVFile matches a row of column names, some of which may be empty.
	startsCSVFile = regexp.MustCompile(`^` + columnName + `?([,;]+` + columnName + `)+[,;]*$`)
)

// checkFormat only warns, because scripts depend on lines being written as they are.
func (l *lineParser) checkFormat(line []byte) {
	const keep = "or --input raw to hide this warning"
	if !l.began {
		l.began = true
		switch first := bytes.TrimSpace(line); {
		case startsJSONFile.Match(first):
			l.warnf("the input looks like a JSON array or indented JSON, but each line becomes a record; "+
				"use --input json for one record per element or document, %s", keep)
		case l.cmd.KeySeparator == "" && startsCSVFile.Match(first) && bytes.ContainsFunc(first, unicode.IsLetter):
			l.warnf("the input looks like CSV, but each line becomes a record; use --input csv for one JSON object per row, %s", keep)
		}
	}
	if !l.warnedCR && line[len(line)-1] == '\r' {
		l.warnedCR = true
		l.warnf("line %d ends with a carriage return (CRLF), which stays in the value; use --input text to remove it, %s", l.read, keep)
	}
}
