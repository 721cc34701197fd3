package api

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/suggest"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/queue"
)

// scheduleSettingsJSON is schema ScheduleSettings.
type scheduleSettingsJSON struct {
	Cron     *string   `json:"cron"`
	Timezone *string   `json:"timezone"`
	Topic    *string   `json:"topic"`
	Record   *struct{} `json:"record"` // its fields are in rawRecord
	Missed   *string   `json:"missed"`
	Paused   *bool     `json:"paused"`

	ValidateOnly bool `json:"validate_only"`

	// These are ignored, so that a client can send back what it got.
	Name       string            `json:"name"`
	Owner      string            `json:"owner"`
	NeedsOwner bool              `json:"needs_owner"`
	CreatedAt  any               `json:"created_at"`
	NextRuns   []json.RawMessage `json:"next_runs"`
	LastRuns   []json.RawMessage `json:"last_runs"`
	Error      string            `json:"error"`
	ErrorSince any               `json:"error_since"`

	rawRecord []byte          // as it was sent
	nulls     map[string]bool // the fields that are null
}

// decode implements verbatimBody.
func (j *scheduleSettingsJSON) decode(data []byte) error {
	data, err := recordjson.TrimJSONBOM(data)
	if err != nil {
		return err
	}
	data, j.rawRecord = cutObject(data, "record")
	if data, err = recordjson.Decode(data, j); err != nil {
		return err
	}
	if j.nulls = map[string]bool{}; j.Record == nil {
		j.rawRecord = nil
	}
	return findNulls(j.nulls, "", data)
}

// cutObject returns the object in a top-level field, and the body with that object blanked, so that errors keep their positions.
func cutObject(body []byte, field string) (rest, object []byte) {
	dec := jsontext.NewDecoder(bytes.NewReader(body), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if open, err := dec.ReadToken(); err != nil || open.Kind() != '{' {
		return body, nil
	}
	for dec.PeekKind() == '"' {
		name, err := dec.ReadToken()
		if err != nil {
			break
		}
		wanted := strings.EqualFold(name.String(), field)
		value, err := dec.ReadValue()
		if err != nil {
			break
		}
		if end := int(dec.InputOffset()); wanted && value.Kind() == '{' {
			start := end - len(value)
			return slices.Concat(body[:start+1], bytes.Repeat([]byte(" "), len(value)-2), body[end-1:]), body[start:end]
		}
	}
	return body, nil
}

// parseScheduleRecord parses schema ScheduleRecord, which has some of the fields of a record in a batch.
func parseScheduleRecord(object []byte, limits recordjson.Limits) (*server.ScheduleRecord, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(object, &fields); err != nil {
		return nil, problem.InvalidField("record", "expected a JSON object")
	}
	known := []string{"key", "key_encoding", "value", "json", "encoding", "headers", "partition"}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(known, name) {
			field := "record." + problem.Clip(name)
			return nil, &problem.Error{
				Code: problem.CodeUnknownField, Members: problem.Members{Field: field},
				Detail: field + ": unknown field of a schedule's record" + suggest.Name(name, known),
			}
		}
	}
	var r recordjson.Record
	if err := recordjson.NewScanner(limits).Line(object, &r); err != nil {
		return nil, problem.InField(err, "record")
	}
	out := &server.ScheduleRecord{Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, server.ScheduleHeader{Name: h.Key, Value: h.Value})
	}
	// As in a write of a JSON body. The endpoint of a webhook needs the type to parse the record.
	typed := slices.ContainsFunc(out.Headers, func(h server.ScheduleHeader) bool { return strings.EqualFold(h.Name, logheader.ContentType) })
	if (r.Document || fields["json"] != nil) && r.Value != nil && !typed {
		out.Headers = append(out.Headers, server.ScheduleHeader{Name: logheader.ContentType, Value: []byte(response.TypeJSON)})
	}
	if r.Partition != server.AnyPartition {
		out.Partition = &r.Partition
	}
	return out, nil
}

// scheduleJSON is schema Schedule.
type scheduleJSON struct {
	Name       string               `json:"name"`
	Cron       string               `json:"cron"`
	Timezone   string               `json:"timezone"`
	Topic      string               `json:"topic"`
	Record     *scheduleRecordJSON  `json:"record,omitempty"`
	Missed     string               `json:"missed"`
	Paused     bool                 `json:"paused"`
	Owner      string               `json:"owner,omitempty"`
	NeedsOwner bool                 `json:"needs_owner,omitempty"`
	CreatedAt  time.Time            `json:"created_at"`
	NextRuns   []time.Time          `json:"next_runs"`
	LastRuns   []client.ScheduleRun `json:"last_runs"`
	Error      string               `json:"error,omitempty"`
	ErrorSince time.Time            `json:"error_since,omitzero"`
}

// scheduleListJSON is schema ScheduleList.
type scheduleListJSON struct {
	Schedules     []scheduleJSON `json:"schedules"`
	NextPageToken string         `json:"next_page_token,omitempty"`
}

// scheduleRecordJSON is schema ScheduleRecord in a response.
type scheduleRecordJSON struct {
	Key         *string              `json:"key,omitempty"`
	KeyEncoding string               `json:"key_encoding,omitempty"`
	Value       *string              `json:"value"`
	Encoding    string               `json:"encoding,omitempty"`
	Headers     []scheduleHeaderJSON `json:"headers,omitempty"`
	Partition   *int32               `json:"partition,omitempty"`
}

// scheduleHeaderJSON is schema Header.
type scheduleHeaderJSON struct {
	Name     string  `json:"name"`
	Value    *string `json:"value"`
	Encoding string  `json:"encoding,omitempty"`
}

// newScheduleJSON omits the record.
func (s *Server) newScheduleJSON(sc *server.Schedule, status server.ScheduleStatus) scheduleJSON {
	out := scheduleJSON{
		Name: sc.Name, Cron: sc.Cron, Timezone: sc.Timezone, Topic: sc.Topic, Missed: sc.Missed, Paused: sc.Paused,
		Owner: sc.Owner, CreatedAt: time.UnixMilli(sc.CreatedAt).UTC(), NextRuns: []time.Time{}, LastRuns: []client.ScheduleRun{},
		NeedsOwner: s.isLockedOut(&queue.Owner{Principal: sc.Owner, Login: queue.Login(sc.Login)}),
	}
	for _, due := range status.Next {
		out.NextRuns = append(out.NextRuns, time.UnixMilli(due).In(status.Zone))
	}
	for _, run := range status.Last {
		out.LastRuns = append(out.LastRuns, newScheduleRunJSON(run, status.Zone))
	}
	if f := status.Failure; f != nil {
		out.Error, out.ErrorSince = f.Reason, time.UnixMilli(f.Since).UTC()
	}
	return out
}

func newScheduleRunJSON(r server.ScheduleRun, zone *time.Location) client.ScheduleRun {
	return client.ScheduleRun{
		DueAt: time.UnixMilli(r.Due).In(zone), WrittenAt: time.UnixMilli(r.Written).In(zone),
		JobID: client.JobID{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}, Manual: r.Key != "", Skipped: r.Skipped,
	}
}

func newScheduleRecordJSON(r *server.ScheduleRecord) *scheduleRecordJSON {
	text := func(b []byte) (_ *string, encoding string) {
		switch {
		case b == nil:
			return nil, ""
		case utf8.Valid(b):
			return new(string(b)), "utf8"
		}
		return new(base64.StdEncoding.EncodeToString(b)), "base64"
	}
	out := &scheduleRecordJSON{Partition: r.Partition}
	out.Key, out.KeyEncoding = text(r.Key)
	out.Value, out.Encoding = text(r.Value)
	for _, h := range r.Headers {
		value, encoding := text(h.Value)
		out.Headers = append(out.Headers, scheduleHeaderJSON{h.Name, value, encoding})
	}
	return out
}
