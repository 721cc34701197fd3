package schedule

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/schedulespec"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
)

// Schedule is what most functions of this package work on.
type Schedule = schedulespec.Schedule

const (
	// maxRecordBytes limits the key, value and headers of a schedule's record.
	maxRecordBytes = 16 << 10

	// nameHeader and timeHeader are added to each record. The time is in Unix milliseconds.
	nameHeader = "chronik-schedule"
	timeHeader = "chronik-schedule-time"

	reservedHeaders = "chronik-"
)

func invalidf(field, format string, args ...any) error {
	return &schedulespec.SettingError{Field: field, Reason: fmt.Sprintf(format, args...)}
}

// Normalize is for clients that compare settings with stored ones. It needs no running service.
func Normalize(set *timetable.Settings) error { return new(Service).normalize(set) }

// normalize checks the settings that do not depend on the topic, and gives them their usual spelling.
func (s *Service) normalize(set *timetable.Settings) error {
	set.Cron, set.Timezone = strings.Join(strings.Fields(set.Cron), " "), strings.TrimSpace(set.Timezone)
	if _, ok := s.zones.load(set.Timezone); !ok {
		if near, ok := s.zones.suggest(set.Timezone); ok {
			return invalidf("timezone", "unknown time zone %.64q; did you mean %s?", set.Timezone, near)
		}
	}
	c, err := s.parseCron(set.Cron, set.Timezone)
	if err != nil {
		return err
	}
	set.Timezone = c.Zone().String()
	missed := strings.ToLower(strings.TrimSpace(set.Missed))
	if !timetable.ValidMissed(missed) {
		return invalidf("missed", "expected latest, all or none, got %.64q", set.Missed)
	}
	set.Missed = missed
	if size := set.Record.Size(); size > maxRecordBytes {
		return invalidf("record", "has %d bytes, but the limit is %d; store large data elsewhere and refer to it", size, maxRecordBytes)
	}
	for i, h := range set.Record.Headers {
		if strings.HasPrefix(strings.ToLower(h.Name), reservedHeaders) {
			return invalidf(fmt.Sprintf("record.headers[%d].name", i), "%.64q is reserved; use a name that does not start with %s", h.Name, reservedHeaders)
		}
	}
	return nil
}

func (s *Service) parseCron(expression, timezone string) (*timetable.Cron, error) {
	zone, ok := s.zones.load(timezone)
	if !ok {
		return nil, invalidf("timezone", "unknown time zone %.64q; use an IANA name, such as Europe/Berlin, America/New_York or UTC", timezone)
	}
	c, err := timetable.ParseCron(expression, zone)
	if err != nil {
		return nil, invalidf("cron", "%.100q: %v", expression, err)
	}
	return c, nil
}

func encode(sc *Schedule) []byte {
	value, _ := json.Marshal(sc.Definition) // every field can be encoded
	return value
}

func decode(e meta.Entry) (*Schedule, error) {
	sc := &Schedule{Name: e.Key, Version: e.Version}
	err := json.Unmarshal(e.Value, &sc.Definition)
	if err == nil {
		err = sc.Check()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: the definition of schedule %q: %v", meta.ErrCorrupt, e.Key, err)
	}
	return sc, nil
}

// lookup reads a schedule from this node's metadata.
func (s *Service) lookup(name string) (*Schedule, error) {
	e, ok := s.meta.Entry(spaces.Schedules, name)
	if !ok {
		return nil, fmt.Errorf("%w: %q", schedulespec.ErrUnknown, name)
	}
	return decode(e)
}

// timetableOf returns a schedule's rules, and its state in this node's metadata.
func (s *Service) timetableOf(sc *Schedule) (t timetable.Timetable, state timetable.State, err error) {
	t.Definition = &sc.Definition
	if t.Cron, err = s.parseCron(sc.Cron, sc.Timezone); err != nil {
		return t, state, fmt.Errorf("schedule %q: %w", sc.Name, err)
	}
	for _, p := range sc.Earlier {
		c, err := s.parseCron(p.Cron, p.Timezone)
		if err != nil {
			return t, state, fmt.Errorf("schedule %q: %w", sc.Name, err)
		}
		t.Earlier = append(t.Earlier, c)
	}
	if e, ok := s.meta.Entry(spaces.ScheduleState, sc.ID); ok {
		if state, err = timetable.DecodeState(e.Value); err != nil {
			return t, state, fmt.Errorf("%w: the state of schedule %q: %v", meta.ErrCorrupt, sc.Name, err)
		}
	}
	return t, state, nil
}

// Status returns up to n next and last runs of a schedule. A schedule that this node cannot evaluate is failing.
func (s *Service) Status(sc *Schedule, n int) schedulespec.Status {
	t, state, err := s.timetableOf(sc)
	if err != nil {
		return schedulespec.Status{Zone: time.UTC, Failure: &timetable.Failure{Reason: err.Error(), Since: s.now()}}
	}
	last := state.LastRuns(&sc.Definition)
	return schedulespec.Status{Zone: t.Cron.Zone(), Next: t.Upcoming(state, s.now(), n), Last: last[:min(n, len(last))], Failure: state.FailureOf(&sc.Definition)}
}
