package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Schedule writes a record at the times of a cron expression.
type Schedule struct {
	Name       string          `json:"name"`
	Cron       string          `json:"cron"`
	Timezone   string          `json:"timezone"`
	Topic      string          `json:"topic"`
	Record     *ScheduleRecord `json:"record,omitempty"` // nil in a list, and if the user may not see it
	Missed     string          `json:"missed"`
	Paused     bool            `json:"paused"`
	Owner      string          `json:"owner,omitempty"`       // whose permissions and quota apply to its writes
	NeedsOwner bool            `json:"needs_owner,omitempty"` // the owner can no longer log in
	CreatedAt  time.Time       `json:"created_at"`
	NextRuns   []time.Time     `json:"next_runs"`       // empty while it is paused
	LastRuns   []ScheduleRun   `json:"last_runs"`       // newest first
	Error      string          `json:"error,omitempty"` // why a due record cannot be written
	ErrorSince time.Time       `json:"error_since,omitzero"`
}

// ScheduleRun is a record that a schedule has written.
type ScheduleRun struct {
	DueAt     time.Time `json:"due_at"`
	WrittenAt time.Time `json:"written_at"`
	JobID
	Manual  bool  `json:"manual,omitempty"`  // started by Client.RunSchedule
	Skipped int64 `json:"skipped,omitempty"` // due times before this one that were missed and not written
}

// ScheduleSpec holds the settings to send. A new schedule needs Cron, Topic and Record.
type ScheduleSpec struct {
	Cron     string          `json:"cron,omitempty"`     // five fields, or a descriptor such as @daily
	Timezone string          `json:"timezone,omitempty"` // an IANA name; the default is UTC
	Topic    string          `json:"topic,omitempty"`
	Record   *ScheduleRecord `json:"record,omitempty"`
	Missed   string          `json:"missed,omitempty"` // what is written after downtime: latest (the default), all or none
	Paused   *bool           `json:"paused,omitempty"`
	// ValidateOnly checks the request, and changes nothing.
	ValidateOnly bool `json:"validate_only,omitempty"`
}

// ScheduleRecord is the record that each run writes.
type ScheduleRecord struct {
	OutRecord
	Partition *int32 // nil: chosen as for any write
}

// MarshalJSON encodes bytes that are not UTF-8 as base64.
func (r ScheduleRecord) MarshalJSON() ([]byte, error) {
	text := bytes.TrimSuffix(appendRecord(nil, r.OutRecord), []byte("}\n"))
	if r.Partition != nil {
		text = fmt.Appendf(text, `,"partition":%d`, *r.Partition)
	}
	return append(text, '}'), nil
}

// UnmarshalJSON reverses MarshalJSON.
func (r *ScheduleRecord) UnmarshalJSON(text []byte) error {
	var fields struct {
		GroupRecord
		Partition *int32 `json:"partition"`
	}
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	decoded, err := fields.Record()
	if err != nil {
		return err
	}
	*r = ScheduleRecord{OutRecord{Key: decoded.Key, Value: decoded.Value}, fields.Partition}
	for _, h := range decoded.Headers {
		r.Headers = append(r.Headers, Header{h.Key, h.Value})
	}
	return nil
}

// Schedules calls each for every schedule whose name begins with prefix, in order. A topic that is not empty selects the
// schedules that write to it.
func (c *Client) Schedules(ctx context.Context, prefix, topic string, each func(Schedule) error) error {
	query := url.Values{"limit": {strconv.Itoa(maxPageItems)}}
	if topic != "" {
		query.Set("topic", topic)
	}
	return eachItem(ctx, c, "schedules", prefix, query, each)
}

// Schedule describes a schedule, with its next and last runs.
func (c *Client) Schedule(ctx context.Context, name string) (Schedule, error) {
	return callFor[Schedule](ctx, c, http.MethodGet, Path("schedules", name), nil)
}

// CreateSchedule creates a schedule. If it exists, nothing changes and the error is a [*Problem] with the code schedule_exists.
func (c *Client) CreateSchedule(ctx context.Context, name string, spec ScheduleSpec) (s Schedule, err error) {
	header := http.Header{"Content-Type": {"application/json"}, "If-None-Match": {"*"}}
	err = c.callWithHeader(ctx, http.MethodPut, Path("schedules", name), header, spec, &s)
	return s, err
}

// PutSchedule creates a schedule or replaces its settings. A zero field gets its default, except that Paused is kept.
func (c *Client) PutSchedule(ctx context.Context, name string, spec ScheduleSpec) (Schedule, error) {
	return callFor[Schedule](ctx, c, http.MethodPut, Path("schedules", name), spec)
}

// AlterSchedule changes the settings that are set in spec. A Record replaces the whole record.
func (c *Client) AlterSchedule(ctx context.Context, name string, spec ScheduleSpec) (Schedule, error) {
	return callFor[Schedule](ctx, c, http.MethodPatch, Path("schedules", name), spec)
}

// DeleteSchedule deletes a schedule. The records that it has written remain.
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	return c.Call(ctx, http.MethodDelete, Path("schedules", name), nil, nil)
}

// RunSchedule writes a schedule's record now, even if it is paused. A retry with the same idempotencyKey writes nothing
// and returns the same run. With an empty key, every call writes a record.
func (c *Client) RunSchedule(ctx context.Context, name, idempotencyKey string) (run ScheduleRun, err error) {
	header := http.Header{}
	if idempotencyKey != "" {
		header.Set("Idempotency-Key", idempotencyKey)
	}
	err = c.callWithHeader(ctx, http.MethodPost, Path("schedules", name, "run"), header, nil, &run)
	return run, err
}
