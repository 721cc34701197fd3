package api

import (
	"encoding/hex"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/server/when"
)

var (
	readParamNames = []string{
		"cursor", "offset", "from", "timestamp", "tail", "end", "until", "key", "where", "order", "limit", "max_bytes", "min_bytes", "wait",
		"isolation", "clamp", "format", "follow", "value", "topic_id", "strict", linearizable,
	}
	topicReadParamNames = []string{
		"cursor", "from", "timestamp", "tail", "until", "key", "where", "order", "limit", "max_bytes", "min_bytes", "wait",
		"isolation", "clamp", "format", "follow", "value", "topic_id", "strict", linearizable,
	}
)

const (
	fromEarliest = "earliest"
	fromLatest   = "latest"
	lastEventID  = "Last-Event-ID"
)

// readParams are what a read's query and headers ask for. Numbers that were
// not given are -1.
type readParams struct {
	known  []string
	limits *Limits
	now    func() time.Time

	start     string // the parameter that chose the start; empty: earliest
	from      string
	cursor    string // where an earlier read ended: goes before the start
	resume    string // the parameter or header that it came in
	offset    int64
	timestamp int64
	tail      int64

	end       int64
	until     int64 // Unix milliseconds: what is not older is left out
	query     search.Query
	order     order
	limit     int64
	maxBytes  int64
	minBytes  int64
	wait      time.Duration
	isolation partition.Isolation
	clamp     bool
	follow    bool
	strict    bool // a stream that ends early aborts its connection
	embed     bool
	format    response.Format
	formatSet bool
	topicID   *server.TopicID
	topics    []string // of a read of several
	prefix    []byte   // of the keys that are listed

	linearizable bool
}

// readReadParams reads the query, the Accept header and Last-Event-ID, and
// judges whether they go together.
func (s *Server) readReadParams(r *http.Request, known []string) (*readParams, error) {
	p := &readParams{
		known: known, limits: &s.limits, now: s.now, isolation: partition.ReadCommitted,
		offset: -1, timestamp: -1, tail: -1, end: -1, until: -1, limit: -1, maxBytes: -1, minBytes: -1,
	}
	if err := request.ParseQuery(r.URL.RawQuery, p); err != nil {
		return nil, err
	}
	if !p.formatSet {
		f, err := response.Negotiate(r.Header["Accept"])
		if err != nil {
			return nil, err
		}
		if p.format = f; p.follow && f == response.JSON { // a page can't be followed
			p.format = response.NDJSON
		}
	}
	if p.format.IsEventStream() {
		// EventSource sends it when it reconnects, with the first URL: where it
		// stopped goes before where it started.
		if id := r.Header.Get(lastEventID); id != "" {
			p.cursor, p.resume = id, lastEventID
		}
	}
	return p, p.check()
}

func (p *readParams) check() error {
	switch {
	case p.follow && p.format != response.NDJSON && !p.format.IsEventStream():
		return problem.InvalidParameter("follow", "requires format=ndjson (application/x-ndjson); text/event-stream always follows")
	case p.format == response.JSON && p.limit > int64(p.limits.MaxReadRecords):
		return problem.InvalidParameter("limit", "a JSON page has at most %d records; use NDJSON for more", p.limits.MaxReadRecords)
	case p.embed && (p.format == response.RecordBatch || p.format == response.Value):
		return problem.InvalidParameter("value", "value=json cannot be used with format=%s", p.format)
	case p.searches() && p.format == response.RecordBatch:
		name := "where"
		if p.query.Where == nil {
			name = "key"
		}
		return problem.InvalidParameter(name, "format=recordbatch returns batches as stored and cannot be searched: use another format")
	case p.minBytes >= 0 && p.format != response.JSON:
		return problem.InvalidParameter("min_bytes", "does not apply to a stream, which sends records immediately: omit it, or use format=json")
	case p.minBytes >= 0 && p.wait == 0:
		return problem.InvalidParameter("min_bytes", "requires a wait time, such as wait=5")
	case p.minBytes > p.byteBudget():
		return problem.InvalidParameter("min_bytes", "must not exceed max_bytes")
	case p.order == orderNewest && p.live():
		return problem.InvalidParameter("order", "newest reads backward from the end and cannot be combined with follow: omit one of them")
	case p.order == orderNewest && p.wait > 0:
		return problem.InvalidParameter("order", "newest reads backward from the end and cannot be combined with wait: omit wait")
	case p.order == orderNewest && p.format == response.RecordBatch:
		return problem.InvalidParameter("order", "record batches are always returned in log order: use another format")
	case p.offset >= 0 && p.end >= 0 && p.end < p.offset && p.cursor == "":
		return problem.InvalidParameter("end", "must not be less than offset")
	case p.until >= 0 && p.until < p.timestamp && p.cursor == "":
		return problem.InvalidParameter("until", "must not be before the start time")
	case p.until >= 0 && p.live() && p.until > p.now().UnixMilli():
		return problem.InvalidParameter("until", "is in the future, which follow does not support: omit it, or read without follow")
	}
	return nil
}

func (p *readParams) live() bool { return p.format.IsEventStream() || p.follow }

// searches tells whether only some records are asked for.
func (p *readParams) searches() bool { return p.query.HasKey || p.query.Where != nil || p.listsKeys() }

// listsKeys tells whether only the latest record of each key is asked for.
func (p *readParams) listsKeys() bool { return slices.Contains(p.known, "prefix") }

func (p *readParams) Names() []string { return p.known }

// onePartition is where offsets have a meaning.
const onePartition = "read one partition at /v1/topics/{topic}/partitions/{partition}/records?offset=N"

// Hint is for those who read a topic as they would one of its partitions.
func (p *readParams) Hint(name string) string {
	switch {
	case p.listsKeys() && name == "follow":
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
		if v == "" { // of a loop that has none yet: to begin anew silently would be worse
			return &problem.Error{
				Code: problem.CodeInvalidCursor, Detail: "cursor: is empty; omit it on the first request", Members: problem.Members{Parameter: name},
			}
		}
		p.cursor, p.resume = v, name
	case "key":
		if len(v) > p.limits.MaxKeyBytes {
			return problem.InvalidParameter(name, "has %d bytes, but a key has at most %d", len(v), p.limits.MaxKeyBytes)
		}
		p.query.HasKey, p.query.Key = true, []byte(v)
	case "order":
		p.order, err = parseOrder(v)
	case "prefix":
		p.prefix = []byte(v)
	case "where":
		var wrong *search.SyntaxError
		if p.query.Where, err = search.Compile(v); errors.As(err, &wrong) {
			return problem.InvalidParameter(name, "%v", err)
		}
	case "end":
		p.end, err = request.ParseOffset(name, v)
	case "until":
		var at time.Time
		if at, err = when.Parse(v, p.now().UTC()); err != nil {
			return problem.InvalidParameter(name, "expected a time, got %s; %v", problem.Quote(v), err)
		}
		p.until = at.UnixMilli()
	case "limit":
		p.limit, err = parseCount(name, v, server.MaxOffset)
	case "max_bytes":
		p.maxBytes, err = parseCount(name, v, p.limits.MaxReadBytes)
	case "min_bytes":
		p.minBytes, err = parseCount(name, v, p.limits.MaxReadBytes)
	case "wait":
		p.wait, err = request.ParseWait(name, v, p.limits.MaxWait)
	case "isolation":
		p.isolation, err = parseIsolation(v)
	case "clamp":
		p.clamp, err = request.ParseBool(name, v)
	case "follow":
		p.follow, err = request.ParseBool(name, v)
	case "strict":
		p.strict, err = request.ParseBool(name, v)
	case "format":
		p.format, err = response.ParseFormat(v)
		p.formatSet = true
	case "value":
		if v != "json" {
			return problem.InvalidParameter(name, "expected json, got %s", problem.Quote(v))
		}
		p.embed = true
	case "topics":
		p.topics, err = parseTopics(name, v)
	case "topic_id":
		p.topicID, err = parseTopicID(name, v)
	case linearizable:
		p.linearizable, err = request.ParseBool(name, v)
	}
	return err
}

// setStart takes the starting point, of which there is one at most.
func (p *readParams) setStart(name, v string) (err error) {
	if p.start != "" {
		return problem.InvalidParameter(name, "set the start position with either %s or %s, not both", p.start, name)
	}
	p.start = name
	switch name {
	case "offset":
		p.offset, err = request.ParseOffset(name, v)
	case "timestamp":
		p.timestamp, err = request.ParseMillis(name, v, p.now)
	case "tail":
		p.tail, err = request.ParseOffset(name, v)
	case "from":
		if v == fromEarliest || v == fromLatest {
			p.from = v
			return nil
		}
		at, err := when.Parse(v, p.now().UTC())
		if err != nil {
			return problem.InvalidParameter(name, "expected earliest, latest or a time, got %s; %s", problem.Quote(v), p.meant(v, err))
		}
		p.timestamp = at.UnixMilli()
	}
	return err
}

// meant says what to write instead of a from that is none, because of err. A
// number may be an offset or a time.
func (p *readParams) meant(v string, err error) string {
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

func parseIsolation(v string) (partition.Isolation, error) {
	switch v {
	case "read_committed":
		return partition.ReadCommitted, nil
	case "read_uncommitted":
		return partition.ReadUncommitted, nil
	}
	return partition.ReadCommitted, problem.InvalidParameter("isolation", "expected read_committed or read_uncommitted, got %s", problem.Quote(v))
}

// parseCount reads a number from 1 to limit.
func parseCount(name, v string, limit int64) (int64, error) {
	n, err := request.ParseDigits(name, v, limit)
	if err != nil || n == 0 {
		return 0, problem.InvalidParameter(name, "expected an integer from 1 to %d, got %s", limit, problem.Quote(v))
	}
	return n, nil
}

// parseTopicID reads a UUID in its usual form, 8-4-4-4-12.
func parseTopicID(name, v string) (*server.TopicID, error) {
	var id server.TopicID
	plain := strings.ReplaceAll(v, "-", "")
	if len(v) != 36 || len(plain) != 32 || v[8] != '-' || v[13] != '-' || v[18] != '-' || v[23] != '-' {
		return nil, problem.InvalidParameter(name, "expected a topic id (a UUID), got %s", problem.Quote(v))
	}
	if _, err := hex.Decode(id[:], []byte(plain)); err != nil {
		return nil, problem.InvalidParameter(name, "expected a topic id (a UUID), got %s", problem.Quote(v))
	}
	return &id, nil
}

// topic finds the topic of a read, which is never created by one, and holds it
// against topic_id.
func (p *readParams) topic(s *Server, name string) (server.Topic, error) {
	t, err := s.broker.Topic(name)
	if err != nil {
		return t, err
	}
	return t, pinned(p.topicID, &t)
}

func pinned(id *server.TopicID, t *server.Topic) error {
	if id != nil && *id != t.ID {
		return topicIDMismatch(t.Name)
	}
	return nil
}

// budget is the bound of an answer in records; math.MaxInt64 when it has none.
func (p *readParams) budget() int64 {
	switch {
	case p.limit >= 0:
		return p.limit
	case p.format == response.JSON:
		return int64(p.limits.MaxReadRecords)
	}
	return math.MaxInt64
}

// byteBudget is the bound of an answer in bytes.
func (p *readParams) byteBudget() int64 {
	switch {
	case p.maxBytes >= 0:
		return p.maxBytes
	case p.format == response.JSON:
		return p.limits.MaxReadBytes
	}
	return math.MaxInt64
}

// itoa is strconv's, for int64.
func itoa(n int64) string { return strconv.FormatInt(n, 10) }
