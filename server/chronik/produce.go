package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/csvjson"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// writeBytes and writeRecords bound, roughly, the lines that are written at once.
const (
	writeBytes   = 4 << 20
	writeRecords = 100_000
)

// ProduceCmd appends records.
type ProduceCmd struct {
	Remote        `embed:""`
	Topic         string            `arg:"" help:"Topic to write to. The node creates it if automatic topic creation is on."`
	Input         inputFormat       `name:"input" placeholder:"raw|text|json|csv" help:"Format of stdin. Default: raw, with a warning if it looks like another."`
	Delimiter     csvjson.Delimiter `name:"delimiter" placeholder:"NAME" help:"Delimiter for --input csv: comma, semicolon, tab or pipe. Default: detected in the header."`
	InferTypes    bool              `name:"infer-types" help:"With --input csv, keep numbers and booleans, and make empty cells null. Values such as 007 stay strings."`
	StringColumns []string          `name:"string-columns" placeholder:"NAME" help:"With --infer-types, the columns that stay strings, separated by commas."`
	Key           string            `name:"key" binary:"" short:"k" help:"Key for every record."`
	Header        []string          `name:"header" binary:"" short:"H" sep:"none" placeholder:"NAME=VALUE" help:"Add a header to every record. Repeatable."`
	KeySeparator  string            `name:"key-separator" short:"K" placeholder:"TEXT" help:"Split each line into key and value at the first occurrence of this text, which may be an escape such as \\t. A line without it has no key."`
	KeyField      string            `name:"key-field" placeholder:"FIELD" help:"Use this JSON field or CSV column as the key, such as host or user.id. A line without it has no key."`
	Partition     partitionID       `name:"partition" short:"p" default:"-1" placeholder:"N" help:"Write every record to this partition. Default: chosen automatically."`
	Acks          string            `name:"acks" enum:"all,leader,none" default:"all" help:"Acknowledgment to wait for: all, leader or none."`
	Delay         milliseconds      `name:"delay" placeholder:"DURATION" help:"Keep queues from delivering each record for this long. Other readers see it immediately."`
	TTL           milliseconds      `name:"ttl" placeholder:"DURATION" help:"Make each key expire after this long: its value in a compacted topic, and otherwise its whole history."`
	Close         bool              `name:"close" help:"End the key's stream with the last record. Followers end, and later writes fail."`
	Expect        *keyOffset        `name:"expect-key-offset" placeholder:"N" help:"Write all records or none, and only if the key's last record has this offset. Use -1 for a key without records."`
	File          []string          `name:"file" short:"f" sep:"none" placeholder:"FILE" help:"Write this whole file as one record instead of reading lines. Use - for stdin. Repeatable."`
	Schema        schemaVersion     `name:"schema" placeholder:"latest|N" help:"Encode each value, which must be JSON, with this version of the topic's subject."`
	KeySchema     schemaVersion     `name:"key-schema" placeholder:"latest|N" help:"Encode each key, which must be JSON, with this version of the subject TOPIC-key."`
	Message       string            `name:"schema-message" placeholder:"NAME" help:"Protobuf message for --schema. Default: the first in the schema."`
	Quiet         bool              `name:"quiet" short:"q" help:"Print only errors to stderr."`
	Retry         `embed:""`
}

// Help shows examples.
func (ProduceCmd) Help() string {
	return `Each line of stdin becomes one record, and an empty line becomes an empty record. The line
feed and a byte-order mark at the start of a line are removed; a carriage return is kept.
Convert UTF-16 input to UTF-8 first. If the topic rejects a line, the error gives the line
number, and the command stops there.

With --input text, the carriage return of a CRLF is removed too. With --input json, each
document or element of an array becomes one record of compact JSON, however it is indented.
With --input csv, each row becomes a JSON object whose names are in the first row. Its values
are strings unless you add --infer-types.

With --schema, the subject is TOPIC-value, or the topic's chronik.value.schema if that is set.
Blank lines are skipped with --schema or --key-field.

Each record is written once and in order, even if nodes are killed, restarted or replaced.
The command reports the outage, retries through the other nodes, and gives up after an hour
without progress. --retry-for changes that timeout, up to 24h.

Lines are sent in batches. The first batch holds up to 16 KiB. The limit doubles with each
full batch, up to 1 MiB, and halves when a byte quota throttles the command.

After a failure, the error gives the number of acknowledged records. Those records are
stored. Later records may or may not have been written.

With --expect-key-offset, the whole input is one atomic batch of one key, which must fit into
the topic's max.message.bytes. The command prints the offset of its last record, which the next
write expects. If the key is at another offset, nothing is written and the exit code is 3; with
--output json, stdout then has current_offset. With --close, the input is also one atomic
batch, so write a long stream first, and then close it with its last record.

Examples:

    echo hello | chronik produce greetings
    tail -F access.log | chronik produce access -H host=web1
    printf 'u1:{"n":1}\nu2:{"n":2}\n' | chronik produce users --key-separator :
    chronik produce logins --key-field user.id < logins.ndjson
    chronik produce orders --input json < orders.json
    chronik produce customers --input csv --key-field id < customers.csv
    chronik produce images --file a.png -k a.png
    echo '{"id":7,"total":9.5}' | chronik produce orders --schema latest
    echo 'send reminder' | chronik produce jobs --delay 10m
    echo created | chronik produce orders --key order-17 --expect-key-offset -1
    echo bye | chronik produce chats --key chat-7 --close --ttl 24h
    chronik topic create presence --config cleanup.policy=compact
    echo online | chronik produce presence --key u1 --ttl 30s`
}

// Run appends files or lines.
func (c ProduceCmd) Run(ctx context.Context, streams Streams) error {
	if err := c.checkInput(); err != nil {
		return err
	}
	record, err := c.template()
	if err != nil {
		return err
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if err := c.checkDeduplicated(); err != nil {
		return err
	}
	o := client.ProduceOptions{
		Partition: int32(c.Partition), Acks: c.Acks, Delay: c.Delay.duration(), TTL: c.TTL.duration(),
		Schema: int32(c.Schema), KeySchema: int32(c.KeySchema), SchemaMessage: c.Message,
	}
	p := &producer{
		cmd: c, record: record, streams: streams, progress: newProgress(streams, "records", c.Quiet),
		writer: client.NewWriter(c.patience(api, streams.Err, c.Quiet), c.Topic, o), parser: lineParser{cmd: c, warnings: streams.Err},
	}
	if c.atomicFlag() != "" {
		return p.writeAtomic(ctx, (*int64)(c.Expect))
	}
	if len(c.File) > 0 {
		err = p.files(ctx)
	} else {
		err = p.lines(ctx)
	}
	p.progress.clear()
	if err != nil {
		return fmt.Errorf("%w\nrecords acknowledged: %d", err, p.written)
	}
	p.parser.finish(p.written)
	return p.summary()
}

// template is what all records share.
func (c ProduceCmd) template() (client.OutRecord, error) {
	var r client.OutRecord
	if c.Key != "" && c.KeySeparator != "" {
		return r, usagef("--key and --key-separator cannot be used together")
	}
	if c.KeyField != "" && (c.Key != "" || c.KeySeparator != "" || len(c.File) > 0) {
		return r, usagef("--key-field cannot be used with --key, --key-separator or --file")
	}
	if c.Message != "" && c.Schema == 0 {
		return r, usagef("--schema-message requires --schema")
	}
	const needsKey = "%s requires --key, --key-separator or --key-field"
	switch {
	case c.Key != "" || c.KeySeparator != "" || c.KeyField != "":
	case c.KeySchema != 0:
		return r, usagef(needsKey, "--key-schema")
	case c.atomicFlag() != "":
		return r, usagef(needsKey, c.atomicFlag())
	case c.TTL != 0:
		return r, usagef(needsKey, "--ttl")
	}
	if c.atomicFlag() != "" && c.Acks == "none" {
		return r, usagef("%s cannot be used with --acks none, which returns no offset", c.atomicFlag())
	}
	if c.Key != "" {
		r.Key = []byte(c.Key)
	}
	var err error
	r.Headers, err = parseHeaders(c.Header)
	return r, err
}

// parseHeaders parses the values of --header.
func parseHeaders(flags []string) (headers []client.Header, err error) {
	for _, h := range flags {
		name, value, ok := strings.Cut(h, "=")
		if !ok || name == "" || !utf8.ValidString(name) {
			return nil, usagef("--header %q: use NAME=VALUE, with a name in UTF-8", h)
		}
		headers = append(headers, client.Header{Name: name, Value: []byte(value)})
	}
	return headers, nil
}

// producer is one run of ProduceCmd.
type producer struct {
	cmd      ProduceCmd
	writer   *client.Writer
	record   client.OutRecord
	streams  Streams
	progress *progress
	written  int64
	bytes    int64 // of values, written
	batch    []client.OutRecord
	numbers  []int64 // of the batch's lines
	parser   lineParser
}

// lines appends every line of the input: what has come while the last lines were
// written goes together.
func (p *producer) lines(ctx context.Context) error {
	stop := make(chan struct{})
	defer close(stop)
	chunks, free := readChunks(p.parser.asLines(p.streams.In), stop)
	for first := true; ctx.Err() == nil; first = false {
		var taken []chunk
		var invalid error
		select {
		case c := <-chunks:
			if first {
				if err := p.begin(&c); err != nil {
					return err
				}
			}
			taken, invalid = p.take(c, chunks)
		case <-ctx.Done():
			continue
		}
		if err := p.flush(ctx); err != nil {
			return err
		}
		end := taken[len(taken)-1].err
		switch {
		case invalid != nil:
			return invalid
		case errors.Is(end, io.EOF):
			return nil
		case errors.Is(end, errLineTooLong):
			return fmt.Errorf("%s: %w", p.parser.position(p.parser.read+1), end)
		case end != nil:
			return end
		}
		for _, c := range taken {
			select {
			case free <- c.lines:
			default:
			}
		}
	}
	return errInterrupted
}

// begin takes the input's first lines.
func (p *producer) begin(c *chunk) (err error) {
	if c.lines, err = beginning(c.lines); err == nil && looksUTF16(c.lines) && !p.cmd.Quiet {
		fmt.Fprintln(p.streams.Err, "chronik: the input looks like UTF-16; its bytes are written unchanged, "+
			"split at each line feed (convert it with iconv -f UTF-16LE -t UTF-8)")
	}
	return err
}

// take makes records of a chunk's lines, and of those that wait behind it, up to an invalid one.
func (p *producer) take(c chunk, chunks <-chan chunk) (taken []chunk, err error) {
	for size := 0; ; {
		size += len(c.lines)
		taken = append(taken, c)
		err = eachLine(c.lines, p.addLine)
		if err != nil || c.err != nil || size >= writeBytes || len(p.batch) >= writeRecords {
			return taken, err
		}
		select {
		case c = <-chunks:
		default:
			return taken, nil
		}
	}
}

func (p *producer) addLine(line []byte) error {
	r := p.record
	ok, err := p.parser.parse(line, &r)
	if ok {
		p.batch, p.numbers = append(p.batch, r), append(p.numbers, p.parser.read)
	}
	return err
}

// errInterrupted: what was read before the interrupt is written.
var errInterrupted = errors.New("interrupted")

// flush writes the batch.
func (p *producer) flush(ctx context.Context) error {
	n, err := p.writer.Write(ctx, p.batch)
	for i := range p.batch[:n] {
		p.bytes += int64(len(p.batch[i].Value))
	}
	p.written += int64(n)
	p.progress.show(p.written, p.bytes)
	if client.IsRecordError(err) {
		return fmt.Errorf("%s: %w%s", p.parser.position(p.numbers[n]), err, p.schemaHint(p.batch[n].Value, err))
	}
	p.batch, p.numbers = p.batch[:0], p.numbers[:0]
	return err
}

// schemaHint names the flag for a rejected line, which the node's message cannot.
func (p *producer) schemaHint(value []byte, err error) string {
	switch text := string(bytes.TrimSpace(value)); {
	case !isCode(err, "invalid_schema"):
	case text == "{", text == "[":
		return "\neach line is one record: pass an indented document with --file, or through jq -c, or use --input json"
	case p.cmd.Schema == 0 && strings.Contains(err.Error(), " schema=latest"):
		return "\nto encode JSON with the topic's schema, add --schema latest"
	}
	return ""
}

// files appends each file as one record.
func (p *producer) files(ctx context.Context) error {
	for _, name := range p.cmd.File {
		r, contentType, err := p.readFile(name)
		if err != nil {
			return err
		}
		placed, err := p.writer.WriteBody(ctx, r, contentType)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		p.written++
		p.bytes += int64(len(r.Value))
		p.progress.show(p.written, p.bytes)
		if p.cmd.JSON() {
			if err := writeJSON(p.streams.Out, placed); err != nil {
				return err
			}
		}
	}
	return nil
}

// readFile returns the record for a value of --file.
func (p *producer) readFile(name string) (r client.OutRecord, contentType string, err error) {
	r = p.record
	if name == "-" {
		r.Value, err = io.ReadAll(io.LimitReader(p.streams.In, maxLineBytes))
	} else {
		r.Value, err = os.ReadFile(name)
	}
	if err != nil || p.cmd.Schema == 0 {
		return r, mime.TypeByExtension(filepath.Ext(name)), err
	}
	r.Value, err = textinput.UTF8(r.Value)
	if err != nil {
		return r, "", fmt.Errorf("%s: %w", name, err)
	}
	return r, "application/json", nil
}

// summary says what was done.
func (p *producer) summary() error {
	seconds := time.Since(p.progress.started).Seconds()
	if p.cmd.JSON() && len(p.cmd.File) == 0 {
		return writeJSON(p.streams.Out, struct {
			Records int64   `json:"records"`
			Bytes   int64   `json:"bytes"`
			Seconds float64 `json:"seconds"`
		}{p.written, p.bytes, seconds})
	}
	if !p.cmd.Quiet {
		fmt.Fprintln(p.streams.Err, p.progress.line(p.written, p.bytes))
	}
	return nil
}
