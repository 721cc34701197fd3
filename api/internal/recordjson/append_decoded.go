package recordjson

import (
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

// ValueForm is the parameter or field "value" of a read.
type ValueForm uint8

const (
	Stored   ValueForm = iota
	Embedded           // json: values that are JSON are embedded
	Decoded            // decoded: so are keys and values that have a schema
)

// ParseValueForm parses the parameter or field "value". reason is empty if it is valid.
func ParseValueForm(text string) (form ValueForm, reason string) {
	switch text {
	case "json":
		return Embedded, ""
	case "decoded":
		return Decoded, ""
	}
	return Stored, "expected json or decoded, got " + problem.Quote(text)
}

// AppendDecoded is AppendRecord or, with a topic, AppendTopicRecord for value=decoded.
func AppendDecoded(dst []byte, topic string, p int32, r *record.Record, key, value schema.Decoded) []byte {
	if dst = append(dst, '{'); topic != "" {
		dst = append(AppendText(append(dst, `"topic":`...), topic), ',')
	}
	switch dst = appendPositionAndKey(dst, p, r); {
	case key.Err != nil:
		dst = AppendText(append(dst, `,"key_schema_error":`...), key.Err.Error())
	case key.ID != 0:
		dst = append(append(dst, `,"key_json":`...), key.JSON...)
		dst = strconv.AppendInt(append(dst, `,"key_schema_id":`...), int64(key.ID), 10)
	}
	switch {
	case value.Err != nil:
		dst = AppendText(append(appendValue(dst, r.Value), `,"schema_error":`...), value.Err.Error())
	case value.ID != 0:
		dst = append(append(dst, `,"json":`...), value.JSON...)
		dst = strconv.AppendInt(append(dst, `,"schema_id":`...), int64(value.ID), 10)
	case value.JSON != nil:
		dst = appendEmbedded(dst, value.JSON)
	default:
		dst = appendValue(dst, r.Value)
	}
	return appendHeaders(dst, r)
}
