package write

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// ExpectKeyParam is the query parameter with a condition on the key's last record.
const ExpectKeyParam = "expect_key_offset"

// A conditional append waits this long for its node and the leaders to agree on the topic's partitions.
const layoutTries, layoutPause = 40, 25 * time.Millisecond

// ExpectsKey reports whether the request has ExpectKeyParam, a header that SetMatch has accepted, or closes a stream.
func (r *Request) ExpectsKey() bool { return r.Cond.Key.Check != partition.KeyAny }

// SetMatch makes an append depend on If-Match, or on If-None-Match: * if match is nil.
func (r *Request) SetMatch(match *IfMatch) error {
	first := partition.KeyCondition{Check: partition.KeyLastAt, Offset: server.MaxOffset} // see appendIfMatch
	r.Match = match
	if match == nil {
		r.Match, first.Offset = &IfMatch{absent: true}, partition.NoOffset
	}
	if r.ExpectsKey() {
		return problem.InvalidParameter(r.KeyCondition(), "conflicts with %s; send only one of them", ExpectKeyParam)
	}
	r.Cond.Key = first
	return nil
}

// KeyCondition returns the parameter or header that has the request's condition on a key.
func (r *Request) KeyCondition() string {
	if r.Cond.Key.Check == partition.KeyOpen {
		return CloseParam
	}
	return r.Match.name()
}

func (m *IfMatch) name() string {
	switch {
	case m == nil:
		return ExpectKeyParam
	case m.absent:
		return request.IfNoneMatch
	}
	return request.IfMatch
}

// AppendToKey writes a record with a partition.KeyCondition, which stands for match unless that is nil.
// If s.Partition is AnyPartition, it chooses one.
func (w *Writer) AppendToKey(ctx context.Context, s *Single, match *IfMatch) (a partition.Appended, err error) {
	switch {
	case w.Broker.keys == nil:
		return a, server.ErrKeysNotUpgraded
	case match != nil:
		return w.appendIfMatch(ctx, s, match)
	case s.Cond.Key.Check == partition.KeyOpen: // it goes where a write without a condition does
		if s.Partition == server.AnyPartition {
			placed, err := w.Broker.keys.PlaceKey(s.Topic, s.Key)
			if err != nil {
				return a, err
			}
			s.Partition = placed.Partitions[len(placed.Partitions)-1]
		}
		return w.Send(ctx, s)
	}
	a, err = w.appendAtOffset(ctx, s)
	return a, ExplainKeyCondition(err, s.Cond.Key, nil)
}

// appendIfMatch learns the key's last record from a rejection. If that record matches, it appends on the condition
// that it is still the last. So the first attempt succeeds only for a new key under If-None-Match, or as a duplicate.
func (w *Writer) appendIfMatch(ctx context.Context, s *Single, match *IfMatch) (a partition.Appended, err error) {
	named := s.Partition
	if match.any || match.absent { // the client has sent no offset
		s.AsOf = 0
	}
	for range 2 * keyTries {
		s.Partition = named
		a, err = w.appendAtOffset(ctx, s)
		last, failed := FailedKeyCondition(err)
		if !failed {
			return a, err
		}
		s.Cost = 0 // it is charged once
		value := last
		if last != partition.NoOffset { // as for PutKey, a tombstone in a compacted topic is no value
			switch at, live, err := w.Broker.KeyOffset(ctx, s.Topic, s.Partition, s.Key); {
			case errors.Is(err, server.ErrNotCompacted):
			case err != nil && !errors.Is(err, server.ErrUnknownKey):
				return a, err
			case err != nil || at != last: // the key has changed since the rejection
				continue
			case !live:
				value = partition.NoOffset
			}
		}
		if !match.matches(value) {
			return a, ExplainKeyCondition(&partition.KeyPreconditionError{Current: value}, s.Cond.Key, match)
		}
		s.Cond.Key.Offset = last
	}
	return a, keyConflict()
}

func (w *Writer) appendAtOffset(ctx context.Context, s *Single) (a partition.Appended, err error) {
	for try, named := 1, s.Partition; ; try++ {
		a, err = w.appendWhereKeyIs(ctx, s, named)
		if !errors.Is(err, partition.ErrLayoutChanged) || errors.Is(err, partition.ErrOutcomeUnknown) || try == layoutTries {
			return a, err
		}
		pause(ctx, layoutPause)
	}
}

// Send writes a record to s.Partition.
func (w *Writer) Send(ctx context.Context, s *Single) (partition.Appended, error) {
	rewound, stale := errors.AsType[*problem.Error](s.checkAsOf())
	attempt := s
	if stale {
		attempt = new(*s)
	}
	if stale && attempt.Cond.Key.Check != partition.KeyAny { // the leader still recognizes a retry, and names the key's offset
		attempt.Cond.Key.Offset = server.MaxOffset
	} else if stale {
		attempt.Cond.IfKeyOffset = server.MaxOffset
	}
	s.Account.Charge(auth.ProducerByteRate, s.Cost)
	pending, err := w.Broker.BeginRecord(ctx, s.Topic, s.Partition, attempt.RecordAppend)
	a, _, err := w.Wait(ctx, attempt, pending, err)
	if failed, ok := errors.AsType[*partition.KeyPreconditionError](err); ok && stale {
		rewound.Members.CurrentOffset = &failed.Current
		return a, rewound
	}
	return a, err
}

// checkAsOf rejects a condition on a record that a rewind has discarded, because another record may have its offset.
func (s *Single) checkAsOf() error {
	offset := s.Cond.IfKeyOffset
	if s.Cond.Key.Check != partition.KeyAny {
		offset = s.Cond.Key.Offset
	}
	if s.AsOf <= 0 || offset < 0 || offset == server.MaxOffset || s.Cond.Key.Check == partition.KeyProbe {
		return nil
	}
	return CheckAsOf(*s.History, s.AsOf, s.Partition, offset+1, problem.CodeKeyPrecondition)
}

// CheckAsOf returns a problem with the code if the record before offset next may have been lost after the time asOf.
func CheckAsOf(history server.Takeovers, asOf int64, p int32, next int64, code string) error {
	if next > 0 && asOf < history.Restored {
		return problem.Errorf(code, "the topic was restored after Log-As-Of, so offset %d may have another record; read again", next-1)
	}
	if end := history.Resume(asOf, p, next); end != next {
		return problem.Errorf(code, "the record at offset %d was lost when partition %d was rewound to offset %d; read again", next-1, p, end)
	}
	return nil
}

// appendWhereKeyIs keeps a key's records in one partition after the topic has got more.
func (w *Writer) appendWhereKeyIs(ctx context.Context, s *Single, named int32) (a partition.Appended, err error) {
	placed, err := w.Broker.keys.PlaceKey(s.Topic, s.Key)
	if err != nil {
		return a, err
	}
	s.Cond.Key.Layout = placed.Layout
	if named != server.AnyPartition {
		if i := slices.Index(placed.Partitions, named); i >= 0 { // the key may have moved on
			return w.appendAmong(ctx, s, append(placed.Partitions[i+1:], named), true)
		}
		return w.appendAmong(ctx, s, []int32{named}, true)
	}
	starts := s.Cond.Key.Offset == partition.NoOffset
	for _, other := range []record.Partitioner{"murmur2", "crc32", "fnv1a"} { // the defaults of Kafka clients
		if number := other.Partition(s.Key, placed.Layout.Partitions); starts && !slices.Contains(placed.Partitions, number) {
			placed.Partitions = slices.Insert(placed.Partitions, 0, number)
		}
	}
	if !starts || !placed.Copied {
		a, err = w.appendAmong(ctx, s, placed.Partitions, false)
		if last, ok := FailedKeyCondition(err); !ok || last != partition.NoOffset || len(placed.Partitions) == int(placed.Layout.Partitions) {
			return a, err
		}
	}
	var others []int32 // another partitioner may have placed the key
	for number := range placed.Layout.Partitions {
		if !slices.Contains(placed.Partitions, number) {
			others = append(others, number)
		}
	}
	return w.appendAmong(ctx, s, append(others, placed.Partitions...), false)
}

// appendAmong appends to the candidate that has the key, or else to the last. With onlyLast, no other may have it.
// The probes also find an earlier attempt. A leader that has responded to one knows the layout, so it rejects the
// append of a node that does not.
func (w *Writer) appendAmong(ctx context.Context, s *Single, candidates []int32, onlyLast bool) (a partition.Appended, err error) {
	var holders []int32
	for i, number := range candidates {
		s.Partition = number
		if i == len(candidates)-1 && holders == nil {
			return w.Send(ctx, s)
		}
		probe := *s
		probe.Cond.Key.Check, probe.Cost = partition.KeyProbe, 0
		probe.Value, probe.Headers, probe.Next = nil, nil, make([]partition.NextRecord, len(s.Next))
		a, err = w.Send(ctx, &probe)
		last, ok := FailedKeyCondition(err)
		if !ok {
			return a, err
		}
		if last != partition.NoOffset && (!onlyLast || i < len(candidates)-1) {
			holders = append(holders, number)
		}
	}
	s.Partition = holders[len(holders)-1]
	if len(holders) > 1 || onlyLast {
		return a, &problem.Error{
			Code: problem.CodePartitionRequired, Members: problem.Members{Parameter: ExpectKeyParam},
			Detail: fmt.Sprintf("the key was written to another partition, whose offsets cannot be compared with its earlier ones; "+
				"read it again, and send partition=%d with its last offset there", s.Partition),
		}
	}
	continued := *s
	continued.Cond.Key.Check = partition.KeyContinues
	return w.Send(ctx, &continued)
}

// FailedKeyCondition returns the key's last offset if err is a rejection, and no attempt may have succeeded.
func FailedKeyCondition(err error) (last int64, ok bool) {
	failed, ok := errors.AsType[*partition.KeyPreconditionError](err)
	if !ok || errors.Is(err, partition.ErrOutcomeUnknown) {
		return 0, false
	}
	return failed.Current, true
}

// ExplainKeyCondition describes the failure of c, or of match unless that is nil. It returns other errors unchanged.
func ExplainKeyCondition(err error, c partition.KeyCondition, match *IfMatch) error {
	last, ok := FailedKeyCondition(err)
	if !ok {
		return err
	}
	detail := fmt.Sprintf("%s is %d, but the key's last record has offset %d", ExpectKeyParam, c.Offset, last)
	switch {
	case match != nil && last == partition.NoOffset:
		detail = match.name() + " does not hold, because the key has no value"
	case match != nil:
		detail = fmt.Sprintf("%s does not hold, because the key was last written at offset %d", match.name(), last)
	case last == partition.NoOffset:
		detail = fmt.Sprintf("%s is %d, but the key has no record; use -1 for a new key", ExpectKeyParam, c.Offset)
	}
	return &problem.Error{Code: problem.CodeKeyPrecondition, Detail: detail, Cause: err, Members: problem.Members{CurrentOffset: &last}}
}

// KeyBatch collects the records of a request with ExpectKeyParam, which are stored together or not at all.
type KeyBatch struct {
	req     *Request
	single  Single
	size    int
	records []Result

	// Locate adds the position of a record, by its index and its line, to its error.
	Locate    func(err error, index int, line int64) error
	first     recordjson.Record // after its schemas
	rejection error             // by a schema
}

// NewKeyBatch returns an empty batch.
func (r *Request) NewKeyBatch() *KeyBatch {
	return &KeyBatch{req: r, Locate: func(err error, index int, _ int64) error { return inRecord(err, index) }}
}

// Add applies the schemas to a record, and checks it. line is its Result.Line. The batch retains the record's bytes.
func (b *KeyBatch) Add(rec *recordjson.Record, line int64) error {
	r, s := b.req, &b.single
	if r.UsesSchemas() {
		if err := b.applySchemas(rec, line); err != nil {
			return err
		}
	}
	if err := r.Check(rec, r.IdempotencyKey); err != nil {
		return err
	}
	number := max(rec.Partition, r.Partition)
	switch first := len(b.records) == 0; {
	case rec.Key == nil:
		return problem.InvalidField("key", "is required with %s", r.KeyCondition())
	case first:
		*s = Single{Topic: r.Topic.Name, Partition: number, Account: r.Account, AsOf: r.AsOf, History: &r.Limits.Takeovers, RecordAppend: partition.RecordAppend{
			Key: rec.Key, Value: rec.Value, Headers: rec.Headers, Timestamp: SingleTimestamp(rec),
			Acks: r.Acks, Cond: r.Cond, Producer: r.Producer, IdempotencyKey: r.IdempotencyKey, Owner: r.Owner, Stream: r.EndsStreams(),
		}}
		b.size = s.Size()
	case !bytes.Equal(rec.Key, s.Key):
		return problem.InvalidField("key", "differs from that of the first record; with %s, all records must have the same key", r.KeyCondition())
	case number != s.Partition:
		return problem.InvalidField("partition", "differs from that of the first record; with %s, all records go to one partition", r.KeyCondition())
	default:
		s.Next = append(s.Next, partition.NextRecord{Value: rec.Value, Headers: rec.Headers, Timestamp: SingleTimestamp(rec)})
		b.size += sizeOf(rec)
	}
	if lim := &r.Limits; lim.MaxMessageBytes > 0 && b.size > lim.MaxMessageBytes || lim.MaxBatchRecords > 0 && len(b.records) == lim.MaxBatchRecords {
		return r.KeyBatchTooLarge()
	}
	if r.IdempotencyKey != "" { // stored hashes depend on this form
		key, value, headers := rec.AsSent()
		own := BodyHash(key, value, headers, rec.Timestamp)
		sum := sha256.Sum256(append(own[:], s.BodyHash[:]...))
		s.BodyHash = [16]byte(sum[:])
	}
	s.Cost += costOf(rec)
	b.records = append(b.records, Result{Line: line, delta: int32(len(b.records)), timestamp: rec.Millis(), ownTime: rec.HasTimestamp()})
	return nil
}

// AddAll is Add for the records of a JSON body.
func (b *KeyBatch) AddAll(records []recordjson.Record) error {
	for i := range records {
		if err := b.Add(&records[i], 0); err != nil {
			return inRecord(err, i)
		}
	}
	return nil
}

// KeyBatchTooLarge is the error of a KeyBatch that does not fit into one record batch.
func (r *Request) KeyBatchTooLarge() error {
	return problem.Errorf(problem.CodeRecordTooLarge,
		"with %s, the records are stored as one batch, which is limited to %d bytes (max.message.bytes) and %d records",
		r.KeyCondition(), r.Limits.MaxMessageBytes, r.Limits.MaxBatchRecords)
}

// AppendKeyBatch writes a batch that is not empty, and returns the final results. They have the same error.
func (w *Writer) AppendKeyBatch(ctx context.Context, b *KeyBatch) []Result {
	if b.req.Close {
		closeStream(&b.single.RecordAppend)
	}
	appendTime, now := b.req.Limits.LogAppendTime, w.Now().UnixMilli()
	ownTime := b.records[0].ownTime && !appendTime // the leader reports only the first record's time
	for i := range b.single.Next {
		if n := &b.single.Next[i]; ownTime && n.Timestamp == -1 {
			n.Timestamp = now
		}
	}
	a, found, err := w.findKeyBatch(ctx, b)
	if !found && err == nil {
		a, err = w.AppendToKey(ctx, &b.single, b.req.Match)
	}
	op := &appendOp{partition: b.single.Partition, appended: a, err: err, complete: true}
	if ownTime {
		a.Timestamp = now
	}
	for i := range b.records {
		res := &b.records[i]
		res.op = op
		if appendTime || !res.ownTime {
			res.timestamp = a.Timestamp
		}
	}
	return b.records
}
