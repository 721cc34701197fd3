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
