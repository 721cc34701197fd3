package api

import (
	"net/http"

	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/storage/record"
)

// DescribeRecord adds the headers of a single-record read to a request whose body is the record's value.
func DescribeRecord(h http.Header, p int32, rec *record.Record) {
	setRecordHeaders(h, p, rec)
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
