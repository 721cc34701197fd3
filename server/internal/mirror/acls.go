package mirror

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/mirror/aclsync"
	"github.com/chroniklog/chronik/server/internal/mirror/catalog"
	"github.com/chroniklog/chronik/server/internal/mirror/mirrorspec"
)

// switchWindow is how long before a planned promotion a revocation of Write can be a part of it.
const switchWindow = 24 * time.Hour

// aclRequest describes the copy of the ACLs for the followed topics.
func (r *runner) aclRequest(ctx context.Context, m *catalog.Mirror, followed []string) aclsync.Request {
	p := &m.Promotion
	isFence := r.fenceTest(ctx, m, p.StartedAt)
	req := aclsync.Request{
		Mirror: r.name, Source: r.client.Client, Topics: followed, MatchGroup: m.Settings.MatchesGroup, GroupPatterns: m.Settings.Groups,
		ExcludedTopics: m.Settings.ExcludeTopics, Now: r.now,
		CopiedBefore: func(topic string) bool { return m.Topics[topic].HasACLs },
		IsFence: func(topic string, revokedAt time.Time) (bool, error) {
			t := m.Topics[topic]
			failed := p.State == mirrorspec.PromotionFailed && (p.All || t.Promotion == p.ID) && r.now().Sub(p.EndedAt) < retryWindow
			if !m.Promotes(t) && !failed {
				return false, nil
			}
			return isFence(topic, revokedAt)
		},
	}
	if r.meta.Allows(format.PartialPromotions) {
		req.TopicPatterns = m.Settings.Topics
	}
	for _, e := range r.replicas.Cache().All() {
		_, follows := slices.BinarySearch(followed, e.Topic.Name)
		switch t := m.Topics[e.Topic.Name]; {
		case follows || e.Topic.Internal:
		case t.Linked():
			req.Frozen = append(req.Frozen, e.Topic.Name)
		case e.Values.Mirror != r.name:
			req.Foreign = append(req.Foreign, e.Topic.Name)
		}
	}
	return req
}

// fenceTest returns aclsync.Request.IsFence for a planned promotion. A revocation before its start is a fence only
// if no record has followed it, because operators first stop the producers.
func (s *Service) fenceTest(ctx context.Context, m *catalog.Mirror, start time.Time) func(string, time.Time) (bool, error) {
	type query struct {
		topic string
		at    int64
	}
	known := map[query]bool{} // many ACLs are revoked at once
	return func(topic string, revokedAt time.Time) (bool, error) {
		if age := start.Sub(revokedAt); age <= 0 || age > switchWindow {
			return age <= 0, nil
		}
		q := query{topic, revokedAt.UnixMilli()}
		if _, asked := known[q]; !asked {
			written, err := s.writtenSince(ctx, topic, m.Topics[topic].Partitions, revokedAt)
			if err != nil {
				return false, err
			}
			known[q] = !written
		}
		return known[q], nil
	}
}

// revocationWarnings says what becomes of the source's recent revocations of Write on the topics of a promotion.
func (s *Service) revocationWarnings(ctx context.Context, m *catalog.Mirror, topics []string, p *mirrorspec.Promotion) []string {
	if !m.Settings.ACLs {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, choreTimeout)
	defer cancel()
	isFence := s.fenceTest(ctx, m, p.StartedAt)
	undone, copied := map[string][]string{}, map[string][]string{}
	for _, revocation := range s.acls.Revocations(m.Name) {
		for _, topic := range revocation.Among(topics) {
			list := copied
			if !p.Force {
				if fence, err := isFence(topic, revocation.At); err == nil && fence {
					list = undone
				}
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
