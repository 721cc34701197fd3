package uploader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// upload is one upload of a partition, whose busy semaphore the caller holds.
type upload struct {
	*Uploader
	p           *ledPartition
	topic       *hosted.TopicEntry
	generation  uint64
	began       time.Time
	from, limit int64
}

// begin prepares the chain, and selects the offsets.
func (u *Uploader) begin(ctx context.Context, r *round, p *ledPartition, what restorepoint.Upload, listing string) (*upload, error) {
	c, up := &p.chain, &upload{Uploader: u, p: p, began: time.Now()}
	o, err := c.Offsets()
	if err != nil {
		return nil, err
	}
	up.generation = p.entry.TieringGeneration() // before the configs, so that it is not newer than they are
	up.topic = u.o.Replicas.Cache().TopicByID(c.ID.Topic)
	if up.topic == nil {
		return nil, plog.ErrDeleted
	}
	if rep := p.entry.Replica(); up.topic.Limits.Erases && rep != nil {
		c.Erased = u.unpurged(ctx, rep)
	}
	if c.SetTiered(up.topic.Values.Tiering.Copies(), up.generation) {
		u.mu.Lock()
		p.resumed = false
		u.mu.Unlock()
	}
	mayHaveReturned := c.lost != nil && p.uncertain && r.id != "" && what.Kind == restorepoint.FullObjects
	if !p.resumed || p.listed != listing || mayHaveReturned {
		store := r.of(&p.stored)
		store.own = logobject.Ref{Head: c.head.Link, Start: o.LogStart}
		if err := c.Resume(ctx, store); err != nil {
			return nil, u.noteFailure(ctx, p, err)
		}
		p.listed = listing
	}
	// FullObjects may upload nothing, and the next Resume would then return to the old chain.
	if r.id != "" && what.Kind != restorepoint.FullObjects {
		c.restartIfUnusable()
	}
	up.limit = o.HighWatermark
	if what.Kind == restorepoint.UpToBoundary {
		up.limit = what.Boundary
	} else if what.Kind == restorepoint.Compacted {
		c.RestartIfOversized()
	}
	if c.Log.SizeBetween(max(c.head.Next, o.LastStable), up.limit) < min(maxUnstableBytes, u.o.ObjectBytes) || what.Kind == restorepoint.FullObjects || c.tiered {
		up.limit = min(up.limit, o.LastStable)
	}
	if settled := c.Log.SettledEnd(); c.tiered && settled < up.limit { // A promotion cannot truncate objects.
		batch, _ := c.Log.Read(settled, o.HighWatermark, 1)
		h, _ := record.ParseHeader(batch) // Without a batch there, the limit is 0.
		up.limit = min(settled, h.BaseOffset)
	}
	up.from = c.head.Next
	return up, nil
}

// report passes the state of the chain to the status and to tiered storage.
func (up *upload) report(done bool) {
	p, c := up.p, &up.p.chain
	up.mu.Lock()
	p.tiered, p.generation = c.tiered, up.generation
	p.resumed, p.next, p.bytes = true, c.head.Next, c.head.Bytes
	if done && p.next != up.from {
		p.since, p.err = up.began, nil
	}
	up.mu.Unlock()
	if verified, ok := c.Verified(); ok {
		up.o.Replicas.Verified(up.topic, p.entry, verified, up.generation)
	}
}

// upload writes separate objects. It needs p.busy.
func (u *Uploader) upload(ctx context.Context, r *round, p *ledPartition, what restorepoint.Upload, listing string) error {
	up, err := u.begin(ctx, r, p, what, listing)
	if err != nil {
		return err
	}
	c := &p.chain
	defer c.Log.PausePurge()() // otherwise a large copy might start over forever
	for done := up.leavesRest(r.id); ; {
		left := c.Log.SizeBetween(c.head.Next, up.limit)
		done = done || c.head.Next >= up.limit || what.Kind == restorepoint.FullObjects && left < u.o.ObjectBytes
		up.report(done)
		if done {
			return nil
		}
		done, err = u.uploadObject(ctx, r.of(&p.stored), c, up.limit, min(2*left+readBytes, u.o.ObjectBytes))
		if err != nil {
			return u.noteFailure(ctx, p, err)
		}
	}
}

func (u *Uploader) uploadObject(ctx context.Context, store Store, c *Chain, limit, maxBytes int64) (done bool, err error) {
	if err := u.memory.Acquire(ctx, maxBytes); err != nil {
		return false, err
	}
	defer u.memory.Release(maxBytes)
	return c.Upload(ctx, store, limit, maxBytes)
}

func (u *Uploader) noteFailure(ctx context.Context, p *ledPartition, err error) error {
	if _, deposed := p.chain.Offsets(); ctx.Err() == nil && deposed == nil && !errors.Is(err, plog.ErrDeleted) {
		u.mu.Lock()
		defer u.mu.Unlock()
		p.err = fmt.Errorf("upload %s: %w", p.name, err)
	}
	return err
}
