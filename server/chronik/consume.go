package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/when"
)

// maxPartitionsAtOnce bounds the requests that one consume holds open.
const maxPartitionsAtOnce = 256

// ConsumeCmd reads records.
type ConsumeCmd struct {
	Remote       `embed:""`
	Topics       []string    `arg:"" name:"topic" help:"Topics to read."`
	From         string      `name:"from" default:"earliest" placeholder:"WHERE" help:"Where to start: earliest (without it), latest, an offset, -N for the last N of each partition, or a time."`
	Since        string      `name:"since" placeholder:"TIME" help:"Only records from this time on: 2026-01-31, '2026-01-31 12:00', both in your own zone, or 2h for two hours ago."`
	Until        string      `name:"until" placeholder:"TIME" help:"Only records before this time."`
	Key          *string     `name:"key" short:"k" placeholder:"TEXT" help:"Only records with this key."`
	Where        string      `name:"where" short:"w" placeholder:"EXPRESSION" help:"Only records for which this is true, such as 'json.total > 6000'."`
	Group        string      `name:"group" short:"g" placeholder:"NAME" help:"Read as a member of this consumer group: it shares the partitions out among its members and keeps what each has read."`
	Follow       bool        `name:"follow" short:"f" help:"Wait for new records until interrupted, instead of stopping at the end."`
	Limit        count       `name:"limit" short:"n" placeholder:"N" help:"Stop after this many records."`
	Partition    partitionID `name:"partition" short:"p" default:"-1" placeholder:"N" help:"Only this partition."`
	Delimiter    string      `name:"delimiter" short:"d" default:"\\n" placeholder:"TEXT" help:"Text after each value, with Go's escapes; a line feed without it."`
	Exact        bool        `name:"exact" short:"x" help:"Nothing after each value: the exact bytes of the records, one after another."`
	KeySeparator string      `name:"key-separator" short:"K" placeholder:"TEXT" help:"Print each key and this text before its value."`
	Quiet        bool        `name:"quiet" short:"q" help:"Say nothing on stderr but errors."`
	Retry        `embed:""`
}

// Help shows examples.
func (ConsumeCmd) Help() string {
	return `Records of one partition come in their order. With --output json each line is
one record with its partition, offset, timestamp, key and headers, as the HTTP API
gives it, and of several topics with its own. A tombstone has no value and prints nothing in text.

When its node goes away it says so, waits, and goes on through any node of the cluster
behind the last record that it printed. --server takes several addresses with commas
between them, of which one has to answer at first. After an hour without an answer it
gives up; --retry-for=10m is another time, and also waits for the first answer.

Examples:

    chronik consume greetings
    chronik consume orders --follow --from latest --output json
    chronik consume orders payments --follow --output json
    chronik consume orders --since 2h
    chronik consume orders --since '2026-01-31 12:00' --until '2026-01-31 12:15'
    chronik consume images --partition 0 --from 7 -n 1 --exact > a.png

With --key and --where the nodes look for the records, in all partitions. --where is CEL
over topic, partition, offset, timestamp, key, value, json (the value's document) and
headers. What it fails on, as for lack of a member, is left out and counted.

    chronik consume orders --where 'json.customer.id == "c17"' --since 2h
    chronik consume orders --key u1 --output json

With --group the records are acknowledged once they are written, and the next time
the group goes on after them; run it several times to share the work. ^C leaves the
group. A topic that does not exist is created, where the node does so for produce.

    chronik consume orders --group billing --follow`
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
		return usagef("--partition is for a single topic")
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
	var partitions []part
	if c.Group == "" && !c.searches() {
		if partitions, err = c.partitions(ctx, api, patience); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sink := &sink{
		out: bufio.NewWriterSize(streams.Out, 256<<10), format: format, limit: int64(c.Limit), full: cancel,
		progress: newProgress(streams, "records", c.Quiet || isTerminal(streams.Out)),
	}
	r := &reader{api: api, cmd: c, start: start, sink: sink, streams: streams, patience: patience}
	switch {
	case c.Group != "":
		err = r.group(ctx)
	case c.searches():
		err = r.search(ctx)
	default:
		err = c.read(ctx, r, partitions)
	}
	sink.progress.clear()
	if flushed := sink.out.Flush(); flushed != nil {
		return flushed // even at the limit: records were counted that are not in the output
	}
	if sink.done() || (c.Follow && errors.Is(err, context.Canceled)) {
		return nil
	}
	if errors.Is(err, context.Canceled) {
		return errInterrupted
	}
	return err
}

// part is a partition of a topic.
type part struct {
	topic      string
	number     int32
	begin, end int64 // of its log
}

func (c ConsumeCmd) partitions(ctx context.Context, api *client.Client, patience *patience) (all []part, err error) {
	for _, topic := range c.Topics {
		var list []client.Partition
		err = patience.insist(ctx, func(context.Context) (err error) {
			list, err = api.Partitions(ctx, topic)
			return err
		})
		if err != nil {
			return nil, err
		}
		if int(c.Partition) >= len(list) {
			return nil, fmt.Errorf("topic %s has partitions 0 to %d", topic, len(list)-1)
		}
		if c.Partition >= 0 {
			list = list[c.Partition : c.Partition+1]
		}
		for _, p := range list {
			all = append(all, part{topic, p.Partition, p.LogStartOffset, p.HighWatermark})
		}
	}
	if len(all) > maxPartitionsAtOnce {
		return nil, fmt.Errorf("%s: %d partitions, and at most %d are read at once: choose one with --partition",
			strings.Join(c.Topics, ", "), len(all), maxPartitionsAtOnce)
	}
	return all, nil
}

// read runs one reader per partition; the first failure stops the others.
func (c ConsumeCmd) read(ctx context.Context, r *reader, partitions []part) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var group sync.WaitGroup
	for _, p := range partitions {
		group.Go(func() {
			if err := r.partition(ctx, p); err != nil {
				cancel(err)
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}

// format is the form of one record of the output.
func (c ConsumeCmd) format() (format, error) {
	f := format{json: c.JSON(), topics: len(c.Topics) > 1, keySeparator: c.KeySeparator}
	if c.Exact {
		return f, nil
	}
	delimiter, err := strconv.Unquote(`"` + strings.ReplaceAll(c.Delimiter, `"`, `\"`) + `"`)
	if err != nil {
		return f, usagef("--delimiter %q is no text with escapes such as \\n, \\t or \\x00", c.Delimiter)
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
		err = usagef("--since and --from exclude each other: both say where to start")
	} else {
		s.time, err = parseTime("--since", c.Since, now)
	}
	if err == nil && c.Until != "" {
		s.until, err = parseTime("--until", c.Until, now)
	}
	switch {
	case err != nil:
	case c.Follow && c.Until != "":
		err = usagef("--until and --follow exclude each other: one ends, the other does not")
	case c.Until != "" && s.until.Before(s.time):
		err = usagef("--until is before the time to start at")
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
	t, err := when.Parse(from, now)
	if err != nil {
		return start{}, usagef("--from %q: want earliest, latest, an offset, -N, "+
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
