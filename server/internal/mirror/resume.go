package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
)

const (
	// resumeWait limits how long one request of a consumer waits for the source, or for records.
	resumeWait  = 4 * time.Second
	resumePause = 100 * time.Millisecond
	// lagIntervals is for how many intervals a consumer must retry. Java's consumer fails after 60 seconds.
	lagIntervals = 3
	// maxLateGroups limits the groups that a node remembers for each mirror. While that many wait, further ones do not.
	maxLateGroups = 1000
)

var (
	errBeyondCopy = errors.New("its last commit at the source is beyond the copied records")
	errSilent     = errors.New("the source does not respond")
)

// resumer reads the last commits of the groups that move from a mirror's source to this node's coordinator.
type resumer struct {
	mu          sync.Mutex
	closed      bool
	client      *source.Client
	revision    int64     // of the client's settings
	silentUntil time.Time // the source is not asked before then
	late        map[string]lateGroup
}

// lateGroup is a group whose last commit could not be copied.
type lateGroup struct {
	waitsUntil time.Time
	// A request after expires begins a new wait, because the earlier ones may have come from a monitoring tool.
	expires  time.Time
	released bool // This wait has ended without the last commit.
	repeats  bool // Any wait has.
}

// at returns the state for a request that begins now.
func (g lateGroup) at(now time.Time, interval time.Duration) lateGroup {
	if now.Before(g.expires) {
		return g
	}
	return lateGroup{waitsUntil: now.Add(lagIntervals * interval), repeats: g.repeats}
}

// failed returns the state after a request that has not got the last commit. A release lasts for one interval,
// in which the group's members can join and read their offsets.
func (g lateGroup) failed(now time.Time, interval time.Duration) lateGroup {
	if !g.released {
		g.expires, g.released = now.Add(max(interval, resumeWait)), !now.Before(g.waitsUntil)
	}
	g.repeats = g.repeats || g.released
	return g
}

func (g lateGroup) warning() string {
	if g.repeats {
		return "groups may repeat records, because they started before their last commits could be copied"
	}
	return "groups had to wait for their last commits, or for the records up to them"
}

// MirroredSince implements coordinator.Options.MirroredSince.
func (s *Service) MirroredSince(group string, topics []string) map[string]int64 {
	since := map[string]int64{}
	for _, m := range s.catalog.Load().Mirrors {
		for _, name := range s.resumable(m, group, topics) {
			since[name] = m.Topics[name].Since.UnixMilli()
		}
	}
	return since
}

// resumable returns the topics on which a group follows a mirror's source.
func (s *Service) resumable(m *mirrors.Mirror, group string, topics []string) []string {
	if m.Paused || m.Standby.Halted != "" || !m.Settings.MatchesGroup(group) {
		return nil
	}
	// Before a standby's switch, the last commit may be ahead of what the group has written to other partitions.
	if m.Settings.Standby && (!s.switchedLately(m) || m.Standby.HasDetached(group)) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		t := m.Topics[name]
		if m.Settings.Standby {
			return s.localTopic(t) == nil
		}
		return !s.follows(t) || m.Promotion.Force && m.Promotes(t)
	})
}

// SourceOffsets implements coordinator.Options.SourceOffsets.
func (s *Service) SourceOffsets(ctx context.Context, group string, topics []string) (latest coordinator.SourceOffsets, _ error) {
	for _, m := range s.catalog.Load().Mirrors {
		if own := s.resumable(m, group, topics); len(own) > 0 {
			offsets, err := s.lastCommits(m, group, own)
			if err != nil {
				return latest, fmt.Errorf("%w: group %.100q waits for mirror %s: %v", coordinator.ErrLoading, group, m.Name, err)
			}
			latest.Offsets = append(latest.Offsets, offsets...)
		}
	}
	latest.Since = s.MirroredSince(group, topics) // a topic may have been promoted meanwhile
	latest.Offsets = slices.DeleteFunc(latest.Offsets, func(o coordinator.Committed) bool {
		_, mirrored := latest.Since[o.Topic]
		return !mirrored
	})
	return latest, context.Cause(ctx)
}

// lastCommits fails if the consumer should retry. Once it has waited long enough, the result is what is known.
// It outlasts a canceled request, or a client with a short timeout would never have waited long enough.
func (s *Service) lastCommits(m *mirrors.Mirror, group string, topics []string) (offsets []coordinator.Committed, _ error) {
	r, began := s.resumerOf(m), time.Now()
	r.mu.Lock()
	late, silent := r.late[group].at(began, s.o.Interval), began.Before(r.silentUntil)
	r.mu.Unlock()
	err := errSilent
	if !silent {
		offsets, err = s.awaitCommits(s.ctx, r, m, group, topics, began.Before(late.waitsUntil))
	}
	if s.ctx.Err() != nil {
		return nil, context.Cause(s.ctx)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.endWait(group)
		return offsets, nil
	}
	now := time.Now()
	before, known := r.late[group]
	remembered := known || r.makeRoom(now)
	late = before.at(began, s.o.Interval).failed(now, s.o.Interval)
	if errors.Is(err, errSilent) || !remembered {
		late = lateGroup{released: true, repeats: true}
	}
	if errors.Is(err, errSilent) && !silent {
		r.silentUntil = now.Add(s.o.Interval)
	}
	if !known || late.released != before.released {
		s.o.Logger.Warn("a mirror cannot give a group its last commit at the source", "mirror", m.Name, "group", group, "waits", !late.released, "error", err)
	}
	if remembered {
		r.late[group] = late
	}
	if !late.released {
		return nil, err
	}
	return offsets, nil
}

// endWait keeps only the warning that a group may repeat records. The caller holds mu.
func (r *resumer) endWait(group string) {
	if r.late[group].repeats {
		r.late[group] = lateGroup{repeats: true}
	} else {
		delete(r.late, group)
	}
}

// makeRoom reports whether another group fits, and may forget one that no longer waits. The caller holds mu.
func (r *resumer) makeRoom(now time.Time) bool {
	for group, late := range r.late {
		if len(r.late) >= maxLateGroups && now.After(late.expires) {
			delete(r.late, group)
		}
	}
	return len(r.late) < maxLateGroups
}

// awaitCommits returns a group's offsets at the source. With errBeyondCopy, they are clamped to the local logs.
func (s *Service) awaitCommits(ctx context.Context, r *resumer, m *mirrors.Mirror, group string, topics []string, waits bool,
) (offsets []coordinator.Committed, err error) {
	ctx, cancel := context.WithTimeout(ctx, resumeWait)
	defer cancel()
	var commits []coordinator.Committed // read once, because a group that is active at the source stays ahead
	var reached bool
	stopped := func(c coordinator.Committed) bool {
		return m.Partitions[source.Partition{Topic: c.Topic, Number: c.Partition}].Stop.Reason != ""
	}
	attempt := func() error {
		client, err := r.connect(m, s.dialer.Dial)
		if err == nil && !reached { // Any broker can respond, so the failure of one coordinator affects no other group.
			_, err = client.Describe(ctx, []string{})
			reached = err == nil
		}
		if err == nil && commits == nil {
			commits, err = offsetsync.Latest(ctx, client.Client, group, topics)
		}
		if err != nil || len(commits) == 0 {
			return err
		}
		if m.Promoted { // A former source that has become a standby accepts commits again, and they do not count.
			if res, err := feed.Call(ctx, client, feed.Request{}); err != nil || res.Cluster.Standby {
				return err
			}
		}
		logs, err := s.logsOf(ctx, client, m, topics)
		if logs == nil {
			return err
		}
		offsets, _ = offsetsync.Clamp(commits, logs)
		awaited := slices.DeleteFunc(slices.Clone(commits), stopped)
		if m.Promoted && err == nil { // no more records will arrive
			return nil
		}
		if copied, clamped := offsetsync.Clamp(awaited, logs); clamped && !m.Promoted || len(copied) < len(awaited) {
			return errBeyondCopy
		}
		return nil
	}
	for {
		failure := attempt()
		if failure == nil || err == nil || ctx.Err() == nil { // the timeout says less than the failure before it
			err = failure
		}
		if err == nil || reached && !waits || !retry.Sleep(ctx, resumePause) {
			break
		}
	}
	if !reached {
		return nil, fmt.Errorf("%w: %w", errSilent, err)
	}
	return offsets, err
}

// resumerOf returns a resumer that lasts until its mirror is promoted or deleted.
func (s *Service) resumerOf(m *mirrors.Mirror) *resumer {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.resumers[m.ID]; r != nil {
		return r
	}
	r := &resumer{late: map[string]lateGroup{}}
	if s.ctx.Err() != nil {
		r.close()
		return r
	}
	s.resumers[m.ID] = r
	s.wg.Go(func() {
		for retry.Sleep(s.ctx, s.o.Interval) {
			if now := s.catalog.Load().Mirrors[m.Name]; now == nil || now.ID != m.ID || now.Promoted && !s.switchedLately(now) {
				break
			}
		}
		r.close()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.resumers, m.ID)
	})
	return r
}

func (r *resumer) connect(m *mirrors.Mirror, dial source.Dial) (*source.Client, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, errSuperseded
	}
	if r.client == nil || m.Revision > r.revision {
		client, err := source.Connect(&m.Settings, knownSource(m), dial)
		if err != nil {
			return nil, err
		}
		if r.client != nil {
			r.client.Close()
		}
		r.client, r.revision = client, m.Revision
	}
	return r.client, nil
}

func (r *resumer) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	if r.client != nil {
		r.client.Close()
	}
}

// reportLateGroups returns the warnings of this node's resumer.
func (s *Service) reportLateGroups(mirror uuid.UUID) (warnings []string) {
	s.mu.Lock()
	r := s.resumers[mirror]
	s.mu.Unlock()
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, group := range slices.Sorted(maps.Keys(r.late)) {
		warnings = append(warnings, r.late[group].warning()+": "+group)
	}
	return fitted(warnings, maxListBytes)
}
