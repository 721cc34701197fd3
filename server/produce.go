package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

// ResolveTopic is Topic for producers: with autoCreate, and if the node is
// configured to, it creates a topic that does not exist. Two producers that
// meet a new name at once get the same topic.
func (b *Broker) ResolveTopic(ctx context.Context, name string, autoCreate bool) (Topic, error) {
	return b.ResolveSpec(ctx, TopicSpec{Name: name}, autoCreate)
}

// ResolveSpec is ResolveTopic with the settings for a new topic. With spec.ValidateOnly,
// it returns the topic that it would create, without an ID.
func (b *Broker) ResolveSpec(ctx context.Context, spec TopicSpec, autoCreate bool) (Topic, error) {
	name := spec.Name
	e, err := b.cache.Topic(name)
	if err == nil {
		return e.Topic, nil
	}
	if bad := CheckTopicName(name); bad != nil {
		return Topic{}, bad
	}
	if !autoCreate || !b.o.AutoCreate || b.topics.Reserves(name) {
		return Topic{}, err
	}
	if err := b.meta.ReadOnly().Err(); err != nil {
		return Topic{}, err
	}
	if mirror := b.awaitedByMirror(name); mirror != "" {
		return Topic{}, fmt.Errorf("%w; it is not created automatically, because mirror %s copies topics with that name", err, mirror)
	}
	t, _, err := b.topics.EnsureTopic(IgnoreWrites(ctx), spec) // the outcome is that of the request's records
	return t, err
}

// AnyPartition leaves it to the broker which partition a record goes to.
const AnyPartition int32 = -1

// Placed is where a record goes, and who leads there.
type Placed struct {
	Partition int32 // AnyPartition: none could be chosen
	Leader    Leader
}

// Append appends one record to a topic, as BeginRecord does: to the partition
// p, or to one that ChoosePartition picks. See also ErrNeedsValidation.
func (b *Broker) Append(ctx context.Context, topic string, p int32, r partition.RecordAppend,
) (Placed, *replica.Pending, error) {
	e, err := b.cache.Topic(topic)
	if err == nil && e.Limits.Validation.Enabled() && ctx.Value(skipValidationKey{}) == nil {
		err = ErrNeedsValidation
	}
	if err == nil && p == AnyPartition {
		p, err = b.choosePartition(ctx, e, e.Topic.Partitions, r.Key, r.Attempt())
	}
	if err != nil {
		return Placed{Partition: AnyPartition}, nil, err
	}
	part, err := e.Partition(p)
	if err != nil {
		return Placed{Partition: AnyPartition}, nil, err
	}
	at := Placed{Partition: p, Leader: b.leaderOf(part)}
	pending, err := b.appendTo(ctx, e, part, r)
	return at, pending, err
}

// BeginRecord appends one record in memory, here or on the node that leads, and
// returns what to wait on. Errors that are known now are returned now: nothing
// was applied.
func (b *Broker) BeginRecord(ctx context.Context, topic string, p int32, r partition.RecordAppend,
) (*replica.Pending, error) {
	e, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return nil, err
	}
	return b.appendTo(ctx, e, part, r)
}

func (b *Broker) appendTo(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, r partition.RecordAppend,
) (*replica.Pending, error) {
	if err := e.CheckWritable(part.Number); err != nil {
		return nil, err
	}
	if r.Cond.Key.Check != partition.KeyAny && r.Cond.Key.Check != partition.KeyOpen {
		if err := b.allowKeyCondition(ctx, e); err != nil {
			return nil, err
		}
	}
	return b.send(ctx, e, part, withBaggage(ctx, r, e.Limits.MaxMessageBytes))
}

// withBaggage adds the request's baggage to the records of r, unless that leaves no room for their trace context.
// The node that receives the request does this, because a forwarded append has only the trace context.
func withBaggage(ctx context.Context, r partition.RecordAppend, limit int) partition.RecordAppend {
	const traceRoom = 128
	if telemetry.InjectBaggage(ctx, nil) == nil {
		return r
	}
	with := r
	with.Headers, with.Next = telemetry.InjectBaggage(ctx, r.Headers), slices.Clone(r.Next)
	for i := range with.Next {
		with.Next[i].Headers = telemetry.InjectBaggage(ctx, r.Next[i].Headers)
	}
	if with.Size()+traceRoom*int(r.Count()) > limit {
		return r
	}
	return with
}

// AppendInternal appends a record to partition 0 of a topic of the broker's own,
// as EnsureInternalTopic makes them, and waits until it is safe.
func (b *Broker) AppendInternal(ctx context.Context, topic string, value []byte) error {
	e, part, err := b.cache.Partition(topic, 0)
	if err != nil {
		return err
	}
	if !e.Topic.Internal { // a client created it before the name was reserved
		return fmt.Errorf("append to %s: %w: a client created it, so it is not an internal topic", topic, ErrTopicExists)
	}
	pending, err := b.send(ctx, e, part, partition.RecordAppend{Value: value, Timestamp: -1, Cond: partition.NoConditions})
	if err == nil {
		_, err = pending.Wait(ctx)
	}
	return err
}

// send appends one record where its partition is led.
func (b *Broker) send(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, r partition.RecordAppend) (*replica.Pending, error) {
	topic, p := e.Topic.Name, part.Number
	leader, err := b.remoteLeader(part)
	switch {
	case err != nil:
		return nil, fmt.Errorf("append %s/%d: %w", topic, p, err)
	case leader == nil:
		return b.beginRecord(ctx, e, part, r)
	case r.Timestamp < -1 && !b.meta.AwaitAllowed(ctx, format.NegativeTimestamps):
		return nil, domain.NewTimestampError("a single record cannot have a negative timestamp until all nodes are upgraded; send it in a batch")
	}
	if e.Limits.Ends && r.Key != nil && r.Cond == partition.NoConditions && r.Pin == 0 && r.Link.ID == 0 {
		r.Cond.Key.Check = partition.KeyOpen // the leader then looks the key up without delaying other forwarded requests
	}
	ctx, done := b.startForwardedAppend(ctx, e, p)
	return leader.Record(ctx, domain.LogID(e.Topic.ID, p), &r, done), nil
}

// beginRecord appends one record to a partition that this node leads.
func (b *Broker) beginRecord(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, r partition.RecordAppend,
) (*replica.Pending, error) {
	log := domain.LogID(e.Topic.ID, part.Number)
	if r.Producer != nil {
		r.Rejected = b.admission.rejected.find(b.o.Now, log, e.Topic.Name, r.Producer.ID)
	}
	rep, pending, err := b.stageRecord(ctx, e, part, &r)
	if r.Producer != nil {
		if cause := rejectionOf(pending, err); cause != nil {
			b.noteRejected(log, e.Topic.Name, *r.Producer, r.Count(), cause)
		} else if r.Rejected != nil && !r.Producer.Follows(r.Rejected) {
			b.admission.rejected.forget(log, e.Topic.Name, r.Producer.ID)
		}
	}
	return b.confirmAppend(ctx, e, rep, pending, err)
}

func (b *Broker) stageRecord(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, r *partition.RecordAppend,
) (*replica.Replica, *replica.Pending, error) {
	topic, p := e.Topic.Name, part.Number
	if b.mayBeReplaced(part) {
		return nil, nil, fmt.Errorf("append %s/%d: %w", topic, p, errExcludedLeader)
	}
	if r.Timestamp != partition.WithoutTimestamp {
		if err := b.replicas.CheckTimes(&e.Values, record.Times{First: r.Timestamp, Last: r.Timestamp}); err != nil {
			return nil, nil, err
		}
	}
	rep, err := b.replicas.Open(e, part)
	if err != nil {
		return nil, nil, err
	}
	span := b.appends.Start(ctx, topic, p, r.Count())
	if span != nil {
		ctx = span.Context()
		r.Trace = span.Trace()
	}
	r.TextHeader = r.IdempotencyKey != "" && b.meta.Allows(format.TextHeaders)
	own, next := r.Headers, r.Next
	// Store the trace context only if this node or the client records the trace.
	if sc := trace.SpanContextFromContext(ctx); sc.IsSampled() || sc.IsRemote() {
		r.Headers = telemetry.InjectHeaders(ctx, r.Headers)
		r.Next = slices.Clone(next)
		for i := range r.Next {
			r.Next[i].Headers = telemetry.InjectHeaders(ctx, next[i].Headers)
		}
	}
	pending, err := rep.BeginRecordContext(ctx, *r)
	if (len(r.Headers) > len(own) || next != nil) && errors.Is(err, record.ErrTooLarge) {
		r.Headers, r.Next = own, next // the record fits, its context does not
		pending, err = rep.BeginRecordContext(ctx, *r)
	}
	if err != nil {
		return rep, nil, b.appendFailed(span, e, p, err)
	}
	size := len(r.Key) + len(r.Value)
	for i := range next {
		size += len(r.Key) + len(next[i].Value)
	}
	b.counters.records.Add(float64(r.Count()))
	b.counters.recordBytes.Add(float64(size))
	follow(span, pending)
	return rep, pending, nil
}

// BeginBatch appends one record batch in memory, here or on the node that
// leads, and returns what to wait on. Errors that are known now are returned
// now: nothing was applied.
func (b *Broker) BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend,
) (*replica.Pending, error) {
	e, part, err := b.cache.Partition(topic, p)
	if err == nil {
		err = e.CheckWritable(p)
	}
	if err != nil {
		return nil, err
	}
	leader, err := b.remoteLeader(part)
	switch {
	case err != nil:
		return nil, fmt.Errorf("append %s/%d: %w", topic, p, err)
	case leader == nil:
		return b.beginBatch(ctx, e, part, r)
	}
	ctx, done := b.startForwardedAppend(ctx, e, p)
	return leader.Batch(ctx, domain.LogID(e.Topic.ID, p), &r, done), nil
}

// beginBatch appends one record batch to a partition that this node leads.
func (b *Broker) beginBatch(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, r partition.BatchAppend,
) (*replica.Pending, error) {
	rep, pending, err := b.stageBatch(ctx, e, part, r)
	if cause := rejectionOf(pending, err); cause != nil {
		b.noteRejected(domain.LogID(e.Topic.ID, part.Number), e.Topic.Name, batchSequence(&r.Header), r.Header.Count, cause)
	}
	return b.confirmAppend(ctx, e, rep, pending, err)
}

func (b *Broker) stageBatch(ctx context.Context, e *hosted.TopicEntry, part *hosted.PartitionEntry, r partition.BatchAppend,
) (*replica.Replica, *replica.Pending, error) {
	topic, p := e.Topic.Name, part.Number
	if b.mayBeReplaced(part) {
		return nil, nil, fmt.Errorf("append %s/%d: %w", topic, p, errExcludedLeader)
	}
	// The node that received the batch checked each record; the header has only the highest time.
	newest := record.Times{First: r.Header.MaxTimestamp, Last: r.Header.MaxTimestamp}
	if err := b.replicas.CheckTimes(&e.Values, newest); err != nil {
		return nil, nil, err
	}
	rep, err := b.replicas.Open(e, part)
	if err != nil {
		return nil, nil, err
	}
	if err := e.Recode(&r); err != nil {
		return nil, nil, fmt.Errorf("append %s/%d: %w", topic, p, err)
	}
	size := len(r.Batch)
	span := b.appends.Start(ctx, topic, p, r.Header.Count)
	r.Trace = span.Trace()
	var pending *replica.Pending
	if r.Transaction == nil {
		pending, err = b.appendBatch(e, rep, r)
	} else {
		pending, err = b.beginTransactional(ctx, e, rep, r)
	}
	if err != nil {
		return rep, nil, b.appendFailed(span, e, p, err)
	}
	b.counters.batchRecords.Add(float64(r.Header.Count))
	b.counters.batchBytes.Add(float64(size))
	follow(span, pending)
	return rep, pending, nil
}

// SetFence sets a partition's fence token: appends that carry another one are
// refused from then on. With expect, only if that is the token now.
func (b *Broker) SetFence(ctx context.Context, topic string, p int32, token string, expect *string,
) (offset int64, err error) {
	if err := b.checkNotInternal(topic, "set fence of"); err != nil {
		return 0, err
	}
	return callLeader(ctx, b, topic, p, "set fence of", &forward.SetFence, forward.Fence{Token: token, Expect: expect})
}

// appendFailed counts an append that was rejected, and adds context to its error.
func (b *Broker) appendFailed(span *telemetry.Append, e *hosted.TopicEntry, p int32, err error) error {
	switch {
	case errors.Is(err, partition.ErrThrottled):
		b.o.Metrics.Rejected.WithLabelValues("throttled").Inc()
	case errors.Is(err, partition.ErrDiskFull):
		b.o.Metrics.Rejected.WithLabelValues("disk_full").Inc()
	}
	e.Partitions[p].NoteResumed(err)
	err = b.wrapError("append", e, p, err)
	if span != nil {
		span.Fail(err)
	}
	return err
}

func follow(span *telemetry.Append, pending *replica.Pending) {
	if span != nil {
		span.Follow(pending)
	}
}

// TrackWrites returns a context in which the broker and the coordinators record the
// changes that they start: metadata commands, group changes, ends of transactions and restores.
// Appends and trims are not tracked; once started, they fail with ErrOutcomeUnknown.
func TrackWrites(ctx context.Context) context.Context { return outcome.Track(ctx) }

// IgnoreWrites returns a context for side effects that the client did not ask for.
func IgnoreWrites(ctx context.Context) context.Context { return outcome.Ignore(ctx) }

// MayHaveWritten reports whether a change was started in a context from TrackWrites
// and is not known to have been rejected.
func MayHaveWritten(ctx context.Context) bool { return outcome.MayHaveWritten(ctx) }

// KeyOwner returns the owner of a user's Idempotency-Keys. user is a principal, or empty
// for an anonymous caller. The owner is unknown while some node can't store it.
func (b *Broker) KeyOwner(user string) partition.Owner {
	switch {
	case !b.meta.Allows(format.Owners):
		return partition.Owner{}
	case user == "":
		return partition.Anonymous()
	}
	return partition.OwnerOf(user)
}

// StalledWrites ends the writes that wait for other replicas while the node shuts down. It is not
// safe for concurrent use.
type StalledWrites struct {
	b    *Broker
	ends map[*replica.Replica]int64 // at the previous call of End
}

// StalledWrites returns one that has seen no write yet.
func (b *Broker) StalledWrites() *StalledWrites { return &StalledWrites{b: b} }

// End fails, with ErrOutcomeUnknown, the writes that had begun at the previous call and are
// still not committed. Writes that wait for this node's own disk continue.
func (s *StalledWrites) End() {
	ends := map[*replica.Replica]int64{}
	for _, e := range s.b.cache.All() {
		for _, p := range e.Partitions {
			if rep := p.Replica(); rep != nil {
				ends[rep] = rep.FailUncommitted(s.ends[rep])
			}
		}
	}
	s.ends = ends
}

// ErrNeedsValidation is returned by Append for a topic that validates records against schemas.
// The protocol adapters do that, with package schema. They know the topic's limits before all
// other writes, and this error saves them the lookup before Append.
var ErrNeedsValidation = errors.New("the topic requires schema validation")

type skipValidationKey struct{}

// SkipValidation returns a context for the Append of a record that is already validated, or exempt.
func SkipValidation(ctx context.Context) context.Context {
	return context.WithValue(ctx, skipValidationKey{}, true)
}
