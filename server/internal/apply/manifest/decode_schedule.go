package manifest

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/schedule"
	"github.com/chroniklog/chronik/server/internal/spec/schedulespec"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
	"github.com/chroniklog/chronik/server/queue"
)

const defaultTimezone = "UTC"

func checkScheduleName(name string) error {
	if queue.CheckName(name) != nil || name == "." || name == ".." {
		return fmt.Errorf("the name %.64q is not valid: it must not be . or .., and must have 1 to %d bytes without control characters",
			name, queue.MaxNameBytes)
	}
	return nil
}

func decodeSchedule(o *object) {
	s := Schedule{At: o.at(o.node), Name: o.required("name", checkScheduleName), Paused: o.bool("paused")}
	set := timetable.Settings{
		Cron: o.required("cron", nil), Timezone: o.string("timezone", defaultTimezone), Topic: o.required("topic", domain.CheckTopicName),
		Missed: o.string("missed", timetable.MissedLatest),
	}
	record := &client.ScheduleRecord{}
	if n := o.get("record"); n != nil {
		o.object(n, "a record", func(o *object) { record = decodeRecord(o) })
	} else {
		o.failf(o.node, "a schedule needs the field record, such as \"record: {value: hello}\"")
	}
	set.Record = timetable.Record{Key: record.Key, Value: record.Value}
	for _, h := range record.Headers {
		set.Record.Headers = append(set.Record.Headers, timetable.Header(h))
	}
	if o.valid() {
		err, place := schedule.Normalize(&set), o.node
		if e, ok := errors.AsType[*schedulespec.SettingError](err); ok {
			place = o.place(e.Field)
		}
		o.check(place, err)
	}
	s.Spec = client.ScheduleSpec{Cron: set.Cron, Timezone: set.Timezone, Topic: set.Topic, Missed: set.Missed, Record: record}
	o.manifest.Schedules = append(o.manifest.Schedules, s)
}

// decodeRecord returns the record as a node stores it.
func decodeRecord(o *object) *client.ScheduleRecord {
	r := &client.ScheduleRecord{}
	r.Key = o.binary("key", "key_encoding")
	for _, n := range o.list("headers") {
		o.object(n, "a header", func(o *object) {
			h := client.Header{Value: o.binary("value", "encoding")}
			if name := o.get("name"); name == nil || !isBlank(name) { // "" is a valid name
				h.Name = o.required("name", nil)
			}
			r.Headers = append(r.Headers, h)
		})
	}
	value, document := o.lookup("value"), o.lookup("json")
	switch {
	case (value == nil) == (document == nil):
		o.failf(o.node, "a record needs either value or json")
		o.known = append(o.known, "encoding")
	case value != nil && value.Kind == yaml.ScalarNode:
		r.Value = o.binary("value", "encoding")
	default:
		if document == nil {
			document = value
		}
		r.Value = appendJSON(nil, document)
		if !slices.ContainsFunc(r.Headers, func(h client.Header) bool { return strings.EqualFold(h.Name, "content-type") }) {
			r.Headers = append(r.Headers, client.Header{Name: "content-type", Value: []byte("application/json")})
		}
	}
	if n := o.get("partition"); n != nil {
		partition, err := strconv.ParseUint(o.text(n, "partition"), 10, 31)
		if err != nil {
			o.failf(n, "partition is %.64q: use a whole number of 0 or more", n.Value)
		}
		r.Partition = new(int32(partition))
	}
	return r
}

// binary returns nil for a field that is missing or null.
func (o *object) binary(field, encodingField string) []byte {
	n, encoding := o.get(field), o.choice(encodingField, "utf8", "base64")
	if n == nil {
		return nil
	}
	if encoding == "utf8" {
		return []byte(o.text(n, field))
	}
	decoded, err := base64.StdEncoding.DecodeString(o.text(n, field))
	if err != nil {
		o.failf(n, "%s is not valid base64", field)
	}
	return decoded
}
