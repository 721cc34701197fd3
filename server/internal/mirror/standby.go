package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// A standby is a mirror of a whole cluster. Its records and group offsets are copied like any mirror's, and the
// rest comes from package feed in rounds. Definitions apply at once (standby_metadata.go, standby_topics.go). State
// that refers to records waits in a checkpoint until the logs have those records (standby_state.go).

// sourceCopy is the controller's memory of a standby's source. A new controller starts with none, and compares
// everything. One goroutine uses it at a time.
type sourceCopy struct {
	cluster      feed.Cluster
	cursor       feed.Cursor
	secret       []byte
	configs      map[string]string
	sourceTopics map[string]feed.Topic
	spaces       map[string]map[string][]byte // the inner maps are immutable
	// These have changed at the source, and are not yet stored here.
	staleSpaces map[string]bool
	staleTopics bool
	producers   map[string]meta.Producer

	positions map[source.Partition]feed.Position
	written   map[source.Partition]int64 // the ends of the local logs at those positions
	waiting   *checkpoint
	storedAt  time.Time // of the last checkpoint
	laggards  laggards
	// stateMarkers are the offsets of the last erasure markers in the local internal logs.
	stateMarkers map[source.Partition]int64
	reported     map[string][]int64 // as the source has stored them
	reportedAt   time.Time
	// nextFloors were read at floorsAt, and are stored when later floors replace them.
	nextFloors feed.Ends
	floorsAt   time.Time
	// noCutDue is set while the first copy is late or fails, and while a node of either cluster is too old for a cut.
	noCutDue bool
	// ended is the outcome of the latest checkpoint. Unlike the other fields, the copy of the groups reads it.
	ended atomic.Pointer[outcome]
}

func newSourceCopy() *sourceCopy {
	c := &sourceCopy{
		spaces: map[string]map[string][]byte{}, staleSpaces: map[string]bool{}, producers: map[string]meta.Producer{},
		positions: map[source.Partition]feed.Position{}, written: map[source.Partition]int64{},
		stateMarkers: map[source.Partition]int64{}, reported: map[string][]int64{},
	}
	for _, space := range spaces.All() {
		if space.Copied() {
			c.staleSpaces[space.Name] = true
		}
	}
	return c
}

func (c *sourceCopy) merge(m *feed.Metadata) {
	if m == nil {
		return
	}
	if m.Topics != nil {
		c.sourceTopics = m.Topics
	}
	c.staleTopics = c.staleTopics || m.Topics != nil || !maps.Equal(c.configs, m.Configs)
	c.cursor, c.configs = m.Next, m.Configs
	if m.Secret != nil {
		c.secret = m.Secret
	}
	for name, space := range m.Spaces {
		if spaces.Of(name).Copied() {
			c.spaces[name], c.staleSpaces[name] = space.Apply(c.spaces[name]), true
		}
	}
	for _, p := range m.Producers {
		c.producers[p.Name] = p
	}
}

// standby is a runner's work for a standby.
type standby struct {
	*runner
	*sourceCopy
}

// newStandby continues with what the last runner knew, unless the source or the local logs are being replaced.
func (r *runner) newStandby(m *mirrors.Mirror) *standby {
	if r.state.copy == nil || m.Standby.Adopting {
		r.state.copy = newSourceCopy()
	}
	r.state.copy.cursor.Mark = max(r.state.copy.cursor.Mark, m.Standby.SourceMark)
	r.state.copy.waiting, r.state.copy.staleTopics = nil, true
	return &standby{r, r.state.copy}
}

func (r *runner) roundInterval() time.Duration { return max(r.o.Interval/10, 20*time.Millisecond) }

// follow runs rounds until ctx is done. It calls topicsKnown after each one that is not part of an adoption.
func (s *standby) follow(ctx context.Context, topicsKnown func()) {
	for ctx.Err() == nil {
		began := time.Now()
		m, err := s.mirror()
		switch {
		case err != nil:
			return
		case m.Promoted:
			s.watchFormerSource(ctx)
			retry.Sleep(ctx, s.o.Interval)
		case !m.Paused && m.Standby.Halted == "":
			_, _ = s.round(ctx, nil) // the status shows the error
			if !m.Standby.Adopting {
				topicsKnown()
			}
			if s.cluster.Fence.IsOf(s.fenceAt(0).Fence) {
				_ = s.releaseSource(ctx) // the next round repeats it
			}
		case m.Restored || m.Promotion.State != mirrorspec.PromotionFailed || s.releaseSource(ctx) == nil:
			return
		}
		retry.Sleep(ctx, s.roundInterval()-time.Since(began))
	}
}

// watchFormerSource ends with a failback, whose copies are no writes.
func (s *standby) watchFormerSource(ctx context.Context) {
	_ = s.sync(ctx, mirrorspec.SyncMetadata, func(ctx context.Context) (synced, error) {
		res, err := s.ask(ctx, feed.Request{})
		if err != nil || res.Cluster.Standby || s.meta.ReadOnly().Reason() != "" {
			return synced{idle: true}, err
		}
		_, err = s.syncTopics(ctx, nil)
		return synced{idle: true}, err
	})
}

// ask sends a request to the source.
func (r *runner) ask(ctx context.Context, req feed.Request) (feed.Response, error) {
	m, err := r.mirror()
	if err = cmp.Or(err, r.unusable); err != nil {
		return feed.Response{}, err
	}
	req.Cluster = m.SourceClusterID
	return feed.Call(ctx, r.client, req)
}

// round copies the metadata, and a checkpoint if its records arrive in time. Without an error, the cluster has all
// that the source had at that checkpoint, which is from this round unless one was waiting.
func (s *standby) round(ctx context.Context, fence *feed.FenceRequest) (res feed.Response, err error) {
	var next *checkpoint
	err = s.sync(ctx, mirrorspec.SyncMetadata, func(ctx context.Context) (_ synced, err error) {
		if err := s.undoPartialCommit(ctx); err != nil {
			return synced{}, err
		}
		req := feed.Request{Fence: fence, Standby: s.report(ctx), Metadata: &s.cursor, Ends: true}
		if s.waiting == nil {
			next = s.beginCheckpoint(ctx, &req)
		}
		if res, err = s.ask(ctx, req); err != nil {
			return synced{}, err
		}
		s.noteReported(req.Standby, &res)
		m, err := s.accept(ctx, &res)
		if err == nil && m.Standby.Adopting {
			return synced{idle: true}, s.adopt(ctx, m)
		} else if err != nil {
			return synced{}, err
		}
		if s.waiting != nil && res.Ends.Below(s.waiting.ends) {
			s.waiting = nil
		}
		s.waiting = cmp.Or(s.waiting, s.fill(next, &res))
		return s.copyMetadata(ctx, m)
	})
	if s.waiting == nil {
		err = cmp.Or(err, errRewound)
		s.ended.Store(&outcome{time.Now(), err})
		return res, err
	}
	return res, cmp.Or(err, s.copyState(ctx))
}

var errRewound = errors.New("a log has become shorter, so the state is read again")

// accept takes the metadata of a response, unless following it would destroy the copy.
func (s *standby) accept(ctx context.Context, res *feed.Response) (*mirrors.Mirror, error) {
	m, err := s.confirm(ctx)
	if err != nil {
		return nil, err
	} else if m.Promoted {
		return nil, errSuperseded
	}
	s.cluster = res.Cluster
	if res.Cluster.Index < s.cursor.Index || res.Cluster.Mark < s.cursor.Mark {
		const why = "the source's metadata is older than this copy, as after a restore of its disks; " +
			"promote this standby by force, or follow the source with chronik mirror create --standby --replace --adopt"
		return nil, cmp.Or(s.update(ctx, func(m *mirrors.Mirror) error { m.Standby.Halted = why; return nil }), errors.New(why))
	}
	if err := s.checkFollowable(&res.Cluster); err != nil {
		return nil, err
	}
	s.merge(res.Metadata)
	return m, nil
}
