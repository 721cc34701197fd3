package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/storage/record"
)

// Group is a consumer group.
type Group struct {
	Group       string           `json:"group"`
	State       string           `json:"state"`
	Generation  int32            `json:"generation"`
	Protocol    string           `json:"protocol"`
	Coordinator int32            `json:"coordinator"`
	Members     []GroupMember    `json:"members"`
	Partitions  []GroupPartition `json:"partitions"`
	Lag         int64            `json:"lag"`
}

// GroupMember is a member of a Group, of either protocol.
type GroupMember struct {
	Member     string           `json:"member"`
	Protocol   string           `json:"protocol"` // http or kafka
	Instance   string           `json:"instance,omitempty"`
	ClientID   string           `json:"client_id"`
	Host       string           `json:"host"`
	Leader     bool             `json:"leader"`
	SessionMs  int64            `json:"session_ms"`
	Topics     []string         `json:"topics"`
	Assignment []TopicPartition `json:"assignment"`
}

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// GroupPartition is a partition that a group reads or has committed.
type GroupPartition struct {
	TopicPartition
	Committed *int64 `json:"committed,omitempty"` // nil: nothing
	Start     *int64 `json:"log_start_offset,omitempty"`
	End       *int64 `json:"end,omitempty"`
	Lag       *int64 `json:"lag,omitempty"`
	Member    string `json:"member,omitempty"`
	Error     string `json:"error,omitempty"` // why the offsets are not known
}

// GroupSummary is a group as a list shows it.
type GroupSummary struct {
	Group        string `json:"group"`
	State        string `json:"state"`
	ProtocolType string `json:"protocol_type"`
}

// Groups calls each for every group whose name begins with prefix, in order.
func (c *Client) Groups(ctx context.Context, prefix string, each func(GroupSummary) error) error {
	return eachItem(ctx, c, "groups", prefix, url.Values{"limit": {"1000"}}, each)
}

// Group describes a group.
func (c *Client) Group(ctx context.Context, group string) (Group, error) {
	return callFor[Group](ctx, c, http.MethodGet, Path("groups", group), nil)
}

// DeleteGroup deletes a group that has no members.
func (c *Client) DeleteGroup(ctx context.Context, group string) error {
	return c.Call(ctx, http.MethodDelete, Path("groups", group), nil, nil)
}

// LeaveGroup takes a member out of a group.
func (c *Client) LeaveGroup(ctx context.Context, group, member string) error {
	return c.Call(ctx, http.MethodDelete, Path("groups", group, "members", member), nil, nil)
}

// OffsetReset says where a group goes on.
type OffsetReset struct {
	Topic      string  `json:"topic"`
	Partitions []int32 `json:"partitions,omitempty"` // nil: all
	To         string  `json:"to"`                   // earliest, latest, offset, timestamp or a time
	Offset     *int64  `json:"offset,omitempty"`
	Timestamp  *int64  `json:"timestamp,omitempty"` // Unix milliseconds
	DryRun     bool    `json:"dry_run,omitempty"`
	Metadata   string  `json:"metadata,omitempty"` // kept with the offsets
	Mirrored   bool    `json:"mirrored,omitempty"` // as in GroupOffset
}

// OffsetMove is what a reset does to a partition.
type OffsetMove struct {
	TopicPartition
	From *int64 `json:"from,omitempty"` // nil: nothing was committed
	To   int64  `json:"to"`
}

// ResetGroup moves the committed offsets of a group without members.
func (c *Client) ResetGroup(ctx context.Context, group string, r OffsetReset) ([]OffsetMove, error) {
	var answer struct {
		Offsets []OffsetMove `json:"offsets"`
	}
	err := c.Call(ctx, http.MethodPut, Path("groups", group, "offsets"), r, &answer)
	return answer.Offsets, err
}

// Poll is a request for records as a group member. Its Ack, taken from the previous page, commits that page.
type Poll struct {
	Topics []string `json:"topics"`
	Member string   `json:"member"` // as NewMember makes it
	Ack    string   `json:"ack,omitempty"`
	From   string   `json:"from,omitempty"`  // earliest, latest or a time
	Limit  int64    `json:"limit,omitempty"` // 0: the server's
	WaitMs int64    `json:"wait_ms"`
	Value  string   `json:"value,omitempty"` // ValueDecoded, or empty for the stored bytes
	// AckRecords limits Ack to this many records from the start of its page.
	AckRecords *int  `json:"ack_records,omitempty"`
	SessionMs  int64 `json:"session_ms,omitempty"` // 0: the server's
}

// ValueDecoded asks for records as JSON, decoded with their schemas.
const ValueDecoded = "decoded"

// GroupPage is the answer to a Poll.
type GroupPage struct {
	Generation int32            `json:"generation"` // 0: the member has no partitions yet
	Assignment []TopicPartition `json:"assignment"`
	Records    []GroupRecord    `json:"records"`
	Ack        string           `json:"ack"` // for the next poll; empty without records
	// RetryAfterMs is set if the page is empty because of a quota: records may be waiting.
	RetryAfterMs int64 `json:"retry_after_ms,omitempty"`
	// Missed is returned again until Ack is committed, or MissedAck if there are no records.
	Missed    []Missed `json:"missed,omitempty"`
	MissedAck string   `json:"missed_ack,omitempty"`
	// Notices has the elements of Missed with their causes.
	Notices []Notice `json:"-"`
}

// Missed is a range of offsets that was deleted or lost to damage before it was read. It is empty after a rewind; see [Notice].
// [GroupHandle.Consume], [TopicHandle.Read] and [TopicHandle.Follow] pass it to [AppOptions.OnError]: use [errors.As].
type Missed struct {
	TopicPartition
	Offset         int64 `json:"offset"`           // the first missing offset
	LogStartOffset int64 `json:"log_start_offset"` // where the read continues
}

// Error describes the range.
func (m Missed) Error() string {
	return fmt.Sprintf("offsets %d to %d of %s/%d were deleted before they were read", m.Offset, m.LogStartOffset-1, m.Topic, m.Partition)
}

// NewMember returns a random member id.
func NewMember() string {
	return "http." + uuid.NewString()
}

// Poll reads as a member of a group.
func (c *Client) Poll(ctx context.Context, group string, p Poll) (GroupPage, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(p.WaitMs)*time.Millisecond+time.Minute)
	defer cancel()
	type response struct {
		GroupPage
		Missed []Notice `json:"missed"`
	}
	res, err := callFor[response](ctx, c, http.MethodPost, Path("groups", group, "poll"), p)
	page := res.GroupPage
	for _, n := range res.Missed {
		page.Missed, page.Notices = append(page.Missed, n.Missed), append(page.Notices, n)
	}
	return page, err
}

// GroupRecord is a record as a poll gives it.
type GroupRecord struct {
	Topic       string        `json:"topic"`
	Partition   int32         `json:"partition"`
	Offset      int64         `json:"offset"`
	Timestamp   int64         `json:"timestamp"`
	Key         *string       `json:"key"`
	KeyEncoding string        `json:"key_encoding"`
	Value       *string       `json:"value"`
	Encoding    string        `json:"encoding"`
	Headers     []GroupHeader `json:"headers"`

	// With ValueDecoded, JSON replaces Value unless there is a SchemaError, and KeyJSON is set if the key has a schema.
	JSON           json.RawMessage `json:"json,omitempty"`
	SchemaID       int32           `json:"schema_id,omitempty"`
	SchemaError    string          `json:"schema_error,omitempty"`
	KeyJSON        json.RawMessage `json:"key_json,omitempty"`
	KeySchemaID    int32           `json:"key_schema_id,omitempty"`
	KeySchemaError string          `json:"key_schema_error,omitempty"`
}

// GroupHeader is a header of a GroupRecord.
type GroupHeader struct {
	Name     string  `json:"name"`
	Value    *string `json:"value"`
	Encoding string  `json:"encoding"`
}

// Record is the record with its bytes. A key or value that was decoded is JSON text.
func (g *GroupRecord) Record() (r record.Record, err error) {
	r = record.Record{Offset: g.Offset, Timestamp: g.Timestamp}
	if r.Key, err = bytesOf(g.Key, g.KeyEncoding); err != nil {
		return r, err
	}
	if r.Value, err = bytesOf(g.Value, g.Encoding); err != nil {
		return r, err
	}
	if g.KeyJSON != nil {
		r.Key = g.KeyJSON
	}
	if g.JSON != nil {
		r.Value = g.JSON
	}
	for i := range g.Headers {
		v, err := bytesOf(g.Headers[i].Value, g.Headers[i].Encoding)
		if err != nil {
			return r, err
		}
		r.Headers = append(r.Headers, record.HeaderKV{Key: g.Headers[i].Name, Value: v})
	}
	return r, nil
}

// bytesOf undoes the encoding that the text says; nil is null.
func bytesOf(text *string, encoding string) ([]byte, error) {
	switch {
	case text == nil:
		return nil, nil
	case encoding != "base64":
		return []byte(*text), nil
	}
	b, err := base64.StdEncoding.DecodeString(*text)
	if err != nil {
		return nil, fmt.Errorf("the response contains invalid base64: %w", err)
	}
	return b, nil
}
