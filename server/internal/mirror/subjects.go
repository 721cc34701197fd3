package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// movedSubjects returns a test for the subjects of the topics that are promoted or in promoting, or nil if there are
// no such topics. It looks at every mirror, because one imports the schemas for all.
func (s *Service) movedSubjects(c *mirrors.Catalog, promoting []string) func(subject string) bool {
	topics, some := map[*hosted.TopicEntry]bool{}, false
	for _, m := range c.Mirrors {
		for name, t := range m.Topics {
			if local := s.localTopic(t); local != nil {
				_, moves := slices.BinarySearch(promoting, name)
				topics[local] = topics[local] || moves || t.Promoted && (local.Values.Mirror == "" || local.Values.Mirror == m.Name)
				some = some || topics[local] && sharesSource(c, m)
			}
		}
	}
	if !some {
		return nil
	}
	return subjectsOf(topics)
}

// writableSubjects implements schemasync.Importer.Moved. It needs no promoted mirror, which may have been deleted.
func (s *Service) writableSubjects() func(subject string) bool {
	if !s.meta.Allows(format.PartialPromotions) {
		return nil
	}
	topics, mirrors := map[*hosted.TopicEntry]bool{}, s.catalog.Load().Mirrors
	for _, e := range s.replicas.Cache().All() {
		topics[e] = e.Values.Mirror == ""
		for _, m := range mirrors { // a mirror may be about to adopt or replace the topic
			topics[e] = topics[e] && (m.Promoted || m.Topics[e.Topic.Name].Promoted || !m.Settings.MatchesTopic(e.Topic.Name))
		}
	}
	return subjectsOf(topics)
}

// subjectsOf returns a test for the subjects that belong only to the topics whose value is true.
func subjectsOf(selected map[*hosted.TopicEntry]bool) func(subject string) bool {
	topics, validating := map[string]bool{}, map[string]bool{}
	for e, moved := range selected {
		topics[e.Topic.Name] = moved
		if subject := e.Topic.Configs[topicconfig.ValueSchema]; subject != "" {
			others, shared := validating[subject]
			validating[subject] = moved && (others || !shared)
		}
	}
	return func(subject string) bool {
		moved, named := topics[schema.TopicOf(subject)]
		if at := strings.LastIndexByte(subject, '-'); !named && at > 0 { // TOPIC-RECORD, and a record's name has no hyphen
			moved, named = topics[subject[:at]]
		}
		if all, validates := validating[subject]; validates {
			return all && (moved || !named)
		}
		return moved
	}
}

// sharesSource reports whether a mirror copies the cluster whose schemas are imported.
func sharesSource(c *mirrors.Catalog, m *mirrors.Mirror) bool {
	importer := c.Mirrors[c.Importer()]
	return importer != nil && importer.SourceClusterID == m.SourceClusterID
}

// openSubjects lets clients change the schemas of promoted topics while the import continues for the others.
func (s *Service) openSubjects(ctx context.Context) error {
	moved := s.movedSubjects(s.catalog.Load(), nil)
	if moved == nil || !s.meta.Allows(format.PartialPromotions) {
		return nil
	}
	err := s.o.Schemas.OpenSubjects(ctx, moved)
	if err != nil {
		return fmt.Errorf("open the subjects of the promoted topics: %w", err)
	}
	return nil
}

// leaveSchemaIDs leaves a range of ids to the source if it may keep other topics, which another mirror can move later.
func (s *Service) leaveSchemaIDs(ctx context.Context, settings *mirrorspec.Settings) error {
	if whole := slices.Contains(settings.Topics, "*") && len(settings.ExcludeTopics) == 0; whole || !s.meta.Allows(format.PartialPromotions) {
		return nil
	}
	return s.o.Schemas.OpenSubjects(ctx, func(string) bool { return false })
}

// finalSubjects selects the subjects that stop following the source with the running promotion.
func (s *Service) finalSubjects(m *mirrors.Mirror) func(subject string) bool {
	topics := promoting(m)
	rest, _ := unpromoted(m, nil)
	if moved := s.movedSubjects(s.catalog.Load(), topics); moved != nil && len(rest) > len(topics) {
		return moved
	}
	return func(string) bool { return true }
}
