package recordjson

import (
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/when"
	"github.com/chroniklog/chronik/storage/record"
)

// TTLName is the query parameter that makes the written values expire.
const TTLName = "ttl"

// TTL is how long a value lasts, in milliseconds. 0 means forever.
type TTL int64

// ParseTTL parses the query parameter.
func ParseTTL(text string) (TTL, error) {
	switch d, err := when.ParseDuration(strings.TrimSpace(text)); {
	case err != nil:
		return 0, problem.InvalidParameter(TTLName, "expected a duration, got %s; %v", problem.Quote(text), err)
	case d < time.Millisecond:
		return 0, problem.InvalidParameter(TTLName, "must be at least 1ms, got %s; omit it for a value that does not expire", problem.Quote(text))
	default:
		return TTL((d - 1).Milliseconds() + 1), nil
	}
}

// Stored returns the headers of a record that is written now. Its expiry time is never early.
func (t TTL) Stored(headers []record.HeaderKV, key, value []byte, now func() time.Time) []record.HeaderKV {
	if t == 0 {
		return headers
	}
	return partition.WithExpiry(headers, key, value, now().Add(time.Millisecond-1).UnixMilli()+int64(t))
}

// AsSent is like Delay.AsSent.
func (t TTL) AsSent(headers []record.HeaderKV) []record.HeaderKV {
	if t == 0 {
		return headers
	}
	return partition.WithExpiry(headers, nil, nil, int64(t))
}
