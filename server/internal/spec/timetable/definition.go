package timetable

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"time"
)

// The values of Settings.Missed, which says how long a due time is still written.
const (
	MissedLatest = "latest" // until a later one is due
	MissedAll    = "all"    // until MaxBacklog later ones are due
	MissedNone   = "none"   // until it is more than a minute late
)

// ValidMissed reports whether m is one of those values.
func ValidMissed(m string) bool { return m == MissedLatest || m == MissedAll || m == MissedNone }

// Settings are what a request sets.
type Settings struct {
	Cron     string `json:"cron"`
	Timezone string `json:"timezone"`
	Topic    string `json:"topic"`
	Record   Record `json:"record"`
	Missed   string `json:"missed"`
	Paused   bool   `json:"paused,omitempty"`
	// Author identifies the user who has supplied Record, and may therefore see it.
	Author string `json:"author,omitempty"`
	// Owner is the principal whose permissions and quota apply. It is empty for an anonymous client.
	Owner string `json:"owner,omitempty"`
	Login Login  `json:"login,omitzero"`
}

// Login is how the owner had authenticated. It converts to and from queue.Login, which documents the fields.
type Login struct {
	UserCreated int64      `json:"user_created,omitempty"`
	Token       string     `json:"token,omitempty"`
	External    bool       `json:"external,omitempty"`
	Roles       []string   `json:"roles,omitempty"`
	Host        netip.Addr `json:"host,omitzero"`
}

// Record is what each run writes. A nil Key or Value is null.
type Record struct {
	Key       []byte   `json:"key"`
	Value     []byte   `json:"value"`
	Headers   []Header `json:"headers,omitempty"`
	Partition *int32   `json:"partition,omitempty"`
}

// Header is a record header.
type Header struct {
	Name  string `json:"name"`
	Value []byte `json:"value"`
}

// Size returns the bytes of the key, the value and the headers.
func (r *Record) Size() int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Name) + len(h.Value)
	}
	return size
}

// Definition is the part of a schedule that requests change.
type Definition struct {
	// ID distinguishes the schedule from earlier ones of the same name.
	ID        string `json:"id"`
	CreatedAt int64  `json:"created_at"`
	// Revision counts the changes of the settings.
	Revision int64 `json:"revision"`
	// Since is when Cron, Timezone or Paused last changed. Only later times become due.
	Since int64 `json:"since"`
	// Earlier has the periods before Since that ended with due times neither written nor missed, oldest first.
	Earlier []Period `json:"earlier,omitempty"`
	// RecordRevision is the revision at which Record last changed.
	RecordRevision int64 `json:"record_revision,omitempty"`
	Settings
	// Manual has the last runs that users have started, newest first.
	Manual []Run `json:"manual,omitempty"`
}

// Period is a time during which a schedule was active with one expression. It excludes Since, and includes Until.
type Period struct {
	Cron     string `json:"cron"`
	Timezone string `json:"timezone"`
	Since    int64  `json:"since"`
	Until    int64  `json:"until"`
}

// maxPeriods limits Definition.Earlier.
const maxPeriods = 8

// IDLength is the length of Definition.ID.
const IDLength = 32

// Change returns the next revision. unfinished is the result of Timetable.Unfinished.
func (d Definition) Change(s Settings, now int64, unfinished []Period) Definition {
	d.Revision++
	if s.Cron != d.Cron || s.Timezone != d.Timezone || s.Paused != d.Paused {
		d.Since, d.Earlier = now, unfinished
	}
	if !reflect.DeepEqual(s.Record, d.Record) {
		d.RecordRevision = d.Revision
	}
	d.Settings = s
	return d
}

// AddManual returns the definition with another manual run.
func (d Definition) AddManual(r Run) Definition {
	d.Manual = latestRuns([]Run{r}, d.Manual)
	return d
}

// ManualRun finds the manual run that a request with this key has started.
func (d *Definition) ManualRun(key string) (Run, bool) {
	if i := slices.IndexFunc(d.Manual, func(r Run) bool { return r.Key == key }); i >= 0 {
		return d.Manual[i], true
	}
	return Run{}, false
}

// DecodeDefinition decodes and checks a stored definition, except for its time zone.
func DecodeDefinition(value []byte) (d Definition, err error) {
	if err := json.Unmarshal(value, &d); err != nil {
		return d, err
	}
	if err := d.Check(); err != nil {
		return d, err
	}
	for _, p := range append([]Period{{Cron: d.Cron}}, d.Earlier...) {
		if _, err := ParseCron(p.Cron, time.UTC); err != nil {
			return d, fmt.Errorf("cron: %w", err)
		}
	}
	return d, nil
}

// Check rejects a decoded definition that no request can have stored. It does not parse Cron and Timezone.
func (d *Definition) Check() error {
	if len(d.ID) != IDLength || d.Topic == "" || !ValidMissed(d.Missed) || !plausible(d.Since) || d.Record.Partition != nil && *d.Record.Partition < 0 {
		return errors.New("a field is missing or out of range")
	}
	if slices.ContainsFunc(d.Earlier, func(p Period) bool { return !plausible(p.Since) || !plausible(p.Until) }) {
		return errors.New("an earlier period is out of range")
	}
	return nil
}

// plausible reports whether t is from 1970 to the year 9999.
func plausible(t int64) bool { return t >= 0 && t < 253402300800000 }
