package mirror

import (
	"cmp"
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/copier"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// copierIdleTimeout closes the connections that have found and checked partitions, and leaves one per broker for fetching.
const copierIdleTimeout = 2 * time.Second

// localCopies are the mirrored partitions that this node leads.
type localCopies struct {
	mu      sync.Mutex
	mirrors map[uuid.UUID]*localMirror
	memory  *semaphore.Weighted // see copier.Options
}

type localMirror struct {
	name     string
	settings mirrorspec.Settings
	copier   *copier.Copier // nil while nothing is copied
	err      error          // why there is none
	led      map[mirrors.ProgressKey]ledPartition
	connect  func(...kgo.Opt) (*source.Client, error)
	// A verification obeys both throttles, so that it shares the rate with the copy, and has a limit without one.
	copying, verifying source.Throttle
}

type ledPartition struct {
	copier.Assignment
	stats *copier.Stats
}

func (s *Service) keepAssigned() {
	defer s.assign() // closes the copiers
	for s.ctx.Err() == nil {
		changed := s.meta.Changed()
		var again <-chan time.Time
		if !s.assign() {
			again = time.After(100 * time.Millisecond)
		}
		select {
		case <-changed:
		case <-again:
		case <-s.ctx.Done():
		}
	}
}

// assign makes the copiers match the metadata. It returns false if a replica is not ready to lead yet.
func (s *Service) assign() (complete bool) {
	s.local.mu.Lock()
	defer s.local.mu.Unlock()
	old := s.local.mirrors
	s.local.mirrors, complete = map[uuid.UUID]*localMirror{}, true
	for _, m := range s.catalog.Load().Mirrors {
		if s.ctx.Err() != nil {
			break
		}
		l := old[m.ID]
		if delete(old, m.ID); l == nil {
			l = &localMirror{name: m.Name}
		}
		s.local.mirrors[m.ID] = l
		complete = s.assignMirror(m, l) && complete
	}
	for _, l := range old {
		l.closeCopier()
		s.copied.DeleteLabelValues(l.name)
	}
	return complete
}

func (s *Service) assignMirror(m *mirrors.Mirror, l *localMirror) (complete bool) {
	old, assigned, all := l.led, map[copier.Assignment]*copier.Stats{}, 0
	l.led, complete = map[mirrors.ProgressKey]ledPartition{}, true
	linked, linkedHere := 0, 0
	for name, t := range m.Topics {
		e := s.localTopic(t)
		if e != nil {
			linked, linkedHere = linked+len(e.Partitions), linkedHere+len(e.Led)
		}
		if e == nil || t.Promoted || e.Values.Mirror != m.Name {
			continue
		}
		if m.Copies(t) {
			all += len(e.Partitions)
		}
		for _, number := range e.Led {
			replica, err := s.replicas.Open(e, e.Partitions[number])
			if err != nil {
				complete = false
				continue
			}
			key := mirrors.ProgressKey{Link: cmp.Or(t.Link, t.LocalID), Partition: number} // a resumed topic may have no link yet
			p := ledPartition{stats: old[key].stats, Assignment: copier.Assignment{
				Partition: source.Partition{Topic: name, Number: number}, Link: t.Link, Source: t.Source, Traits: t.Traits,
				WasCompacted: e.Limits.Compacted || e.Limits.WasCompacted, Added: t.Initial > 0 && number >= t.Initial,
				Replica: replica, Epoch: e.Partitions[number].State().LeaderEpoch, Retention: e.Values.Retention,
			}}
			if p.stats == nil {
				p.stats = copier.NewStats(s.catalog.SourceEnd(key), replica.Offsets().LogEnd)
			}
			if l.led[key] = p; m.Copies(t) && m.Partitions[p.Partition].Stop.Reason == "" {
				assigned[p.Assignment] = p.stats
			}
		}
	}
	changed := l.connect == nil || !reflect.DeepEqual(l.settings, m.Settings)
	if len(assigned) == 0 || changed {
		l.closeCopier()
	}
	if changed {
		l.settings, l.connect = m.Settings, s.connector(m)
	}
	l.verifying.SetRate(throttleShare(m.Settings.Throttle, linkedHere, linked))
	if len(assigned) > 0 && l.copier == nil {
		l.copier, l.err = s.startCopier(m, l)
	}
	if l.copier != nil {
		l.copier.Assign(assigned, throttleShare(m.Settings.Throttle, len(assigned), all))
	}
	return complete
}

// throttleShare gives a node the share of a throttle that it has of the partitions. It counts at least one, which it may be about to lead.
func throttleShare(throttle int64, led, all int) int64 {
	return max(int64(float64(throttle)*float64(max(led, 1))/float64(max(all, 1))), min(throttle, 1))
}

// connector lets the copier and all verifications share a login, so that they do not each request a token.
func (s *Service) connector(m *mirrors.Mirror) func(...kgo.Opt) (*source.Client, error) {
	c, err := source.NewConnector(&m.Settings, s.dialer.Dial)
	if err != nil {
		return func(...kgo.Opt) (*source.Client, error) { return nil, err }
	}
	name := m.Name
	return func(opts ...kgo.Opt) (*source.Client, error) {
		return c.Connect(knownSource(s.catalog.Load().Mirrors[name]), opts...)
	}
}

func (s *Service) startCopier(m *mirrors.Mirror, l *localMirror) (*copier.Copier, error) {
	client, err := l.connect(kgo.ConnIdleTimeout(copierIdleTimeout))
	if err != nil {
		return nil, err
	}
	return copier.Start(copier.Options{
		Mirror: m.Name, Client: client, Catalog: s.catalog, Logger: s.o.Logger.With("mirror", m.Name),
		MaxBatch: min(source.MaxBatch, s.replicas.MaxBatchBytes()), Trim: s.o.Broker.Local().Trim, Verify: l.verifier(s.verifications.copying),
		Copied: s.copied.WithLabelValues(m.Name).Add, Mutation: s.o.Mutation.Mutation, Throttle: &l.copying, Memory: s.local.memory,
		Erasures: func() bool { return s.meta.Allows(format.Erasures) },
		ValuesOf: func(topic string, configs map[string]source.Config) (there, here topicconfig.Values) {
			there, _ = topicconfig.Parse(planConfigs(topic, configs, nil, false).values, 1) // Each value was checked.
			here, _ = topicconfig.Parse(planConfigs(topic, configs, m.Settings.Configs, false).values, 1)
			return there, here
		},
		TraitsOf: func(topic string, configs map[string]source.Config) mirrors.Traits {
			return planConfigs(topic, configs, nil, false).traits
		},
	}), nil
}

func (l *localMirror) closeCopier() {
	if l.copier != nil {
		l.copier.Close()
	}
	l.copier, l.err = nil, nil
}

// partitionReport is what the leader of a partition knows about it.
type partitionReport struct {
	Topic string `json:"topic"`
	mirrorspec.Position
	Start   int64 `json:"start"`
	Settled bool  `json:"settled"` // its whole log is committed
	// CheckedIn is the source's leader epoch in which the log was last found to be a prefix of the source's.
	CheckedIn  *int32  `json:"checked_in,omitempty"`
	LagSeconds float64 `json:"lag_seconds"`
	Error      string  `json:"error,omitempty"`
}

func (s *Service) reportPartitions(mirror uuid.UUID) (reports []partitionReport) {
	s.local.mu.Lock()
	defer s.local.mu.Unlock()
	l := s.local.mirrors[mirror]
	if l == nil {
		return nil
	}
	for _, p := range l.led {
		o := p.Replica.Offsets()
		if p.Replica.TailKnown() != nil {
			continue
		}
		r := partitionReport{
			Topic: p.Topic, Position: mirrorspec.Position{Partition: p.Number, LocalEnd: o.HighWatermark}, Start: o.LogStart, Settled: o.HighWatermark == o.LogEnd,
		}
		r.SourceEnd, r.SourceSeenAt = p.stats.SourceEnd()
		r.CheckedIn = p.stats.CheckedIn()
		lag, failure := p.stats.Lag()
		if r.LagSeconds, r.Error = lag.Round(time.Millisecond).Seconds(), failure; l.err != nil {
			r.Error = l.err.Error()
		}
		reports = append(reports, r)
	}
	return reports
}

// keepSourceEnds stores what the leaders know of their sources, if the copy may have to end without them.
func (s *Service) keepSourceEnds() {
	for retry.Sleep(s.ctx, s.o.Interval/2) {
		ctx, cancel := context.WithTimeout(s.ctx, choreTimeout)
		_ = s.catalog.SaveSourceEnds(ctx, s.unsavedSourceEnds()) // the next round repeats it
		cancel()
		s.settleLogs()
	}
}

func (s *Service) unsavedSourceEnds() map[mirrors.ProgressKey]mirrors.SourceEnd {
	s.local.mu.Lock()
	defer s.local.mu.Unlock()
	ends, now := map[mirrors.ProgressKey]mirrors.SourceEnd{}, time.Now()
	for _, l := range s.local.mirrors {
		for key, p := range l.led {
			end, seenAt := p.stats.SourceEnd()
			silent := now.Sub(seenAt) > s.o.Interval/4
			if lag, failure := p.stats.Lag(); end >= 0 && (lag > s.o.Interval/2 || silent && failure != "") {
				if stored := s.catalog.SourceEnd(key); seenAt.After(stored.SeenAt) && (silent || end != stored.Offset) {
					ends[key] = mirrors.SourceEnd{Offset: end, SeenAt: seenAt, BehindSince: now.Add(-lag)}
				}
			}
		}
	}
	return ends
}
