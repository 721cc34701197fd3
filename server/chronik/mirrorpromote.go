package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// promotionSilence limits one request, and how long a node may not know a promotion that has started.
// It exceeds the node's own timeout of a request.
const promotionSilence = 40 * time.Second

// MirrorPromoteCmd makes mirrored topics writable.
type MirrorPromoteCmd struct {
	Remote          `embed:""`
	MirrorSelection `embed:""`
	Force           bool          `name:"force" help:"Do not wait for the source. Records that are not copied yet will be missing."`
	DryRun          bool          `name:"dry-run" help:"Only show what blocks the promotion, and what would differ or be missing."`
	QuietFor        time.Duration `name:"quiet-for" default:"10s" help:"How long the source must have had no writes. A standby ignores it."`
	Timeout         milliseconds  `name:"timeout" default:"5m" help:"How long to wait for the source. After that, mirroring continues."`
	Retry           `embed:""`
}

// Help shows examples.
func (MirrorPromoteCmd) Help() string {
	return `First stop the source's producers and consumers, and then revoke Write there. The promotion waits
until the source is quiet and everything is copied, but a producer that only pauses would be left
behind. With --acls, producers keep Write here if it was revoked after their topic's last record,
within the last hour. If the source is lost, use --force, which reports what may be missing.

For a standby, stop only the Kafka consumers that do not use transactions. It waits for the source's
running jobs, and then makes the source read-only.

The cluster continues if you interrupt the command, and running it again shows the progress. To
cancel a planned promotion, run "chronik mirror pause".

Examples:

    chronik mirror promote old --dry-run
    chronik mirror promote old
    chronik mirror promote old -t 'orders*' --quiet-for 30s --timeout 10m
    chronik mirror promote standby --force`
}

// Run starts the promotion, waits for it and prints its report.
func (c MirrorPromoteCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := c.check(); err != nil {
		return err
	}
	if c.QuietFor < 0 || !c.Force && !c.DryRun && c.QuietFor >= c.Timeout.duration() {
		return usagef("--quiet-for must be at least 0 and shorter than --timeout (%v), got %v", c.Timeout.duration(), c.QuietFor)
	}
	patience := c.patience(api, streams.Err, false)
	p, err := c.start(ctx, patience)
	if err != nil {
		return err
	}
	if p, err = c.await(ctx, streams, patience, p); err != nil {
		return err
	}
	if c.JSON() {
		err = writeJSON(streams.Out, p)
	} else {
		err = writePromotion(streams.Out, &p)
	}
	if err == nil && p.State != mirrorspec.PromotionComplete && p.State != mirrorspec.PromotionDryRun {
		err = errors.New("the promotion failed: resolve its blockers and run the command again")
	}
	return err
}

// start may retry, because a repeated request returns the running promotion.
func (c *MirrorPromoteCmd) start(ctx context.Context, patience *client.Retrier) (p client.MirrorPromotion, err error) {
	options := client.MirrorPromoteOptions{
		Topics: c.Topics, Force: c.Force, DryRun: c.DryRun, QuietForMs: new(c.QuietFor.Milliseconds()), TimeoutMs: int64(c.Timeout),
	}
	var sourceErr error // the operator must decide whether to wait or to force
	err = patience.Do(ctx, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, promotionSilence)
		defer cancel()
		if p, err = patience.Client.PromoteMirror(ctx, c.Name, options); isCode(err, "source_unavailable") {
			sourceErr, err = err, nil
		}
		return err
	})
	return p, errors.Join(err, sourceErr)
}

// await polls until p has ended, and prints each blocker when it appears.
func (c *MirrorPromoteCmd) await(ctx context.Context, streams Streams, patience *client.Retrier, p client.MirrorPromotion) (client.MirrorPromotion, error) {
	const firstPause, lastPause = 20 * time.Millisecond, time.Second
	var shown []string
	var staleSince time.Time
	for pause := firstPause; p.State == mirrorspec.PromotionRunning; pause = min(2*pause, lastPause) {
		for _, blocker := range p.Blockers {
			if !slices.Contains(shown, blocker) {
				fmt.Fprintf(streams.Err, "waiting: %s\n", printable(blocker))
			}
		}
		if shown = p.Blockers; !retry.Sleep(ctx, pause) {
			return p, fmt.Errorf("interrupted, but the promotion continues; for its result, run: chronik mirror describe %s", c.Name)
		}
		var m client.Mirror
		err := patience.Do(ctx, func(context.Context) (err error) {
			ctx, cancel := context.WithTimeout(ctx, promotionSilence)
			defer cancel()
			m, err = patience.Client.Mirror(ctx, c.Name)
			return err
		})
		switch latest := m.Promotion; {
		case err != nil:
			return p, fmt.Errorf("the promotion's result is unknown; run \"chronik mirror describe %s\": %w", c.Name, err)
		case latest != nil && latest.ID == p.ID:
			p, staleSince = *latest, time.Time{}
		case latest != nil && latest.ID > p.ID, !staleSince.IsZero() && time.Since(staleSince) > promotionSilence:
			return p, fmt.Errorf("promotion %d is no longer the mirror's latest; run: chronik mirror describe %s", p.ID, c.Name)
		case staleSince.IsZero(): // this node's metadata may lag
			staleSince = time.Now()
		}
	}
	return p, nil
}
