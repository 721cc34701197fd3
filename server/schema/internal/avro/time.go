package avro

import (
	"strconv"
	"strings"
	"time"
)

const (
	secondsPerDay = 24 * 60 * 60
	// RFC 3339 covers the years 0000 to 9999.
	firstSecond, lastSecond = -62167219200, 253402300799
)

func (l logicalType) layout() string {
	switch l.logical {
	case logicalDate:
		return time.DateOnly
	case logicalTime:
		return "15:04:05.999999999"
	case logicalLocalTimestamp:
		return "2006-01-02T15:04:05.999999999"
	}
	return time.RFC3339Nano
}

// split converts a stored date, time or timestamp to the arguments of time.Unix.
func (l logicalType) split(ticks int64) (seconds, nanos int64) {
	if l.logical == logicalDate {
		return ticks * secondsPerDay, 0
	}
	perSecond := int64(time.Second / l.unit)
	seconds, nanos = ticks/perSecond, ticks%perSecond*int64(l.unit)
	if nanos < 0 {
		return seconds - 1, nanos + int64(time.Second)
	}
	return seconds, nanos
}

// appendInteger appends a date or time as text if RFC 3339 can express it, and anything else as a number.
func (l logicalType) appendInteger(out []byte, ticks int64) []byte {
	if l.logical == noLogical {
		return strconv.AppendInt(out, ticks, 10)
	}
	seconds, nanos := l.split(ticks)
	if seconds < firstSecond || seconds > lastSecond || l.logical == logicalTime && (seconds < 0 || seconds >= secondsPerDay) {
		return strconv.AppendInt(out, ticks, 10)
	}
	return append(time.Unix(seconds, nanos).UTC().AppendFormat(append(out, '"'), l.layout()), '"')
}

func (l logicalType) parseTime(v *value) (int64, *failure) {
	// RFC 3339 allows lower case, and a space for the T.
	text := strings.Replace(strings.ToUpper(abbreviate(v.text)), " ", "T", 1)
	t, err := time.Parse(l.layout(), text)
	if err != nil {
		example := time.Date(2025, time.January, 31, 14, 30, 0, 0, time.UTC).Format(l.layout())
		return 0, failf("expected text such as %q or an integer, got %s", example, v)
	}
	switch l.logical {
	case logicalDate:
		return t.Unix() / secondsPerDay, nil
	case logicalTime:
		t = t.AddDate(1970, 0, 0)
	}
	if t.Nanosecond()%int(l.unit) != 0 || finerThanNanoseconds(text) {
		return 0, failf("%s is more precise than the type's unit of %s; round it", v, l.unit)
	}
	ticks := t.Unix()*int64(time.Second/l.unit) + int64(t.Nanosecond())/int64(l.unit)
	if seconds, _ := l.split(ticks); seconds != t.Unix() {
		return 0, failf("%s is outside the range of a timestamp in nanoseconds, 1677-09-21 to 2262-04-11", v)
	}
	return ticks, nil
}

// finerThanNanoseconds detects digits that time.Parse drops.
func finerThanNanoseconds(text string) bool {
	point := strings.IndexAny(text, ".,")
	if point < 0 {
		return false
	}
	fraction := text[point+1:]
	if zone := strings.IndexAny(fraction, "Z+-"); zone >= 0 {
		fraction = fraction[:zone]
	}
	return len(strings.TrimRight(fraction, "0")) > 9
}
