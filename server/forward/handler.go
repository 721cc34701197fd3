package forward

import (
	"bytes"
	"context"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Handler is the leader's side: it carries out what other nodes forward.
type Handler struct {
	Local  Local
	Groups Groups // nil: there are none; see also Services
	Errors Errors

	accepted acceptedLinks
}

var (
	_ peer.Handler = (*Handler)(nil)
	_ peer.Grouper = (*Handler)(nil)
)

// Begin implements peer.Handler. Appends are staged before it returns, so the
// order of a front node's appends is kept.
func (h *Handler) Begin(ctx context.Context, m peer.Method, payload []byte, reply peer.Reply) func() {
	if _, wait, ok := h.BeginGrouped(ctx, m, payload, reply); ok {
		return wait
	}
	d := newDecoder(payload)
	ctx, id := d.called(ctx)
	if !d.Failed() {
		d.Reader = binread.New(bytes.Clone(d.Rest()))
	}
	return h.ask(ctx, m, id, d, reply)
}

// BeginGrouped implements peer.Grouper for appends.
func (h *Handler) BeginGrouped(ctx context.Context, m peer.Method, payload []byte, reply peer.Reply) (<-chan struct{}, func(), bool) {
	if !isAppend(m) && m != methodLinked {
		return nil, nil, false
	}
	d := newDecoder(payload)
	ctx, id := d.called(ctx)
	pending, err := h.stage(ctx, m, id, d)
	if err != nil {
		reply(h.Errors.encode(err), true)
		return nil, nil, true
	}
	return pending.Done(), func() {
		a, err := pending.Wait(ctx)
		if err != nil {
			reply(h.Errors.encode(err), true)
			return
		}
		e := encoder{}
		e.appended(&a)
		if a.Lines != nil {
			e.lineResults(a.Lines, h.Errors)
		}
		reply(e.b, false)
	}, true
}

func (h *Handler) stage(ctx context.Context, m peer.Method, id plog.ID, d *decoder) (*replica.Pending, error) {
	if m == methodLinked {
		return h.stageLinked(ctx, id, d)
	}
	if m != methodRecord && m != methodStreamRecord {
		return h.batch(ctx, m, id, d)
	}
	r := d.record()
	r.Stream = m == methodStreamRecord
	if err := d.End(ErrMalformed); err != nil {
		return nil, err
	}
	return h.Local.BeginRecord(ctx, id, r)
}

func (h *Handler) batch(ctx context.Context, m peer.Method, id plog.ID, d *decoder) (*replica.Pending, error) {
	a := partition.BatchAppend{Acks: partition.Acks(d.Varint()), Cond: d.conditions()}
	a.Batch = bytes.Clone(d.bytes())
	a.Pin = partition.Pin(d.Varint())
	var err error
	if m == methodUpload {
		if a.Upload, err = partition.ParseManifest(bytes.Clone(d.bytes())); err != nil {
			d.Fail("bad manifest")
		}
	} else if d.Len() > 0 {
		a.Transaction = d.transaction()
	}
	if err := d.End(ErrMalformed); err != nil {
		return nil, err
	}
	// The front node has validated the records; the bytes may have suffered
	// on their way.
	if err = record.CheckCRC(a.Batch); err != nil {
		return nil, err
	}
	if a.Header, err = record.ParseHeader(a.Batch); err != nil {
		return nil, err
	}
	return h.Local.BeginBatch(ctx, id, a)
}

// ask carries out a question, which may wait.
func (h *Handler) ask(ctx context.Context, m peer.Method, id plog.ID, d *decoder, reply peer.Reply) func() {
	return func() {
		e := encoder{}
		if err := h.answer(ctx, m, id, d, &e); err != nil {
			reply(h.Errors.encode(err), true)
			return
		}
		reply(e.b, false)
	}
}

func (h *Handler) answer(ctx context.Context, m peer.Method, id plog.ID, d *decoder, e *encoder) error {
	for _, r := range table {
		if r.is(m) {
			return r.handle(ctx, h, id, d, e)
		}
	}
	if serve := servicesOf(h.Groups)[m]; serve != nil {
		return serviceMethod(m, serve).handle(ctx, h, id, d, e)
	}
	return errUnknownMethod
}
