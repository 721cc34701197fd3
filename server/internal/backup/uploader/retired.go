package uploader

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/storage/record"
)

// maxStateBytes fits into a response between nodes. A restore derives a larger state from the records.
const maxStateBytes = 48 << 20

// uploadRetired uploads all that remains of a deleted topic's log. Calls for one log must not overlap.
func (u *Uploader) uploadRetired(ctx context.Context, req Request) (res restorepoint.Uploaded, err error) {
	rep, log, err := u.o.Replicas.OpenRetired(ctx, req.Log, req.Epoch)
	if err != nil {
		return res, err
	}
	defer func() { _ = rep.Close(ctx) }() // it has no writes to finish
	at, err := rep.Point(ctx)
	if err != nil {
		return res, err
	}
	store, c := u.roundOf(req.Attempt).of(new(storedAt(rep))), u.newChain(log, rep, at.LeaderEpoch)
	c.final = true
	if log.ErasedOffset() > 0 { // its objects leave with the point, so the upload only has to fit the chain
		c.Erased = func(int64) (*record.Erasures, error) { return new(record.Erasures), nil }
	}
	c.SetTiered(false, 0)
	err = c.Resume(ctx, store)
	if err == nil && req.ReadBack > 0 && c.head.Next > 0 {
		err = u.readBack(ctx, store, &c, req.ReadBack)
	}
	for done := false; err == nil && !done; {
		done, err = u.uploadObject(ctx, store, &c, at.End, min(2*log.SizeBetween(c.head.Next, at.End)+readBytes, u.o.ObjectBytes))
	}
	res = c.uploaded()
	res.InPacks = store.inPacks
	res.Retired = &restorepoint.RetiredLog{Start: at.LogStart, End: at.End}
	if len(at.State) <= maxStateBytes {
		res.Retired.State = at.State
	}
	return res, err
}

// readBack is the last chance to repair the objects whose records are on the disk. The newest ones come first, because
// the verification may not have read them.
func (u *Uploader) readBack(ctx context.Context, store *partitionStore, c *Chain, limit time.Duration) error {
	keys, sizes, err := store.ListLog(ctx, c.dir())
	if err != nil {
		return err
	}
	log := store.log
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for part := range logobject.NewListing(keys).Parts(logobject.Ref{Head: c.head.Link, Start: max(c.first, c.Log.StartOffset())}) {
		err := scanObject(limited, log, part.Key)
		if limited.Err() != nil || c.unusable.Next > 0 {
			break
		} else if err == nil {
			continue
		}
		r := restorepoint.Repair{Part: part, Bytes: sizes[part.Key], Newest: true, Tiered: c.tiered}
		if _, err := u.repairChain(ctx, store, c, r); err != nil && c.unusable.Next == 0 {
			return err
		}
	}
	c.restartIfUnusable()
	return nil
}
