package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

// maxAnswerLine bounds one line of a stream's answer.
const maxAnswerLine = 1 << 20

// ErrStreamEnded means that the node ended a stream before it had answered
// every record; the rest may or may not have been applied.
var ErrStreamEnded = errors.New("the node closed the stream early")

// ProduceOptions say where records go and when they count as written.
type ProduceOptions struct {
	// Partition is the partition of every record; negative lets the node
	// choose, by key where there is one. The zero value is partition 0, unlike in a [Message].
	Partition int32
	Acks      string // "all", "leader" or "none"; empty is "all"
	// IdempotencyKey makes a retry of Append or AppendBatch return the first attempt's result.
	IdempotencyKey string
	// Producer deduplicates retries of AppendBatch and streams by sequence number. It needs a partition.
	Producer *Producer
	// Delay keeps queues from delivering the records for this long after the write, and DeliverAt until that time.
	// Set at most one. Other readers see the records immediately.
	Delay     time.Duration
	DeliverAt time.Time
	// Schema and KeySchema make the node encode JSON values and keys with this version of the topic's subject:
	// a number or [LatestVersion]. With 0, they are stored as they are.
	Schema, KeySchema int32
	// SchemaMessage names the Protobuf message of the values. The default is the first.
	SchemaMessage string
	// TTL makes the keys expire this long after the write, as [Message.TTL] does.
	TTL time.Duration

	// These are not public, because a Writer or a stream would split the records that they must keep together.
	expectKeyOffset *int64
	close           bool
}

// name puts what makes a repeat safe into a request's headers.
func (o *ProduceOptions) name(h http.Header) {
	if o.IdempotencyKey != "" {
		h.Set("Idempotency-Key", o.IdempotencyKey)
	}
	if p := o.Producer; p != nil {
		h.Set("Producer-Id", p.Name)
		h.Set("Producer-Epoch", strconv.Itoa(int(p.Epoch)))
		h.Set("Producer-Seq", strconv.Itoa(int(p.Seq)))
	}
}

// Producer numbers the records of a batch. Sequences start at 0 for each producer, epoch and partition, and the
// partition accepts each number once.
type Producer struct {
	Name       string
	Epoch, Seq int32 // of the first record
}

func (o ProduceOptions) query() url.Values {
	query := url.Values{}
	if o.Partition >= 0 {
		query.Set("partition", strconv.Itoa(int(o.Partition)))
	}
	if o.Acks != "" {
		query.Set("acks", o.Acks)
	}
	if o.Delay != 0 {
		query.Set("delay", o.Delay.String())
	}
	if !o.DeliverAt.IsZero() {
		query.Set("deliver_at", o.DeliverAt.UTC().Format(time.RFC3339Nano))
	}
	if o.Schema != 0 {
		query.Set("schema", versionName(o.Schema))
	}
	if o.KeySchema != 0 {
		query.Set("key_schema", versionName(o.KeySchema))
	}
	if o.SchemaMessage != "" {
		query.Set("schema_message", o.SchemaMessage)
	}
	if o.TTL != 0 {
		query.Set("ttl", fmt.Sprintf("%dms", o.TTL.Milliseconds()))
	}
	if o.close {
		query.Set("close", "true")
	}
	if o.expectKeyOffset != nil {
		query.Set("expect_key_offset", strconv.FormatInt(*o.expectKeyOffset, 10))
	}
	return query
}

// Stream writes records to one topic in one request, without waiting for each acknowledgment. Records of one partition
// keep their order. Only Acknowledged may be called concurrently.
type Stream struct {
	topic   string
	pipe    *io.PipeWriter
	buffer  *bufio.Writer
	line    []byte
	sent    int64
	acked   atomic.Int64
	done    chan struct{} // closed when the answer has ended
	failure error         // why; read after done
}

// Stream opens a stream. ctx bounds its whole life.
func (c *Client) Stream(ctx context.Context, topic string, o ProduceOptions) (*Stream, error) {
	reader, writer := io.Pipe()
	req, err := c.request(ctx, http.MethodPost, Path("topics", topic, "batches"), o.query(), reader)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	req.Header.Set("Accept", "application/x-ndjson")
	o.name(req.Header)
	s := &Stream{topic: topic, pipe: writer, buffer: bufio.NewWriterSize(writer, 64<<10), done: make(chan struct{})}
	go func() {
		s.failure = s.receive(c, req)
		cause := cmp.Or(s.failure, ErrStreamEnded)
		reader.CloseWithError(cause) // an append must not wait for a reader that is gone
		close(s.done)
	}()
	return s, nil
}

// Append queues one record; it waits while the node is slower.
func (s *Stream) Append(r OutRecord) error {
	s.line = appendRecord(s.line[:0], r)
	if _, err := s.buffer.Write(s.line); err != nil {
		return s.broken()
	}
	s.sent++
	return nil
}

// Flush sends what is queued.
func (s *Stream) Flush() error {
	if err := s.buffer.Flush(); err != nil {
		return s.broken()
	}
	return nil
}

// broken waits for the reason of a failed write.
func (s *Stream) broken() error {
	<-s.done
	return cmp.Or(s.failure, ErrStreamEnded)
}

// Sent is how many records were queued, Acknowledged how many of them were
// answered as written.
func (s *Stream) Sent() int64 { return s.sent }

// Acknowledged may be called while the stream runs.
func (s *Stream) Acknowledged() int64 { return s.acked.Load() }

// Close sends the rest and waits until every record was answered.
func (s *Stream) Close() error {
	flushErr := s.buffer.Flush()
	s.pipe.Close()
	<-s.done
	switch {
	case s.failure != nil:
		return s.failure
	case flushErr != nil || s.acked.Load() != s.sent:
		return fmt.Errorf("%w: %d of %d records were acknowledged", ErrStreamEnded, s.acked.Load(), s.sent)
	}
	return nil
}

// Abort gives the stream up; records that were not acknowledged may or may not
// have been written.
func (s *Stream) Abort(cause error) {
	s.pipe.CloseWithError(cause)
	<-s.done
}

func (s *Stream) receive(c *Client, req *http.Request) error {
	resp, err := c.do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(make([]byte, 64<<10), maxAnswerLine)
	var failed error
	for failed == nil && lines.Scan() {
		failed = s.answer(lines.Bytes())
	}
	// A connection that breaks within a line gives half a line first.
	if errors.Is(failed, errNoJSON) {
		lines.Scan()
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("the connection to %s broke (%w): "+
			"unacknowledged records for topic %s may or may not have been written", shown(origin(req)), err, s.topic)
	}
	return failed
}

// errNoJSON marks a line of an answer that cannot be read.
var errNoJSON = errors.New("the response is not valid JSON")

// answer takes one line: a record's place in the log, or a problem. Places are
// by far the most, so they are told apart without decoding.
func (s *Stream) answer(line []byte) error {
	if isPlaced(line) {
		s.acked.Add(1)
		return nil
	}
	if len(bytes.TrimSpace(line)) == 0 {
		return nil
	}
	var other struct {
		Partition *int64   `json:"partition"`
		Offset    *int64   `json:"offset"`
		Error     *Problem `json:"error"`
		Line      int64    `json:"line"`
	}
	if err := json.Unmarshal(line, &other); err != nil {
		return fmt.Errorf("topic %s: %w: %w", s.topic, errNoJSON, err)
	}
	if other.Error != nil {
		// The caller counts records; a line is one of this request's.
		other.Error.Detail = strings.TrimPrefix(other.Error.Detail, fmt.Sprintf("line %d: ", other.Line))
		return fmt.Errorf("record %d: %w", s.acked.Load()+1, other.Error)
	}
	if other.Partition != nil || other.Offset != nil {
		s.acked.Add(1)
	}
	return nil
}

// isPlaced recognizes a Placed exactly as a node writes it. Any other line needs decoding.
func isPlaced(line []byte) bool {
	const maxDigits = 18 // always fit an int64
	for _, field := range [...]string{`{"partition":`, `,"offset":`, `,"timestamp":`} {
		rest, ok := bytes.CutPrefix(line, []byte(field))
		n := 0
		for n < len(rest) && '0' <= rest[n] && rest[n] <= '9' {
			n++
		}
		if !ok || n == 0 || n > maxDigits || n > 1 && rest[0] == '0' {
			return false
		}
		if line = rest[n:]; string(line) == "}" {
			return true
		}
	}
	return string(line) == `,"duplicate":false}` || string(line) == `,"duplicate":true}`
}

// Placed is where one record went.
type Placed struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	Timestamp int64 `json:"timestamp"`
	Duplicate bool  `json:"duplicate"`
}

// AppendBatch writes records to one topic in one request and returns the position of the first. With acks=none, only
// its partition is known. After an error some records may be written: a retry is safe with a Producer or an IdempotencyKey.
func (c *Client) AppendBatch(
	ctx context.Context, topic string, records []OutRecord, o ProduceOptions,
) (first Placed, err error) {
	return c.postBatch(ctx, topic, appendBatch(nil, records), o)
}

func (c *Client) postBatch(ctx context.Context, topic string, body []byte, o ProduceOptions) (first Placed, err error) {
	req, err := c.request(ctx, http.MethodPost, Path("topics", topic, "batches"), o.query(), bytes.NewReader(body))
	if err != nil {
		return first, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/json")
	o.name(req.Header)
	resp, err := c.do(req)
	if err != nil {
		return first, err
	}
	defer resp.Body.Close()
	return readResults(resp)
}

// readResults reads the first result, and the others only where some of them
// may be errors: there may be ten thousand.
func readResults(resp *http.Response) (first Placed, err error) {
	results := json.NewDecoder(resp.Body)
	if err := openResults(results); err != nil {
		return first, fmt.Errorf("%w: %w", errNoJSON, err)
	}
	for i := 0; results.More(); i++ {
		var result struct {
			Placed
			Error *Problem `json:"error"`
		}
		if err := results.Decode(&result); err != nil {
			return first, fmt.Errorf("%w: %w", errNoJSON, err)
		}
		if result.Error != nil {
			return first, result.Error
		}
		if i == 0 {
			first = result.Placed
		}
		if resp.StatusCode != http.StatusMultiStatus {
			break
		}
	}
	if resp.StatusCode == http.StatusMultiStatus { // an error may have been cut off
		if _, err := results.Token(); err != nil {
			return first, fmt.Errorf("%w: %w", errNoJSON, err)
		}
	}
	// What is read to its end leaves the connection for the next request.
	_, err = io.Copy(io.Discard, io.MultiReader(results.Buffered(), resp.Body))
	return first, err
}

// openResults advances to the first element of the field "results".
func openResults(dec *json.Decoder) error {
	missing := errors.New(`want {"results":[…]}`)
	if token, err := dec.Token(); token != json.Delim('{') {
		return cmp.Or(err, missing)
	}
	for dec.More() {
		name, err := dec.Token()
		if err != nil {
			return err
		}
		if name == "results" {
			if token, err := dec.Token(); token != json.Delim('[') || !dec.More() {
				return cmp.Or(err, missing)
			}
			return nil
		}
		if err := dec.Decode(new(json.RawMessage)); err != nil {
			return err
		}
	}
	return missing
}

// Append writes one record of any content: the whole body is its value.
// contentType is kept with it; empty is application/octet-stream.
func (c *Client) Append(
	ctx context.Context, topic string, r OutRecord, contentType string, o ProduceOptions,
) (Placed, error) {
	var placed Placed
	query := o.query()
	if r.Key != nil && utf8.Valid(r.Key) {
		query.Set("key", string(r.Key))
	}
	req, err := c.request(ctx, http.MethodPost, Path("topics", topic, "records"), query, bytes.NewReader(r.Value))
	if err != nil {
		return placed, err
	}
	contentType = cmp.Or(contentType, "application/octet-stream")
	req.Header.Set("Content-Type", contentType)
	o.name(req.Header)
	if r.Key != nil && !utf8.Valid(r.Key) {
		req.Header.Set("Log-Key", ":"+base64.StdEncoding.EncodeToString(r.Key)+":")
	}
	for _, h := range r.Headers {
		req.Header.Add("Log-Header", h.Name+"=:"+base64.StdEncoding.EncodeToString(h.Value)+":")
	}
	resp, err := c.do(req)
	if err != nil {
		return placed, err
	}
	defer resp.Body.Close()
	text, err := readAll(resp.Body)
	if err != nil || len(text) == 0 {
		return placed, err
	}
	return placed, json.Unmarshal(text, &placed)
}
