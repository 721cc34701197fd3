// Package timetable has the rules of schedules: when they are due, for which missed due times they still write a
// record, and the state of their runs. It is pure; package schedule runs it. All times are Unix milliseconds.
// server/internal/schedule/FORMAT.md describes how definitions and state are stored.
package timetable

import (
	"errors"
	"fmt"
	"math/bits"
	"regexp"
	"strings"
	"time"

	"github.com/netresearch/go-cron"
)

const (
	// maxCron is the length of the longest expression, in bytes.
	maxCron = 512
	// searchYears covers the rarest date: February 29 on a given weekday can be 40 years away.
	searchYears = 41
	everyHour   = 1<<24 - 1
	cronExample = `such as "30 6 * * MON-FRI"`
)

// listItem is one element of a field. The parser alone would ignore an empty element, and the end of "*-5".
var listItem = regexp.MustCompile(`^(\*|\?|\w+(-\w+)?)(/\d+)?$`)

// quartzDay matches the last day, the nearest weekday and the nth weekday, which some other schedulers have.
var quartzDay = regexp.MustCompile(`(?i)#|(^|,)(\d*|sun|mon|tue|wed|thu|fri|sat)(l|w|lw)($|[,-])`)

// Cron is a parsed expression in a time zone. It is immutable.
type Cron struct {
	// wall evaluates the expression on local times that are written as UTC, where no hour is skipped or repeated.
	wall *cron.SpecSchedule
	zone *time.Location
	// fixedHours means that a change of the zone's offset neither skips nor repeats a run.
	fixedHours bool
}

// ParseCron parses five fields or a descriptor as Vixie cron does. Its errors are written for users.
func ParseCron(expression string, zone *time.Location) (*Cron, error) {
	fields, err := splitCron(expression)
	if err != nil {
		return nil, err
	}
	wall, ok := parseFields(fields)
	if !ok {
		return nil, explainFields(fields)
	}
	if wall.Next(time.Unix(0, 0).UTC()).IsZero() {
		return nil, errors.New("it is never due, because none of its months has such a day")
	}
	return &Cron{wall: wall, zone: zone, fixedHours: fields[1][0] != '*' && wall.Hour&everyHour != everyHour}, nil
}

// splitCron returns five fields.
func splitCron(expression string) ([]string, error) {
	fields, lower := strings.Fields(expression), strings.ToLower(strings.TrimSpace(expression))
	switch {
	case len(expression) > maxCron:
		return nil, fmt.Errorf("it has %d bytes, but the limit is %d", len(expression), maxCron)
	case len(fields) == 0:
		return nil, errors.New("it is empty; use five fields, " + cronExample)
	case strings.HasPrefix(lower, "tz="), strings.HasPrefix(lower, "cron_tz="):
		return nil, errors.New("set the time zone with timezone, not in the expression")
	case strings.HasPrefix(lower, "@every"):
		return nil, errors.New(`@every is not supported; use a step, such as "*/5 * * * *" for every five minutes`)
	case fields[0][0] == '@':
		return expandDescriptor(lower)
	case len(fields) != 5:
		advice := cronExample
		if len(fields) > 5 {
			advice = "without seconds, a year or a command"
		}
		return nil, fmt.Errorf("it has %d field(s); use five (minute, hour, day of the month, month, day of the week), %s", len(fields), advice)
	}
	return fields, nil
}

func expandDescriptor(descriptor string) ([]string, error) {
	fields, ok := map[string]string{
		"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
		"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
	}[descriptor]
	if !ok {
		return nil, errors.New("use @hourly, @daily, @weekly, @monthly, @yearly, or five fields " + cronExample)
	}
	return strings.Fields(fields), nil
}

// cronField describes one of the five fields.
type cronField struct {
	name, values string
	first, all   string // the lowest value, and the range of all values
	// cycle is the step that selects only the first value, as in "every 60 minutes". Days have none.
	cycle string
}

func cronFields() [5]cronField {
	return [5]cronField{
		{"minute", "0-59", "0", "0-59", "60"},
		{"hour", "0-23", "0", "0-23", "24"},
		{"day of the month", "1-31", "1", "1-31", ""},
		{"month", "1-12 or JAN-DEC", "1", "1-12", "12"},
		{"day of the week", "0-7 or SUN-SAT", "0", "0-7", ""},
	}
}

// respell rewrites the list items on which the parser differs from Vixie cron. It rejects a step of a whole
// cycle, and treats a day field as unrestricted if any item is a star.
func (f cronField) respell(item string, leading bool) string {
	values, step, stepped := strings.Cut(item, "/")
	star := values == "*" || values == "?"
	switch {
	case stepped && step == f.cycle && (star || values == f.first || values == f.all):
		return f.first
	case star && !leading:
		return f.all + item[1:]
	}
	return item
}

func parseFields(fields []string) (*cron.SpecSchedule, bool) {
	respelled := make([]string, len(fields))
	for i, f := range cronFields() {
		items := strings.Split(strings.ToLower(fields[i]), ",")
		for j, item := range items {
			if !listItem.MatchString(item) {
				return nil, false
			}
			items[j] = f.respell(item, j == 0)
		}
		respelled[i] = strings.Join(items, ",")
	}
	const vixie = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.DowOrDom | cron.StepWildcard | cron.DSTSkip
	parsed, err := cron.MustNewParser(vixie).WithMaxSearchYears(searchYears).Parse(strings.Join(respelled, " "))
	wall, ok := parsed.(*cron.SpecSchedule)
	if err != nil || !ok {
		return nil, false
	}
	wall.Location = time.UTC
	return wall, true
}

// explainFields names the first invalid field. The parser's own errors do not, and some refer to its Go API.
func explainFields(fields []string) error {
	for i, f := range cronFields() {
		alone := strings.Fields("* * * * *")
		alone[i] = fields[i]
		if _, ok := parseFields(alone); ok {
			continue
		}
		if f.cycle == "" && quartzDay.MatchString(fields[i]) {
			return fmt.Errorf("the %s %.40q is invalid: L, W and # are not supported; "+
				"select all possible days, such as 28-31 for the last one, and let the job check the date", f.name, fields[i])
		}
		return fmt.Errorf("the %s %.40q is invalid; use *, or values of %s in a list (a,b), a range (a-b), "+
			"or with a step (*/n) that is smaller than the range", f.name, fields[i], f.values)
	}
	return errors.New("use five fields, " + cronExample)
}

// Zone returns the time zone.
func (c *Cron) Zone() *time.Location { return c.zone }

// Never is later than every due time.
const Never int64 = 1 << 62

// Next returns the first due time after the given time, or Never.
func (c *Cron) Next(after int64) int64 {
	from := time.UnixMilli(after).Truncate(time.Second).Add(time.Second).In(c.zone)
	for limit := from.AddDate(searchYears, 0, 0); from.Before(limit); {
		start, end := offsetBounds(from)
		wall := wallTime(from)
		if c.fixedHours && !start.IsZero() {
			// Continue from the local time at which the previous offset ended. That leaves out
			// repeated times, and includes skipped ones, which become due at start.
			ended := wallTime(start.Add(-time.Second)).Add(time.Second)
			if ended.After(wall) || from.Equal(start) {
				wall = ended
			}
		}
		match := c.wall.Next(wall.Add(-time.Second))
		if match.IsZero() {
			break
		}
		due := from.Add(max(match.Sub(wallTime(from)), 0))
		if end.IsZero() || due.Before(end) {
			return due.UnixMilli()
		}
		from = end
	}
	return Never
}

// wallTime returns the UTC time that reads like t's local time.
func wallTime(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// offsetBounds returns a period around t in which the zone's offset is constant. A zero time is an open end.
func offsetBounds(t time.Time) (start, end time.Time) {
	start, end = t.ZoneBounds()
	if !end.IsZero() && !end.After(t) { // package time ends a leap year one day early
		end = t.Add(time.Hour)
	}
	return start, end
}

// pass goes through at most limit due times in (after, until]. It returns their number, and the last of them or
// else after. It counts the rest of an hour at once, so that a long downtime is cheap.
func (c *Cron) pass(after, until, limit int64) (last, n int64) {
	for last = after; n < limit; {
		due := c.Next(last)
		if due > until {
			break
		}
		last, n = due, n+1
		t := time.UnixMilli(due).In(c.zone)
		later := (c.wall.Minute & (1<<60 - 1)) >> (t.Minute() + 1)
		final, count := t.Add(time.Duration(bits.Len64(later))*time.Minute), int64(bits.OnesCount64(later))
		if start, end := offsetBounds(t); !start.Equal(t) && (end.IsZero() || final.Before(end)) && final.UnixMilli() <= until && count <= limit-n {
			last, n = final.UnixMilli(), n+count
		}
	}
	return last, n
}
