package schedule

import (
	"errors"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/server/schema"
)

// invalidRecordError reports that a schema rejects a schedule's record. Its text is stored, logged, and shown to
// users who may not see the record. So it omits the validator's reason and path, which can both quote the record.
type invalidRecordError struct {
	cause *schema.RecordError
	topic string
}

func (e *invalidRecordError) Error() string {
	return fmt.Sprintf("record.%s does not match the schema of topic %s; for the reason, run the schedule as a user who may see its record",
		e.cause.Part, e.topic)
}

func (e *invalidRecordError) Unwrap() error { return schema.ErrInvalidRecord }

// Revealed returns the error for a user who may see the record.
func (e *invalidRecordError) Revealed() error { return e.cause }

// concealRecord adapts a validator's result to schedules.
func concealRecord(err error, topic string) error {
	invalid, ok := errors.AsType[*schema.RecordError](err)
	if !ok {
		return err
	}
	if strings.HasPrefix(invalid.Reason, "has no schema id") && invalid.Path == "" { // its advice is for writes
		return &schema.RecordError{Part: invalid.Part, Reason: fmt.Sprintf("has no schema id, which topic %s requires; a schedule does not "+
			"encode its record, so supply the bytes from a schema registry serializer, in base64 over HTTP", topic)}
	}
	return &invalidRecordError{invalid, topic}
}
