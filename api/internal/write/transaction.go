package write

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// MaxTransactionPartitions limits the partitions that one transaction writes to.
const MaxTransactionPartitions = 100

// maxDelegatedBytes limits the records that are sent to the coordinator. More would take longer to send twice than
// the round trip that this saves.
const maxDelegatedBytes = 64 << 10

// abortTimeout limits the abort of a failed transaction. If the abort fails, the
// coordinator aborts the transaction when it times out.
const abortTimeout = 5 * time.Second

// Transaction is a set of records and group offsets that are applied together or not at all.
type Transaction struct {
	ID, Owner string
	Account   quota.Account
	Offsets   *GroupOffsets // may be nil
	NoWait    bool          // see transactions.Ending

	w       *Writer
	records []recordjson.Record
	cost    int                // of the records as they are stored
	results []Result           // of records
	batches []transactionBatch // in the order of their first record
}

// transactionBatch holds all records for one partition, with the Batcher of its topic.
type transactionBatch struct {
	*partitionBatch
	batcher *Batcher
}

func (b transactionBatch) name() txn.Partition {
	return txn.Partition{Topic: b.queue.topic, Partition: b.queue.partition}
}

// GroupOffsets is what a transaction commits for a consumer group.
type GroupOffsets struct {
	Committer   coordinator.Committer
	Commits     []coordinator.Committed
	From, First map[group.TopicPartition]int64 // see coordinator.InTransaction
	Partition   int32                          // of coordinator.Topic, which stores the group
}

// Finisher commits and aborts transactions.
type Finisher interface {
	Finish(ctx context.Context, e transactions.Ending) (visible bool, err error)
}

// OffsetCommitter commits a group's offsets in a transaction.
type OffsetCommitter interface {
	CommitIn(ctx context.Context, who coordinator.Committer, in coordinator.InTransaction, offsets []coordinator.Committed) error
}

// PlanTransaction validates records and builds their batches, but sends nothing. It calls
// resolve for each topic, and leaves records unchanged. ctx must last until Commit returns.
func (w *Writer) PlanTransaction(
	ctx context.Context, records []recordjson.Record, encoding Encoding, schemas *Schemas,
	resolve func(topic string) (server.Topic, server.TopicLimits, error),
) (*Transaction, error) {
	traced := trace.SpanContextFromContext(ctx).IsValid()
	t, err := w.planTransaction(ctx, records, encoding, schemas, resolve, traced)
	if err != nil && problem.CodeOf(err) == problem.CodeRecordTooLarge && telemetry.InjectBaggage(ctx, nil) != nil {
		return w.PlanTransaction(telemetry.WithBaggage(ctx, ""), records, encoding, schemas, resolve)
	}
	if err != nil && traced && problem.CodeOf(err) == problem.CodeRecordTooLarge { // the records may fit without their trace context
		return w.planTransaction(ctx, records, encoding, schemas, resolve, false)
	}
	return t, err
}

func (w *Writer) planTransaction(
	ctx context.Context, records []recordjson.Record, encoding Encoding, schemas *Schemas,
	resolve func(topic string) (server.Topic, server.TopicLimits, error), traced bool,
) (*Transaction, error) {
	t, topics, now := &Transaction{w: w, records: records}, map[string]*Batcher{}, w.Now().UnixMilli()
	for i := range records {
		rec, field := records[i], "produce["+strconv.Itoa(i)+"]"
		b := topics[rec.Topic]
		if b == nil {
			topic, limits, err := resolve(rec.Topic)
			if err == nil {
				err = cmp.Or(limits.ReadOnly, topic.CheckNotMirrored()) // now, so that the other topics get no aborted records
			}
			if err != nil {
				return nil, atIndex(problem.InField(err, field), i)
			}
			b = w.newBatcher(ctx, &Request{
				Topic: topic, Limits: limits, Partition: server.AnyPartition, Now: w.Now, Encoding: encoding, Schemas: schemas, Traced: traced,
			})
			b.now, topics[rec.Topic] = now, b
		}
		if b.req.UsesSchemas() {
			if err := b.req.ApplySchemas(&rec); err != nil {
				return nil, atIndex(problem.InField(err, field), i)
			}
		}
		cost := costOf(&rec)
		t.cost += cost
		if err := b.req.Check(&rec, ""); err != nil {
			return nil, atIndex(problem.InField(err, field), i)
		}
		number, err := b.choosePartition(&rec, "", [16]byte{})
		if err != nil {
			return nil, err
		}
		b.stamp(&rec)
		p := b.partition(number)
		switch limit := b.req.Limits.MaxMessageBytes; {
		case p.op != nil && limit > 0 && p.builder.Len()+sizeOf(&rec) > limit:
			return nil, atIndex(problem.Errorf(problem.CodeRecordTooLarge,
				"%s: the total size of the records for %s/%d exceeds the topic's max.message.bytes, %d",
				field, problem.Clip(rec.Topic), number, limit), i)
		case p.op != nil:
		case len(t.batches) == MaxTransactionPartitions:
			return nil, atIndex(problem.Errorf(problem.CodeBodyTooLarge,
				"%s: a transaction can write to at most %d partitions", field, MaxTransactionPartitions), i)
		default:
			b.open(p)
			p.builder.SetTransactional()
			t.batches = append(t.batches, transactionBatch{p, b})
		}
		t.results = append(t.results, Result{op: p.op, delta: p.append(&rec), Cost: cost})
	}
	return t, nil
}

// atIndex adds the index of the invalid record to an error.
func atIndex(err error, i int) error {
	e, ok := err.(*problem.Error) // the request's own, never wrapped
	if !ok {
		e = problem.Translate(err)
	}
	out := *e
	out.Members.Index = new(int64(i))
	return &out
}

// Partitions lists all partitions that the transaction writes to, sorted.
func (t *Transaction) Partitions() (list []txn.Partition) {
	for _, p := range t.batches {
		list = append(list, p.name())
	}
	if t.Offsets != nil {
		list = append(list, txn.Partition{Topic: coordinator.Topic, Partition: t.Offsets.Partition})
	}
	slices.SortFunc(list, txn.Partition.Compare)
	return list
}

// TopicIDs returns the ids of the topics of the records.
func (t *Transaction) TopicIDs() map[string]server.TopicID {
	ids := map[string]server.TopicID{}
	for _, p := range t.batches {
		ids[p.queue.topic] = p.batcher.req.Topic.ID
	}
	return ids
}

// Records returns the transaction for its coordinator to write, or nil if it is too large or has offsets.
func (t *Transaction) Records() *transactions.Records {
	size := 0
	for _, p := range t.batches {
		size += p.builder.Len()
	}
	if size > maxDelegatedBytes || t.Offsets != nil {
		return nil
	}
	r := &transactions.Records{Locations: t.locations()}
	for _, p := range slices.SortedFunc(slices.Values(t.batches), func(a, b transactionBatch) int { return a.name().Compare(b.name()) }) {
		r.Batches = append(r.Batches, p.builder.Build(nil))
	}
	return r
}

// Charge charges the records to the quota of their account.
func (t *Transaction) Charge() { t.Account.Charge(auth.ProducerByteRate, t.cost) }

// Commit writes a transaction that the coordinator has begun, commits it, and returns the
// JSON list of its locations. After an error nothing is applied, unless the outcome is
// unknown: then a retry of the request reports it.
func (t *Transaction) Commit(ctx context.Context, c Finisher, groups OffsetCommitter, b *transactions.Begun) (
	locations []byte, visible bool, err error,
) {
	t.Charge()
	ending := transactions.Ending{ID: t.ID, Owner: t.Owner, Producer: b.Producer, NoWait: t.NoWait}
	if err := t.write(ctx, groups, b); err != nil {
		t.refundUnwritten()
		detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_, _ = c.Finish(detached, ending) // see abortTimeout
		if b.InDoubt {
			return nil, false, fmt.Errorf("%w: the coordinator did not respond, and a retry failed", server.ErrOutcomeUnknown)
		}
		return nil, false, explainAbort(err)
	}
	ending.Commit = true
	ending.Answer, _ = json.Marshal(t.locations()) // strings and integers cannot fail
	detached := context.WithoutCancel(ctx)         // or a client that disconnects now would leave its records undecided
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		detached, cancel = context.WithDeadline(detached, deadline)
		defer cancel()
	}
	visible, err = c.Finish(detached, ending)
	switch {
	case err == nil, errors.Is(err, server.ErrOutcomeUnknown):
	case errors.Is(err, txn.ErrFenced) && !b.InDoubt: // the only proof that the commit was rejected
		err = explainAbort(err)
	default:
		err = fmt.Errorf("%w: %w", server.ErrOutcomeUnknown, err)
	}
	return ending.Answer, visible, err
}

// write sends all batches and offsets concurrently, and waits for them.
func (t *Transaction) write(ctx context.Context, groups OffsetCommitter, b *transactions.Begun) (failed error) {
	in := partition.Transaction{ID: b.Name, Number: &b.Number, Fresh: true}
	offsets := make(chan error, 1)
	if o := t.Offsets; o == nil {
		offsets <- nil
	} else {
		go func() {
			offsets <- groups.CommitIn(ctx, o.Committer, coordinator.InTransaction{
				Transaction: in, ProducerID: b.Producer.ID, Epoch: b.Producer.Epoch, From: o.From, First: o.First,
			}, o.Commits)
		}()
	}
	a := partition.BatchAppend{Acks: partition.AcksAll, Cond: partition.NoConditions, Transaction: &in}
	for _, p := range t.batches {
		p.builder.SetProducer(b.Producer.ID, b.Producer.Epoch, 0)
		p.op.idempotent = true
		p.batcher.sendBatch(p.partitionBatch, a)
	}
	for _, p := range t.batches {
		if p.op.wait(ctx); failed == nil && p.op.err != nil {
			failed = notApplied(p.op.err)
		}
	}
	switch err := <-offsets; {
	case errors.Is(err, group.ErrIllegalGeneration), errors.Is(err, group.ErrUnknownMember):
		return &problem.Error{Code: problem.CodeFencedGeneration, Cause: err, Detail: "the group has rebalanced since the poll " +
			"that returned this ack: poll without ack and process those records instead; nothing was applied"}
	case err != nil:
		return err
	}
	return failed
}

// notApplied is the error of a failed append. The transaction is aborted, so it no longer
// matters if the outcome of the append is unknown.
func notApplied(err error) error {
	p, _ := problem.From(err)
	if p.Outcome == problem.Unknown {
		p.Code = problem.CodeNotEnoughReplicas
	}
	return &problem.Error{Code: p.Code, Cause: err, Detail: "nothing was applied: " + err.Error()}
}

// refundUnwritten refunds the records of a failed transaction that reached no log. Those that
// did take space and replication although they are aborted, and stay charged.
func (t *Transaction) refundUnwritten() {
	refund := 0
	for i := range t.results {
		if err := t.results[i].Err(); err != nil && problem.OutcomeOf(err) != problem.Unknown {
			refund += t.results[i].Cost
		}
	}
	t.Account.Charge(auth.ProducerByteRate, -refund)
}

// explainAbort replaces the errors of a transaction that timed out or that another request
// has aborted. The producer is the node's own, so errors about it are not the client's fault.
func explainAbort(err error) error {
	for _, sentinel := range []error{
		txn.ErrFenced, server.ErrNotAdmitted, txn.ErrInvalidEpoch, txn.ErrUnknownProducer, txn.ErrAbortable, txn.ErrConcurrent,
		partition.ErrStaleEpoch, partition.ErrSequenceGap, partition.ErrDuplicateSequence, partition.ErrInTransaction,
	} {
		if errors.Is(err, sentinel) {
			return &problem.Error{Code: problem.CodeThrottled, Cause: err, Detail: "the transaction timed out or was aborted " +
				"by another request; send it again"}
		}
	}
	return err
}

// locations has offsets relative to each batch until the batches are written.
func (t *Transaction) locations() []transactions.Location {
	list := make([]transactions.Location, len(t.results))
	for i, r := range t.results {
		list[i] = transactions.Location{Topic: t.records[i].Topic, Partition: r.op.partition, Offset: r.op.appended.Offset + int64(r.delta)}
	}
	return list
}
