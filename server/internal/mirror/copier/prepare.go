package copier

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/mirror/verify"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// staleTimeout is how long a source leader with an outdated epoch counts as deposed, and not as replaced.
const staleTimeout = time.Minute

var errUncommitted = errors.New("waiting for the local replicas")

// preparation decides, for the partitions of one broker, whether their logs can continue.
type preparation struct {
	*Copier
	states   map[source.Partition]mirrors.Partition
	topics   map[string]mirrors.Topic
	deleted  map[*part]*deletion
	ready    []*part
	stops    map[*part]mirrors.Stop
	changes  map[*part]func(*mirrors.Partition)
	progress map[mirrors.ProgressKey]mirrors.Progress
	holeTo   map[*part]int64
}

// prepare returns the partitions that can be fetched. It stops, verifies or releases the others.
func (c *Copier) prepare(broker int32, parts []*part) []*part {
	x := preparation{
		Copier: c, stops: map[*part]mirrors.Stop{}, changes: map[*part]func(*mirrors.Partition){},
		progress: map[mirrors.ProgressKey]mirrors.Progress{}, holeTo: map[*part]int64{},
	}
	if m := c.o.Catalog.Load().Mirrors[c.o.Mirror]; m != nil {
		x.states, x.topics = m.Partitions, m.Topics
	}
	leaders, queries := map[source.Partition]source.Leader{}, map[source.Partition]source.EpochQuery{}
	parts = slices.DeleteFunc(parts, func(p *part) bool {
		if err := x.loadPosition(p); err != nil {
			c.release(p, err)
			return true
		}
		if leaders[p.Partition] = p.leader; p.epoch >= 0 && p.epoch < p.leader.Epoch {
			queries[p.Partition] = source.EpochQuery{Current: p.leader.Epoch, Epoch: p.epoch}
		}
		return false
	})
	x.refreshTraits(parts)
	parts = c.loadTails(parts)
	now := time.Now()
	offsets, epochEnds := c.o.Client.Offsets(c.ctx, leaders), c.o.Client.EpochEnds(c.ctx, broker, queries)
	x.deleted = x.examineDeletions(broker, parts, offsets)
	for _, p := range parts {
		there := offsets[p.Partition]
		epochEnd, asked := epochEnds[p.Partition]
		if !asked {
			epochEnd = source.EpochEnd{Epoch: p.epoch, End: there.End}
		}
		err := cmp.Or(there.Err, epochEnd.Err)
		if err == nil {
			err = x.decide(p, now, there, epochEnd)
		}
		if stop, ok := errors.AsType[stopError](err); ok {
			x.stops[p] = mirrors.Stop(stop)
		} else if err != nil {
			c.release(p, err)
		}
	}
	c.stop(x.stops)
	return x.finish(broker)
}

// loadPosition waits for a committed log, so that a comparison can read it, and so that slow followers slow the copy.
func (x *preparation) loadPosition(p *part) error {
	o := p.Replica.Offsets()
	if err := p.Replica.TailKnown(); p.ended() || err != nil || o.HighWatermark < o.LogEnd {
		return cmp.Or(p.ctx.Err(), errUncommitted)
	}
	if stop := x.states[p.Partition].Stop; stop.Reason != "" {
		return stopError(stop)
	}
	p.next, p.epoch = o.LogEnd, -1
	caughtUpAt := p.progress.CaughtUpAt
	p.progress, _ = x.o.Catalog.Progress(p.key())
	if p.savedCaughtUpAt = p.progress.CaughtUpAt; caughtUpAt.After(p.progress.CaughtUpAt) {
		p.progress.CaughtUpAt = caughtUpAt
	}
	if epochs := p.progress.EpochsBelow(p.next); len(epochs) > 0 {
		p.epoch = epochs[len(epochs)-1].Epoch
	}
	return nil
}

// refreshTraits ignores a failure, because the controller reports it and the catalog's traits still apply.
func (x *preparation) refreshTraits(parts []*part) {
	topics := map[string]bool{}
	for _, p := range parts {
		if p.next > p.progress.Start {
			topics[p.Topic] = true
		}
	}
	configs, _ := x.o.Client.Configs(x.ctx, slices.Collect(maps.Keys(topics)))
	traits := map[string]mirrors.Traits{}
	for topic, values := range configs {
		traits[topic] = x.o.TraitsOf(topic, values)
	}
	for _, p := range parts {
		p.current = traits[p.Topic]
	}
}

func diverged(format string, args ...any) error {
	return stopError(mirrors.Diverged(format, args...))
}

// decide returns nil if the partition is ready or is being verified.
func (x *preparation) decide(p *part, now time.Time, there source.Offsets, epochEnd source.EpochEnd) error {
	state, local := x.states[p.Partition], p.Replica.Offsets()
	verified := p.verifiedIn != nil && *p.verifiedIn == p.leader.Epoch
	if latest := max(p.epoch, p.progress.Leader); latest <= p.leader.Epoch || p.leader.Epoch < 0 || verified {
		p.staleSince = time.Time{}
	} else if p.staleSince = cmp.Or(p.staleSince, now); now.Sub(p.staleSince) < staleTimeout {
		return fmt.Errorf("the source's leader has epoch %d, but records were copied in epoch %d", p.leader.Epoch, latest)
	}
	p.stats.observe(now, there.End, min(p.next, there.End))
	p.stats.checked(nil)
	p.verifiedIn = nil
	unknown := len(p.progress.Epochs) == 0
	if p.tail = p.tail.within(max(there.Start, p.progress.Start), p.next); verified || x.o.Mutation.IgnoresDivergence {
		p.tail = nil
	}
	switch from, suspect := suspectFrom(p.progress.EpochsBelow(p.next), epochEnd, p.next); {
	case x.o.Mutation.IgnoresDivergence && !unknown:
	case local.LastStable < p.next:
		return diverged("the local topic has an open transaction at offset %d", local.LastStable)
	case there.End < p.next:
		return diverged("the source ends at offset %d, and the local log at %d", there.End, p.next)
	case unknown && p.next == 0 && p.Added:
		x.setProgress(p, mirrors.Progress{CaughtUpAt: now}, mirrorspec.Epoch{Epoch: -1})
	case unknown && p.next == 0:
		x.setProgress(p, mirrors.Progress{Start: there.Start, End: there.End, CaughtUpAt: now}, mirrorspec.Epoch{Epoch: -1})
	case verified: // the leader's epoch stands in for that of the last record
		p.progress.Leader = max(p.leader.Epoch, 0)
		if unknown {
			p.progress.End = there.End
		}
		x.setProgress(p, p.progress, mirrorspec.Epoch{Epoch: p.leader.Epoch, Start: max(p.next-1, 0)})
		if state.Recheck {
			x.changes[p] = func(state *mirrors.Partition) { state.Recheck = false }
		}
	case unknown || state.Recheck || !p.staleSince.IsZero():
		x.compare(p, 0, someRecords)
		return nil
	case suspect && p.next > max(there.Start, p.progress.Start):
		needs := anyOverlap
		if epochEnd.End >= 0 && epochEnd.End < p.next {
			needs = wholeRange
		}
		x.compare(p, from, needs)
		return nil
	}
	if err := x.bridge(p, state, there.Start); err != nil {
		return err
	}
	x.ready = append(x.ready, p)
	return nil
}

// suspectFrom returns the offset from which the log may differ from the source's, given where the source ends the log's last epoch.
func suspectFrom(epochs []mirrorspec.Epoch, answer source.EpochEnd, end int64) (from int64, suspect bool) {
	if len(epochs) == 0 { // a failover has lost more epochs than are stored
		return 0, end > 0
	}
	if from = end; answer.End >= 0 {
		from = min(from, answer.End)
	}
	for _, e := range epochs {
		if e.Epoch > answer.Epoch && epochs[len(epochs)-1].Epoch > answer.Epoch {
			from = min(from, e.Start)
		}
	}
	return from, from < end
}

func (x *preparation) setProgress(p *part, progress mirrors.Progress, e mirrorspec.Epoch) {
	progress.AddEpochs(e)
	if progress.CaughtUpAt.IsZero() { // the comparison has found no missed tombstone
		progress.CaughtUpAt = time.Now()
	}
	p.progress, p.epoch, x.progress[p.key()] = progress, e.Epoch, progress
}

// bridge plans the hole up to the source's log start, unless that hides records that would have been kept here and that nobody has agreed to lose.
func (x *preparation) bridge(p *part, state mirrors.Partition, start int64) error {
	lost := mirrorspec.Range{From: max(p.next, p.progress.Start), To: start}
	recorded := len(state.Lost) > 0 && state.Lost[len(state.Lost)-1].From <= lost.From && state.Lost[len(state.Lost)-1].To >= lost.To
	d := x.deleted[p]
	agreed := state.SkipGap || p.FollowsTrims()
	switch {
	case lost.From >= lost.To || recorded || x.o.Mutation.SkipsGaps:
		if state.SkipGap { // the permission must not apply to a later gap
			x.changes[p] = func(state *mirrors.Partition) { state.SkipGap, state.Recheck = false, false }
		}
	case !agreed && d.err != nil:
		return d.err
	case !agreed && d.unexpected() != "":
		return stopError{mirrorspec.Gap, fmt.Sprintf("the source has deleted offsets %d to %d before they were copied, and %s; "+
			"to continue without them, run chronik mirror resume %s --skip-gap", lost.From, lost.To-1, d.unexpected(), x.o.Mirror)}
	default:
		x.o.Logger.Warn("a mirror skips records that its source has deleted", "topic", p.Topic, "partition", p.Number, "from", lost.From, "to", lost.To)
		x.changes[p] = func(state *mirrors.Partition) {
			state.SkipGap, state.Recheck = false, false
			state.Lose(lost)
		}
	}
	if to := max(start, p.progress.Start); to > p.next {
		x.holeTo[p] = to
		x.setProgress(p, p.progress, mirrorspec.Epoch{Epoch: -1, Start: p.next})
	}
	return nil
}

// finish stores what the decisions need, and only then changes the logs.
func (x *preparation) finish(broker int32) []*part {
	maps.DeleteFunc(x.changes, func(p *part, _ func(*mirrors.Partition)) bool { return x.stops[p].Reason != "" })
	failure := x.changeStates(x.changes)
	if failure == nil {
		failure = x.saveProgress(x.progress)
	}
	tokens := x.readTokens(broker)
	return slices.DeleteFunc(x.ready, func(p *part) bool {
		err := failure
		// The gap may hide erasure markers. A replica purges for those if its log was empty before the gap.
		if err == nil && p.Standby && p.FollowsTrims() && x.holeTo[p] > 0 && p.Replica.Offsets().LogStart < p.next {
			err = x.trimNow(p, p.next)
		}
		if to := x.holeTo[p]; err == nil && to > 0 {
			var holes [][]byte
			holes, err = fillGap(p.next, to, tokens[p], time.Now().UnixMilli())
			if err == nil {
				_, err = p.append(holes)
				p.next = to
			}
		}
		if err != nil {
			x.release(p, err)
		} else {
			x.trimTo(p, p.progress.Start)
			p.setTail(p.tail)
			p.stats.fail(p.fetchErr)
		}
		return err != nil
	})
}

// evidence is how much of a range both sides must still hold, for a comparison to count.
type evidence int

const (
	anyOverlap  evidence = iota // even none
	someRecords                 // nothing else says that the log is the source's
	wholeRange                  // the source is known to have truncated its log there
)

// compare verifies the log from an offset on, in the background.
func (c *Copier) compare(p *part, from int64, needs evidence) {
	p.stats.fail(errors.New("comparing the local records with the source"))
	c.wg.Go(func() {
		v := c.o.Verify(p.ctx, verify.Target{
			Partition: p.Partition, Source: p.Source, Log: p.Replica, Range: mirrorspec.Range{From: from, To: p.next}, Compacted: p.Compacted || p.WasCompacted,
			MinEpoch: p.leader.Epoch, Chronik: p.Chronik,
		})
		switch {
		case v.Result == mirrorspec.Failed:
			c.release(p, errors.New(v.Detail))
		case v.Result == mirrorspec.Different:
			c.stop(map[*part]mirrors.Stop{p: mirrors.Diverged("%s", v.Detail)})
		case needs == wholeRange && v.From > from:
			c.stop(map[*part]mirrors.Stop{p: mirrors.Diverged("the source has truncated its log at offset %d", from)})
		case needs == someRecords && v.From >= v.To && p.Replica.Offsets().LogStart < p.next && !p.FollowsTrims():
			c.stop(map[*part]mirrors.Stop{p: mirrors.Diverged("the source has deleted its records below offset %d, so the local ones cannot be compared", p.next)})
		default:
			p.verifiedIn, p.staleSince = new(p.leader.Epoch), time.Time{}
			c.release(p, nil)
		}
	})
}
