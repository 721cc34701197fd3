package recordjson

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/when"
	"github.com/chroniklog/chronik/storage/record"
)

// The query parameters and record fields that delay a record's delivery by queues.
const (
	DelayName     = "delay"
	DeliverAtName = "deliver_at"
)

// Delay is the delay or deliver_at of a write, as it was sent. The zero value is neither. It
// implements request.Params, for a query that has nothing else.
type Delay struct {
	millis                   int64
	set, relative, fromQuery bool
}

// IsSet reports whether there is a delay.
func (d Delay) IsSet() bool { return d.set }

// Names implements request.Params.
func (*Delay) Names() []string { return []string{DelayName, DeliverAtName} }

// Set implements request.Params.
func (d *Delay) Set(name, value string) error {
	d.fromQuery = true
	if detail := d.parse(name, value); detail != "" {
		return problem.InvalidParameter(name, "%s", detail)
	}
	return nil
}

// parse sets d, or says what is wrong with the text.
func (d *Delay) parse(name, text string) (detail string) {
	if d.set {
		return "send only one of delay and deliver_at, once"
	}
	d.set, d.relative, text = true, name == DelayName, strings.TrimSpace(text)
	if d.relative {
		length, err := when.ParseDuration(text)
		if err != nil {
			return "expected a duration, got " + problem.Quote(text) + "; " + err.Error()
		}
		if d.millis = length.Milliseconds(); length%time.Millisecond != 0 {
			d.millis++
		}
		return ""
	}
	n, err := strconv.ParseUint(text, 10, 64)
	var up int64 // so that the record is never early
	if when.RoundsDown(text) {
		up = 1
	}
	if d.millis = when.Millis(int64(n)) + up; err == nil && n <= uint64(server.MaxOffset) {
		return ""
	}
	// A time relative to now would differ in a retry, so no clock is needed.
	at, err := when.Parse(text, time.Unix(0, 0).UTC())
	if d.millis = at.Add(time.Millisecond-1).UnixMilli() + up; err == nil && text[0] != '-' {
		return ""
	}
	detail = "expected a time, got " + problem.Quote(text) + "; write a time such as 2026-01-31T12:00:00Z, or Unix milliseconds"
	if _, err := when.ParseDuration(strings.TrimPrefix(text, "-")); err == nil {
		detail += "; for a duration, use delay"
	}
	return detail
}

// Due returns the time of delivery, in Unix milliseconds, of a record that is written now. It
// rounds up, so that the record is never early.
func (d Delay) Due(now time.Time) int64 {
	if d.relative {
		return now.Add(time.Millisecond-1).UnixMilli() + d.millis
	}
	return d.millis
}

// Errorf returns an error about the parameter or field that set the delay.
func (d Delay) Errorf(format string, args ...any) error {
	name := DeliverAtName
	if d.relative {
		name = DelayName
	}
	if d.fromQuery {
		return problem.InvalidParameter(name, format, args...)
	}
	return problem.InvalidField(name, format, args...)
}

// WithDue returns a copy of headers with a time of delivery, which replaces any other.
func WithDue(headers []record.HeaderKV, due int64) []record.HeaderKV {
	return withDeliverAt(headers, strconv.AppendInt(nil, due, 10))
}

// AsSent returns the headers that identify a record in a retry. They have the delay as it was sent,
// because the time that results from it differs in each attempt. Stored hashes depend on this form.
func (d Delay) AsSent(headers []record.HeaderKV) []record.HeaderKV {
	switch {
	case !d.set:
		return headers
	case d.relative:
		return withDeliverAt(headers, strconv.AppendInt([]byte("now+"), d.millis, 10))
	}
	return WithDue(headers, d.millis)
}

func withDeliverAt(headers []record.HeaderKV, value []byte) []record.HeaderKV {
	out := append(make([]record.HeaderKV, 0, len(headers)+1), headers...)
	out = slices.DeleteFunc(out, func(h record.HeaderKV) bool { return h.Key == queue.DeliverAtHeader })
	return append(out, record.HeaderKV{Key: queue.DeliverAtHeader, Value: value})
}

// delay reads the field delay or deliver_at: a string, a number, or null for none.
func (s *Scanner) delay(name string, d *Delay) error {
	s.peek()
	text := s.buf[s.pos : s.pos+numberLen(s.buf[s.pos:])]
	if len(text) > 0 && json.Valid(text) {
		s.pos += len(text)
		if n, ok := wholeInt(text); ok { // such as 1.7672256E12
			text = strconv.AppendInt(nil, n, 10)
		}
	} else if quoted, err := s.stringOrNull(); quoted == nil {
		return err
	} else {
		text = quoted
	}
	if detail := d.parse(name, string(text)); detail != "" {
		return problem.Errorf(problem.CodeInvalidField, "%s", detail)
	}
	return nil
}
