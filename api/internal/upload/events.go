package upload

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/jsonscan"
)

// Events describes a body of plain JSON events (format=value).
type Events struct {
	KeyField string // path of the field that becomes the record's key; may be empty
	Lines    bool   // the Content-Type is NDJSON

	CSV       bool                // the events are the rows of a table
	Delimiter server.CSVDelimiter // of CSV; 0: detected
}

// eventReader is the state of a stream of Events.
type eventReader struct {
	split   jsonscan.Splitter
	began   bool  // the encoding is checked
	final   bool  // the body has ended
	partial int   // bytes at the end of the last text that are not a whole event yet
	err     error // why the rest of the body cannot be split; it ends the upload
}

// checkEncoding rejects UTF-16, and compressed data, in which a line can be valid JSON by
// chance. The splitter skips the byte order mark of UTF-8.
func (e *eventReader) checkEncoding(text []byte) error {
	if e.began {
		return nil
	}
	e.began = true
	switch {
	case bytes.HasPrefix(text, []byte("\x1f\x8b")):
		e.err = problem.Errorf(problem.CodeInvalidEncoding, "the body is compressed; send it with Content-Encoding: gzip")
	case bytes.HasPrefix(text, []byte("\x28\xb5")):
		e.err = problem.Errorf(problem.CodeInvalidEncoding, "the body is compressed; send it with Content-Encoding: zstd")
	default:
		_, e.err = recordjson.TrimJSONBOM(text)
	}
	return e.err
}

// skipEvents reads the rest of a body that cannot be split, unless it may be endless. A client
// that is still sending would see a broken connection instead of the error, and its retries
// would store the first events again.
func (st *stream) skipEvents() {
	if st.events == nil || st.events.err == nil || !hasLength(st.R) {
		return
	}
	for st.Authorize() == nil {
		st.start = st.end
		if _, err := st.read(); err != nil {
			return
		}
	}
}

// nextEvent is next for Events.
func (st *stream) nextEvent(text []byte, rec *recordjson.Record) (rest []byte, ok bool, err error) {
	e := st.events
	item, rest, ok := e.split.Next(text, e.final)
	if e.split.IsArray() && !st.array {
		st.array = true // written once, before the responder gets a result
	}
	if !ok {
		e.partial = len(rest)
		return nil, false, nil
	}
	st.line = item.Number
	switch {
	case e.split.Broken():
		e.err = st.locate(problem.Errorf(problem.CodeInvalidJSON, "%s; the rest of the body is ignored", syntaxDetail(item)), st.line)
		return nil, false, nil
	case errors.Is(item.Err, jsonscan.ErrTooLong):
		return rest, true, &problem.Error{
			Code: problem.CodeRecordTooLarge, Members: problem.Members{Limit: new(int64(e.split.MaxBytes))},
			Detail: fmt.Sprintf("the event has more than %d bytes, which exceeds the record size limit (--max-record-bytes)", e.split.MaxBytes),
		}
	case item.Err != nil:
		return rest, true, problem.Errorf(problem.CodeInvalidJSON, "%s; send lines that are not JSON as text/plain", syntaxDetail(item))
	}
	*rec = *st.Text
	if rec.Value = item.Text; st.Events.KeyField == "" {
		return rest, true, nil
	}
	field := jsonscan.Field(item.Text, st.Events.KeyField)
	rec.Key = jsonscan.Text(field)
	absence := "missing or null"
	if st.Events.CSV && server.IsBlankCSVCell(rec.Key) {
		rec.Key, absence = nil, "blank"
	}
	switch {
	case rec.Key != nil:
		rec.KeyJSON = field // for key_schema
	case st.Request.Limits.Compacted:
		return rest, true, problem.InvalidField(problem.Clip(st.Events.KeyField),
			"is %s, but it is the key_field, and compacted topic %s requires a key", absence, st.Request.Topic.Name)
	default:
		st.missingKeys++
	}
	return rest, true, st.RecordLimits.Check(rec.Key, nil)
}

// syntaxDetail explains an invalid item. The scanner only knows that it is invalid.
func syntaxDetail(item jsonscan.Item) string {
	if !errors.Is(item.Err, jsonscan.ErrInvalid) {
		return item.Err.Error()
	}
	if err := json.Unmarshal(item.Text, new(json.RawMessage)); err != nil {
		return "the event is not valid JSON: " + err.Error()
	}
	return "the body ends inside the array"
}

// eventsError returns the error that ends an upload of Events, after some text was consumed.
func (st *stream) eventsError() error {
	switch e := st.events; {
	case e == nil:
		return nil
	case e.final && e.split.Unclosed():
		return problem.Errorf(problem.CodeInvalidJSON, "the body ends inside the array")
	default:
		return e.err
	}
}
