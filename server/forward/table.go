package forward

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// Method is what one node may ask another: a row of the table below. A new one
// is a row, the method of Local that carries it out, and a line in
// testdata/wire.txt.
type Method[Q, A any] struct {
	// number is never reused, and what travels never changes: upgrades roll.
	number peer.Method
	// lost is what a call matches of whose outcome nothing is known: ErrUnreachable
	// where it changes nothing, and may be repeated.
	lost     error
	question field[Q]
	answer   field[A]
	carryOut func(ctx context.Context, h *Handler, id plog.ID, q Q) (A, error)
	// Traced: that it was handed on shows in the trace of the request.
	Traced bool
}

// Here has this node carry a method out.
func (m *Method[Q, A]) Here(ctx context.Context, l Local, id plog.ID, q Q) (A, error) {
	return m.carryOut(ctx, &Handler{Local: l}, id, q)
}

// There has another node carry it out.
func (m *Method[Q, A]) There(ctx context.Context, c *Client, id plog.ID, q Q) (a A, err error) {
	e := call(ctx, id)
	m.question.put(e, q)
	answer, err := c.Peer.Call(ctx, m.number, e.b)
	if err != nil {
		return a, c.failed(err, m.lost)
	}
	d := newDecoder(answer)
	a = m.answer.get(d)
	return a, d.End(ErrMalformed)
}

func (m *Method[Q, A]) handle(ctx context.Context, h *Handler, id plog.ID, d *decoder, e *encoder) error {
	q := m.question.get(d)
	if err := d.End(ErrMalformed); err != nil {
		return err
	}
	a, err := m.carryOut(ctx, h, id, q)
	if err == nil {
		m.answer.put(e, a)
	}
	return err
}

// onLocal returns the handler of a method that needs the optional interface T of Handler.Local.
// Without T, the node responds as a release that does not know the method.
func onLocal[T, Q, A any](fn func(context.Context, T, plog.ID, Q) (A, error)) func(context.Context, *Handler, plog.ID, Q) (A, error) {
	return func(ctx context.Context, h *Handler, id plog.ID, q Q) (none A, _ error) {
		if local, ok := h.Local.(T); ok {
			return fn(ctx, local, id, q)
		}
		return none, errUnknownMethod
	}
}

// What Methods with more than one value take and give.
type (
	// Found is what a read finds.
	Found struct {
		Batches []byte
		Offsets partition.Offsets
	}
	// AtTime is the first record at or after a time; OK: there is one.
	AtTime struct {
		Offset, Timestamp int64
		OK                bool
	}
	// Keys are some that were all written at or after the offset From.
	Keys struct {
		From int64
		Keys [][]byte
	}
	// Fence is a new fence token, set only if Expect is nil or the one before.
	Fence struct {
		Token  string
		Expect *string
	}
	// KeyAt is where a key was last written, and whether it has a value since.
	KeyAt struct {
		Offset int64
		Live   bool
	}
	// Restoring is where a log that is being restored begins, and its state.
	Restoring struct {
		Start int64
		State []byte
	}
)

var (
	readMethod = Method[Read, Found]{3, ErrUnreachable, readField, foundField, serveRead, false}
	Offsets    = Method[struct{}, partition.Offsets]{4, ErrUnreachable, nothing, offsetsField,
		func(ctx context.Context, h *Handler, id plog.ID, _ struct{}) (partition.Offsets, error) {
			return h.Local.Offsets(ctx, id)
		}, false}
	OffsetForTime = Method[int64, AtTime]{5, ErrUnreachable, number, atTimeField,
		func(ctx context.Context, h *Handler, id plog.ID, ts int64) (a AtTime, err error) {
			a.Offset, a.Timestamp, a.OK, err = h.Local.OffsetForTime(ctx, id, ts)
			return a, err
		}, true}
	Trim = Method[int64, int64]{6, partition.ErrOutcomeUnknown, number, number,
		func(ctx context.Context, h *Handler, id plog.ID, before int64) (int64, error) {
			return h.Local.Trim(ctx, id, before)
		}, true}
	SetFence = Method[Fence, int64]{7, partition.ErrOutcomeUnknown, fenceField, number,
		func(ctx context.Context, h *Handler, id plog.ID, f Fence) (int64, error) {
			return h.Local.SetFence(ctx, id, f.Token, f.Expect)
		}, true}
	KeyOffset = Method[[]byte, KeyAt]{8, ErrUnreachable, blob, keyAtField,
		func(ctx context.Context, h *Handler, id plog.ID, key []byte) (k KeyAt, err error) {
			k.Offset, k.Live, err = h.Local.KeyOffset(ctx, id, key)
			return k, err
		}, true}
	await = Method[partition.Offsets, partition.Offsets]{9, ErrUnreachable, offsetsField, offsetsField,
		func(ctx context.Context, h *Handler, id plog.ID, known partition.Offsets) (partition.Offsets, error) {
			return h.Local.Await(ctx, id, known)
		}, false}
	visible = Method[int64, struct{}]{10, ErrUnreachable, number, nothing,
		func(ctx context.Context, h *Handler, _ plog.ID, index int64) (struct{}, error) {
			return struct{}{}, h.Local.Visible(ctx, uint64(index))
		}, false}
	confirm = Method[int64, struct{}]{11, ErrUnreachable, number, nothing,
		func(ctx context.Context, h *Handler, id plog.ID, epoch int64) (struct{}, error) {
			return struct{}{}, h.Local.Confirm(ctx, id, int32(epoch))
		}, false}
	groups = Method[[]byte, []byte]{12, ErrUnreachable, blob, blob,
		func(ctx context.Context, h *Handler, _ plog.ID, request []byte) ([]byte, error) {
			if h.Groups == nil {
				return nil, fmt.Errorf("%w: this node does not serve groups", ErrMalformed)
			}
			return h.Groups.Serve(ctx, request)
		}, false}
	Confirmed = Method[struct{}, partition.Offsets]{32, ErrUnreachable, nothing, offsetsField,
		func(ctx context.Context, h *Handler, id plog.ID, _ struct{}) (partition.Offsets, error) {
			return h.Local.Confirmed(ctx, id)
		}, false}
	Remembers = Method[string, bool]{33, ErrUnreachable, text, yes,
		func(ctx context.Context, h *Handler, id plog.ID, key string) (bool, error) {
			return h.Local.Remembers(ctx, id, key)
		}, false}
	yield = Method[[]plog.ID, struct{}]{34, ErrUnreachable, idsField, nothing,
		func(ctx context.Context, h *Handler, _ plog.ID, ids []plog.ID) (struct{}, error) {
			h.Local.Yield(ctx, ids)
			return struct{}{}, nil
		}, false}
	trimmed = Method[int64, struct{}]{35, ErrUnreachable, number, nothing,
		onLocal(func(ctx context.Context, t Trimmer, id plog.ID, start int64) (struct{}, error) {
			return struct{}{}, t.Trimmed(ctx, id, start)
		}), false}
	KeyOffsets = Method[Keys, []partition.KeyState]{36, ErrUnreachable, keysField, keyStatesField,
		onLocal(func(ctx context.Context, f KeyFinder, id plog.ID, k Keys) ([]partition.KeyState, error) {
			return f.KeyOffsets(ctx, id, k)
		}), false}
	moving = Method[int64, int64]{48, ErrUnreachable, number, number,
		onLocal(func(ctx context.Context, m Mover, _ plog.ID, leaving int64) (int64, error) {
			return m.Moving(ctx, int32(leaving)), nil
		}), false}
	load = Method[struct{}, telemetry.Load]{49, ErrUnreachable, nothing, loadField,
		onLocal(func(_ context.Context, l Loader, _ plog.ID, _ struct{}) (telemetry.Load, error) {
			return l.Load(), nil
		}), false}
	Point = Method[struct{}, replica.Point]{64, ErrUnreachable, nothing, pointField,
		func(ctx context.Context, h *Handler, id plog.ID, _ struct{}) (replica.Point, error) {
			return h.Local.Point(ctx, id)
		}, false}
	beginRestore = Method[Restoring, int64]{65, partition.ErrOutcomeUnknown, restoringField, number,
		func(ctx context.Context, h *Handler, id plog.ID, r Restoring) (int64, error) {
			return h.Local.BeginRestore(ctx, id, r.Start, r.State)
		}, false}
	restore = Method[[]byte, int64]{66, partition.ErrOutcomeUnknown, blob, number,
		func(ctx context.Context, h *Handler, id plog.ID, batches []byte) (int64, error) {
			return h.Local.Restore(ctx, id, batches)
		}, false}
)

func serveRead(ctx context.Context, h *Handler, id plog.ID, r Read) (f Found, err error) {
	f.Batches, f.Offsets, err = h.Local.Read(ctx, id, r)
	return f, err
}

// table has the methods that goroutines of their own carry out. Appends are staged
// in the order in which they come, see Handler.
var table = []row{
	&readMethod, &Offsets, &OffsetForTime, &Trim, &SetFence, &KeyOffset, &await, &visible, &confirm, &groups,
	&Confirmed, &Remembers, &yield, &trimmed, &KeyOffsets, &describeLogs, &moving, &load, &Point, &beginRestore, &restore,
	&DescribeUpload, &UploadLines, &RemembersFor, &logStats, &listOffsets, &listTimes, &readKey, &appendToKey,
	&readList, &FindKeyBatch, &diskUse, &logProgress, &KeyStream, &Erase, &ErasedTo,
}

type row interface {
	is(peer.Method) bool
	handle(ctx context.Context, h *Handler, id plog.ID, d *decoder, e *encoder) error
}

func (m *Method[Q, A]) is(number peer.Method) bool { return m.number == number }
