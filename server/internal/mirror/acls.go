package mirror

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/aclsync"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// switchWindow is how long before a planned promotion a revocation of Write can be a part of it.
const switchWindow = time.Hour

// aclRequest describes the copy of the ACLs for the followed topics.
func (r *runner) aclRequest(ctx context.Context, m *mirrors.Mirror, followed []string) aclsync.Request {
	p := &m.Promotion
	req := aclsync.Request{
		Mirror: r.name, Topics: followed, MatchGroup: m.Settings.MatchesGroup, GroupPatterns: m.Settings.Groups,
		ExcludedTopics: m.Settings.ExcludeTopics, Now: r.now, IsFence: r.fenceTest(ctx, m, p.StartedAt),
		CopiedBefore: func(topic string) bool { return m.Topics[topic].HasACLs },
		Promoting: func(topic string) bool {
			t := m.Topics[topic]
			failed := p.State == mirrorspec.PromotionFailed && (p.All || t.Promotion == p.ID) && r.now().Sub(p.EndedAt) < retryWindow
			return m.Promotes(t) || failed
		},
	}
	if m.WideACLs {
		req.TopicPatterns = m.Settings.Topics
	}
	for _, e := range r.replicas.Cache().All() {
		_, follows := slices.BinarySearch(followed, e.Topic.Name)
		switch t := m.Topics[e.Topic.Name]; {
		case follows || e.Topic.Internal:
		case t.Linked() || r.localTopic(t) != nil:
			req.Frozen = append(req.Frozen, e.Topic.Name)
		case e.Values.Mirror != r.name:
			req.Foreign = append(req.Foreign, e.Topic.Name)
		}
	}
	return req
}

// unpromoted returns the sorted topics that have only the source's records.
func (s *Service) unpromoted(m *mirrors.Mirror) (topics []string) {
	for name, t := range m.Topics {
		if t.Linked() && !t.Promoted && s.localTopic(t) != nil {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	return topics
}

// confineACLs closes new local topics to the copied ACLs, even while the mirror is paused or its source is down.
func (r *runner) confineACLs(ctx context.Context) {
	for ctx.Err() == nil {
		m, err := r.confirm(ctx)
		if err == nil {
			err = r.acls.Confine(ctx, r.aclRequest(ctx, m, r.unpromoted(m)))
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, errSuperseded) {
			r.o.Logger.Warn("a mirror cannot narrow its ACLs to its own topics; it keeps retrying", "mirror", r.name, "error", err)
		}
		retry.Sleep(ctx, r.o.Interval)
	}
}

// fenceTest returns aclsync.Request.IsFence for a planned promotion. A revocation before its start is a fence only
// if no record has followed it on any of its topics, because operators first stop the producers.
func (s *Service) fenceTest(ctx context.Context, m *mirrors.Mirror, start time.Time) func(aclsync.Event) (bool, error) {
	type query struct {
		topic string
		at    int64
	}
	written := map[query]bool{} // Many ACLs are revoked at once.
	topics := s.unpromoted(m)
	return func(e aclsync.Event) (_ bool, err error) {
		if age := start.Sub(e.At); age <= 0 || age > switchWindow {
			return age <= 0, nil
		}
		for _, topic := range e.Among(topics) {
			q := query{topic, e.At.UnixMilli()}
			if _, asked := written[q]; !asked {
				written[q], err = s.writtenSince(ctx, topic, m.Topics[topic].Partitions, e.At)
			}
			if err != nil || written[q] {
				return false, err
			}
		}
		return true, nil
	}
}

// revocationWarnings says what becomes of the source's recent revocations of Write on the topics of a promotion.
func (s *Service) revocationWarnings(ctx context.Context, m *mirrors.Mirror, topics []string, p *mirrorspec.Promotion) []string {
	if !m.Settings.ACLs {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, choreTimeout)
	defer cancel()
	revocations, _ := s.acls.Revocations(&aclsync.Request{ // After an error, the operator is asked to check them all.
		Mirror: m.Name, Topics: topics, Promoting: func(string) bool { return !p.Force }, IsFence: s.fenceTest(ctx, m, p.StartedAt),
	})
	undone, copied := map[string][]string{}, map[string][]string{}
	for _, revocation := range revocations {
		for _, topic := range revocation.Among(topics) {
			list := copied
			if _, found := slices.BinarySearch(revocation.Undone, topic); found {
				list = undone
			}
			list[revocation.String()] = append(list[revocation.String()], topic)
		}
	}
	return slices.Concat(
		warningsOf("the source has revoked Write for the switch, so these changes do not apply here", withTopics(undone)),
		warningsOf("the source has recently revoked Write, so check that producers may write here", withTopics(copied)))
}

func aclWarnings(result *aclsync.Result) []string {
	return slices.Concat(
		warningsOf("ACL not copied", result.Skipped),
		warningsOf("ACLs on the cluster, transactional ids and other groups are not copied, so create those that clients need", result.Omitted),
		warningsOf("ACLs were narrowed to the mirrored topics and groups, and may not apply to new ones", result.Narrowed))
}
