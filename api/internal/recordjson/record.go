package recordjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/jsonscan"
	"github.com/chroniklog/chronik/server/when"
	"github.com/chroniklog/chronik/storage/record"
)

// Record is one record of a JSON or NDJSON body, schema BatchRecord. Its
// slices alias the body or the scanner's arena.
type Record struct {
	Key, Value []byte // nil: null
	Headers    []record.HeaderKV
	Timestamp  int64 // as it was sent, see Millis; -1 if absent
	Exact      bool  // Timestamp is stored as it is, even if that is -1, Kafka's "none"
	Partition  int32 // server.AnyPartition if absent
	Document   bool  // Value is the text of a nested JSON value
	Decoded    bool  // a read has decoded Value with a schema
	// HasOffset is set for a record that was copied from a read. Its partition field then
	// names its origin, so it is stored in SourcePartition and not in Partition.
	HasOffset       bool
	SourcePartition int32
	Topic           string // the destination; only in transactions
	Delay           Delay
	TTL             TTL      // of the request
	KeyJSON         []byte   // the field key_json; also in Key, unless the record has both
	Sent            *Content // what identifies the record in a retry, if schemas may have changed it
	Marks           int      // byte order marks that were removed from the start of Value
	Rejected        error    // in a JSON batch, why its timestamp is not accepted; the other records are still written
}

// Content is the key, value and headers of a record.
type Content struct {
	Key, Value []byte
	Headers    []record.HeaderKV
}

// AsSent returns the parts that identify a record in a retry.
func (r *Record) AsSent() (key, value []byte, headers []record.HeaderKV) {
	if s := r.Sent; s != nil {
		return s.Key, s.Value, s.Headers
	}
	return r.Key, r.SentValue(), r.TTL.AsSent(r.Delay.AsSent(r.Headers))
}

// SentValue returns Value with its Marks. Digests must cover them, because 0.3.0 stored them.
func (r *Record) SentValue() []byte {
	if r.Marks == 0 {
		return r.Value
	}
	return append(bytes.Repeat([]byte(bom), r.Marks), r.Value...)
}

// HasTimestamp reports whether the client has chosen the timestamp.
func (r *Record) HasTimestamp() bool { return r.Exact || r.Timestamp != -1 }

// Millis returns the timestamp in milliseconds. That of a record with an offset is never rescaled.
func (r *Record) Millis() int64 {
	if r.HasOffset || r.Exact {
		return r.Timestamp
	}
	return when.Millis(r.Timestamp)
}

// Scanner reads record objects. It is stricter than encoding/json: unknown and duplicate
// fields, names in another case, lone surrogates and invalid UTF-8 are errors that name the
// field, because each would otherwise store something that the client did not mean. Strings
// without escapes are not copied, and a record without headers costs no allocation.
type Scanner struct {
	parser
	limits     Limits
	headers    []record.HeaderKV // backs the headers of all records since Reset
	names      map[string]string // interned header and topic names
	needsTopic bool              // records name their topic, as in a transaction
	inBatch    bool              // an invalid timestamp goes to Record.Rejected
}

// maxNames limits the header and topic names that a Scanner interns.
const maxNames = 64

// NewScanner returns a Scanner for use by one goroutine.
func NewScanner(limits Limits) *Scanner {
	return &Scanner{
		parser: parser{arena: make([]byte, 0, bufpool.InitialSize)},
		limits: limits, names: map[string]string{},
	}
}

// Reset reuses the scanner's memory, which invalidates the records that it has returned.
func (s *Scanner) Reset() {
	s.buf = nil
	s.arena = s.arena[:0]
	if cap(s.arena) > bufpool.MaxSize {
		s.arena = make([]byte, 0, bufpool.InitialSize)
	}
	clear(s.headers)
	s.headers = s.headers[:0]
}

// Bits for the fields that an object has, in the order of recordFields.
const (
	seenKey = 1 << iota
	seenKeyEncoding
	seenValue
	seenEncoding
	seenHeaders
	seenTimestamp
	seenPartition
	seenJSON
	seenOffset
	seenTopic
	seenDelay
	seenDeliverAt
	seenKeyJSON
	seenSchemaID
	seenKeySchemaID
	seenSchemaError
	seenKeySchemaError
	seenName
)

var (
	recordFields = []string{
		"key", "key_encoding", "value", "encoding", "headers", "timestamp", "partition", "json", "offset", "topic", DelayName, DeliverAtName,
		"key_json", "schema_id", "key_schema_id", "schema_error", "key_schema_error",
	}
	headerFields = []string{"name", "value", "encoding"}
)

// EscapeBytes is the length of \u0061, which counts as one byte of its line.
const EscapeBytes = jsonscan.UnicodeEscapeLen

// ErrStatusLine is returned for the heartbeat and end lines of a read, which an upload skips.
var ErrStatusLine = errors.New("the line is a read status, not a record")

// Line reads the one object of an NDJSON line.
func (s *Scanner) Line(b []byte, rec *Record) error {
	s.buf, s.pos = b, 0
	err := s.record(rec)
	if err != nil {
		if _, utf16 := TrimJSONBOM(b); utf16 != nil {
			return utf16
		}
		if err = s.statusLine(err); err != ErrStatusLine { // never wrapped
			return err
		}
	}
	switch s.peek() {
	case 0:
		if s.pos == len(s.buf) {
			return err
		}
	case '{', bom[0]:
		return s.syntaxError("the line has more than one object; end each with a line feed, also the last of a file " +
			"(curl keeps line breaks with --data-binary, not with -d)")
	}
	return s.syntaxError("unexpected data after the object")
}

// timestamp reads a Unix time: a whole number as it was sent, or a fractional one in milliseconds.
func (s *Scanner) timestamp(rec *Record) error {
	s.peek()
	start := s.pos
	if t, ok := s.digits(); ok {
		rec.Timestamp = t
		return nil
	}
	s.pos = start
	number := s.buf[start : start+numberLen(s.buf[start:])]
	var err error
	switch {
	case len(number) == 0:
		err = s.typeError("Unix milliseconds, an integer")
	case !json.Valid(number):
		return s.syntaxError("malformed number, such as one with a leading zero")
	default:
		t, ok := wholeInt(number)
		if !ok {
			t, ok = when.Fractional(string(number))
		}
		if ok && t != math.MinInt64 {
			rec.Timestamp, rec.Exact, s.pos = t, t < 0, start+len(number)
			return nil
		}
		err = problem.Errorf(problem.CodeInvalidField, "expected Unix milliseconds, an integer from -%d to %[1]d, got %s",
			int64(math.MaxInt64), problem.Clip(string(number)))
	}
	if s.inBatch {
		rec.Rejected = problem.InField(err, "timestamp")
		_, err = s.document()
	}
	return err
}

// statusLine rereads a line that is not a record. A read puts status lines between its records
// and at their end: each has one field, whose value is an object. Other lines keep their
// error, because skipping one could lose a record.
func (s *Scanner) statusLine(recordErr error) error {
	if s.pos = 0; s.peek() != '{' {
		return recordErr
	}
	s.pos++
	name, err := s.str()
	failed := string(name) == "error"
	if err != nil || !failed && string(name) != "heartbeat" && string(name) != "end" {
		return recordErr
	}
	s.pos = 0
	doc, err := s.document()
	if err != nil {
		return err
	}
	value := bytes.IndexByte(doc, ':') + 1 // doc is compact, and the name has no colon
	if doc[value] != '{' || jsonscan.Value(doc, value) != len(doc)-1 {
		return recordErr
	}
	if failed {
		return problem.InvalidField("error", "this line is the error of a read that failed, so later records are missing")
	}
	if reason := earlyEnd(doc); reason != "" {
		return problem.InvalidField("end", "the read stopped early (%s), so records are missing: resume it from its cursor", reason)
	}
	return ErrStatusLine
}

// earlyEnd returns the reason of an end line if its read was incomplete, and otherwise "".
func earlyEnd(doc []byte) string {
	var line struct{ End struct{ Reason string } }
	if json.Unmarshal(doc, &line) == nil && (line.End.Reason == EndShutdown || line.End.Reason == EndSlowReader) {
		return line.End.Reason
	}
	return ""
}

// record reads the next object as a record.
func (s *Scanner) record(rec *Record) error {
	*rec = Record{Timestamp: -1, Partition: server.AnyPartition}
	var base64Key, base64Value bool
	var doc []byte // of the field json
	seen := 0
	err := s.object(func(name []byte) (err error) {
		bit := 0
		switch string(name) {
		case "key":
			bit = seenKey
			rec.Key, err = s.stringOrNull()
		case "key_encoding":
			bit = seenKeyEncoding
			base64Key, err = s.encoding()
		case "value":
			bit = seenValue
			if c := s.peek(); c == '"' || c == 'n' {
				rec.Value, err = s.stringOrNull()
				break
			}
			rec.Document = true
			rec.Value, err = s.document()
		case "json":
			bit = seenJSON
			doc, err = s.document()
		case "encoding":
			bit = seenEncoding
			base64Value, err = s.encoding()
		case "headers":
			bit = seenHeaders
			rec.Headers, err = s.headerList()
		case "timestamp":
			bit = seenTimestamp
			err = s.timestamp(rec)
		case "offset":
			bit = seenOffset
			_, err = s.integer(server.MaxOffset)
		case "topic":
			bit = seenTopic
			var b []byte
			if b, err = s.str(); s.needsTopic {
				rec.Topic = s.intern(b)
			}
		case "partition":
			bit = seenPartition
			var n int64
			n, err = s.integer(math.MaxInt32)
			rec.Partition = int32(n)
		case DelayName:
			bit = seenDelay
			err = s.delay(DelayName, &rec.Delay)
		case DeliverAtName:
			bit = seenDeliverAt
			err = s.delay(DeliverAtName, &rec.Delay)
		case "key_json":
			bit = seenKeyJSON
			if rec.KeyJSON, err = s.document(); string(rec.KeyJSON) == "null" { // generated clients send null for an unset field
				rec.KeyJSON = nil
			}
		case "schema_id", "key_schema_id":
			bit = 1 << slices.Index(recordFields, string(name))
			_, err = s.integer(math.MaxInt32)
		case "schema_error", "key_schema_error":
			bit = 1 << slices.Index(recordFields, string(name))
			_, err = s.str()
		default:
			return unknownRecordField(name, recordFields)
		}
		return s.endField(&seen, bit, err)
	})
	if err != nil {
		return err
	}
	if seen&seenJSON != 0 {
		// Generated clients send null for the one of value and json that was not set.
		if seen&seenValue != 0 && (rec.Value == nil) == (string(doc) == "null") {
			return problem.InvalidField("json", "cannot be combined with value: send one of them")
		}
		if rec.Value == nil {
			rec.Value, rec.Document = doc, true
		}
	}
	switch {
	case rec.Document && base64Value:
		return problem.InvalidField("encoding", "only a string can be base64")
	case seen&seenOffset != 0:
		rec.HasOffset, rec.SourcePartition, rec.Partition = true, max(rec.Partition, 0), server.AnyPartition
	case seen&(seenSchemaID|seenKeySchemaID) != 0:
		return problem.InvalidField(fieldName(cmp.Or(seen&seenSchemaID, seenKeySchemaID)),
			"is only accepted in a record from a read; select a schema with the query parameter schema or key_schema")
	case seen&seenTopic != 0 && !s.needsTopic:
		return problem.InvalidField("topic", "is already given by the path; omit it")
	}
	return s.finish(rec, seen, base64Key, base64Value)
}

// finish checks the fields of a record together. It also decodes base64, because the
// encoding field may follow the value.
func (s *Scanner) finish(rec *Record, seen int, base64Key, base64Value bool) (err error) {
	if seen&(seenValue|seenJSON) == 0 {
		return problem.InvalidField("value", "is required: send null for a tombstone")
	}
	if base64Key && rec.Key != nil {
		if rec.Key, err = s.base64(rec.Key); err != nil {
			return problem.InField(err, "key")
		}
	}
	if base64Value && rec.Value != nil {
		if rec.Value, err = s.base64(rec.Value); err != nil {
			return problem.InField(err, "value")
		}
	}
	if rec.Key == nil {
		rec.Key = rec.KeyJSON
	}
	rec.Decoded = rec.Document && seen&seenSchemaID != 0
	return s.limits.Check(rec.Key, rec.Headers)
}

// Reasons in the end line of a read that stopped before it was complete.
const (
	EndShutdown   = "shutdown"    // reconnect now: another node, or this one soon
	EndSlowReader = "slow_reader" // the client was too slow; resume from here
)
