package schema

import (
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// maxRequestTime limits how long one request may encode and validate records. The codecs limit
// each record, but a few compressed kilobytes can hold thousands of them.
const maxRequestTime = 10 * time.Second

// maxRecordTime is the most that one record counts, so that a pause of the process fails no request.
const maxRecordTime = 2 * time.Second

// TimeLimitError means that the records of a request take too long to encode or validate.
type TimeLimitError struct{}

func (*TimeLimitError) Error() string {
	return fmt.Sprintf("encoding or validating the records takes more than %v; send fewer per request, or simplify the schema", maxRequestTime)
}

// Unwrap returns server.ErrUnavailable, so that a Kafka producer retries: the time may have gone to
// the batches of other partitions, or the node may be overloaded.
func (*TimeLimitError) Unwrap() error { return server.ErrUnavailable }

// ResetTime starts the time limit again, for the next part of a streamed request.
func (f *Finder) ResetTime() { f.spent = 0 }

// checkTime fails if the request may not work on another record.
func (f *Finder) checkTime() error {
	if f.spent >= maxRequestTime {
		return &TimeLimitError{}
	}
	return f.ctx.Err()
}

// timed returns a schema whose work counts against the time limit. Its wait for a slot does not.
func (f *Finder) timed(s codec.Schema) codec.Schema {
	limited, ok := s.(*limitedSchema)
	if !ok {
		return timedSchema{s, f}
	}
	own := *limited
	own.Schema = timedSchema{limited.Schema, f}
	return &own
}

type timedSchema struct {
	codec.Schema
	finder *Finder
}

func (s timedSchema) charge(start time.Time) { s.finder.spent += min(time.Since(start), maxRecordTime) }

func (s timedSchema) Encode(dst, document []byte, message string) ([]byte, error) {
	defer s.charge(time.Now())
	return s.Schema.Encode(dst, document, message)
}

func (s timedSchema) Validate(payload []byte) error {
	defer s.charge(time.Now())
	return s.Schema.Validate(payload)
}
