package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/mirror/verify"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

const (
	// verifyPoll stays below the time limit of calls between nodes. A comparison ends when it was not polled for verifyAbandoned.
	verifyPoll      = 2 * time.Second
	verifyAbandoned = 10 * time.Second
	// leaderWait is how long a verification waits for a partition's local leader.
	leaderWait = 15 * time.Second
	// parallelRequests is the number of partitions that one verification has in flight.
	parallelRequests = 6
)

// Verify compares the partitions of the selected topics with the source, each on its leader.
func (s *Service) Verify(ctx context.Context, name string, patterns []string, emit func(mirrorspec.Verification) error) error {
	c, m, err := s.latest(ctx, name)
	if err != nil {
		return err
	}
	topics, err := selectTopics(m, patterns)
	if err == nil {
		_, err = s.checkReachable(ctx, m)
	}
	if err != nil {
		return err
	}
	var emitting sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelRequests)
	for _, topic := range topics {
		for number := int32(0); number < max(m.Topics[topic].Partitions, 1) && ctx.Err() == nil; number++ {
			g.Go(func() error {
				v := s.verifyOnLeader(ctx, c.Version, m, verifyRequest{Job: uuid.New(), Mirror: name, Topic: topic, Partition: number})
				emitting.Lock()
				defer emitting.Unlock()
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				return emit(v)
			})
		}
	}
	canceled := context.Cause(ctx) // Wait cancels it
	return cmp.Or(g.Wait(), canceled)
}

// verifyRequest starts the comparison of a partition, or polls it.
type verifyRequest struct {
	Job       uuid.UUID `json:"job"`
	Mirror    string    `json:"mirror"`
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
}

func (r *verifyRequest) failed(detail string) mirrorspec.Verification {
	return mirrorspec.Verification{Topic: r.Topic, Partition: r.Partition, Result: mirrorspec.Failed, Detail: detail}
}

func (s *Service) verifyOnLeader(ctx context.Context, version uint64, m *mirrors.Mirror, req verifyRequest) mirrorspec.Verification {
	t := m.Topics[req.Topic]
	for progressed := time.Now(); ; {
		e := s.localTopic(t)
		if e == nil || int(req.Partition) >= len(e.Partitions) {
			return req.failed(cmp.Or(t.Stop.Detail, "the partition has no local copy"))
		}
		res, err := response{}, server.ErrNoLeader
		if leader := e.Partitions[req.Partition].State().Leader; leader != 0 {
			res, err = s.call(ctx, leader, request{Version: version, Verify: &req})
		}
		switch {
		case res.Verified != nil:
			return *res.Verified
		case err == nil:
			progressed = time.Now()
		case time.Since(progressed) > leaderWait || !retry.Sleep(ctx, 100*time.Millisecond):
			return req.failed(err.Error())
		}
	}
}

// verifications are the comparisons that run on this node.
type verifications struct {
	requested, copying chan struct{} // the slots of requests and of copiers

	mu   sync.Mutex
	jobs map[verifyRequest]*verifyJob
}

type verifyJob struct {
	polled  *time.Timer
	done    chan struct{}
	result  mirrorspec.Verification
	deposed error // the next leader must compare the partition
}

func (s *Service) serveVerify(ctx context.Context, req verifyRequest) (*mirrorspec.Verification, error) {
	job, err := s.joinVerification(req)
	if err != nil {
		return nil, err
	}
	select {
	case <-job.done:
		s.forgetVerification(req)
		if job.polled.Stop(); job.deposed != nil {
			return nil, job.deposed
		}
		return &job.result, nil
	case <-time.After(verifyPoll):
		return nil, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (s *Service) forgetVerification(req verifyRequest) {
	s.verifications.mu.Lock()
	defer s.verifications.mu.Unlock()
	delete(s.verifications.jobs, req)
}

func (s *Service) joinVerification(req verifyRequest) (*verifyJob, error) {
	s.verifications.mu.Lock()
	defer s.verifications.mu.Unlock()
	if job := s.verifications.jobs[req]; job != nil {
		job.polled.Reset(verifyAbandoned)
		return job, nil
	}
	ctx, cancel := context.WithCancel(s.ctx)
	job := &verifyJob{done: make(chan struct{}), polled: time.AfterFunc(verifyAbandoned, func() { cancel(); s.forgetVerification(req) })}
	started := s.spawn(func() {
		defer close(job.done)
		defer cancel()
		job.result, job.deposed = s.verifyLed(ctx, req)
	})
	if !started {
		job.polled.Stop()
		cancel()
		return nil, server.ErrShuttingDown
	}
	s.verifications.jobs[req] = job
	return job, nil
}

// verifyLed returns an error if this node does not lead the partition throughout.
func (s *Service) verifyLed(ctx context.Context, req verifyRequest) (v mirrorspec.Verification, err error) {
	m, err := find(s.catalog.Load(), req.Mirror)
	if err != nil {
		return req.failed(err.Error()), nil
	}
	t, name := m.Topics[req.Topic], source.Partition{Topic: req.Topic, Number: req.Partition}
	e := s.localTopic(t)
	if e == nil || req.Partition < 0 || int(req.Partition) >= len(e.Partitions) {
		return v, server.ErrUnknownPartition
	}
	replica, err := s.replicas.Open(e, e.Partitions[req.Partition])
	if err == nil {
		err = replica.TailKnown()
	}
	if err != nil {
		return v, err
	}
	here := replica.Offsets()
	progress, _ := s.catalog.Progress(mirrors.ProgressKey{Link: t.Link, Partition: req.Partition})
	target := verify.Target{
		Partition: name, Source: t.Source, Log: replica, MinEpoch: progress.Leader, Range: mirrorspec.Range{To: here.LastStable},
		Compacted: t.Compacted || e.Limits.Compacted || e.Limits.WasCompacted, Chronik: t.Chronik,
	}
	if at := m.Partitions[name].Promoted; t.Promoted && (at == nil || at.LocalEnd < 0) {
		return req.failed("the partition had no leader at its promotion, so the end of the copied records is unknown"), nil
	} else if t.Promoted { // clients have written the rest
		target.Range.To = min(target.Range.To, at.LocalEnd)
	}
	compare, err := s.requestedVerifier(m)
	if err != nil {
		return v, err
	}
	v = compare(ctx, target)
	if v.Result == mirrorspec.Failed && (replica.Offsets().LeaderEpoch != here.LeaderEpoch || s.ctx.Err() != nil) {
		return v, errors.New("the partition's leader has changed")
	}
	state := m.Partitions[name]
	if v.Result == mirrorspec.Different || v.Result == mirrorspec.Equal && state.UnverifiedTo > 0 {
		if err := s.recordVerification(ctx, m.Name, t.Link, name, &v); err != nil {
			return req.failed(fmt.Sprintf("the records are %s, but that could not be recorded: %v", v.Result, err)), nil
		}
	}
	if stop := cmp.Or(t.Stop, state.Stop); v.Result == mirrorspec.Equal && stop.Reason != "" && !t.Forced {
		v.Result, v.Detail = mirrorspec.Failed, fmt.Sprintf("the records below offset %d are equal, but the copy ends there (%s: %s)", v.To, stop.Reason, m.Explain(stop))
	}
	return v, nil
}

// recordVerification stops a partition that differs, so that no planned promotion can include it.
func (s *Service) recordVerification(ctx context.Context, mirror string, link uuid.UUID, name source.Partition, v *mirrorspec.Verification) error {
	return s.catalog.Update(ctx, func(c *mirrors.Catalog) error {
		m := c.Edit(mirror)
		if m == nil || m.Topics[name.Topic].Link != link || m.Topics[name.Topic].Promoted {
			return nil
		}
		state := m.Partitions[name]
		if v.Result == mirrorspec.Different {
			state.Stop, state.Recheck, state.SkipGap = mirrors.Diverged("%s", v.Detail), false, false
			s.o.Logger.Error("a mirror has stopped a partition", "mirror", mirror, "topic", name.Topic, "partition", name.Number,
				"reason", state.Stop.Reason, "detail", state.Stop.Detail)
		} else if state.UnverifiedTo <= v.To {
			state.UnverifiedTo = 0
		}
		m.Partitions[name] = state
		return nil
	})
}

type verifyFunc = func(context.Context, verify.Target) mirrorspec.Verification

func (s *Service) requestedVerifier(m *mirrors.Mirror) (verifyFunc, error) {
	s.local.mu.Lock()
	defer s.local.mu.Unlock()
	l := s.local.mirrors[m.ID]
	if l == nil || !reflect.DeepEqual(l.settings, m.Settings) {
		return nil, errors.New("the partition's leader has not applied the mirror's settings yet")
	}
	return l.verifier(s.verifications.requested), nil
}

// verifier returns a function that compares a partition. It has its own connections, because a copier's wait for records.
func (l *localMirror) verifier(slots chan struct{}) verifyFunc {
	connect, throttles := l.connect, []*source.Throttle{&l.copying, &l.verifying}
	return func(ctx context.Context, t verify.Target) mirrorspec.Verification {
		req := verifyRequest{Topic: t.Topic, Partition: t.Number}
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return req.failed(context.Cause(ctx).Error())
		}
		client, err := connect()
		if err != nil {
			return req.failed(err.Error())
		}
		defer client.Close()
		t.Throttles = throttles
		v := verify.Partition(ctx, client, t)
		if v.Result != mirrorspec.Different || t.Compacted {
			return v
		}
		configs, failed := client.Configs(ctx, []string{t.Topic}) // the catalog's may be older, as during a pause
		if err := failed[t.Topic]; err != nil {
			return req.failed(fmt.Sprintf("%s, which compaction may explain, but the source's configs are unreadable: %v", v.Detail, err))
		} else if t.Compacted = planConfigs(t.Topic, configs[t.Topic], nil, false).traits.Compacted; t.Compacted {
			return verify.Partition(ctx, client, t)
		}
		return v
	}
}
