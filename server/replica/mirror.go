package replica

import (
	"context"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// BeginMirror stages a mirror's valid batch at its own offset, which must be the log end. epoch is the leader
// epoch in which the mirror has read that end. BeginMirror takes ownership of the batch unless it returns an
// error. The Pending is done when the batch is committed.
func (r *Replica) BeginMirror(epoch int32, batch []byte) (*Pending, error) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return nil, r.wrap("mirror", err)
	}
	if partition.Marked(&h) {
		if err := r.makeRoom(); err != nil {
			return nil, err
		}
	}
	if err := r.noteCopied(batch); err != nil {
		return nil, err
	}
	now := r.moment(partition.Marked(&h) || h.ProducerID >= 0)
	r.mu.Lock()
	p, first, err := r.tryMirror(now, epoch, batch, &h)
	r.mu.Unlock()
	if first {
		r.log.MarkDirty()
	}
	if err == nil {
		r.notifyWatchers()
	}
	return p, err
}

func (r *Replica) tryMirror(now moment, epoch int32, batch []byte, h *record.Header) (*Pending, bool, error) {
	if partition.Marked(h) {
		if _, err := r.recall(now.earliest, partition.Query{}); err != nil {
			return nil, false, err
		}
	}
	if r.down != nil {
		return nil, false, r.down
	}
	r.endYieldIfDue(now)
	if err := r.st.CheckMirror(now.earliest, epoch, h.BaseOffset); err != nil {
		return nil, false, err
	}
	if err := r.checkLimits(len(batch)); err != nil {
		return nil, false, err
	}
	record.Place(batch, h.BaseOffset, epoch)
	if err := r.st.StageMirror(now.latest, batch, h, nil, r.opts.MaxDecompressed); err != nil {
		return nil, false, err
	}
	g := &gate{}
	r.append(batch, g)
	p := r.pending(g, partition.AcksAll, partition.Appended{Offset: h.BaseOffset, LastOffset: h.LastOffset()})
	r.unannounced = false // BeginMirror notifies replication of this batch, so Seal need not
	return p, r.setDirty(), nil
}

// CutAtEpoch makes a mirrored replica drop its records from an offset on, if it becomes the leader of a later epoch.
// Its followers then diverge, as after an unclean election. A restart forgets the request.
func (r *Replica) CutAtEpoch(epoch int32, from int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cut = &partition.EpochEnd{Epoch: epoch, End: from}
}

// KeepsStateAfterCut reports whether the producers, idempotency keys and fence could still be derived after a truncation
// at an offset. What removed records have set is only in snapshots. Compaction or an erasure may have removed
// records below compactedEnd. The result holds while the log does not change.
func (r *Replica) KeepsStateAfterCut(ctx context.Context, to, compactedEnd int64) (bool, error) {
	r.mu.Lock()
	hasState := r.st.HasDerived() || r.st.Ahead()
	r.mu.Unlock()
	start := max(r.log.StartOffset(), min(compactedEnd, to))
	if start == 0 || !hasState {
		return true, nil
	}
	if err := r.SaveSnapshot(ctx); err != nil { // Otherwise, the next snapshot could displace the snapshot that is found here.
		return false, err
	}
	_, offset, err := r.lastState(to)
	return start <= offset && offset <= to, err
}

// cutBeforeLeading applies l after the truncation. The caller holds mu.
func (r *Replica) cutBeforeLeading(l partition.Leadership) wakeups {
	to := r.cut.End
	r.deferred, r.cut = &l, nil
	woken := r.beginRepair()
	r.opts.Go(func() {
		err := r.finishRepair(func(ctx context.Context) error {
			if to <= r.log.StartOffset() {
				return r.log.Reset(ctx, 0)
			}
			return r.truncate(ctx, min(to, r.log.EndOffset()))
		})
		if err != nil && r.ctx.Err() == nil {
			r.opts.Logger.Error("the log was not truncated", "topic", r.opts.Topic, "partition", r.opts.ID.Partition, "error", err)
		}
	})
	return woken
}
