package schema

import (
	"errors"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// ErrInvalidRecord matches a *RecordError and a *BatchError.
var ErrInvalidRecord = errors.New("the record does not match its schema")

// RecordError says why a record cannot be encoded, or fails a topic's validation.
type RecordError struct {
	// Part is key or value. It is empty in the errors of an Encoder, which serves either.
	Part string
	// Path is like items[2].price, and empty for the part as a whole.
	Path   string
	Reason string
}

func (e *RecordError) Error() string {
	switch {
	case e.Part == "" && e.Path == "":
		return e.Reason
	case e.Part == "" || e.Path == "" || strings.HasPrefix(e.Path, "["):
		return e.Part + e.Path + ": " + e.Reason
	}
	return e.Part + "." + e.Path + ": " + e.Reason
}

// Unwrap returns ErrInvalidRecord.
func (*RecordError) Unwrap() error { return ErrInvalidRecord }

// BatchError lists the first invalid records of a batch: at least one.
type BatchError struct{ Records []InvalidRecord }

// InvalidRecord is a record of a BatchError.
type InvalidRecord struct {
	Index int32 // in the batch, from 0
	Err   *RecordError
}

func (e *BatchError) Error() string {
	return fmt.Sprintf("record %d of the batch fails schema validation: %v", e.Records[0].Index, e.Records[0].Err)
}

// Unwrap returns ErrInvalidRecord.
func (*BatchError) Unwrap() error { return ErrInvalidRecord }

// The values of the label reason of chronik_schema_rejections_total.
const (
	reasonMissingID      = "missing_id"
	reasonUnknownID      = "unknown_id"
	reasonWrongSubject   = "wrong_subject"
	reasonUnknownSubject = "unknown_subject"
	reasonInvalidContent = "invalid_content"
)

func (f *Finder) count(reason string) {
	if f.r != nil {
		f.r.metrics.rejections.WithLabelValues(reason).Inc()
	}
}

// invalidContent counts and converts the error of a codec, if any.
func (f *Finder) invalidContent(part string, err error) error {
	if err == nil {
		return nil
	}
	f.count(reasonInvalidContent)
	if field, ok := errors.AsType[*codec.FieldError](err); ok {
		// Both can quote the record, and a response has many errors.
		return &RecordError{Part: part, Path: fmt.Sprintf("%.500s", field.Path), Reason: fmt.Sprintf("%.1000s", field.Reason)}
	}
	return &RecordError{Part: part, Reason: err.Error()}
}
