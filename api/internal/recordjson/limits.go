package recordjson

import (
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/storage/record"
)

// Limits are the size limits that parsing enforces.
type Limits struct {
	MaxKeyBytes    int
	MaxHeaders     int
	MaxHeaderBytes int // names and values
	MaxRecords     int // in a batch or a transaction
}

// Check returns an error if a record's key or headers exceed the limits.
func (l Limits) Check(key []byte, headers []record.HeaderKV) error {
	if len(key) > l.MaxKeyBytes {
		return problem.RecordTooLarge("key", "the key has %d bytes, at most %d are allowed", len(key), l.MaxKeyBytes)
	}
	if len(headers) > l.MaxHeaders {
		return problem.RecordTooLarge("headers", "the record has %d headers, at most %d are allowed", len(headers), l.MaxHeaders)
	}
	size := 0
	for i := range headers {
		size += len(headers[i].Key) + len(headers[i].Value)
	}
	if size > l.MaxHeaderBytes {
		return problem.RecordTooLarge("headers", "the record headers have %d bytes, at most %d are allowed", size, l.MaxHeaderBytes)
	}
	return nil
}
