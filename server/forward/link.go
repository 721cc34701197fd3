package forward

import (
	"context"
	"fmt"
	"math"
	"sync"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// methodLinked is an append that is preceded by its partition.Link and its own method. It is
// sent only after all nodes have agreed on format.LinkedAppends.
const methodLinked peer.Method = 84

// maxLinks limits each of the two generations of acceptedLinks.
const maxLinks = 1 << 14

var errBrokenLink = fmt.Errorf("an earlier append of the request was not accepted: %w", &partition.ThrottledError{})

// link begins an append of method m, and returns the method to send it with.
func (e *encoder) link(l partition.Link, m peer.Method) peer.Method {
	if l.ID == 0 {
		return m
	}
	e.i64(l.ID)
	e.i64(l.After)
	e.i64(int64(m))
	return methodLinked
}

func isAppend(m peer.Method) bool {
	return m == methodRecord || m == methodStreamRecord || m == methodBatch || m == methodUpload
}

// stageLinked stages an append only if its predecessor was staged.
func (h *Handler) stageLinked(ctx context.Context, id plog.ID, d *decoder) (*replica.Pending, error) {
	link := partition.Link{ID: d.Varint(), After: d.Varint()}
	m := peer.Method(d.VarintIn(0, math.MaxUint8))
	switch {
	case d.Failed() || !isAppend(m):
		return nil, ErrMalformed
	case link.After != 0 && !h.accepted.has(link.After):
		return nil, errBrokenLink
	}
	pending, err := h.stage(ctx, m, id, d)
	if err == nil {
		h.accepted.add(link.ID)
	}
	return pending, err
}

// acceptedLinks holds the ids of the latest appends that were staged. Forgetting one is safe:
// its successor is rejected, and the front node sends that again.
type acceptedLinks struct {
	mu            sync.Mutex
	recent, older map[int64]bool
}

func (a *acceptedLinks) has(id int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.recent[id] || a.older[id]
}

func (a *acceptedLinks) add(id int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.recent == nil || len(a.recent) == maxLinks {
		a.recent, a.older = map[int64]bool{}, a.recent
	}
	a.recent[id] = true
}
