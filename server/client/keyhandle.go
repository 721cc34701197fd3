package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/internal/base/retry"
)

// ErrNoValue means that a key was never set, was deleted, or has expired.
var ErrNoValue = errors.New("the key has no value")

// ErrStreamClosed matches the [Problem] of a write to a key whose stream is closed. Its CurrentOffset is the last record's.
var ErrStreamClosed = errors.New("the key's stream is closed")

// NoOffset is the last offset of a key that has no record.
const NoOffset int64 = -1

// KeyConflict reports whether a write failed because of its condition on a key, and returns the key's last offset.
func KeyConflict(err error) (lastOffset int64, ok bool) {
	p, ok := errors.AsType[*Problem](err)
	if !ok || p.Code != "key_precondition" {
		return NoOffset, false
	}
	if p.CurrentOffset == nil {
		return NoOffset, true
	}
	return *p.CurrentOffset, true
}

func checkConditional(lastOffset int64, records int) error {
	if lastOffset < NoOffset {
		return fmt.Errorf("%w: the expected offset is %d: use a record's offset, or NoOffset", ErrArgument, lastOffset)
	}
	if records == 0 {
		return fmt.Errorf("%w: a conditional write needs at least one record", ErrArgument)
	}
	return nil
}

// KeyHandle is the records of one key. Get, Put, PutIf, Delete, Update and WithLease need a compacted topic.
type KeyHandle struct {
	topic *TopicHandle
	key   string
	err   error
}

// Key returns a handle, without a request. If key is empty, all its calls fail with [ErrArgument], so that a missing
// user id never selects the whole topic.
func (t *TopicHandle) Key(key string) *KeyHandle {
	k := &KeyHandle{topic: t, key: key}
	if key == "" {
		k.err = fmt.Errorf("%w: the key is empty", ErrArgument)
	}
	return k
}

func (k *KeyHandle) path() string { return Path("topics", k.topic.name, "keys", k.key) }

func (k *KeyHandle) check(m *Message) error {
	if k.err == nil && (m.Key != "" && m.Key != k.key || m.Partition != nil) {
		return fmt.Errorf("%w: a message for key %q cannot have another Key or a Partition", ErrArgument, k.key)
	}
	return k.err
}

// Write is [TopicHandle.Write] with this key.
func (k *KeyHandle) Write(ctx context.Context, m Message) (Placed, error) {
	if err := k.check(&m); err != nil {
		return Placed{}, err
	}
	m.Key = k.key
	return k.topic.Write(ctx, m)
}

// WriteIf stores a record, once, if the key's last record has this offset, or with [NoOffset] if it has none.
// Otherwise the error is a [KeyConflict]. The result has the offset for the next call.
//
// Set m.Partition only for a key that has records in several partitions.
func (k *KeyHandle) WriteIf(ctx context.Context, lastOffset int64, m Message) (Placed, error) {
	keyed, o, err := k.conditional(lastOffset, []Message{m})
	if err != nil {
		return Placed{}, err
	}
	return k.topic.write(k.topic.app.client.withAsOf(ctx), keyed[0], o)
}

// WriteBatchIf is WriteIf for messages that are stored together or not at all, so they must fit into the topic's
// max.message.bytes. It returns the position of the last one.
func (k *KeyHandle) WriteBatchIf(ctx context.Context, lastOffset int64, b Batch) (Placed, error) {
	keyed, o, err := k.conditional(lastOffset, b.Messages)
	if err != nil {
		return Placed{}, err
	}
	b.Messages = keyed
	results, err := k.topic.writeBatch(k.topic.app.client.withAsOf(ctx), b, o)
	if err != nil {
		return Placed{}, err
	}
	return results[len(results)-1].Placed, nil
}

// conditional returns copies of the messages that have the key, and the options of their request.
func (k *KeyHandle) conditional(lastOffset int64, messages []Message) ([]Message, ProduceOptions, error) {
	keyed, o := slices.Clone(messages), k.topic.produceOptions()
	o.expectKeyOffset = &lastOffset
	for i, m := range messages {
		if err := k.check(&Message{Key: m.Key}); err != nil {
			return nil, o, err
		}
		keyed[i].Key = k.key
		if m.Partition != nil {
			o.Partition = *m.Partition
		}
	}
	return keyed, o, checkConditional(lastOffset, len(messages))
}

// LastOffset returns the offset of the key's last record, or [NoOffset]. If a write depends on records that you have
// read, use the offset of the last of those instead.
func (k *KeyHandle) LastOffset(ctx context.Context) (int64, error) {
	for r, err := range k.Read(ctx, ReadOptions{order: "newest", Status: new(StreamStatus)}) {
		if err == nil {
			return r.Offset, nil
		}
		if !isCode(err, "unknown_topic") {
			return NoOffset, err
		}
	}
	return NoOffset, nil
}

// Read is [TopicHandle.Read] for this key.
func (k *KeyHandle) Read(ctx context.Context, o ReadOptions) iter.Seq2[*Record, error] {
	return k.topic.records(ctx, k, o, false)
}

// Follow is [TopicHandle.Follow] for this key. It also ends after the last record of a closed stream.
func (k *KeyHandle) Follow(ctx context.Context, o ReadOptions) iter.Seq2[*Record, error] {
	return k.topic.records(ctx, k, o, true)
}

// Sign returns a URL that allows one operation on this key without credentials.
func (k *KeyHandle) Sign(ctx context.Context, o SignOptions) (SignedURL, error) {
	if k.err != nil {
		return SignedURL{}, k.err
	}
	if !utf8.ValidString(k.key) || k.topic.options.KeySchema != 0 { // The URL would be for another key.
		return SignedURL{}, fmt.Errorf("%w: the key of a signed URL must be UTF-8 without a schema", ErrArgument)
	}
	return k.topic.sign(ctx, &k.key, o)
}

// missedKey is the context key of a function that gets a response's Log-Missed lines.
type missedKey struct{}

// reportLost tells OnError once about each range whose loss may have hidden newer records of the topic's keys.
func (t *TopicHandle) reportLost(lines []string) {
	for _, line := range lines {
		missed := Notice{Missed: Missed{TopicPartition: TopicPartition{Topic: t.name}}}
		if json.Unmarshal([]byte(line), &missed) != nil {
			continue
		}
		t.app.reportOnce(missed, fmt.Errorf("keys may have outdated values: %w", missed))
	}
}

// Get returns the key's latest record, or [ErrNoValue]. If a newer record may have been lost to damage,
// [AppOptions.OnError] gets that [Missed] range once.
func (k *KeyHandle) Get(ctx context.Context) (*Record, error) {
	if k.err != nil {
		return nil, k.err
	}
	t := k.topic
	g, err := retried(context.WithValue(ctx, missedKey{}, t.reportLost), t.app, func(ctx context.Context) (GroupRecord, error) {
		return callFor[GroupRecord](ctx, t.app.client, http.MethodGet, k.path()+"?"+t.readQuery(true).Encode(), nil)
	})
	if isCode(err, "unknown_key") {
		return nil, ErrNoValue
	}
	if isCode(err, "unknown_topic") {
		return nil, fmt.Errorf("%w: %w", ErrNoValue, err)
	}
	if err != nil {
		return nil, err
	}
	return newRecord(&g, t.name)
}

// Put sets the key's value. A missing topic is created as a compacted one.
func (k *KeyHandle) Put(ctx context.Context, m Message) (Placed, error) { return k.put(ctx, m, nil) }

// PutIf is Put if the key's value has this offset, or with [NoOffset] if it has no value. Otherwise the error is a
// [KeyConflict]. To delete on a condition, pass a nil Value to [KeyHandle.WriteIf].
func (k *KeyHandle) PutIf(ctx context.Context, offset int64, m Message) (Placed, error) {
	if err := checkConditional(offset, 1); err != nil {
		return Placed{}, err
	}
	if offset == NoOffset {
		return k.put(ctx, m, http.Header{"If-None-Match": {"*"}})
	}
	return k.put(k.topic.app.client.withAsOf(ctx), m, http.Header{"If-Match": {fmt.Sprintf(`"%d"`, offset)}})
}

func (k *KeyHandle) put(ctx context.Context, m Message, condition http.Header) (Placed, error) {
	if err := k.check(&m); err != nil {
		return Placed{}, err
	}
	if isNull(m.Value) {
		return Placed{}, fmt.Errorf("%w: the value is nil: use Delete to remove a key", ErrArgument)
	}
	if m.Close {
		return Placed{}, fmt.Errorf("%w: Put cannot close a stream: use Write", ErrArgument)
	}
	m.Key = "" // The path has it.
	return k.topic.writeBody(ctx, http.MethodPut, k.path(), condition, m, k.topic.produceOptions())
}

// Delete removes the key's value, if it has one.
func (k *KeyHandle) Delete(ctx context.Context) error {
	header, err := idempotent("")
	if err != nil || k.err != nil {
		return errors.Join(err, k.err)
	}
	query := ProduceOptions{Partition: -1, KeySchema: k.topic.options.KeySchema}.query()
	err = k.topic.app.write(ctx, k.topic.name, header, http.MethodDelete, k.path()+"?"+query.Encode(), nil, nil)
	if isCode(err, "unknown_key") {
		return nil
	}
	return err
}

// Update replaces the key's value with the result of change, exactly once. change gets nil if the key has no value. It
// is called again whenever another writer was faster, for up to RetryFor. To set a TTL or headers, return a [Message].
func (k *KeyHandle) Update(ctx context.Context, change func(old *Record) (any, error)) (Placed, error) {
	deadline := time.Now().Add(k.topic.app.options.RetryFor)
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		old, err := k.Get(ctx)
		if err != nil && !errors.Is(err, ErrNoValue) {
			return Placed{}, err
		}
		offset, sinceRead := NoOffset, k.topic.app.client.withAsOf(ctx)
		if old != nil {
			offset = old.Offset
		}
		value, err := change(old)
		if err != nil {
			return Placed{}, err
		}
		m, ok := value.(Message)
		if !ok {
			m.Value = value
		}
		// A node recognizes a retry before it checks the condition, so a conflict means that nothing was stored.
		at, err := k.PutIf(sinceRead, offset, m)
		if !IsStatus(err, http.StatusPreconditionFailed) || time.Now().After(deadline) || !retry.Sleep(ctx, rand.N(pause)) {
			return at, err
		}
	}
}
