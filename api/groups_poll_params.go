package api

import (
	"mime"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/when"
)

// Limits and defaults of a poll.
const (
	maxPollBytes   = 10 << 20
	minSession     = 6 * time.Second
	maxSession     = 30 * time.Minute
	pollBytes      = 1 << 20
	pollWait       = 5 * time.Second
	pollSession    = 30 * time.Second
	maxClientID    = 64
	pollContentMax = 256 << 10
)

// pollBody is the body of POST /v1/groups/{group}/poll.
type pollBody struct {
	Topics     []string `json:"topics"`
	Member     *string  `json:"member"`
	Instance   *string  `json:"instance"`
	Ack        *string  `json:"ack"`
	AckRecords *int64   `json:"ack_records"`
	From       *string  `json:"from"`
	Limit      *int64   `json:"limit"`
	MaxBytes   *int64   `json:"max_bytes"`
	MinBytes   *int64   `json:"min_bytes"`
	WaitMs     *int64   `json:"wait_ms"`
	SessionMs  *int64   `json:"session_ms"`
	Value      *string  `json:"value"`
}

// pollParams are the parameters of a poll.
type pollParams struct {
	read.Options
	group            string
	member, instance string
	newMember        bool // the client has sent no member id
	clientID, host   string
	quotaClientID    string
	topics           []string
	value            recordjson.ValueForm
	session          time.Duration

	ack           *group.Ack
	unacked       []group.Run  // the records of ack beyond ack_records, in their order
	ackPartitions []group.Next // what unacked refers to
	ackCommitted  bool
}

// parsePoll parses and validates a poll.
func (s *Server) parsePoll(w http.ResponseWriter, r *http.Request) (*pollParams, error) {
	id, err := request.PathParam(r, "group")
	if err == nil {
		err = checkGroup(id)
	}
	if err == nil {
		err = request.ParseQuery(r.URL.RawQuery, request.KnownParams(nil))
	}
	if err != nil {
		return nil, err
	}
	if t, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); t != response.TypeJSON {
		return nil, problem.Errorf(problem.CodeUnsupportedMediaType, "a poll requires application/json (with curl, use --json)")
	}
	data, err := request.ReadBody(w, r, nil, pollContentMax)
	if err != nil {
		return nil, err
	}
	var b pollBody
	if _, err := recordjson.Decode(data, &b); err != nil {
		return nil, err
	}
	p := &pollParams{
		Options: read.DefaultOptions(), group: id, session: pollSession,
		clientID: clientID(r), quotaClientID: quota.ClientID(r), host: remoteHost(r),
	}
	p.MaxBytes, p.Wait = pollBytes, pollWait
	return p, p.set(s, &b)
}

// set validates the body and applies it to the defaults.
func (p *pollParams) set(s *Server, b *pollBody) error {
	if len(b.Topics) == 0 || len(b.Topics) > read.MaxTopics {
		return problem.InvalidField("topics", "expected 1 to %d topic names, got %d", read.MaxTopics, len(b.Topics))
	}
	p.topics = slices.Compact(slices.Sorted(slices.Values(b.Topics)))
	waitMs, sessionMs := p.Wait.Milliseconds(), p.session.Milliseconds()
	for _, n := range []struct {
		name      string
		from      *int64
		to        *int64
		low, high int64
	}{
		{"limit", b.Limit, &p.MaxRecords, 1, min(int64(s.limits.MaxReadRecords), group.MaxAckPartitions)},
		{"max_bytes", b.MaxBytes, &p.MaxBytes, 1, min(s.limits.MaxReadBytes, maxPollBytes)},
		{"min_bytes", b.MinBytes, &p.MinBytes, 1, maxPollBytes},
		{"wait_ms", b.WaitMs, &waitMs, 0, s.limits.MaxWait.Milliseconds()},
		{"session_ms", b.SessionMs, &sessionMs, minSession.Milliseconds(), maxSession.Milliseconds()},
	} {
		if n.from == nil {
			*n.to = min(*n.to, n.high)
			continue
		}
		if *n.from < n.low || *n.from > n.high {
			return problem.InvalidField(n.name, "expected an integer from %d to %d, got %d", n.low, n.high, *n.from)
		}
		*n.to = *n.from
	}
	p.Wait, p.session = time.Duration(waitMs)*time.Millisecond, time.Duration(sessionMs)*time.Millisecond
	if p.MinBytes > p.MaxBytes {
		return problem.InvalidField("min_bytes", "must not exceed max_bytes, which is %d", p.MaxBytes)
	}
	if b.Value != nil {
		var reason string
		if p.value, reason = recordjson.ParseValueForm(*b.Value); reason != "" {
			return problem.InvalidField("value", "%s", reason)
		}
	}
	switch from := deref(b.From); {
	case b.From == nil, from == fromEarliest, when.Before1970(from, s.now().UTC()):
	case from == fromLatest:
		p.Latest = true
	default:
		at, err := when.Parse(from, s.now().UTC())
		if err != nil {
			return problem.InvalidField("from", "expected earliest, latest or a time, got %s; %v", problem.Quote(from), err)
		}
		p.Time = at.UnixMilli()
	}
	return p.setMember(s, b)
}

// setMember sets the member, and checks that the ack belongs to it.
func (p *pollParams) setMember(s *Server, b *pollBody) error {
	p.member, p.newMember = deref(b.Member), b.Member == nil
	if p.instance = deref(b.Instance); b.Instance != nil && !request.IsPlainText(p.instance, maxGroupID) {
		return problem.InvalidField("instance", "expected 1 to %d bytes without control characters", maxGroupID)
	}
	if p.newMember {
		p.member = group.HostedPrefix + uuid.NewString()
	} else if !group.Hosted(p.member) {
		return problem.InvalidField("member", "expected the member from the previous response, got %s; omit it to join as a new member",
			problem.Quote(p.member))
	}
	if b.Ack == nil {
		if b.AckRecords != nil {
			return problem.InvalidField("ack_records", "requires the ack from the same response")
		}
		return nil
	}
	if p.newMember {
		return problem.InvalidField("ack", "requires the member from the same response")
	}
	ack, err := s.parseAck(*b.Ack)
	if err == nil {
		err = ack.Of(p.group, p.member)
	}
	if p.ack = &ack; err != nil || b.AckRecords == nil {
		return err
	}
	done, rest, ok := ack.First(max(*b.AckRecords, 0))
	if *b.AckRecords < 0 || !ok {
		return problem.InvalidField("ack_records", "must be between 0 and the number of records in the response that returned the ack, got %d",
			*b.AckRecords)
	}
	p.ackPartitions, ack.Next, p.unacked = ack.Next, done, rest
	return nil
}

// clientID is the product name in User-Agent, which tools show as the member's client id.
func clientID(r *http.Request) string {
	name, _, _ := strings.Cut(r.UserAgent(), " ")
	if name == "" || len(name) > maxClientID ||
		strings.IndexFunc(name, func(c rune) bool { return c > unicode.MaxASCII || !unicode.IsPrint(c) }) >= 0 {
		return "http"
	}
	return name
}

// remoteHost is the client's address in Kafka's format.
func remoteHost(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return "/" + r.RemoteAddr
	}
	return "/" + host
}
