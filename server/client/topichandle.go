package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// TopicHandle writes and reads one topic, which need not exist yet.
type TopicHandle struct {
	app     *App
	name    string
	options TopicOptions
}

// TopicOptions apply to all calls of a handle, its keys and its producers.
type TopicOptions struct {
	Acks string // "all" (the default), "leader" or "none"
	// Schema, KeySchema and SchemaMessage encode records as in [ProduceOptions].
	Schema, KeySchema int32
	SchemaMessage     string
	// Decode converts the records that are read to JSON if they have a schema.
	Decode bool
}

// Topic returns a handle, without a request.
func (a *App) Topic(name string) *TopicHandle { return &TopicHandle{app: a, name: name} }

// With returns a handle of the same topic with other options.
func (t *TopicHandle) With(o TopicOptions) *TopicHandle { return &TopicHandle{t.app, t.name, o} }

func (t *TopicHandle) produceOptions() ProduceOptions {
	o := t.options
	return ProduceOptions{Partition: -1, Acks: o.Acks, Schema: o.Schema, KeySchema: o.KeySchema, SchemaMessage: o.SchemaMessage}
}

// Ensure creates the topic if it is missing, and fails if it exists with other settings.
func (t *TopicHandle) Ensure(ctx context.Context, spec TopicSpec) (Topic, error) {
	spec.Name = t.name
	return retried(ctx, t.app, func(ctx context.Context) (Topic, error) { return t.app.client.EnsureTopic(ctx, spec) })
}

// Write stores one record, once, however often the request is retried.
func (t *TopicHandle) Write(ctx context.Context, m Message) (Placed, error) {
	return t.write(ctx, m, t.produceOptions())
}

func (t *TopicHandle) write(ctx context.Context, m Message, o ProduceOptions) (Placed, error) {
	if !isNull(m.Value) {
		return t.writeBody(ctx, http.MethodPost, Path("topics", t.name, "records"), nil, m, o)
	}
	// The body of a single write cannot be null.
	b := Batch{Messages: []Message{m}, IdempotencyKey: m.IdempotencyKey, TTL: m.TTL, Close: m.Close}
	b.Messages[0].IdempotencyKey, b.Messages[0].TTL, b.Messages[0].Close = "", 0, false
	results, err := t.writeBatch(ctx, b, o)
	if len(results) == 0 {
		return Placed{}, err
	}
	return results[0].Placed, results[0].Err
}

func isNull(value any) bool {
	b, ok := value.([]byte)
	return value == nil || ok && b == nil
}

// writeBody sends a request whose body is the value.
func (t *TopicHandle) writeBody(
	ctx context.Context, method, path string, condition http.Header, m Message, o ProduceOptions,
) (at Placed, err error) {
	if err := checkTTL(m.TTL); err != nil {
		return at, err
	}
	r, err := t.app.encode(t.name, &m)
	if err != nil {
		return at, err
	}
	header, err := idempotent(m.IdempotencyKey)
	if err != nil {
		return at, err
	}
	maps.Copy(header, condition)
	header.Set("Content-Type", cmp.Or(m.contentType(), "application/octet-stream"))
	if r.Key != nil {
		header.Set("Log-Key", byteSequence(r.Key))
	}
	for _, h := range slices.DeleteFunc(r.Headers, named("content-type")) {
		line := byteSequence([]byte(h.Name))
		if h.Value != nil {
			line += "=" + byteSequence(h.Value)
		}
		header.Add("Log-Header", line)
	}
	o.TTL, o.close = m.TTL, m.Close
	o.Delay, o.DeliverAt = max(m.Delay, 0).Truncate(time.Millisecond), m.DeliverAt
	if m.Partition != nil {
		o.Partition = *m.Partition
	}
	query := o.query()
	if !m.Timestamp.IsZero() {
		query.Set("timestamp", strconv.FormatInt(m.Timestamp.UnixMilli(), 10))
	}
	err = t.app.write(ctx, t.name, header, method, path+"?"+query.Encode(), r.Value, &at)
	return at, err
}

func byteSequence(b []byte) string { return ":" + base64.StdEncoding.EncodeToString(b) + ":" }

var errEmptyClose = fmt.Errorf("%w: closing a stream needs at least one record", ErrArgument)

// WriteResult is the position or the error of one message.
type WriteResult struct {
	Placed
	Err error
}

// WriteBatch stores up to 10,000 messages with one request, each once. A batch is not atomic: after an error, the
// results say which messages are stored. There are no results if nothing was sent.
func (t *TopicHandle) WriteBatch(ctx context.Context, b Batch) ([]WriteResult, error) {
	return t.writeBatch(ctx, b, t.produceOptions())
}

func (t *TopicHandle) writeBatch(ctx context.Context, b Batch, o ProduceOptions) ([]WriteResult, error) {
	if err := checkTTL(b.TTL); err != nil {
		return nil, err
	}
	if b.Close && len(b.Messages) == 0 {
		return nil, errEmptyClose
	}
	header, err := idempotent(b.IdempotencyKey)
	if err != nil || len(b.Messages) == 0 {
		return nil, err
	}
	entries := make([]entry, len(b.Messages))
	for i, m := range b.Messages {
		entries[i], err = t.app.entry(t.name, m)
		if err != nil {
			return nil, fmt.Errorf("message %d: %w", i, err)
		}
	}
	o.IdempotencyKey, o.TTL, o.close = header.Get("Idempotency-Key"), b.TTL, b.Close
	ctx, span := t.app.tracer.startSend(t.app.withWriteWarnings(ctx, t.name), t.name)
	err = t.app.Retry(ctx, func(ctx context.Context) error {
		_, err := t.app.client.writeEntries(ctx, t.name, entries, o)
		return err
	})
	results := make([]WriteResult, len(entries))
	for i, e := range entries {
		if p := e.message.rejected; p != nil && !p.Retryable {
			e.fail(p)
		}
		e.fail(err)
		results[i] = WriteResult{e.message.placed, e.message.err}
	}
	err = batchError(t.name, entries)
	endWriteSpan(span, err)
	return results, err
}

// batchError summarizes the failures among messages that have their results.
func batchError(topic string, entries []entry) (first error) {
	failed := 0
	for _, e := range entries {
		if e.message.err != nil {
			failed, first = failed+1, cmp.Or(first, e.message.err)
		}
	}
	if failed == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d records for topic %s failed: %w", failed, len(entries), topic, first)
}

// SignOptions say what a signed URL allows. The zero value allows reading for an hour.
type SignOptions struct {
	Operation string // read, follow, get_key or write
	ExpiresIn time.Duration
	Partition *int32
	Where     *string // a search expression; a pointer, so that an empty one is an error instead of no restriction
	// KeepHeaders are the request headers that a write stores in its record.
	KeepHeaders []string
	// IdempotencyHeader is the request header by which writes are deduplicated.
	IdempotencyHeader string
	// SuccessStatus is the HTTP status of every successful write: 200, 201, 202 or 204.
	SuccessStatus int
}

// Sign returns a URL that allows one operation on all keys without credentials. For one key, use [KeyHandle.Sign].
// [AppOptions.OnError] gets a warning if the URL expires earlier than requested.
func (t *TopicHandle) Sign(ctx context.Context, o SignOptions) (SignedURL, error) {
	return t.sign(ctx, nil, o)
}

func (t *TopicHandle) sign(ctx context.Context, key *string, o SignOptions) (SignedURL, error) {
	spec := SignedURLSpec{
		Topic: t.name, Operation: o.Operation, Partition: o.Partition, Key: key, Where: o.Where,
		IdempotencyHeader: o.IdempotencyHeader, SuccessStatus: o.SuccessStatus,
	}
	if len(o.KeepHeaders) > 0 {
		spec.KeepHeaders = &o.KeepHeaders
	}
	if o.Operation == "write" && t.options.Schema != 0 {
		spec.Schema = versionName(t.options.Schema)
	}
	return t.app.sign(ctx, spec, o.ExpiresIn)
}

func (a *App) sign(ctx context.Context, spec SignedURLSpec, expiresIn time.Duration) (SignedURL, error) {
	if expiresIn != 0 && expiresIn < time.Second {
		return SignedURL{}, fmt.Errorf("%w: ExpiresIn is %v, but must be at least 1s", ErrArgument, expiresIn)
	}
	spec.Seconds = int64(expiresIn / time.Second)
	signed, err := retried(ctx, a, func(ctx context.Context) (SignedURL, error) { return a.client.SignURL(ctx, spec) })
	if signed.Warnings != nil {
		a.options.OnError(fmt.Errorf("signing a URL for topic %s: %s", spec.Topic, strings.Join(*signed.Warnings, "; ")))
	}
	return signed, err
}
