package api

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

// DescribeRecord adds the headers of a single-record read to a request whose body is the record's value.
// value is zero unless the body is the result of decoding.
//
// Deprecated: Use [DescribeRecordWithin], which limits the size of the headers.
func DescribeRecord(h http.Header, p int32, rec *record.Record, value schema.Decoded) {
	setRecordHeaders(h, p, rec)
	setDecodedHeaders(h, value)
	logheader.Set(h, rec, logheader.MaxBytes)
}

// setRecordHeaders sets a record's position, timestamp and content type.
func setRecordHeaders(h http.Header, p int32, rec *record.Record) {
	h["Log-Partition"] = []string{itoa(int64(p))}
	h["Log-Offset"] = []string{itoa(rec.Offset)}
	h["Log-Timestamp"] = []string{itoa(rec.Timestamp)}
	if rec.Value != nil {
		h["Content-Type"] = []string{logheader.MediaType(rec.Headers)}
	}
}

const (
	logSchemaError  = "Log-Schema-Error"
	logSearchFailed = "Log-Search-Failed"
	// maxSchemaErrorBytes limits the header Log-Schema-Error.
	maxSchemaErrorBytes = 300
)

// setDecodedHeaders describes the result of decoding the body. The zero Decoded sets nothing.
func setDecodedHeaders(h http.Header, value schema.Decoded) {
	if value.JSON != nil {
		h["Content-Type"] = []string{response.TypeJSON}
	}
	if value.ID != 0 {
		h["Log-Schema-Id"] = []string{itoa(int64(value.ID))}
	}
	if value.Err != nil {
		h[logSchemaError] = []string{schemaErrorText(value.Err)}
	}
}

// schemaErrorText is the value of Log-Schema-Error.
func schemaErrorText(err error) string {
	text := strconv.QuoteToASCII(err.Error()) // it may quote the record
	text = strings.ReplaceAll(text[1:len(text)-1], `\"`, `"`)
	if len(text) > maxSchemaErrorBytes {
		text = text[:maxSchemaErrorBytes] + "..."
	}
	return text
}
