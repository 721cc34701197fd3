// Package write is the write pipeline between the HTTP handlers and the broker. It reads no
// request and writes no response.
//
// A handler describes the destination and the options in a Request, and passes records to
// the Writer:
//
//   - One record goes straight to the broker, and Wait takes its result (single.go). PutKey
//     adds the conditions of If-Match (key.go), and AppendToKey that of expect_key_offset (conditional.go).
//   - Many records go through a Batcher, which builds record batches per partition
//     (batcher.go). Under an Idempotency-Key, each batch gets a manifest (keyedupload.go).
//     An upload that may be endless gets producer ids instead (endless.go, ownproducers.go).
//   - Record batches that the client has built are validated and sent as they are (raw.go).
//   - A Transaction writes one batch per partition and commits them (transaction.go).
//     Its digests tell a retry from another request with the same id (fingerprint.go).
//
// If the request asks for an Encoding or the topic validates records, they first pass
// ApplySchemas (schemas*.go).
//
// All of them share one retry loop: a sendQueue keeps the appends to one partition in order
// while its leader changes, and stores nothing after a temporary failure (queue.go, retry.go).
// Each record gets a Result.
package write

import (
	"context"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// Broker is what the pipeline needs of *server.Broker.
type Broker interface {
	ChoosePartition(ctx context.Context, t server.Topic, key []byte, idempotencyKey string) (int32, error)
	Leader(topic string, p int32) (server.Leader, error)
	AwaitLeader(ctx context.Context) bool
	BeginRecord(ctx context.Context, topic string, p int32, r partition.RecordAppend) (*replica.Pending, error)
	BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error)
	KeyOffset(ctx context.Context, topic string, p int32, key []byte) (offset int64, live bool, err error)
}

// ExtendedBroker is a Broker with its optional methods. A field is nil if its methods are missing.
type ExtendedBroker struct {
	Broker
	owners    ownerAware    // if nil, partitions are chosen without the user, and stored records are not compared
	uploads   uploadPlanner // if nil, uploads are not deduplicated by manifests
	keys      keyStreams    // if nil, conditions on a key's last record and expiry times are rejected
	ends      streamEnder   // if nil, no stream is closed or expires
	producers producerPool  // if nil, an endless upload ends after an unknown outcome
}

type producerPool interface {
	BorrowProducers(ctx context.Context) (first partition.ProducerSeq, release func(), err error)
	ProducerRatio() float64
}

type ownerAware interface {
	RecordDiffers(ctx context.Context, at server.TransactionRecord, same func(key, value []byte) bool) bool
	ChoosePartitionFor(ctx context.Context, t server.Topic, key []byte, k partition.Attempt) (int32, error)
}

type keyStreams interface {
	PlaceKey(topic string, key []byte) (server.KeyPlacement, error)
	AllowExpiry(ctx context.Context, id server.TopicID) error
}

type streamEnder interface {
	AllowStreams(ctx context.Context, id server.TopicID) error
	KeyStream(ctx context.Context, topic string, p int32, key []byte, from int64) (partition.KeyStream, error)
}

type uploadPlanner interface {
	PlanUpload(ctx context.Context, req server.UploadRequest) (*server.UploadPlan, error)
}

// This compiles only if *server.Broker has the methods of every field.
func _(b *server.Broker) ExtendedBroker { return ExtendedBroker{b, b, b, b, b, b} }

// Extend looks up the optional methods of b.
func Extend(b Broker) ExtendedBroker {
	e := ExtendedBroker{Broker: b}
	e.owners, _ = b.(ownerAware)
	e.uploads, _ = b.(uploadPlanner)
	e.keys, _ = b.(keyStreams)
	e.ends, _ = b.(streamEnder)
	e.producers, _ = b.(producerPool)
	return e
}

// Writer appends records. All requests share one.
type Writer struct {
	Broker  ExtendedBroker
	Timeout time.Duration // of one append, and of a whole body that is not streamed
	Now     func() time.Time
	// StoresAfterFailure disables a safeguard, to verify that tests notice.
	StoresAfterFailure bool
}

// Request holds the destination and the options that the records of a request share.
type Request struct {
	Topic     server.Topic
	Limits    server.TopicLimits
	Partition int32 // or server.AnyPartition
	Acks      partition.Acks
	Cond      partition.Conditions
	Match     *IfMatch // see SetMatch
	AsOf      int64    // as in Single
	Producer  *partition.ProducerSeq
	Delay     recordjson.Delay // of the records that have none
	TTL       recordjson.TTL
	Close     bool // the last record closes its key's stream
	Now       func() time.Time
	// ClusterTime is the clock from which TTL counts.
	ClusterTime func() time.Time
	checkEnd    func(key []byte, named int32) error // see CheckEnd

	Encoding Encoding
	Schemas  *Schemas // required if UsesSchemas
	resolved topicSchemas

	IdempotencyKey string
	// Variant is part of the digest of each line, so that an upload whose body is read in
	// another way is not taken for a retry. It is 0 for the formats of earlier releases.
	Variant uint32
	Owner   partition.Owner // of IdempotencyKey
	User    string          // the principal; empty if anonymous
	Account quota.Account

	Forwarded bool // by another node, so it must not be forwarded again
	Traced    bool // a Batcher adds the trace context to each record
}

// NewTopic reports whether Topic only describes a topic that has yet to be created.
func (r *Request) NewTopic() bool { return r.Topic.ID == server.TopicID{} }

func (r *Request) scoped(idempotencyKey string) partition.ScopedKey {
	return partition.ScopedKey{Owner: r.Owner, Key: idempotencyKey}
}

// Check validates a record against the topic, and adds the headers of its delay and TTL. idempotencyKey,
// which may be empty, counts toward its size.
func (r *Request) Check(rec *recordjson.Record, idempotencyKey string) error {
	switch {
	case rec.Rejected != nil:
		return rec.Rejected
	case rec.Partition >= r.Topic.Partitions:
		return problem.InField(problem.UnknownPartition(r.Topic.Name, rec.Partition, r.Topic.Partitions), "partition")
	case r.Partition != server.AnyPartition && rec.Partition != server.AnyPartition && rec.Partition != r.Partition:
		return problem.InvalidField("partition", "is %d, but the query has partition=%d", rec.Partition, r.Partition)
	case r.Limits.Compacted && rec.Key == nil:
		return problem.InvalidField("key", "is required because topic %s is compacted", r.Topic.Name)
	case r.EndsStreams() && rec.Key == nil:
		return problem.InvalidField("key", "is required with ttl and close, which apply to the records of a key")
	case rec.Decoded:
		return problem.InvalidField("schema_id", "the value was decoded: add schema=latest to encode it, or remove this field to store JSON")
	}
	if rec.Delay.IsSet() || r.Delay.IsSet() {
		if err := r.ApplyDelay(rec); err != nil {
			return err
		}
	}
	if r.EndsStreams() {
		if err := r.CheckEnd(rec.Key, max(rec.Partition, r.Partition)); err != nil {
			return err
		}
		rec.Headers = partition.StreamHeaders(rec.Headers)
	}
	if r.TTL != 0 && (rec.Value != nil || r.EndsStreams()) {
		rec.TTL, rec.Headers = r.TTL, r.TTL.Stored(rec.Headers, rec.Key, rec.Value, r.ClusterTime)
	}
	a := partition.RecordAppend{Key: rec.Key, Value: rec.Value, Headers: rec.Headers, IdempotencyKey: idempotencyKey}
	if size, limit := a.Size(), r.Limits.MaxMessageBytes; limit > 0 && size > limit {
		return problem.RecordTooLarge("", "the record has %d bytes, but the topic's max.message.bytes is %d", size, limit)
	}
	return r.checkTime(rec)
}

// checkTime validates a record's timestamp against the limits of the topic.
func (r *Request) checkTime(rec *recordjson.Record) error {
	if r.Limits.CheckTimes == nil || !rec.HasTimestamp() {
		return nil
	}
	t := rec.Millis()
	if err := r.Limits.CheckTimes(record.Times{First: t, Last: t}); err != nil {
		return problem.InField(&problem.Error{Code: problem.Translate(err).Code, Detail: err.Error(), Cause: err}, "timestamp")
	}
	return nil
}

// CheckRecords is Check for the records of a JSON body. It fails if any is invalid, but see rejectTimes.
func (r *Request) CheckRecords(records []recordjson.Record) error {
	if err := r.rejectTimes(records); err != nil {
		return err
	}
	lineKey := r.LineKey()
	for i := range records {
		if rec := &records[i]; !r.skips(rec) {
			if err := r.Check(rec, lineKey); err != nil {
				return inRecord(err, i)
			}
		}
	}
	return nil
}

// rejectTimes marks the records of a JSON body whose timestamps are not accepted. One wrong
// clock among a client's sources should not hold up the other records, so it fails only if none is left.
func (r *Request) rejectTimes(records []recordjson.Record) error {
	rejected := 0
	for i := range records {
		rec := &records[i]
		if rec.Rejected == nil {
			rec.Rejected = r.checkTime(rec)
		}
		if r.skips(rec) {
			rec.Rejected = inRecord(rec.Rejected, i)
			rejected++
		}
	}
	if rejected == len(records) {
		return records[0].Rejected
	}
	return nil
}

// skips reports whether a JSON body is written without rec. That is never so if the client
// expects sequence numbers or offsets, which the later records would then not get.
func (r *Request) skips(rec *recordjson.Record) bool {
	return rec.Rejected != nil && r.Producer == nil && r.Cond.ExpectOffset == partition.NoOffset
}

// SingleTimestamp returns a record's timestamp as partition.RecordAppend takes it.
func SingleTimestamp(rec *recordjson.Record) int64 {
	if rec.Exact && rec.Timestamp == record.NoTimestamp {
		return partition.WithoutTimestamp
	}
	return rec.Millis()
}

// LineKey returns the key to pass to Check for each record of a batch. It has the length
// of the key that such a record may be stored with.
func (r *Request) LineKey() string {
	if r.IdempotencyKey == "" {
		return ""
	}
	return partition.LineKey(r.IdempotencyKey, 0)
}

// ChoosePartition picks the partition of a record. hash is its BodyHash.
func (w *Writer) ChoosePartition(ctx context.Context, r *Request, key []byte, idempotencyKey string, hash [16]byte) (int32, error) {
	if b := w.Broker.owners; b != nil && idempotencyKey != "" {
		return b.ChoosePartitionFor(ctx, r.Topic, key, partition.Attempt{ScopedKey: r.scoped(idempotencyKey), BodyHash: hash})
	}
	return w.Broker.ChoosePartition(ctx, r.Topic, key, idempotencyKey)
}

// NotLeader is the error for a forwarded request at a node that is not the leader. url is
// the leader's base URL; leader_url omits its http://.
func NotLeader(leader server.NodeID, url string) error {
	if leader == 0 {
		return server.ErrNoLeader
	}
	return &server.NotLeaderError{Leader: leader, Addr: strings.TrimPrefix(url, "http://")}
}
