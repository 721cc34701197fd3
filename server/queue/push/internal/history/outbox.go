package history

import (
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/queue/push/internal/attempts"
)

const (
	// maxOutboxBytes limits the attempts that a node has collected for a partition, and so the size of a batch.
	maxOutboxBytes = 4 << 20
	// After a batch, a sender pauses from minPause to maxPause, the longer the larger the batch was.
	// A busy queue then forgets most of its attempts before they cost anything.
	minPause, maxPause = 200 * time.Millisecond, time.Second
	pausePerByte       = 10 * time.Microsecond
	// warnInterval is how long a sender fails before each warning.
	warnInterval = time.Minute
)

// outbox holds a node's attempts for one partition until they are stored.
type outbox struct {
	partition int32
	filled    chan struct{}
	unsent    []byte // the batch in flight, which the sender owns

	mu    sync.Mutex
	table attempts.Table
}

func (b *outbox) add(a *attempts.Attempt) {
	b.mu.Lock()
	b.table.Add(a)
	b.mu.Unlock()
	wake.Signal(b.filled)
}

// next returns the batch to send, which is the previous one unless that has been stored.
func (b *outbox) next() []byte {
	if len(b.unsent) == 0 {
		b.mu.Lock()
		table := b.table
		b.table = attempts.Table{MaxBytes: table.MaxBytes}
		b.mu.Unlock()
		b.unsent = table.Encode()
	}
	return b.unsent
}

// Record sets the serial of an attempt, and stores a copy of it soon.
func (s *Store) Record(a *attempts.Attempt) {
	a.Serial = s.serial.Add(1)
	s.outboxes[partitionOf(a.Queue)].add(a)
}

// RecordNow is Record, but first tries to store the attempt before it returns.
func (s *Store) RecordNow(ctx context.Context, a *attempts.Attempt) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	a.Serial = s.serial.Add(1)
	if p := partitionOf(a.Queue); !s.o.Allowed() || s.send(ctx, p, a.Append(nil)) != nil {
		s.outboxes[p].add(a)
	}
}

// runSender stores the attempts of an outbox until ctx ends. It has no timer while there are none.
func (s *Store) runSender(ctx context.Context, b *outbox) {
	for wake.Wait(ctx, b.filled) {
		for !s.o.Allowed() {
			if !retry.Sleep(ctx, maxPause) {
				return
			}
		}
		batch := b.next()
		for quiet, pause := time.Now(), minPause; len(batch) > 0; pause = min(2*pause, maxPause) {
			err := s.send(ctx, b.partition, batch)
			if err == nil {
				break
			}
			if !retry.Sleep(ctx, pause) {
				return
			}
			if time.Since(quiet) >= warnInterval {
				quiet = time.Now()
				s.o.Logger.Warn("webhook attempts cannot be stored; delivery continues", "partition", b.partition, "error", err)
			}
		}
		b.unsent = nil
		retry.Sleep(ctx, min(minPause+time.Duration(len(batch))*pausePerByte, maxPause))
	}
}

// drain stores what a stopped sender has left, until ctx ends.
func (s *Store) drain(ctx context.Context, b *outbox) {
	for ctx.Err() == nil && s.o.Allowed() && len(b.next()) > 0 {
		if s.send(ctx, b.partition, b.unsent) == nil {
			b.unsent = nil
		} else {
			retry.Sleep(ctx, minPause)
		}
	}
}
