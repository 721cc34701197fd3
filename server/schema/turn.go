package schema

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema/internal/catalog"
)

const (
	conflictsBeforeClaim = 3
	// turnWait is how long a node waits for the change that follows a claim, and turnPoll how often it looks for it.
	turnWait = time.Second
	turnPoll = 2 * time.Millisecond
)

// claimTurn asks the other nodes to wait for this node's next change. A large change would lose
// every conflict with a series of small ones, but a claim is small too. Correctness does not depend on it.
func (r *Registry) claimTurn(ctx context.Context) error {
	for {
		r.awaitTurn(ctx)
		err := r.attempt(server.IgnoreWrites(ctx), func() (changes []catalog.Change, err error) {
			err = r.View(func(c *Catalog) error { changes = catalog.ClaimTurn(c); return nil })
			return changes, err
		})
		if errors.Is(err, server.ErrOutcomeUnknown) { // the client's change has not been applied
			return fmt.Errorf("%w: the registry is busy with other changes; retry", server.ErrUnavailable)
		}
		if !errors.Is(err, meta.ErrOvertaken) {
			return err
		}
	}
}

// awaitTurn waits while the last change is a claim. Its node may have failed, or found nothing to change,
// so a claim expires. The caller holds r.changing.
func (r *Registry) awaitTurn(ctx context.Context) {
	for start := time.Now(); ctx.Err() == nil; time.Sleep(turnPoll) {
		var claim, version uint64
		err := r.View(func(*Catalog) error { claim, version = r.claim, r.version; return nil })
		if time.Since(start) >= turnWait {
			r.expiredClaim = claim
		}
		if err != nil || claim != version || claim == r.expiredClaim {
			return
		}
	}
}
