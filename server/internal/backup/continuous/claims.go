package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// The newest claim in the store says who may write there. The controller adds one when a node or its term has started, before
// each point, for a new tiered topic, and at its next check after records were tiered.
//
//   - A claim that the metadata does not know is from another copy of the cluster. This one then only marks the backup as
//     disputed, which stops the other's deletions, because neither can tell which is the original.
//   - A copy of current disks knows the newest claim, and adds its own. The running controller that it has replaced takes the backup
//     back at its next check. No node deletes anything until it has held the backup for longer than that.
//   - A known but old claim means that the store is a copy, or has lost objects.

const (
	maxWriters = 64
	// probationChecks and disputeChecks are the waits before a deletion, in check intervals.
	probationChecks = 3
	disputeChecks   = 10
)

var (
	errOutdated = errors.New("it lacks the cluster's latest objects, so it is another store or an outdated copy: " +
		"give all nodes the same --object-store, with its endpoint or mount")
	errDisputed = errors.New("another copy of this cluster runs with the same --object-store, so nothing is deleted there: " +
		"stop the one that was started from copied disks; this message then ends within six minutes")
	errOlderCopy = errors.New("a copy of this cluster with release 0.4.0 writes restore points to the same --object-store, so nothing is deleted there: " +
		"stop the one that was started from copied disks; if that is the other one, run chronik storage confirm owner")
)

// ownership is the metadata entry with the cluster's claims.
type ownership struct {
	// Claims has the last claim of each recent writer, the oldest first. Each is recorded here before it is written.
	Claims []restorepoint.Claim `json:"claims,omitempty"`
	// Stored is the number of the last claim that was read back, and Requested one that a node waits for.
	Stored    int64 `json:"stored,omitempty"`
	Requested int64 `json:"requested,omitempty"`
	// CheckInterval is the longest of any writer, so that a copy with other flags waits long enough.
	CheckInterval time.Duration `json:"check_interval,omitempty"`
	DisputedAt    time.Time     `json:"disputed_at,omitzero"`
	// Since is when the first claim was added, or the owner was confirmed.
	Since time.Time `json:"since,omitzero"`
	// Lost is the store in which another copy had the newest claim. That still holds if the store is emptied.
	Lost string `json:"lost,omitempty"`
	// HoldUntil delays deletions after an upgrade. If this is a copy, the original then has time to write a point with 0.4.0.
	HoldUntil time.Time `json:"hold_until,omitzero"`
}

func (o ownership) last() int64 {
	if len(o.Claims) == 0 {
		return 0
	}
	return o.Claims[len(o.Claims)-1].Number
}

func (o ownership) knows(c restorepoint.Claim) bool {
	return c.Number == 0 || slices.ContainsFunc(o.Claims, func(own restorepoint.Claim) bool { return own.Writer == c.Writer && own.Number >= c.Number })
}

// wronglyReplacedBy reports whether a copy assumes that the cluster stopped after its last stored claim, although
// this node has run since before that one. needed is the first claim after the node's start.
func (o ownership) wronglyReplacedBy(other restorepoint.Claim, needed int64) bool {
	return o.Lost == "" && o.Stored >= needed &&
		slices.ContainsFunc(o.Claims, func(own restorepoint.Claim) bool { return own.Number >= o.Stored && other.Replaces(own.Writer) })
}

// add keeps the writer of the stored claim, however many later ones fail to write theirs.
func (o *ownership) add(c, stored restorepoint.Claim) {
	o.Claims = append(slices.DeleteFunc(o.Claims, func(own restorepoint.Claim) bool { return own.Writer == c.Writer }), c)
	if len(o.Claims) > maxWriters {
		i := slices.IndexFunc(o.Claims, func(own restorepoint.Claim) bool { return own.Writer != stored.Writer })
		o.Claims = slices.Delete(o.Claims, i, i+1)
	}
}

func errCopy(dir restorepoint.Directory) error {
	return wireerr.New(fmt.Sprintf("another copy of this cluster has written to %s, so this one neither uploads nor deletes there: "+
		"if it was started from copied disks, stop it or give its --object-store another bucket, prefix or path; "+
		"if it is the one to keep, stop the other and run chronik storage confirm owner", dir), storestatus.ErrTaken)
}

// readClaims returns storestatus.ErrTaken for another copy's claim, and errOutdated for one below needed or the last stored one.
func (s *Service) readClaims(ctx context.Context, dir restorepoint.Directory, needed int64) (claims restorepoint.Claims, err error) {
	if err := s.meta.AwaitCommitted(ctx); err != nil {
		return claims, err
	}
	before := s.ownership.get()
	claims, err = dir.Claims(ctx)
	if err == nil && !before.knows(claims.Newest) { // it may have been added meanwhile
		err = s.meta.AwaitCommitted(ctx)
	}
	switch {
	case err != nil:
		return claims, err
	case !s.ownership.get().knows(claims.Newest):
		s.locked(func() { s.ownedSince = time.Time{} })
		return claims, errCopy(dir)
	case claims.Newest.Number < max(before.Stored, needed):
		return claims, fmt.Errorf("%s: %w", dir, errOutdated)
	case needed > 0:
		s.locked(func() { s.ownedSince = cmp.Or(s.ownedSince, time.Now()) })
	}
	return claims, nil
}

// ofOlderCopy reports whether release 0.4.0 wrote a point for this cluster after its upgrade.
func (s *Service) ofOlderCopy(p *restorepoint.Point) bool {
	return p.RetentionMs == 0 && p.ClusterID == s.o.ClusterID && s.safeguarded() && p.Time.After(s.ownership.get().Since)
}

func (s *Service) disputed() bool {
	o := s.ownership.get()
	return s.now().Sub(o.DisputedAt).Abs() < disputeChecks*o.CheckInterval
}

// mayDelete makes no request. The deletion itself checks the store again.
func (s *Service) mayDelete() bool {
	var since time.Time
	s.locked(func() { since = s.ownedSince })
	o := s.ownership.get()
	left := o.HoldUntil.Sub(s.now())
	held := left > 0 && left <= idleSweepInterval // more is the result of a wrong clock
	return !s.safeguarded() || !since.IsZero() && time.Since(since) > probationChecks*o.CheckInterval && !held && !s.disputed()
}

// claimMode says when the controller adds a claim. Each mode includes the cases of those before it.
type claimMode int

const (
	ifReplaced claimMode = iota // a copy has assumed that this controller had stopped
	ifCurrent
	ifOutdated
	ifTaken
)

// claim returns nil if the cluster has the newest claim afterward.
func (c *scheduler) claim(ctx context.Context, mode claimMode) (err error) {
	if !c.safeguarded() {
		return nil
	}
	c.claiming.Lock()
	defer c.claiming.Unlock()
	defer func() { c.noteClaim(err) }()
	if err := c.requestClaim(ctx); err != nil {
		return err
	}
	claims, err := c.readClaims(ctx, c.store, 0)
	if err == nil && claims.Newest.Number == 0 {
		err = c.checkUnclaimed(ctx)
	}
	o := c.ownership.get()
	if errors.Is(err, errOutdated) && o.Lost == c.o.Store.String() {
		err = errCopy(c.store)
	}
	replaced := o.wronglyReplacedBy(claims.Newest, c.neededClaim.Load()) && !c.wasAbsent()
	switch taken := errors.Is(err, storestatus.ErrTaken); {
	case taken && (mode == ifTaken || replaced):
		return c.takeOver(ctx, claims, mode == ifTaken)
	case taken:
		if !claims.Disputed {
			_ = c.store.SetDisputed(ctx, true) // the next check repeats a failure
		}
		return cmp.Or(c.ownership.update(ctx, func(o *ownership) { o.Lost = c.o.Store.String() }), err)
	case errors.Is(err, errOutdated) && mode >= ifOutdated:
	case err != nil:
		return err
	}
	if claims.Disputed {
		if err := c.noteDispute(ctx); err != nil {
			return err
		}
		_ = c.store.SetDisputed(ctx, false) // a copy that still runs sets it again, and the next check repeats a failure
	}
	if mode == ifReplaced {
		return nil
	}
	return c.addClaim(ctx, claims, claims.Newest.ReplacedBy(c.writer))
}

// wasAbsent reports whether claims have failed for so long that a copy may have replaced this cluster on purpose, or
// that the original has had no chance to notice this one.
func (c *scheduler) wasAbsent() bool {
	return !c.failingSince.IsZero() && time.Since(c.failingSince) > c.ownership.get().CheckInterval
}

// noteClaim needs c.claiming.
func (c *scheduler) noteClaim(err error) {
	absent := c.wasAbsent()
	c.failingSince = cmp.Or(c.failingSince, time.Now())
	if err == nil {
		c.failingSince = time.Time{}
	}
	c.locked(func() {
		c.claimErr = err
		if absent || err == nil && c.ownedSince.IsZero() {
			c.ownedSince = time.Now()
		}
	})
}

// checkUnclaimed recognizes a copy of a cluster that still runs release 0.4.0, which writes no claims. One unknown
// point may be the result of a crash.
func (c *scheduler) checkUnclaimed(ctx context.Context) error {
	known := c.state().Newest
	if known == nil {
		return nil
	}
	ids, err := restorepoint.List(ctx, c.store)
	if len(ids) > 0 && ids[len(ids)-1].Number > known.Number+1 {
		return errCopy(c.store)
	}
	return err
}

// takeOver names no replaced writer, so that the other copy does not take the backup back.
func (c *scheduler) takeOver(ctx context.Context, claims restorepoint.Claims, confirmed bool) error {
	defer c.replacePoint() // the newest one may be the other copy's
	if confirmed {
		_ = c.store.SetDisputed(ctx, false) // the next check repeats a failure
	} else if err := c.noteDispute(ctx); err != nil {
		return err
	}
	if err := c.addClaim(ctx, claims, ""); err != nil {
		return err
	}
	ids, _ := restorepoint.List(ctx, c.store) // a failure only omits the warning
	for _, id := range ids {
		if own := c.state().Newest; own == nil || id.Number > own.Number {
			c.o.Logger.Warn("a restore point has the state of another copy of this cluster", "point", id.Time.Format(restorepoint.TimeLayout))
		}
	}
	return nil
}

func (c *scheduler) noteDispute(ctx context.Context) error {
	if !c.disputed() {
		c.o.Logger.Error("another copy of this cluster uses its object store", "store", c.store.String())
	}
	return c.ownership.update(ctx, func(o *ownership) { o.DisputedAt = c.now() })
}

// addClaim leaves the previous claim, so that a concurrent listing finds at least one.
func (c *scheduler) addClaim(ctx context.Context, stored restorepoint.Claims, replaced string) error {
	if err := c.confirm(ctx); err != nil {
		return err
	}
	claim, tiered := restorepoint.Claim{Writer: c.writer, Replaced: replaced}, c.tieredVersion()
	since := c.now()
	if p := c.state().Newest; p != nil && p.Time.After(since) { // the previous controller's clock was ahead
		since = p.Time
	}
	err := c.ownership.update(ctx, func(o *ownership) {
		claim.Number = max(o.last(), stored.Newest.Number) + 1
		o.CheckInterval = max(o.CheckInterval, c.policy().checkInterval())
		if o.Since.IsZero() && c.bound() {
			o.HoldUntil = since.Add(min(2*c.policy().PointInterval, idleSweepInterval))
		}
		o.Since, o.Lost = cmp.Or(o.Since, since), ""
		o.add(claim, stored.Newest)
	})
	if err == nil {
		err = c.store.WriteClaim(ctx, claim, stored.Older)
	}
	if err == nil {
		_, err = c.readClaims(ctx, c.store, claim.Number)
	}
	if err == nil {
		err = c.ownership.update(ctx, func(o *ownership) { o.Stored = max(o.Stored, claim.Number) })
	}
	if err == nil {
		c.claimedAt.Store(&tiered)
	}
	return err
}

// tieredVersion changes whenever a remote range grows.
func (s *Service) tieredVersion() (version uint64) {
	for _, e := range s.meta.Entries(meta.RemoteSpace) {
		version = max(version, e.Version)
	}
	return version
}

func (s *Service) tieredPartitions() (n int) {
	for _, topic := range s.replicas.Cache().All() {
		if topic.Values.Tiering.Enabled {
			n += len(topic.Partitions)
		}
	}
	return n
}

// watchClaim has its own goroutine, because a point can take hours, and waits for the nodes that wait for a claim.
func (c *scheduler) watchClaim(ctx context.Context) {
	var backoff time.Duration
	var tiered, claimedTiered int
	var changed <-chan struct{}
	for due := time.Now().Add(c.policy().checkInterval()); ; {
		o, claimedAt := c.ownership.get(), c.claimedAt.Load()
		if changed == nil || wake.Closed(changed) {
			changed, tiered = c.meta.Changed(), c.tieredPartitions()
		}
		requested := claimedAt == nil || o.Requested > o.Stored || tiered != claimedTiered
		if (time.Now().After(due) || requested && backoff == 0) && c.safeguarded() && c.bound() {
			err := c.checkClaim(ctx, requested || *claimedAt != c.tieredVersion())
			interval := c.policy().checkInterval()
			if err != nil && backoff == 0 && !c.ended(ctx) {
				c.o.Logger.Warn("the cluster cannot use its object store", "error", err)
			}
			backoff = min(max(2*backoff, minBackoff), interval)
			if err == nil {
				backoff, claimedTiered = 0, tiered
			}
			due = time.Now().Add(cmp.Or(backoff, interval))
		}
		if !retry.Sleep(ctx, pollInterval) {
			return
		}
	}
}

func (c *scheduler) checkClaim(ctx context.Context, renew bool) (err error) {
	if !renew {
		err = c.claim(ctx, ifReplaced)
	} else if err = c.store.Check(ctx); err == nil {
		err = c.claim(ctx, ifCurrent)
	} else {
		c.claiming.Lock()
		c.noteClaim(err)
		c.claiming.Unlock()
	}
	if needsBind(err) {
		c.rebind.Store(true)
	}
	return err
}
