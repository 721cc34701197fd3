package copier

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/mirror/convert"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxTailHoles limits the search for a log's last records. holeBytes is fetched at a time to check the holes.
	maxTailHoles = 64
	holeBytes    = 64 << 10
	// parallelTails allows for logs whose last records are in the object store.
	parallelTails = 16
)

// tail is the end of a log that the source has yet to confirm: its last batch of records, and the holes after it. It
// covers what epochs cannot, because a source that was restored from a copy of its disk issues the same epochs again.
// A session fetches it like any other offset, so throttles and quotas apply.
type tail struct {
	from    int64       // the next offset to fetch
	batch   fingerprint // zero if only holes remain
	holesAt int64
}

// fingerprint has the fields of a batch that the copying leaves unchanged.
type fingerprint struct {
	base, first, last int64
	size              int
	records           [sha256.Size]byte
}

// fingerprintOf describes the first batch. It is zero if that is incomplete or has an old format.
func fingerprintOf(batches []byte) fingerprint {
	h, err := record.ParseHeader(batches)
	if err != nil || h.Size() > len(batches) {
		return fingerprint{}
	}
	return fingerprint{h.BaseOffset, h.BaseTimestamp, h.MaxTimestamp, h.Size(), sha256.Sum256(batches[record.HeaderLen:h.Size()])}
}

// loadTails gives a tail to each partition that has lost touch with its source. It releases those that it cannot read.
func (c *Copier) loadTails(parts []*part) (loaded []*part) {
	errs := make([]error, len(parts))
	var g errgroup.Group
	g.SetLimit(parallelTails)
	for i, p := range parts {
		if _, seenAt := p.stats.SourceEnd(); !p.connected || time.Since(seenAt) > freshFor {
			g.Go(func() error { p.tail, errs[i] = readTail(p); return nil })
		}
	}
	_ = g.Wait()
	for i, p := range parts {
		if errs[i] != nil {
			c.release(p, fmt.Errorf("read the end of the local log: %w", errs[i]))
		} else {
			loaded = append(loaded, p)
		}
	}
	return loaded
}

func readTail(p *part) (*tail, error) {
	end := p.next
	for holes := 0; end > 0 && holes < maxTailHoles; holes++ {
		batch, _, err := p.Replica.ReadContext(p.ctx, end-1, 1, partition.ReadUncommitted)
		if errors.Is(err, partition.ErrOffsetTrimmed) || err == nil && len(batch) == 0 {
			break
		} else if err != nil {
			return nil, err
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return nil, err
		} else if hasRecords(h, batch) {
			return &tail{from: h.BaseOffset, batch: fingerprintOf(batch), holesAt: h.NextOffset()}, nil
		}
		end = h.BaseOffset
	}
	return &tail{from: end, holesAt: end}, nil
}

// hasRecords includes erasure markers, because a copy that has another marker keeps the erased records.
func hasRecords(h record.Header, batch []byte) bool {
	_, erases, _ := record.ParseErasure(batch)
	return h.Count > 0 && !h.Control() || erases
}

// within returns the part of a tail from start to end, or nil if there is none.
func (t *tail) within(start, end int64) *tail {
	switch {
	case t == nil || max(t.from, start) >= end:
		return nil
	case start >= t.holesAt:
		return &tail{from: start, holesAt: start}
	}
	return &tail{from: max(t.from, start), batch: t.batch, holesAt: t.holesAt}
}

func (t *tail) fetchBytes(end int64) int32 {
	if t.holesAt < end {
		return int32(t.batch.size + holeBytes)
	}
	return int32(t.batch.size)
}

// confirm returns what remains of the tail of a log that ends at end, given the source's batches at t.from. If they
// are not as expected, that can be harmless, as after a compaction.
func (t *tail) confirm(fetched convert.Input, end int64) (rest *tail, expected bool) {
	if t.batch.size > 0 && fingerprintOf(fetched.Batches) != t.batch {
		return t, false
	} else if t.holesAt >= end {
		return nil, true
	}
	fetched.From = t.holesAt
	out, _ := convert.Convert(fetched) // without progress, the result is false
	filled := slices.ContainsFunc(out.Batches, func(batch []byte) bool {
		h, _ := record.ParseHeader(batch) // it was validated
		return hasRecords(h, batch) && h.BaseOffset < end
	})
	if filled || out.Next <= t.from {
		return t, false
	}
	return t.within(out.Next, end), true
}
