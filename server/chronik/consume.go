package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/csvjson"
	"github.com/chroniklog/chronik/server/when"
)

// ConsumeCmd reads records.
type ConsumeCmd struct {
	Remote       `embed:"" set:"outputs=text,json,csv"`
	Topics       []string    `arg:"" name:"topic" help:"Topics to read."`
	From         string      `name:"from" default:"earliest" placeholder:"WHERE" help:"Start position: earliest (the default), latest, an offset, -N for the last N records of each partition or of --key, or a time."`
	Since        string      `name:"since" placeholder:"TIME" help:"Start at this time: 2026-01-31 or '2026-01-31 12:00' in your time zone, or 2h for two hours ago."`
	Until        string      `name:"until" placeholder:"TIME" help:"Print only records before this time."`
	Key          *string     `name:"key" binary:"" short:"k" placeholder:"TEXT" help:"Print only records with this key."`
	Where        string      `name:"where" short:"w" placeholder:"EXPRESSION" help:"Print only records that match this CEL expression, such as 'json.total > 6000'."`
	Decode       bool        `name:"decode" help:"Print Avro, Protobuf and JSON Schema records as JSON."`
	Group        string      `name:"group" short:"g" placeholder:"NAME" help:"Read as a member of this consumer group, and commit offsets."`
	Follow       bool        `name:"follow" short:"f" help:"Wait for new records until interrupted, instead of stopping at the end."`
	Limit        count       `name:"limit" short:"n" placeholder:"N" help:"Stop after this many records."`
	Partition    partitionID `name:"partition" short:"p" default:"-1" placeholder:"N" help:"Read only this partition."`
	Delimiter    string      `name:"delimiter" short:"d" default:"\\n" placeholder:"TEXT" help:"Text to print after each value. Accepts Go escape sequences. Default: a line feed."`
	Exact        bool        `name:"exact" short:"x" help:"Print the exact bytes of each value, with no delimiter."`
	KeySeparator string      `name:"key-separator" short:"K" placeholder:"TEXT" help:"Print the key and this text before each value."`
	Columns      string      `name:"columns" placeholder:"NAMES" help:"Columns for --output csv, such as offset,key,customer.id. Default: the fields of the record."`
	Quiet        bool        `name:"quiet" short:"q" help:"Print only errors to stderr."`
	Retry        `embed:""`
}

// Help shows examples.
func (ConsumeCmd) Help() string {
	return `Prints each value on its own line, in order within each partition, and stops at the end of
the topic unless you add --follow. A tombstone prints nothing. With --output json, each line
is one record as the HTTP API returns it: partition, offset, timestamp, key, value, headers,
and the topic if you read several. With --output csv, each row has those fields or the
--columns, and text that a spreadsheet would run as a formula gets an apostrophe.

With --follow, partitions that are added later are read from their beginning. Without --group,
the command fails if a topic is deleted or re-created.

With --key or --where, the nodes search all partitions. A --where expression can use topic,
partition, offset, timestamp, key, value, json (the parsed value) and headers. Records that
cannot be evaluated (a missing field, for example) are skipped and counted.

With --key, --follow ends after the last record of a closed stream, and a warning says if the
beginning of the key's history may have been deleted.

With --decode, the nodes decode values and keys with their registered schemas. A record that
cannot be decoded is printed as stored and reported on stderr. --key and --where compare keys
as stored, so they do not find an encoded key by its JSON.

With --group, offsets are committed after the records are printed, and the next run resumes
from there. Run several copies to share the partitions. Ctrl-C leaves the group. A missing
topic is created if automatic topic creation is on.

If a node goes down, the command reports it and resumes through another node after the last
record that it printed. It gives up after an hour without a response. --retry-for changes
that timeout.

Examples:

    chronik consume greetings
    chronik consume orders --follow --from latest --output json
    chronik consume orders payments --follow --output json
    chronik consume orders --output csv --columns timestamp,key,total > orders.csv
    chronik consume orders --from -10
    chronik consume orders --since '2026-01-31 12:00' --until '2026-01-31 12:15'
    chronik consume orders --where 'json.customer.id == "c17"' --since 2h
    chronik consume orders --decode
    chronik consume orders --key u1 --output json
    chronik consume orders --key u1 --follow
    chronik consume orders --key u1 --from -20
    chronik consume orders --group billing --follow
    chronik consume images --partition 0 --from 7 -n 1 --exact > a.png`
}

// Run reads until the end that the partitions had when it began, the limit, or
// with --follow an interrupt.
func (c ConsumeCmd) Run(ctx context.Context, streams Streams) error {
	start, err := c.start(time.Now())
	if err != nil {
		return err
	}
	if err := c.checkGroup(start); err != nil {
		return err
	}
	slices.Sort(c.Topics)
	c.Topics = slices.Compact(c.Topics)
	if len(c.Topics) > 1 && c.Partition >= 0 {
		return usagef("--partition requires a single topic")
	}
	format, err := c.format()
	if err != nil {
		return err
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	patience := c.patience(api, streams.Err, c.Quiet)
	var topics []client.Topic
	// The nodes merge the partitions of a decoded read, but accept an offset only for a single one.
	merged := c.searches() || c.Decode && start.offset == nil
	if c.Group == "" && (!merged || c.Partition >= 0) { // other reads have a cursor, which identifies the topics
		topics, err = c.describeTopics(ctx, api, patience)
	} else if c.Group == "" && c.Follow { // retries begin after a first complete response, which a stream never is
		err = patience.Do(ctx, func(context.Context) error {
			_, err := api.Topic(ctx, c.Topics[0])
			return err
		})
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sink := &sink{
		out: bufio.NewWriterSize(streams.Out, 256<<10), format: format, limit: int64(c.Limit), full: cancel,
		progress: newProgress(streams, "records", c.Quiet || isTerminal(streams.Out)), warnings: streams.Err,
	}
	if format.columns != nil {
		_, _ = sink.out.Write(format.columns.AppendHeader(nil)) // Flush reports an error
	}
	r := &reader{api: api, cmd: c, start: start, sink: sink, streams: streams, patience: patience}
	switch {
	case c.Group != "":
		err = r.group(ctx)
	case merged && c.Partition < 0:
		err = r.search(ctx, "")
	case merged:
		err = r.search(ctx, topics[0].ID)
	default:
		err = r.partitions(ctx, topics)
	}
	sink.progress.clear()
	sink.summarizeUndecoded()
	if flushed := sink.out.Flush(); flushed != nil {
		return flushed // even at the limit: records were counted that are not in the output
	}
	for _, warning := range format.columns.Warnings() {
		if !c.Quiet {
			fmt.Fprintf(streams.Err, "warning: %s\n", warning)
		}
	}
	if sink.done() || (c.Follow && errors.Is(err, context.Canceled)) {
		return nil
	}
	if errors.Is(err, context.Canceled) {
		return errInterrupted
	}
	if isCode(err, "topic_id_mismatch") {
		return recreatedError(strings.Join(c.Topics, " or "))
	}
	return err
}

// format is the form of one record of the output.
func (c ConsumeCmd) format() (format, error) {
	f := format{json: c.JSON(), decoded: c.Decode, topics: len(c.Topics) > 1, keySeparator: c.KeySeparator}
	switch {
	case c.Output == "csv" && (c.KeySeparator != "" || c.Exact || c.Delimiter != `\n`):
		return f, usagef("--key-separator, --exact and --delimiter cannot be used with --output csv: choose the fields with --columns")
	case c.Output == "csv":
		var err error
		if f.columns, err = csvjson.ParseColumns(c.Columns, f.topics, c.Decode); err != nil {
			return f, usagef("--columns: %v", err)
		}
	case c.Columns != "":
		return f, usagef("--columns requires --output csv")
	}
	if c.Exact {
		return f, nil
	}
	delimiter, err := strconv.Unquote(`"` + strings.ReplaceAll(c.Delimiter, `"`, `\"`) + `"`)
	if err != nil {
		return f, usagef("--delimiter %q has an invalid escape sequence: use \\n, \\t, \\x00 or \\\\", c.Delimiter)
	}
	f.delimiter = delimiter
	return f, nil
}

// start is a parsed --from or --since. At most one of its first parts is set;
// with none it is the earliest record.
type start struct {
	latest bool
	offset *int64
	tail   int64
	time   time.Time

	until time.Time // of --until; zero: none
}

// start parses the flags that say which stretch to read.
func (c ConsumeCmd) start(now time.Time) (s start, err error) {
	if c.Since == "" {
		s, err = parseStart(c.From, now)
	} else if c.From != "earliest" {
		err = usagef("--since and --from cannot be used together: both set the start position")
	} else if !when.Before1970(c.Since, now) {
		s.time, err = parseTime("--since", c.Since, now)
	}
	if err == nil && c.Until != "" {
		s.until, err = parseTime("--until", c.Until, now)
	}
	switch {
	case err != nil:
	case c.Follow && c.Until != "":
		err = usagef("--until and --follow cannot be used together: --follow never stops")
	case c.Until != "" && s.until.Before(s.time):
		err = usagef("--until is before the start time")
	}
	return s, err
}

// parseTime reads a time, of which a duration alone is one before now.
func parseTime(flag, text string, now time.Time) (time.Time, error) {
	t, err := when.Parse(text, now)
	if err == nil {
		return t, nil
	}
	if t, ago := when.Parse("-"+text, now); ago == nil {
		return t, nil
	}
	return t, usagef("%s %q: %v", flag, text, err)
}

func parseStart(from string, now time.Time) (start, error) {
	switch from {
	case "earliest":
		return start{}, nil
	case "latest":
		return start{latest: true}, nil
	}
	if n, err := strconv.ParseInt(from, 10, 64); err == nil {
		if n < 0 {
			return start{tail: -n}, nil
		}
		return start{offset: &n}, nil
	}
	if _, fractional := when.Fractional(from); fractional { // its whole values would be offsets
		return start{}, usagef("--from %q: a number is an offset here; for a Unix time use --since", from)
	}
	if when.Before1970(from, now) {
		return start{}, nil
	}
	t, err := when.Parse(from, now)
	if err != nil {
		return start{}, usagef("--from %q: use earliest, latest, an offset, -N, "+
			"or a time such as 2026-01-31T12:00:00Z; %v", from, err)
	}
	return start{time: t}, nil
}

// in resolves the start to an offset of p; at looks a time up.
func (s start) in(p part, at func(time.Time) (int64, error)) (int64, error) {
	switch {
	case s.latest:
		return p.end, nil
	case s.offset != nil && *s.offset > p.end:
		return 0, fmt.Errorf("%s/%d ends at offset %d, before %d", p.topic, p.number, p.end, *s.offset)
	case s.offset != nil:
		return *s.offset, nil
	case s.tail > 0:
		return max(p.begin, p.end-s.tail), nil
	case !s.time.IsZero():
		return at(s.time)
	default:
		return p.begin, nil
	}
}
