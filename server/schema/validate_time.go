package schema

import (
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
)

// maxRequestTime limits how long one request may encode and validate records. The codecs limit
// each record, but a few compressed kilobytes can hold thousands of them.
const maxRequestTime = 10 * time.Second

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

// beginRecord fails if the request may not work on another record. Otherwise endRecord must follow.
func (f *Finder) beginRecord() (start time.Time, _ error) {
	if f.spent >= maxRequestTime {
		return start, &TimeLimitError{}
	}
	return time.Now(), f.ctx.Err()
}

func (f *Finder) endRecord(start time.Time) { f.spent += time.Since(start) }
