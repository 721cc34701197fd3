package forward

import (
	"context"
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// ErrUnreachable: the leader can't be reached; nothing was applied. Retryable:
// another node may lead soon.
var ErrUnreachable = errors.New("the partition's leader can't be reached")

// Client asks one node, the leader of the partitions that it is asked about.
type Client struct {
	Peer   *peer.Caller
	Errors Errors
}

// Answered is told once how an append ended, and makes of its error, if there
// is one, what Wait returns. It must not block, nor change the answer.
type Answered func(a *partition.Appended, err error) error

// Record forwards the append of one record. Key, Value and Headers are copied
// before it returns.
func (c *Client) Record(ctx context.Context, id plog.ID, r *partition.RecordAppend, done Answered) *replica.Pending {
	e := call(ctx, id)
	if r.Cond.Key.Check != partition.KeyAny {
		e.keyAppend(*r)
		return c.append(ctx, appendToKey.number, e, 0, done)
	}
	m := methodRecord
	if r.Stream {
		m = methodStreamRecord
	}
	m = e.link(r.Link, m)
	e.record(r)
	return c.append(ctx, m, e, 0, done)
}

// Batch forwards the append of one record batch.
func (c *Client) Batch(ctx context.Context, id plog.ID, r *partition.BatchAppend, done Answered) *replica.Pending {
	e, m := call(ctx, id), methodBatch
	if r.Upload != nil {
		m = methodUpload
	}
	m = e.link(r.Link, m)
	e.i64(int64(r.Acks))
	e.conditions(&r.Cond)
	e.bytes(r.Batch)
	e.i64(int64(r.Pin))
	if r.Upload != nil {
		e.bytes(r.Upload.Header())
		return c.append(ctx, m, e, r.Header.Count, done)
	}
	if r.Transaction != nil { // no node of a release without transactions gets one
		e.transaction(r.Transaction)
	}
	return c.append(ctx, m, e, 0, done)
}

// append does not tell the leader when the client gives up: what is staged
// can't be taken back, and its answer costs nothing. lines is the number of records of an upload's batch.
func (c *Client) append(ctx context.Context, m peer.Method, e *encoder, lines int32, done Answered) *replica.Pending {
	pending, resolve := replica.NewRelayed()
	c.Peer.Go(ctx, m, e.b, func(answer []byte, err error) {
		var a partition.Appended
		if err != nil {
			err = c.failed(err, partition.ErrOutcomeUnknown)
		} else {
			d := newDecoder(answer)
			a = d.appended()
			if lines > 0 && d.Len() > 0 {
				a.Lines = d.lineResults(lines, c.Errors)
			}
			if bad := d.End(ErrMalformed); bad != nil {
				err = fmt.Errorf("%w: %w", partition.ErrOutcomeUnknown, bad)
			}
		}
		err = done(&a, err)
		resolve(a, err)
	})
	return pending
}

// failed translates a failed call. lost is what a call matches whose outcome
// is not known.
func (c *Client) failed(err, lost error) error {
	var refusal *peer.Refusal
	switch {
	case errors.As(err, &refusal):
		return c.Errors.decode(refusal.Payload, lost)
	case peer.Unsent(err):
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	case errors.Is(err, peer.ErrLost):
		return fmt.Errorf("%w: %w", lost, err)
	}
	return err // the caller's own context
}

// Read asks for batches, which belong to the caller.
func (c *Client) Read(ctx context.Context, id plog.ID, r Read) ([]byte, partition.Offsets, error) {
	m := &readMethod
	if r.ByKey {
		m = &readKey
	}
	f, err := m.There(ctx, c, id, r)
	return f.Batches, f.Offsets, err
}

// Offsets asks for a partition's offsets.
func (c *Client) Offsets(ctx context.Context, id plog.ID) (partition.Offsets, error) {
	return Offsets.There(ctx, c, id, struct{}{})
}

// Await waits until the partition's offsets differ from known.
func (c *Client) Await(ctx context.Context, id plog.ID, known partition.Offsets) (partition.Offsets, error) {
	return await.There(ctx, c, id, known)
}

// OffsetForTime finds the first record at or after ts.
func (c *Client) OffsetForTime(ctx context.Context, id plog.ID, ts int64) (offset, timestamp int64, ok bool, err error) {
	a, err := OffsetForTime.There(ctx, c, id, ts)
	return a.Offset, a.Timestamp, a.OK, err
}

// Trim deletes the records below before.
func (c *Client) Trim(ctx context.Context, id plog.ID, before int64) (logStart int64, err error) {
	return Trim.There(ctx, c, id, before)
}

// SetFence sets the fence token.
func (c *Client) SetFence(ctx context.Context, id plog.ID, token string, expect *string) (offset int64, err error) {
	return SetFence.There(ctx, c, id, Fence{Token: token, Expect: expect})
}

// KeyOffset finds where a key was last written.
func (c *Client) KeyOffset(ctx context.Context, id plog.ID, key []byte) (offset int64, live bool, err error) {
	k, err := KeyOffset.There(ctx, c, id, key)
	return k.Offset, k.Live, err
}

// KeyOffsets finds where keys were last written. A node of an older version answers
// ErrMalformed.
func (c *Client) KeyOffsets(ctx context.Context, id plog.ID, k Keys) ([]partition.KeyState, error) {
	return KeyOffsets.There(ctx, c, id, k)
}

// Groups asks the node's coordinator of consumer groups. The answer belongs to
// the caller. A request that was lost may have been carried out.
func (c *Client) Groups(ctx context.Context, request []byte) ([]byte, error) {
	return groups.There(ctx, c, plog.ID{}, request)
}

// Transactions asks the node's coordinator of transactions. The answer belongs to
// the caller. A request that was lost may have been carried out.
func (c *Client) Transactions(ctx context.Context, request []byte) ([]byte, error) {
	return c.Call(ctx, MethodTransactions, request)
}

// Confirm asks whether the node knows of a later leader epoch than epoch.
func (c *Client) Confirm(ctx context.Context, id plog.ID, epoch int32) error {
	_, err := confirm.There(ctx, c, id, int64(epoch))
	return err
}

// Visible waits until the node shows the metadata up to index.
func (c *Client) Visible(ctx context.Context, index uint64) error {
	_, err := visible.There(ctx, c, plog.ID{}, int64(index))
	return err
}

// Confirmed asks for the offsets of a leader that makes sure that it is one.
func (c *Client) Confirmed(ctx context.Context, id plog.ID) (partition.Offsets, error) {
	return Confirmed.There(ctx, c, id, struct{}{})
}

// Remembers asks whether the partition remembers an Idempotency-Key.
func (c *Client) Remembers(ctx context.Context, id plog.ID, key string) (bool, error) {
	return Remembers.There(ctx, c, id, key)
}

// Yield asks the node to prepare partitions that it leads for another leader,
// at most MaxYield of them.
func (c *Client) Yield(ctx context.Context, ids []plog.ID) error {
	_, err := yield.There(ctx, c, plog.ID{}, ids)
	return err
}

// Trimmed has a follower delete what its leader has deleted. One of an older
// version answers ErrMalformed.
func (c *Client) Trimmed(ctx context.Context, id plog.ID, start int64) error {
	_, err := trimmed.There(ctx, c, id, start)
	return err
}

// Moving asks how many bytes a leader still has to send before a node gives
// its replicas up.
func (c *Client) Moving(ctx context.Context, leaving int32) (int64, error) {
	return moving.There(ctx, c, plog.ID{}, int64(leaving))
}

// Load asks a node how much it has done. One of an older version, which does
// not know the question, answers ErrMalformed.
func (c *Client) Load(ctx context.Context) (telemetry.Load, error) {
	return load.There(ctx, c, plog.ID{}, struct{}{})
}

// Point asks a leader where its log ends.
func (c *Client) Point(ctx context.Context, id plog.ID) (replica.Point, error) {
	return Point.There(ctx, c, id, struct{}{})
}

// BeginRestore has a node prepare a log.
func (c *Client) BeginRestore(ctx context.Context, id plog.ID, start int64, state []byte) (end int64, err error) {
	return beginRestore.There(ctx, c, id, Restoring{Start: start, State: state})
}

// Restore has a node append batches.
func (c *Client) Restore(ctx context.Context, id plog.ID, batches []byte) (end int64, err error) {
	return restore.There(ctx, c, id, batches)
}
