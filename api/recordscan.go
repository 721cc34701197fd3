package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/when"
	"github.com/chroniklog/chronik/storage/record"
)

// batchRecord is one record of a JSON or NDJSON body, schema BatchRecord. Its
// slices alias the body or the scanner's arena.
type batchRecord struct {
	key, value []byte // nil: null
	headers    []record.HeaderKV
	timestamp  int64 // as it was sent, see time; -1: not given
	partition  int32 // server.AnyPartition: not given
	document   bool  // value is the text of a nested JSON value
	// read: the record has an offset, so it was read somewhere, from partition
	// source. It says where it comes from, not where it goes.
	read   bool
	source int32
	topic  string // where it goes, see recordScanner.routed
}

// time is the record's timestamp in milliseconds. One that was read is exact.
func (r *batchRecord) time() int64 {
	if r.read {
		return r.timestamp
	}
	return when.Millis(r.timestamp)
}

// recordScanner reads record objects from JSON text. It is strict where
// encoding/json is not: unknown and repeated members, names in another case,
// lone surrogates and broken UTF-8 are errors that name the member, since each
// would otherwise store something else than the client meant. Strings without
// escapes are not copied, and a record without headers costs no allocation.
type recordScanner struct {
	text
	limits recordLimits
	headers []record.HeaderKV // of all records since reset; each has its part
	names   map[string]string // header names seen, so that each is one string
	routed  bool              // each record says which topic it goes to
}

// maxNames bounds the header names that a scanner remembers.
const maxNames = 64

func newRecordScanner(limits recordLimits) *recordScanner {
	return &recordScanner{
		text:   text{arena: make([]byte, 0, smallBuffer)},
		limits: limits, names: map[string]string{},
	}
}

// reset begins a new text; what earlier records alias becomes invalid.
func (s *recordScanner) reset(b []byte) {
	s.buf, s.pos = b, 0
	s.arena = s.arena[:0]
	if cap(s.arena) > pooledMost {
		s.arena = make([]byte, 0, smallBuffer)
	}
	clear(s.headers)
	s.headers = s.headers[:0]
}

// The members of a record object.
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
	seenName
)

var (
	recordMembers = []string{
		"key", "key_encoding", "value", "encoding", "headers", "timestamp", "partition", "json", "offset", "topic",
	}
	headerMembers = []string{"name", "value", "encoding"}
)

// errNotice is a line that tells how a read went on or ended: no record.
var errNotice = errors.New("the line is a read status, not a record")

// line reads the one object of an NDJSON line.
func (s *recordScanner) line(b []byte, rec *batchRecord) error {
	s.buf, s.pos = b, 0
	err := s.record(rec)
	if err != nil {
		if err = s.notice(err); err != errNotice { // never wrapped
			return err
		}
	}
	switch s.peek() {
	case 0:
		if s.pos == len(s.buf) {
			return err
		}
	case '{':
		return s.syntax("the line has more than one object; curl keeps line breaks with --data-binary, not with -d")
	}
	return s.syntax("unexpected data after the object")
}

// timestamp reads a Unix time: a whole number as it was sent, or a fractional one in milliseconds.
func (s *recordScanner) timestamp() (int64, error) {
	s.peek()
	start := s.pos
	t, err := s.integer(server.MaxOffset)
	if err == nil {
		return t, nil
	}
	number := s.buf[start : start+numberLen(s.buf[start:])]
	if ms, ok := when.Fractional(string(number)); ok && json.Valid(number) {
		s.pos = start + len(number)
		return ms, nil
	}
	return 0, ofTime(err)
}

// ofTime says of what kind the number is that was wanted.
func ofTime(err error) error {
	if e, ok := err.(*Error); ok && e.Code == CodeInvalidField { // the scanner's own, never wrapped
		e.Detail = strings.Replace(e.Detail, "expected an integer", "expected Unix milliseconds, an integer", 1)
	}
	return err
}

// notice rereads a line that is not a record. A read puts notices between its records
// and at their end: each has one field, whose value is an object. Other lines keep
// their error, because skipping one could lose a record.
func (s *recordScanner) notice(recordErr error) error {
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
	value := text{buf: doc, pos: bytes.IndexByte(doc, ':') + 1} // doc is compact, and the name has no colon
	if value.peek() != '{' || value.valueEnd() != len(doc)-1 {
		return recordErr
	}
	if failed {
		return badField("error", "this line is the error of a read that failed, so later records are missing")
	}
	if reason := earlyEnd(doc); reason != "" {
		return badField("end", "the read stopped early (%s), so records are missing: resume it from its cursor", reason)
	}
	return errNotice
}

// earlyEnd returns the reason of an end notice if its read was incomplete, and otherwise "".
func earlyEnd(notice []byte) string {
	var line struct{ End struct{ Reason string } }
	if json.Unmarshal(notice, &line) == nil && (line.End.Reason == endShutdown || line.End.Reason == endSlow) {
		return line.End.Reason
	}
	return ""
}

// record reads the object at the position.
func (s *recordScanner) record(rec *batchRecord) error {
	*rec = batchRecord{timestamp: -1, partition: server.AnyPartition}
	var base64Key, base64Value, undated bool
	var doc []byte // of the field json
	seen := 0
	err := s.object(func(name []byte) (err error) {
		bit := 0
		switch string(name) {
		case "key":
			bit = seenKey
			rec.key, err = s.stringOrNull()
		case "key_encoding":
			bit = seenKeyEncoding
			base64Key, err = s.encoding()
		case "value":
			bit = seenValue
			if c := s.peek(); c == '"' || c == 'n' {
				rec.value, err = s.stringOrNull()
				break
			}
			rec.document = true
			rec.value, err = s.document()
		case "json":
			bit = seenJSON
			doc, err = s.document()
		case "encoding":
			bit = seenEncoding
			base64Value, err = s.encoding()
		case "headers":
			bit = seenHeaders
			rec.headers, err = s.headerList()
		case "timestamp":
			bit = seenTimestamp
			if undated = s.negative(-1); !undated { // Kafka's "none"
				rec.timestamp, err = s.timestamp()
			}
		case "offset":
			bit = seenOffset
			_, err = s.integer(server.MaxOffset)
		case "topic":
			bit = seenTopic
			var b []byte
			if b, err = s.str(); s.routed {
				rec.topic = s.name(b)
			}
		case "partition":
			bit = seenPartition
			var n int64
			n, err = s.integer(math.MaxInt32)
			rec.partition = int32(n)
		default:
			return unknownMember(name, recordMembers)
		}
		return s.member(&seen, bit, err)
	})
	if err != nil {
		return err
	}
	if seen&seenJSON != 0 {
		// Generated clients send null for the one of value and json that was not set.
		if seen&seenValue != 0 && (rec.value == nil) == (string(doc) == "null") {
			return badField("json", "cannot be combined with value: send one of them")
		}
		if rec.value == nil {
			rec.value, rec.document = doc, true
		}
	}
	switch {
	case rec.document && base64Value:
		return badField("encoding", "only a string can be base64")
	case seen&seenOffset != 0:
		rec.read, rec.source, rec.partition = true, max(rec.partition, 0), server.AnyPartition
	case seen&seenTopic != 0 && !s.routed:
		return badField("topic", "is already given by the path; omit it")
	case undated:
		return badField("timestamp", "expected Unix milliseconds, got a negative number")
	}
	return s.complete(rec, seen, base64Key, base64Value)
}

// complete judges the members of a record together and decodes base64, whose
// mark may come after it.
func (s *recordScanner) complete(rec *batchRecord, seen int, base64Key, base64Value bool) (err error) {
	if seen&(seenValue|seenJSON) == 0 {
		return badField("value", "is required: send null for a tombstone")
	}
	if base64Key && rec.key != nil {
		if rec.key, err = s.base64(rec.key); err != nil {
			return prefixed(err, "key")
		}
	}
	if base64Value && rec.value != nil {
		if rec.value, err = s.base64(rec.value); err != nil {
			return prefixed(err, "value")
		}
	}
	return s.limits.checkKeyAndHeaders("", rec.key, rec.headers)
}
