package timetable

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

const minute = 60_000

func mustParse(t testing.TB, expression, zone string) *Cron {
	t.Helper()
	location, err := time.LoadLocation(zone)
	if err != nil {
		t.Fatal(err)
	}
	c, err := ParseCron(expression, location)
	if err != nil {
		t.Fatalf("%q: %v", expression, err)
	}
	return c
}

func millis(t testing.TB, text string) int64 {
	t.Helper()
	at, err := time.Parse(timeLayout, text)
	if err != nil {
		t.Fatal(err)
	}
	return at.UnixMilli()
}

const timeLayout = "2006-01-02T15:04Z07:00"

func TestNext(t *testing.T) {
	// Each list has a starting time and the due times that follow it.
	for _, tt := range []struct{ cron, zone, times string }{
		{"@WEEKLY", "UTC", "2026-01-01T00:00Z 2026-01-04T00:00Z 2026-01-11T00:00Z"},
		{"*/60 */24 1 */12 *", "UTC", "2026-01-01T00:00Z 2027-01-01T00:00Z"},
		{"0-59/60 0/24 * * *", "UTC", "2026-01-01T00:00Z 2026-01-02T00:00Z"},
		{"0 0 1,* * MON", "UTC", "2026-01-01T00:00Z 2026-01-02T00:00Z 2026-01-03T00:00Z"},
		{"0 0 13 * MON,*", "UTC", "2026-01-01T00:00Z 2026-01-02T00:00Z"},
		{"0 0 *,1 * MON", "UTC", "2026-01-01T00:00Z 2026-01-05T00:00Z"},
		{"0 0 * * 7", "UTC", "2026-01-01T00:00Z 2026-01-04T00:00Z"},
		{"0 9 * Feb sat-SUN", "UTC", "2026-01-01T00:00Z 2026-02-01T09:00Z 2026-02-07T09:00Z"},
		{"0 0 13 * fri", "UTC", "2026-01-08T00:00Z 2026-01-09T00:00Z 2026-01-13T00:00Z 2026-01-16T00:00Z"},
		{"0 0 */2 * fri", "UTC", "2026-01-01T00:00Z 2026-01-09T00:00Z 2026-01-23T00:00Z"},
		{"0 0 29 2 *", "Europe/Berlin", "2096-03-01T00:00Z 2104-02-29T00:00+01:00"},
		{"0 12 * * *", "Europe/Berlin", "2040-12-30T00:00Z 2040-12-30T12:00+01:00 2040-12-31T12:00+01:00 2041-01-01T12:00+01:00"},
		{"30 2 * * *", "Europe/Berlin", "2026-03-28T12:00Z 2026-03-29T03:00+02:00 2026-03-30T02:30+02:00"},
		{"30 2 * * *", "Europe/Berlin", "2026-10-24T12:00Z 2026-10-25T02:30+02:00 2026-10-26T02:30+01:00"},
		{"30 2 * * *", "Europe/Berlin", "2026-10-25T02:10+01:00 2026-10-26T02:30+01:00"},
		{"*/20 2,3 * * *", "Europe/Berlin", "2026-03-28T12:00Z 2026-03-29T03:00+02:00 2026-03-29T03:20+02:00"},
		{"30 * * * *", "Europe/Berlin", "2026-03-29T01:30+01:00 2026-03-29T03:30+02:00"},
		{"30 0-23 * * *", "Europe/Berlin", "2026-10-25T02:00+02:00 2026-10-25T02:30+02:00 2026-10-25T02:30+01:00"},
		{"15 2 * * *", "Australia/Lord_Howe", "2026-10-03T00:00Z 2026-10-04T02:30+11:00 2026-10-05T02:15+11:00"},
		{"45 1 * * *", "Australia/Lord_Howe", "2026-04-04T00:00Z 2026-04-05T01:45+11:00 2026-04-06T01:45+10:30"},
		{"@daily", "America/Santiago", "2022-09-10T12:00Z 2022-09-11T01:00-03:00 2022-09-12T00:00-03:00"},
		{"30 23 * * *", "America/Santiago", "2022-04-02T12:00Z 2022-04-02T23:30-03:00 2022-04-03T23:30-04:00"},
		{"0 9 * * *", "Pacific/Apia", "2011-12-29T09:00-10:00 2011-12-31T00:00+14:00 2011-12-31T09:00+14:00"},
	} {
		c, times := mustParse(t, tt.cron, tt.zone), strings.Fields(tt.times)
		for i, want := range times[1:] {
			if got := time.UnixMilli(c.Next(millis(t, times[i]))).In(c.Zone()).Format(timeLayout); got != want {
				t.Errorf("%q in %s after %s: %s, want %s", tt.cron, tt.zone, times[i], got, want)
			}
		}
	}
}

func TestInvalidCron(t *testing.T) {
	for expression, want := range map[string]string{
		" ": "empty", "* * * *": "4 field(s)", "0 0 6 * * *": "without seconds", "@every 5m": "*/5", "@reboot": "@hourly",
		"@daily 5": "@hourly", "CRON_TZ=UTC * * * * *": "timezone", "0 0 31 2,4 *": "never due", strings.Repeat("1,", 300): "limit",
		"60 * * * *": `minute "60"`, ", * * * *": "minute", "*-5 * * * *": "minute", "*/0 * * * *": "minute", "*/90 * * * *": "minute",
		"0 24 * * *": `hour "24"`, "0 0 L * *": "day of the month", "0 0 0 * *": "day of the month", "0 0 1 13 *": `the month "13"`,
		"0 0 * * 8": "day of the week", "0 0 * * fri#3": "day of the week",
		"0 0 * * 5L": `"5L" is invalid: L, W`, "0 0 * * MON#1": "not supported", "0 0 15W * *": "not supported", "0 0 * * WEDS": "SUN-SAT",
	} {
		if _, err := ParseCron(expression, time.UTC); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", expression, err, want)
		}
	}
}

// dueByTheMinute is a model: it watches a wall clock, and remembers the latest local time that it has shown.
func dueByTheMinute(c *Cron, from, until int64) (times []int64) {
	matches := func(wall time.Time) bool { return c.wall.Next(wall.Add(-time.Second)).Equal(wall) }
	latest := wallTime(time.UnixMilli(from).In(c.zone))
	for at := from + minute; at <= until; at += minute {
		wall := wallTime(time.UnixMilli(at).In(c.zone))
		due := !c.fixedHours && matches(wall)
		for c.fixedHours && latest.Before(wall) {
			latest = latest.Add(time.Minute)
			due = due || matches(latest)
		}
		if due {
			times = append(times, at)
		}
	}
	return times
}

func TestNextAndPassAgreeWithAWallClock(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(list string) string { items := strings.Fields(list); return items[random.IntN(len(items))] }
	for _, place := range []string{
		"Europe/Berlin 2026-03-28", "Europe/Berlin 2026-10-24", "America/New_York 2045-11-04", "Australia/Lord_Howe 2026-04-03",
		"Australia/Lord_Howe 2026-10-02", "America/Santiago 2022-04-02", "America/Santiago 2022-09-10", "Pacific/Apia 2011-12-29",
		"Pacific/Chatham 2026-04-03", "Antarctica/Troll 2026-10-24", "America/New_York 2040-12-30",
	} {
		zone, date, _ := strings.Cut(place, " ")
		from := millis(t, date+"T00:00Z")
		until := from + 3*24*60*minute
		for range 8 {
			expression := pick("* */7 0 30 15,45 59") + " " + pick("* */2 0 1 2 1-3 23 2,3") + " * * " + pick("* * sun")
			c := mustParse(t, expression, zone)
			want := dueByTheMinute(c, from, until)
			var got []int64
			for at := c.Next(from); at <= until; at = c.Next(at + random.Int64N(minute)) {
				got = append(got, at)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%q in %s: %v, want %v", expression, place, got, want)
			}
			for _, limit := range []int64{math.MaxInt64, 1 + random.Int64N(int64(len(want))+1)} {
				if last, n := c.pass(from, until, limit); n != min(limit, int64(len(want))) || n > 0 && last != want[n-1] {
					t.Fatalf("%q in %s: passed %d of %d up to %d with the limit %d", expression, place, n, len(want), last, limit)
				}
			}
		}
	}
}

func FuzzParseCron(f *testing.F) {
	for _, seed := range []string{"* * * * *", "@daily", "1-5/2,7 22-2 ? jan-mar 5-7", "0 0 29 2 */7"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, expression string) {
		const after = 1_800_000_000_000
		if c, err := ParseCron(expression, time.UTC); err == nil {
			if due := c.Next(after); due <= after || due == Never || due%minute != 0 {
				t.Errorf("%q is due at %d", expression, due)
			}
		}
	})
}
