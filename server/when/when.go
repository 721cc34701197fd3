// Package when parses times as people type them: 2026-12-17, 2026-12-17T10:00,
// 2026-12-17 10:00:05.123+01:00, 1797465600.25, or -1h30m relative to now.
//
// In an unescaped URL, each plus becomes a space. So after a date, both a plus and a
// space stand for the T, and after a time of day both start a positive zone offset.
package when

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/duration"
)

// Error is a text that is no time. Its text says what to write.
type Error struct {
	// Meant is what was probably meant, as it has to be written; empty: who knows.
	Meant string
}

func (e *Error) Error() string {
	if e.Meant != "" {
		return "write " + e.Meant
	}
	return "write a time such as 2026-01-31T12:00:00Z, 2026-01-31 or -1h"
}

// clocks are the layouts of a time of day, without a zone and with one.
var clocks = [...]string{
	"2006-01-02T15:04:05", "2006-01-02T15:04:05Z07:00", "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07",
	"2006-01-02T15:04", "2006-01-02T15:04Z07:00", "2006-01-02T15:04Z0700", "2006-01-02T15:04Z07",
}

// Parse reads a time; an error is an *Error. A time without a zone has that of
// now. A time before 1970 becomes 1970, where lookups by time begin; Exact keeps it.
func Parse(text string, now time.Time) (time.Time, error) {
	t, ok := parse(text, now)
	if !ok {
		return t, &Error{Meant: meant(text, now)}
	}
	if t.UnixMilli() < 0 {
		t = time.UnixMilli(0)
	}
	return t, nil
}

// Exact is Parse for a time that is stored. It never returns another time than the text names.
func Exact(text string, now time.Time) (time.Time, error) {
	t, ok := parse(text, now)
	if back, relative := ago(text); relative && back == math.MaxInt64 {
		return t, &Error{Meant: "a date, or a duration of less than 292 years"}
	}
	if !ok {
		return t, &Error{Meant: meant(text, now)}
	}
	return t, nil
}

// Before1970 reports whether text is a time before 1970. A lookup by time skips records
// that old, so a read from such a time must start at the earliest record instead.
func Before1970(text string, now time.Time) bool {
	t, ok := parse(text, now)
	return ok && t.UnixMilli() < 0
}

func parse(text string, now time.Time) (t time.Time, ok bool) {
	if back, ok := ago(text); ok {
		return now.Add(-back), true
	}
	if ms, ok := unixTime(text); ok {
		return time.UnixMilli(ms), true
	}
	const date = len(time.DateOnly)
	if len(text) <= date {
		t, err := time.ParseInLocation(time.DateOnly, text, now.Location())
		return t, err == nil
	}
	if !strings.ContainsRune("Tt +", rune(text[date])) {
		return t, false
	}
	clock := text[date+1:]
	if before, zone, found := strings.Cut(clock, " "); found {
		if strings.EqualFold(zone, "UTC") || strings.EqualFold(zone, "GMT") {
			zone = "Z"
		} else if zone == "" || zone[0] != '+' && zone[0] != '-' {
			zone = "+" + zone
		}
		clock = before + zone
	}
	if local, utc := strings.CutSuffix(clock, "z"); utc {
		clock = local + "Z"
	}
	text = text[:date] + "T" + clock
	for _, layout := range clocks {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return t, true
		}
	}
	return t, false
}

// ago reads a time in the past, such as -1w2d3h4m5s. It rejects a second sign. A
// duration that overflows reads as the longest one, which reaches back before 1970.
func ago(text string) (back time.Duration, ok bool) {
	rest, ok := strings.CutPrefix(text, "-")
	if !ok || rest == "" || rest[0] < '0' || rest[0] > '9' || strings.ContainsAny(rest, "+-") {
		return 0, false
	}
	back, err := duration.Parse(rest)
	return back, !errors.Is(err, strconv.ErrSyntax)
}

// Millis is a number that stands for a time, in Unix milliseconds: ten digits are
// seconds, sixteen microseconds. In milliseconds those would be days of 1970, and
// times that no clock will show for long.
func Millis(n int64) int64 {
	switch {
	case n >= 1e9 && n < 1e10:
		return n * 1000
	case n >= 1e15 && n < 1e16:
		return n / 1000
	}
	return n
}

// Fractional converts a Unix time with a decimal point, such as 1797465600.25 from Python's
// time.time() or Java's 1.79746560025E9, to milliseconds. The unit is that of Millis. Other
// magnitudes are rejected, because nobody means them as a time.
func Fractional(text string) (ms int64, ok bool) {
	if !strings.Contains(text, ".") {
		return 0, false
	}
	return unixTime(text)
}

// RoundsDown reports whether Parse or Millis drop a fraction of a millisecond from a Unix time.
func RoundsDown(text string) bool {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n >= 1e15 && n < 1e16 && n%1000 != 0
	}
	f, _ := strconv.ParseFloat(text, 64) // 0 unless it is a number
	if f < 1e10 {
		f = math.Round(f*1e6) / 1000
	}
	return f > math.Floor(f)
}

// unixTime also takes whole seconds: JavaScript prints Date.now()/1000 without a point
// once in a thousand times.
func unixTime(text string) (ms int64, ok bool) {
	if len(text) > 64 || strings.Trim(text, "0123456789.eE+-") != "" {
		return 0, false
	}
	switch f, err := strconv.ParseFloat(text, 64); {
	case err != nil:
	case f >= 1e9 && f < 1e10: // a double is precise to a microsecond here
		return int64(math.Round(f*1e6)) / 1000, true
	case f >= 1e12 && f < 1e13 && strings.Contains(text, "."):
		return int64(f), true
	}
	return 0, false
}

// meant is the time that somebody had in mind who wrote it otherwise.
func meant(text string, now time.Time) string {
	text = strings.TrimSpace(text)
	if back := "-" + strings.TrimPrefix(text, "+"); len(text) < 32 {
		if _, ok := ago(back); ok {
			return back
		}
	}
	switch strings.ToLower(text) {
	case "now":
		return "-0s"
	case "today":
		return now.Format(time.DateOnly)
	case "yesterday":
		return now.AddDate(0, 0, -1).Format(time.DateOnly)
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 1e9 && n < 1e16 {
		if t := time.UnixMilli(Millis(n)).UTC(); t.Year() <= 9999 { // Parse takes four digits
			return t.Format("2006-01-02T15:04:05.999Z07:00")
		}
	}
	return otherDate(text, now)
}

// otherDate finds a date in another order, or with other signs between its
// numbers. With slashes the month comes before the day, unless it can't.
func otherDate(text string, now time.Time) string {
	var numbers [3]int
	rest := text
	for i := range numbers {
		end := 0
		for end < len(rest) && end < 4 && rest[end] >= '0' && rest[end] <= '9' {
			end++
		}
		if end == 0 {
			return ""
		}
		numbers[i], _ = strconv.Atoi(rest[:end]) // digits, four at most
		if rest = rest[end:]; i < 2 {
			if rest == "" || !strings.ContainsRune("./- ", rune(rest[0])) {
				return ""
			}
			rest = strings.TrimLeft(rest[1:], " ")
		}
	}
	year, month, date := numbers[0], numbers[1], numbers[2]
	if date > 31 {
		year, month, date = numbers[2], numbers[1], numbers[0]
		if strings.Contains(text[:len(text)-len(rest)], "/") && date <= 12 || month > 12 {
			month, date = date, month
		}
	}
	t := time.Date(year, time.Month(month), date, 0, 0, 0, 0, time.UTC)
	if year < 1970 || t.Day() != date || t.Month() != time.Month(month) {
		return ""
	}
	out := t.Format(time.DateOnly)
	if clock := strings.TrimLeft(rest, " ,T"); clock != "" {
		if _, ok := parse(out+"T"+clock, now); ok {
			return out + "T" + clock
		}
	}
	return out
}
