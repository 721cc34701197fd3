package api

import (
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/server/when"
)

var (
	partitionParamNames = []string{
		"cursor", "offset", "from", "timestamp", "tail", "end", "until", "key", "where", "order", "limit", "max_bytes", "min_bytes", "wait",
		"isolation", "clamp", "format", "follow", "value", "topic_id", "strict", columnsParam, bomParam, linearizable, write.KeySchemaParam,
	}
	topicParamNames = []string{
		"cursor", "from", "timestamp", "tail", "until", "key", "where", "order", "limit", "max_bytes", "min_bytes", "wait",
		"isolation", "clamp", "format", "follow", "value", "topic_id", "strict", columnsParam, bomParam, linearizable, write.KeySchemaParam,
	}
	topicsParamNames = []string{
		"topics", "cursor", "from", "timestamp", "tail", "until", "key", "where", "order", "limit", "max_bytes", "min_bytes", "wait",
		"isolation", "clamp", "format", "follow", "value", "strict", columnsParam, bomParam, linearizable,
	}
	// orderNames are the values of the parameter order, by read.Order.
	orderNames = [...]string{"", "time", "newest"}
)

const (
	fromEarliest = "earliest"
	fromLatest   = "latest"
	lastEventID  = "Last-Event-ID"
	columnsParam = "columns"
	bomParam     = "bom"
	// linearizable is the parameter of reads that must see every write acknowledged before them.
	linearizable = "linearizable"
)

// readParams are the query and headers of a read: the engine's options, and what only HTTP needs.
type readParams struct {
	read.Options
	client readClient

	known  []string
	limits *Limits
	now    func() time.Time

	startName  string // the parameter that set the start
	cursorName string // the parameter or header that held the cursor
	follow     bool
	strict     bool // a stream that ends early aborts its connection
	value      recordjson.ValueForm
	format     response.Format
	formatSet  bool
	encoding   write.Encoding // of Query.Key
	topicID    *server.TopicID
	topics     []string

	// For format=csv.
	columnList string
	columns    server.CSVColumns
	bom        bool
}

// parseRead parses and validates the query, Accept and Last-Event-ID.
func (s *Server) parseRead(r *http.Request, scope read.Scope, known []string) (*readParams, error) {
	p := &readParams{Options: read.DefaultOptions(), known: known, limits: &s.limits, now: s.now}
	p.Scope, p.Keys = scope, slices.Contains(known, "prefix")
	if err := request.ParseQuery(r.URL.RawQuery, p); err != nil {
		return nil, err
	}
	if !p.formatSet {
		f, err := response.Negotiate(r.Header["Accept"])
		if err != nil && strings.HasPrefix(r.Header.Get("Accept"), response.TypeCSV) { // never preferred to another type
			f = response.CSV
		} else if err != nil {
			return nil, err
		}
		if p.format = f; p.follow && f == response.JSON { // a page cannot be followed
			p.format = response.NDJSON
		}
	}
	if p.format.IsEventStream() {
		// A reconnecting EventSource repeats its first URL, so the header takes precedence over the query.
		if id := r.Header.Get(lastEventID); id != "" {
			p.Cursor, p.cursorName, p.Reconnect = id, lastEventID, true
		}
	}
	p.Live = p.follow || p.format.IsEventStream()
	p.ShortCursors = p.format.IsBare() // the cursor is a response header, see response.HeaderRoom
	if p.format == response.JSON {
		if p.MaxBytes = min(p.MaxBytes, s.limits.MaxReadBytes); p.MaxRecords == read.NoLimit {
			p.MaxRecords = int64(s.limits.MaxReadRecords)
		}
	}
	p.AsOf = asOfIn(r.Context())
	var err error
	if p.format == response.CSV {
		if p.columns, err = server.ParseCSVColumns(p.columnList, scope == read.SeveralTopics, p.value == recordjson.Decoded); err != nil {
			return nil, problem.InvalidParameter(columnsParam, "%v", err)
		}
	}
	return p, p.check()
}

func (p *readParams) check() error {
	switch {
	case p.follow && p.format != response.NDJSON && !p.format.IsEventStream():
		return problem.InvalidParameter("follow", "requires format=ndjson (application/x-ndjson); text/event-stream always follows")
	case p.format != response.CSV && p.columnList != "":
		return problem.InvalidParameter(columnsParam, "requires format=csv")
	case p.format != response.CSV && p.bom:
		return problem.InvalidParameter(bomParam, "requires format=csv")
	case p.format == response.JSON && p.MaxRecords > int64(p.limits.MaxReadRecords):
		return problem.InvalidParameter("limit", "a JSON page has at most %d records; use NDJSON for more", p.limits.MaxReadRecords)
	case p.value == recordjson.Decoded && p.format == response.RecordBatch:
		return problem.InvalidParameter("value", "format=recordbatch returns batches as stored and cannot decode them: use another format")
	case p.value == recordjson.Embedded && (p.format == response.RecordBatch || p.format == response.Value):
		return problem.InvalidParameter("value", "value=json cannot be used with format=%s", p.format)
	case p.Searches() && p.format == response.RecordBatch:
		name := "where"
		if p.Query.Where == nil {
			name = "key"
		}
		return problem.InvalidParameter(name, "format=recordbatch returns batches as stored and cannot be searched: use another format")
	case p.encoding.IsSet() && !p.Query.HasKey:
		return problem.InvalidParameter(write.KeySchemaParam, "requires the parameter key; to decode keys, use value=decoded")
	case p.MinBytes > 0 && p.format != response.JSON:
		return problem.InvalidParameter("min_bytes", "does not apply to a stream, which sends records immediately: omit it, or use format=json")
	case p.MinBytes > 0 && p.Wait == 0:
		return problem.InvalidParameter("min_bytes", "requires a wait time, such as wait=5")
	case p.MinBytes > p.MaxBytes:
		return problem.InvalidParameter("min_bytes", "must not exceed max_bytes")
	case p.Order == read.NewestFirst && p.Live:
		return problem.InvalidParameter("order", "newest reads backward from the end and cannot be combined with follow: omit one of them")
	case p.Order == read.NewestFirst && p.Wait > 0:
		return problem.InvalidParameter("order", "newest reads backward from the end and cannot be combined with wait: omit wait")
	case p.Order == read.NewestFirst && p.format == response.RecordBatch:
		return problem.InvalidParameter("order", "record batches are always returned in log order: use another format")
	case p.Offset >= 0 && p.End >= 0 && p.End < p.Offset && p.Cursor == "":
		return problem.InvalidParameter("end", "must not be less than offset")
	case p.Until >= 0 && p.Until < p.Time && p.Cursor == "":
		return problem.InvalidParameter("until", "must not be before the start time")
	case p.Until >= 0 && p.Live && p.Until > p.now().UnixMilli():
		return problem.InvalidParameter("until", "is in the future, which follow does not support: omit it, or read without follow")
	}
	return nil
}

// closedRange reports whether both ends of the range are explicit.
func (p *readParams) closedRange() bool {
	return p.Offset >= 0 && p.End >= 0 && !p.Live && p.Cursor == ""
}

func (p *readParams) Names() []string { return p.known }

// onePartition is the hint for an offset in a read of a whole topic.
const onePartition = "read one partition at /v1/topics/{topic}/partitions/{partition}/records?offset=N"

// Hint explains the parameters that belong to another route.
func (p *readParams) Hint(name string) string {
	switch {
	case p.Keys && name == "follow":
		return "to follow changes, pass the last cursor to /v1/topics/{topic}/records?follow&cursor=…"
	case name == "offset", name == "end", name == "partition":
		return onePartition
	case name == "group", name == "group_id", name == "group.id":
		return "to read as a consumer group, use POST /v1/groups/{group}/poll"
	}
	return ""
}

func (p *readParams) Set(name, v string) (err error) {
	switch name {
	case "offset", "from", "timestamp", "tail":
		return p.setStart(name, v)
	case "cursor":
		if v == "" { // probably a loop's first request, but starting over silently could hide a bug
			return invalidCursor(name, "is empty; omit it on the first request")
		}
		p.Cursor, p.cursorName = v, name
	case "key":
		if len(v) > p.limits.MaxKeyBytes {
			return problem.InvalidParameter(name, "has %d bytes, but a key has at most %d", len(v), p.limits.MaxKeyBytes)
		}
		p.Query.HasKey, p.Query.Key = true, []byte(v)
	case write.KeySchemaParam:
		err = p.encoding.Set(name, v)
	case "order":
		p.Order, err = parseOrder(v)
	case "prefix":
		p.Prefix = []byte(v)
	case "where":
		var wrong *search.SyntaxError
		if p.Query.Where, err = search.Compile(v); errors.As(err, &wrong) {
			return problem.InvalidParameter(name, "%v", err)
		}
	case "end":
		p.End, err = request.ParseOffset(name, v)
	case "until":
		var at time.Time
		if at, err = when.Parse(v, p.now().UTC()); err != nil {
			return problem.InvalidParameter(name, "expected a time, got %s; %v", problem.Quote(v), err)
		}
		p.Until = at.UnixMilli()
	case "limit":
		p.MaxRecords, err = parseCount(name, v, server.MaxOffset)
	case "max_bytes":
		p.MaxBytes, err = parseCount(name, v, p.limits.MaxReadBytes)
	case "min_bytes":
		p.MinBytes, err = parseCount(name, v, p.limits.MaxReadBytes)
	case "wait":
		p.Wait, err = request.ParseWait(name, v, p.limits.MaxWait)
	case "isolation":
		p.Isolation, err = parseIsolation(v)
	case "clamp":
		p.Clamp, err = request.ParseBool(name, v)
	case "follow":
		p.follow, err = request.ParseBool(name, v)
	case "strict":
		p.strict, err = request.ParseBool(name, v)
	case columnsParam:
		p.columnList = v
	case bomParam:
		p.bom, err = request.ParseBool(name, v)
	case "format":
		p.format, err = response.ParseFormat(v)
		p.formatSet = true
	case "value":
		var reason string
		if p.value, reason = recordjson.ParseValueForm(v); reason != "" {
			return problem.InvalidParameter(name, "%s", reason)
		}
	case "topics":
		p.topics, err = parseTopics(name, v)
	case "topic_id":
		p.topicID, err = parseTopicID(name, v)
	case linearizable:
		p.Linearizable, err = request.ParseBool(name, v)
	}
	return err
}

// setStart sets the start position, which only one parameter may do.
func (p *readParams) setStart(name, v string) (err error) {
	if p.startName != "" {
		return problem.InvalidParameter(name, "set the start position with either %s or %s, not both", p.startName, name)
	}
	if p.startName = name; (name == "from" || name == "timestamp") && when.Before1970(v, p.now().UTC()) {
		return nil // the default start is the earliest record
	}
	switch name {
	case "offset":
		p.Offset, err = request.ParseOffset(name, v)
	case "timestamp":
		p.Time, err = request.ParseMillis(name, v, p.now)
	case "tail":
		p.Tail, err = request.ParseOffset(name, v)
	case "from":
		if v == fromEarliest || v == fromLatest {
			p.Latest = v == fromLatest
			return nil
		}
		at, err := when.Parse(v, p.now().UTC())
		if err != nil {
			return problem.InvalidParameter(name, "expected earliest, latest or a time, got %s; %s", problem.Quote(v), p.fromHint(v, err))
		}
		p.Time = at.UnixMilli()
	}
	return err
}

// fromHint suggests what to write for a value of from that has failed with err. A number may
// be an offset or a time.
func (p *readParams) fromHint(v string, err error) string {
	n, notNumber := strconv.ParseUint(v, 10, 63)
	if notNumber != nil {
		switch strings.ToLower(v) {
		case fromEarliest, "beginning", "begin", "start", "oldest", "first", "smallest":
			return "write " + fromEarliest
		case fromLatest, "now", "end", "newest", "last", "largest":
			return "write " + fromLatest
		}
		return err.Error()
	}
	hint := "for a number use offset=" + itoa(int64(n))
	if !slices.Contains(p.known, "offset") {
		hint = "for a number " + onePartition
	}
	if n >= 1e9 {
		hint = "for a Unix time use timestamp=" + itoa(int64(n)) + ", " + strings.Replace(hint, "a number", "an offset", 1)
	}
	return hint
}

func parseOrder(v string) (read.Order, error) {
	hint := "expected time (oldest first) or newest"
	switch v {
	case orderNames[read.OldestFirst]:
		return read.OldestFirst, nil
	case orderNames[read.NewestFirst]:
		return read.NewestFirst, nil
	case "asc", "oldest":
		hint = "write order=time"
	case "desc", "latest":
		hint = "write order=newest"
	}
	return 0, problem.InvalidParameter("order", "%s, got %s", hint, problem.Quote(v))
}

// parseTopics parses comma-separated names. It sorts them, so that a cursor fits them in any order.
func parseTopics(name, v string) ([]string, error) {
	list := strings.Fields(strings.ReplaceAll(v, ",", " "))
	if len(list) == 0 {
		return nil, problem.InvalidParameter(name, "expected comma-separated topic names, got %s", problem.Quote(v))
	}
	slices.Sort(list)
	if list = slices.Compact(list); len(list) > read.MaxTopics {
		return nil, problem.InvalidParameter(name, "expected 1 to %d names, got %d", read.MaxTopics, len(list))
	}
	return list, nil
}

func parseIsolation(v string) (partition.Isolation, error) {
	switch v {
	case "read_committed":
		return partition.ReadCommitted, nil
	case "read_uncommitted":
		return partition.ReadUncommitted, nil
	}
	return 0, problem.InvalidParameter("isolation", "expected read_committed or read_uncommitted, got %s", problem.Quote(v))
}

// parseCount parses a number from 1 to limit.
func parseCount(name, v string, limit int64) (int64, error) {
	n, err := request.ParseDigits(name, v, limit)
	if err != nil || n == 0 {
		return 0, problem.InvalidParameter(name, "expected an integer from 1 to %d, got %s", limit, problem.Quote(v))
	}
	return n, nil
}

// parseTopicID parses a UUID in its usual form, 8-4-4-4-12.
func parseTopicID(name, v string) (*server.TopicID, error) {
	var id server.TopicID
	plain := strings.ReplaceAll(v, "-", "")
	if len(v) == 36 && len(plain) == 32 && v[8] == '-' && v[13] == '-' && v[18] == '-' && v[23] == '-' {
		if _, err := hex.Decode(id[:], []byte(plain)); err == nil {
			return &id, nil
		}
	}
	return nil, problem.InvalidParameter(name, "expected a topic id (a UUID), got %s", problem.Quote(v))
}

// itoa is strconv's, for int64.
func itoa(n int64) string { return strconv.FormatInt(n, 10) }
