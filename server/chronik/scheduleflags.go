package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// maxScheduleFile limits what --file reads. Nodes have a lower limit, and state it.
const maxScheduleFile = 1 << 20

// ScheduleFlags are the optional settings that "schedule create" and "schedule alter" share.
type ScheduleFlags struct {
	Timezone  nonEmpty    `name:"timezone" placeholder:"ZONE" help:"IANA time zone of --cron, such as Europe/Berlin."`
	Value     *string     `name:"value" binary:"" xor:"value" placeholder:"TEXT" help:"Value of the record."`
	File      nonEmpty    `name:"file" short:"f" xor:"value" placeholder:"FILE" help:"Use this file's current content as the value. Use - for stdin."`
	Key       *string     `name:"key" binary:"" short:"k" placeholder:"KEY" help:"Key of the record."`
	Headers   []string    `name:"header" binary:"" short:"H" sep:"none" placeholder:"NAME=VALUE" help:"Header of the record. Repeatable."`
	Partition partitionID `name:"partition" short:"p" default:"-1" placeholder:"N" help:"Write to this partition instead of choosing one automatically."`
	Missed    *string     `name:"missed" enum:"latest,all,none" placeholder:"latest|all|none" help:"Which missed due times to write after downtime. A new schedule writes the latest."`
}

// spec returns the settings that were given. Its record has only the parts that were given, and is nil without any.
func (f *ScheduleFlags) spec(stdin io.Reader) (spec client.ScheduleSpec, err error) {
	spec.Timezone, spec.Missed = string(f.Timezone), *cmp.Or(f.Missed, new(""))
	var r client.ScheduleRecord
	headers := slices.Clone(f.Headers)
	for i, header := range headers { // 'Name: value', as for push requests
		if name, value, ok := strings.Cut(header, ": "); ok && !strings.Contains(name, "=") {
			headers[i] = textinput.Trim(name) + "=" + textinput.Trim(value)
		}
	}
	if r.Headers, err = parseHeaders(headers); err != nil {
		return spec, err
	}
	if f.Key != nil {
		r.Key = []byte(*f.Key)
	}
	if f.Partition >= 0 {
		r.Partition = new(int32(f.Partition))
	}
	if f.Value != nil {
		r.Value = []byte(*f.Value)
	}
	if f.File != "" {
		if r.Value, err = readValueFile(string(f.File), stdin); err != nil {
			return spec, fmt.Errorf("--file: %w", err)
		}
	}
	if r.Value != nil || r.Key != nil || r.Headers != nil || r.Partition != nil {
		spec.Record = &r
	}
	return spec, nil
}

func readValueFile(name string, in io.Reader) ([]byte, error) {
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	value, err := io.ReadAll(io.LimitReader(in, maxScheduleFile+1))
	if len(value) > maxScheduleFile {
		return nil, fmt.Errorf("%s is too large for the record of a schedule: store it elsewhere, and refer to it in the value", name)
	}
	return value, err
}

// withDefaults returns the parts of given, which may be nil, and those of defaults where it has none.
func withDefaults(given, defaults *client.ScheduleRecord) *client.ScheduleRecord {
	if given == nil {
		return defaults
	}
	r := *given
	if r.Key == nil {
		r.Key = defaults.Key
	}
	if r.Value == nil {
		r.Value = defaults.Value
	}
	if r.Headers == nil {
		r.Headers = defaults.Headers
		if json.Valid(defaults.Value) && !json.Valid(r.Value) { // nodes add this header to JSON
			r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h client.Header) bool {
				return h.Name == "content-type" && string(h.Value) == "application/json"
			})
		}
	}
	r.Partition = cmp.Or(r.Partition, defaults.Partition)
	return &r
}

// emptyRecord has an empty value, because a nil one would be a tombstone.
func emptyRecord() *client.ScheduleRecord {
	return &client.ScheduleRecord{OutRecord: client.OutRecord{Value: []byte{}}}
}
