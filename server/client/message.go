package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Message is a record to write.
type Message struct {
	// Value is stored as it is if it is a []byte or a string, as a tombstone if it is nil, and otherwise as JSON.
	Value any
	// Key selects the partition, so records with one key stay in order. It may have any bytes. Empty means no key.
	Key     string
	Headers []Header
	// ContentType is stored in the header content-type. In a single write, it defaults to that of Value.
	ContentType string
	// Partition overrides the partition that the key selects. A [BatchProducer] does not accept it.
	Partition *int32
	Timestamp time.Time // default: the node's clock
	// Delay keeps queues from delivering the record for this long, and DeliverAt until that time. Set at most one.
	Delay     time.Duration
	DeliverAt time.Time
	// TTL makes the key of a single write expire: its value in a compacted topic, and otherwise its whole history.
	TTL time.Duration
	// Close makes a single write the last record of its key's stream. Later writes fail with [ErrStreamClosed].
	Close bool
	// IdempotencyKey is random by default. Set it to make repeating a single write safe, even after a restart.
	IdempotencyKey string
	// Topic is required in a transaction.
	Topic string
}

// Batch is several messages that are written with one request.
type Batch struct {
	Messages []Message
	// IdempotencyKey is random by default. Set it to make repeating the call safe, even after a restart.
	IdempotencyKey string
	// TTL is [Message.TTL] for all keys. A transaction accepts neither it nor Close.
	TTL time.Duration
	// Close ends a key's stream with the last message. All messages must have that key, and are stored together or not at all.
	Close bool
}

func checkTTL(ttl time.Duration) error {
	if ttl < 0 || lacksUnit(ttl) {
		return fmt.Errorf("%w: TTL is %v, but must be at least 1ms, as in 30*time.Second", ErrArgument, ttl)
	}
	return nil
}

func (m *Message) contentType() string {
	if given := cmp.Or(m.ContentType, headerValue(m.Headers, "content-type")); given != "" {
		return given
	}
	switch m.Value.(type) {
	case nil, []byte:
		return ""
	case string:
		return "text/plain; charset=utf-8"
	}
	return "application/json"
}

// encode checks a message, and returns a record that shares no memory with it.
func (a *App) encode(topic string, m *Message) (r OutRecord, err error) {
	switch {
	case topic == "":
		return r, fmt.Errorf("%w: the topic's name is empty", ErrArgument)
	case m.Topic != "" && m.Topic != topic:
		return r, fmt.Errorf("%w: the message names topic %s, not %s: use Transact for several topics", ErrArgument, m.Topic, topic)
	case m.Delay != 0 && !m.DeliverAt.IsZero():
		return r, fmt.Errorf("%w: set either Delay or DeliverAt", ErrArgument)
	case m.Partition != nil && *m.Partition < 0:
		return r, fmt.Errorf("%w: partition %d: leave it nil to choose by key", ErrArgument, *m.Partition)
	case !isHeaderText(m.contentType()):
		return r, fmt.Errorf("%w: the content type %q has a control character", ErrArgument, m.contentType())
	case slices.ContainsFunc(m.Headers, func(h Header) bool { return !utf8.ValidString(h.Name) }):
		return r, fmt.Errorf("%w: a header's name is not UTF-8", ErrArgument)
	case lacksUnit(m.Delay): // It is no error, because time.Until can return such a value.
		a.options.OnError(fmt.Errorf("the Delay of a record for topic %s is only %v: give it a unit, as in 30*time.Second", topic, m.Delay))
	}
	switch v := m.Value.(type) {
	case nil:
	case []byte:
		r.Value = bytes.Clone(v)
	case string:
		r.Value = []byte(v)
	default:
		r.Value, err = a.options.Marshal(v)
		if err != nil {
			return r, fmt.Errorf("%w: encode the value: %w", ErrArgument, err)
		}
	}
	if m.Key != "" {
		r.Key = []byte(m.Key)
	}
	for _, h := range m.Headers {
		r.Headers = append(r.Headers, Header{h.Name, bytes.Clone(h.Value)})
	}
	return r, nil
}

// lacksUnit reports whether a duration is probably a number of seconds or milliseconds.
func lacksUnit(d time.Duration) bool { return d > 0 && d < time.Millisecond }

func named(name string) func(Header) bool {
	return func(h Header) bool { return strings.EqualFold(h.Name, name) }
}

func headerValue(headers []Header, name string) string {
	if i := slices.IndexFunc(headers, named(name)); i >= 0 {
		return string(headers[i].Value)
	}
	return ""
}

// Record is a record that was read.
type Record struct {
	Topic      string
	Partition  int32
	Offset     int64
	Timestamp  time.Time
	Key, Value []byte // nil is null
	Headers    []Header
	// SchemaID names the schema with which the option Decode has converted Value.
	SchemaID int32
	// SchemaError and KeySchemaError say why the option Decode failed. Value or Key then has the stored bytes.
	SchemaError, KeySchemaError string
	// Cursor is set by Read and Follow. A read from there skips no later record, but may repeat some.
	Cursor string
}

// JSON decodes the value into v.
func (r *Record) JSON(v any) error {
	if r.SchemaError != "" {
		return fmt.Errorf("cannot decode the value: %s", r.SchemaError)
	}
	return json.Unmarshal(r.Value, v)
}

// Header returns the value of the first header with this name in any case, or "".
func (r *Record) Header(name string) string { return headerValue(r.Headers, name) }

// ExpiresAt returns when the value expires, or the zero time if it was written without a TTL.
func (r *Record) ExpiresAt() time.Time {
	for _, h := range slices.Backward(r.Headers) {
		if h.Name != "chronik-expires-at" {
			continue
		}
		ms, err := strconv.ParseUint(string(h.Value), 10, 63)
		if err != nil {
			break
		}
		return time.UnixMilli(int64(ms))
	}
	return time.Time{}
}

func (r *Record) position() string {
	return fmt.Sprintf("%s/%d offset %d", r.Topic, r.Partition, r.Offset)
}

// newRecord decodes a record of a response, which omits the topic if the request has only one.
func newRecord(g *GroupRecord, topic string) (*Record, error) {
	stored, err := g.Record()
	r := &Record{
		Topic: cmp.Or(g.Topic, topic), Partition: g.Partition, Offset: g.Offset, Timestamp: time.UnixMilli(g.Timestamp),
		Key: stored.Key, Value: stored.Value, SchemaID: g.SchemaID, SchemaError: g.SchemaError, KeySchemaError: g.KeySchemaError,
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.position(), err)
	}
	for _, h := range stored.Headers {
		r.Headers = append(r.Headers, Header{h.Key, h.Value})
	}
	return r, nil
}

func valueForm(decode bool) string {
	if decode {
		return ValueDecoded
	}
	return ""
}
