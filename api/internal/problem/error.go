package problem

import (
	"fmt"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"
)

// Clip bounds what an error message repeats of the client's input.
func Clip(s string) string {
	const most = 64
	if len(s) <= most {
		return s
	}
	end := most
	for end > most-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "…"
}

// Quote is clip in quotes, as it was typed but for what can't be seen.
func Quote(s string) string {
	b := []byte{'"'}
	for s = Clip(s); s != ""; {
		r, n := utf8.DecodeRuneInString(s)
		if r != utf8.RuneError && unicode.IsPrint(r) {
			b = append(b, s[:n]...)
		} else {
			escaped := strconv.Quote(s[:n])
			b = append(b, escaped[1:len(escaped)-1]...)
		}
		s = s[n:]
	}
	return string(append(b, '"'))
}

// Error is an error that the HTTP API itself finds: bad input above all. Code
// is a row of the problem table.
type Error struct {
	Code       string
	Detail     string
	Members    Members
	RetryAfter time.Duration // 0: the table's default
	Allow      string        // of a 405
	Cause      error         // logged, never shown
}

// Error is the code and the detail that the client reads.
func (e *Error) Error() string { return e.Code + ": " + e.Detail }

// Unwrap gives the cause to errors.Is.
func (e *Error) Unwrap() error { return e.Cause }

// New makes an error of any code that needs no further members; the
// status comes from the table.
func New(code, format string, args ...any) *Error {
	return &Error{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// InvalidField is the error for a wrong member of a JSON body.
func InvalidField(field, format string, args ...any) *Error {
	return &Error{
		Code: CodeInvalidField, Detail: field + ": " + fmt.Sprintf(format, args...),
		Members: Members{Field: field},
	}
}

// InvalidParameter is the error for a wrong query, path or header parameter.
func InvalidParameter(name, format string, args ...any) *Error {
	return &Error{
		Code: CodeInvalidParameter, Detail: name + ": " + fmt.Sprintf(format, args...),
		Members: Members{Parameter: name},
	}
}

func RecordTooLarge(field, format string, have, limit int) error {
	e := New(CodeRecordTooLarge, format, have, limit)
	if field != "" {
		e.Detail = field + ": " + e.Detail
	}
	most := int64(limit)
	e.Members = Members{Field: field, Limit: &most}
	return e
}

// InField puts a member's name, or an index, before the place that an error
// names.
func InField(err error, name string) error {
	e, ok := err.(*Error) // the scanner's own, never wrapped
	if !ok || name == "" {
		return err
	}
	own := e.Members.Field
	joined := name
	switch {
	case own != "" && own[0] == '[':
		joined = name + own
	case own != "":
		joined = name + "." + own
	}
	detail := e.Detail
	if own != "" && len(detail) > len(own) && detail[:len(own)] == own {
		detail = detail[len(own):]
	} else {
		detail = ": " + detail
	}
	out := *e
	out.Detail, out.Members.Field = joined+detail, joined
	return &out
}

func UnknownPartition(topic string, p, count int32) error {
	return New(CodeUnknownPartition, "topic %s has no partition %d: it has %d, numbered from 0", topic, p, count)
}

// CorruptLog is the error of a stored batch that can't be decoded: the codec's
// error means the log's corruption here, not the client's.
func CorruptLog(err error) error {
	if err == nil {
		return nil
	}
	return &Error{
		Code: CodeCorruptLog, Cause: err,
		Detail: "the record batch at this offset cannot be decoded; search the node's log for this trace_id",
	}
}
