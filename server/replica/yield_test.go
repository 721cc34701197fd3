package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// A leader that paused appends with Yield must accept a transaction marker once the pause has expired.
// Mark must notice the expiry itself, because the partition may get no other append.
func TestLeaderThatWasNotReplacedAcceptsMarkersAgain(t *testing.T) {
	var elapsed time.Duration
	b := lead(t, func(o *Options) { o.Monotonic = func() time.Duration { return elapsed } })
	marker := record.Marker{ProducerID: 7, Number: record.TxnNumber{Offset: 1}}
	b.r.Yield(time.Second)
	if _, err := b.r.Mark(marker); !errors.Is(err, partition.ErrNotLeader) {
		t.Errorf("while it yields: %v", err)
	}
	elapsed = time.Second
	if _, err := b.r.Mark(marker); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

// An erasure, too, may be the only write that a partition gets after the pause.
func TestLeaderThatWasNotReplacedAcceptsErasuresAgain(t *testing.T) {
	var elapsed time.Duration
	b := lead(t, func(o *Options) {
		o.Monotonic = func() time.Duration { return elapsed }
		o.Config = partition.DefaultConfig()
		o.Config.Erases = true
	})
	erase := func() error {
		b.r.mu.Lock()
		defer b.r.mu.Unlock()
		_, err := b.r.stageErasures([]record.KeyDigest{{1}}, false)
		return err
	}
	b.r.Yield(time.Second)
	if err := erase(); !errors.Is(err, partition.ErrNotLeader) {
		t.Errorf("while it yields: %v", err)
	}
	elapsed = time.Second
	if err := erase(); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}
