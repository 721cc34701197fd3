package metalog

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
)

const (
	// ConflictTimeout is how long a change is retried after concurrent changes.
	ConflictTimeout = 30 * time.Second
	// maxConflictPause limits the random pause that keeps nodes from invalidating each other's attempts in turn.
	maxConflictPause = 100 * time.Millisecond
	// commandBytes fits a transaction of the smallest metadata store, which is 300 KB. It counts
	// EntryOverhead, so it also keeps a command below meta.MaxEntryChanges.
	commandBytes = 200 << 10
)

// RetryConflicts calls attempt again while it fails with meta.ErrConflict or meta.ErrOvertaken, for up to
// ConflictTimeout. It returns the last attempt's error. Each attempt must catch up and read its entries again.
func RetryConflicts(ctx context.Context, attempt func() error) error {
	deadline := time.Now().Add(ConflictTimeout)
	for limit := 4 * time.Millisecond; ; limit = min(2*limit, maxConflictPause) {
		err := attempt()
		conflict := errors.Is(err, meta.ErrConflict) || errors.Is(err, meta.ErrOvertaken)
		if !conflict || ctx.Err() != nil || time.Until(deadline) < limit {
			return err
		}
		retry.Sleep(ctx, rand.N(limit)) // If ctx ends, the next attempt reports that with its own error.
	}
}

// Update is RetryConflicts with AwaitCommitted before each attempt.
func (l *Log) Update(ctx context.Context, attempt func() error) error {
	return RetryConflicts(ctx, func() error {
		if err := l.AwaitCommitted(ctx); err != nil {
			return err
		}
		return attempt()
	})
}

// SplitCommand returns the changes that fit one command, and the others. A change that exceeds
// the limit gets its own command. Appending to first does not overwrite rest.
func SplitCommand(changes []meta.EntryChange) (first, rest []meta.EntryChange) {
	n := 0
	for size := 0; n < len(changes); n++ {
		size += len(changes[n].Key) + len(changes[n].Value) + EntryOverhead
		if n > 0 && size > commandBytes {
			break
		}
	}
	return changes[:n:n], changes[n:]
}

// SetEntries commits changes in order, in as many commands as they need. A failure leaves the earlier commands applied.
func (l *Log) SetEntries(ctx context.Context, space string, changes []meta.EntryChange) (err error) {
	for err == nil && len(changes) > 0 {
		cmd := &meta.SetEntries{Space: space}
		cmd.Changes, changes = SplitCommand(changes)
		_, err = l.Commit(ctx, cmd)
	}
	return err
}

// Entries returns the entries of a space in this node's metadata, sorted by key.
func (l *Log) Entries(space string) (list []meta.Entry) {
	l.View(func(img *meta.Image) { list = img.Entries(space) })
	return list
}

type watches struct {
	mu      sync.Mutex // held during the calls, so that none follows the end of a watch
	bySpace map[string]func(key string)
}

// Watch sets the one function that is called after an entry of a space has changed, with an empty key
// if any of them may have. The function must not block or call Watch. Nil ends the calls.
func (l *Log) Watch(space string, changed func(key string)) {
	l.watches.mu.Lock()
	defer l.watches.mu.Unlock()
	l.watches.bySpace[space] = changed
}

func (w *watches) applied(events []meta.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, event := range events {
		switch e := event.(type) {
		case meta.EntryChanged:
			w.notify(e.Space, e.Key)
		case meta.EntriesChanged:
			w.notify(e.Space, "")
		case meta.ImageReplaced:
			for space := range w.bySpace {
				w.notify(space, "")
			}
		}
	}
}

func (w *watches) notify(space, key string) {
	if changed := w.bySpace[space]; changed != nil {
		changed(key)
	}
}
