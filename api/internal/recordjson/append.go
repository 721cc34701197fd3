package recordjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"strconv"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/jsonscan"
	"github.com/chroniklog/chronik/storage/record"
)

// AppendRecord appends record r of partition p as an object on one line, at a twentieth of the
// cost of encoding/json. Bytes that are not UTF-8 are written as base64, so nothing is lost.
// With embed, a value that is valid JSON becomes the field json instead of value and encoding.
func AppendRecord(dst []byte, p int32, r *record.Record, embed bool) []byte {
	return appendRecordFields(append(dst, '{'), p, r, embed)
}

// AppendTopicRecord is AppendRecord with the record's topic.
func AppendTopicRecord(dst []byte, topic string, p int32, r *record.Record, embed bool) []byte {
	dst = AppendText(append(dst, `{"topic":`...), topic)
	return appendRecordFields(append(dst, ','), p, r, embed)
}

// appendRecordFields appends a record's object without the opening brace.
func appendRecordFields(dst []byte, p int32, r *record.Record, embed bool) []byte {
	if dst = appendPositionAndKey(dst, p, r); embed && valid(r.Value) {
		return appendHeaders(appendEmbedded(dst, r.Value), r)
	}
	return appendHeaders(appendValue(dst, r.Value), r)
}

func appendPositionAndKey(dst []byte, p int32, r *record.Record) []byte {
	dst = append(dst, `"partition":`...)
	dst = strconv.AppendInt(dst, int64(p), 10)
	dst = append(dst, `,"offset":`...)
	dst = strconv.AppendInt(dst, r.Offset, 10)
	dst = append(dst, `,"timestamp":`...)
	dst = strconv.AppendInt(dst, r.Timestamp, 10)
	dst = append(dst, `,"key":`...)
	return appendBytes(dst, r.Key, `,"key_encoding":"utf8"`, `,"key_encoding":"base64"`)
}

func appendValue(dst, value []byte) []byte {
	return appendBytes(append(dst, `,"value":`...), value, `,"encoding":"utf8"`, `,"encoding":"base64"`)
}

// appendEmbedded appends a valid document as the field json.
func appendEmbedded(dst, doc []byte) []byte {
	if dst = append(dst, `,"json":`...); hasLineBreak(doc) {
		return appendCompact(dst, doc) // a line break would end an NDJSON line or an event
	}
	return append(dst, doc...)
}

// appendHeaders appends a record's last field and the closing brace.
func appendHeaders(dst []byte, r *record.Record) []byte {
	if len(r.Headers) == 0 {
		return append(dst, `,"headers":[]}`...)
	}
	dst = append(dst, `,"headers":[`...)
	for i := range r.Headers {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendHeader(dst, &r.Headers[i])
	}
	return append(dst, "]}"...)
}

// appendHeader appends one header. Kafka's header names are text; one that
// is not valid UTF-8 is written with replacement characters, as every Kafka
// client shows it.
func appendHeader(dst []byte, h *record.HeaderKV) []byte {
	dst = append(dst, `{"name":`...)
	dst = AppendText(dst, h.Key)
	dst = append(dst, `,"value":`...)
	dst = appendBytes(dst, h.Value, `,"encoding":"utf8"`, `,"encoding":"base64"`)
	return append(dst, '}')
}

// appendBytes appends b as null, as a string followed by text, or as base64 followed by binary.
func appendBytes(dst, b []byte, text, binary string) []byte {
	if b == nil {
		return append(dst, "null"...)
	}
	if out, ok := appendString(dst, b); ok {
		return append(out, text...)
	}
	dst = append(dst, '"')
	dst = base64.StdEncoding.AppendEncode(dst, b)
	dst = append(dst, '"')
	return append(dst, binary...)
}

// AppendText appends s as a JSON string, with U+FFFD for what is not UTF-8.
func AppendText(dst []byte, s string) []byte {
	out, ok := appendString(dst, []byte(s)) // does not escape: no allocation for short names
	if ok {
		return out
	}
	out, _ = appendString(dst, bytes.ToValidUTF8([]byte(s), []byte("\uFFFD")))
	return out
}

// appendString appends b as a JSON string. If b is not UTF-8, it returns dst unchanged and false.
func appendString(dst, b []byte) ([]byte, bool) {
	i := jsonscan.PlainPrefix(b)
	if i == len(b) {
		dst = append(dst, '"')
		dst = append(dst, b...)
		return append(dst, '"'), true
	}
	if !utf8.Valid(b[i:]) { // b[:i] is ASCII
		return dst, false
	}
	dst = append(append(dst, '"'), b[:i]...)
	return append(jsonscan.AppendEscaped(dst, b[i:]), '"'), true
}

// valid reports whether b is one JSON value in UTF-8.
func valid(b []byte) bool {
	end := jsonscan.Value(b, jsonscan.Space(b, 0))
	return end >= 0 && jsonscan.Space(b, end) == len(b) && utf8.Valid(b)
}

// appendCompact appends a valid document without the white space between its tokens.
func appendCompact(dst, doc []byte) []byte {
	if isCompact(doc) {
		return append(dst, doc...)
	}
	// A document may have lone surrogates, which jsontext counts as invalid UTF-8.
	dst, err := jsontext.AppendFormat(dst, doc,
		jsontext.PreserveRawStrings(true), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if err != nil {
		panic("recordjson: a valid document cannot be compacted: " + err.Error())
	}
	return dst
}

// isCompact reports whether a valid document has white space only in its strings. That is faster than compacting it.
func isCompact(doc []byte) bool {
	for i := 0; i < len(doc); i++ {
		if doc[i] <= ' ' {
			return false
		}
		if doc[i] == '"' {
			end, _ := jsonscan.String(doc, i)
			i = max(i, end-1)
		}
	}
	return true
}
