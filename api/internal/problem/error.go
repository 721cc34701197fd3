package problem

import (
	"fmt"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"
)

// Error is an error that the HTTP API itself detects, such as invalid input. Code must be in Table.
type Error struct {
	Code       string
	Detail     string
	Members    Members
	RetryAfter time.Duration // 0: the table's default
	Allow      string        // of a 405
	Cause      error         // logged, never shown
}

// Error implements error.
func (e *Error) Error() string { return e.Code + ": " + e.Detail }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// Errorf returns an error with a code and a formatted detail.
func Errorf(code, format string, args ...any) *Error {
	return &Error{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// InvalidField returns the error for a field of a JSON body.
func InvalidField(field, format string, args ...any) *Error {
	return &Error{
		Code: CodeInvalidField, Detail: field + ": " + fmt.Sprintf(format, args...),
		Members: Members{Field: field},
	}
}

// InvalidParameter returns the error for a query, path or header parameter.
func InvalidParameter(name, format string, args ...any) *Error {
	return &Error{
		Code: CodeInvalidParameter, Detail: name + ": " + fmt.Sprintf(format, args...),
		Members: Members{Parameter: name},
	}
}

// RecordTooLarge returns the error for an exceeded record limit. format takes have and limit; field may be empty.
func RecordTooLarge(field, format string, have, limit int) error {
	e := Errorf(CodeRecordTooLarge, format, have, limit)
	if field != "" {
		e.Detail = field + ": " + e.Detail
	}
	e.Members = Members{Field: field, Limit: new(int64(limit))}
	return e
}

// InField prepends a field name, or an index such as "[3]", to the field path of an *Error. It returns other
// errors unchanged.
func InField(err error, name string) error {
	e, ok := err.(*Error) // parsers do not wrap their errors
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

// UnknownPartition returns the error for partition p of a topic that has only count partitions.
func UnknownPartition(topic string, p, count int32) error {
	return Errorf(CodeUnknownPartition, "topic %s has no partition %d: it has %d, numbered from 0", topic, p, count)
}

// CorruptLog wraps the error, if any, of decoding a stored batch. The same error from a client's batch would blame
// the client.
func CorruptLog(err error) error {
	if err == nil {
		return nil
	}
	return &Error{
		Code: CodeCorruptLog, Cause: err,
		Detail: "the record batch at this offset cannot be decoded; search the node's log for this trace_id",
	}
}

// Clip shortens client input for an error message.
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

// Quote is Clip in double quotes. Only unprintable characters are escaped.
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
