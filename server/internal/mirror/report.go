package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/mirror/catalog"
	"github.com/chroniklog/chronik/server/internal/mirror/mirrorspec"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// assess fills in what a promotion may lose, and returns the positions of its partitions.
func (s *Service) assess(p *mirrorspec.Promotion, m *catalog.Mirror, topics []string, o *observation) (positions []mirrorspec.PromotedPartition) {
	var warnings, validated []string
	sync := cmp.Or(o.reports.sync, new(newSyncState(m).report()))
	if m.Settings.Schemas != "" {
		p.SchemasSyncedAt = sync.last().Schemas
	}
	if p.Force {
		p.ClampedGroups = sync.Clamped
		warnings = append(warnings, "records that the source received after it was last seen may also be missing, and so may a part of a committed transaction")
		if len(m.Settings.Groups) > 0 {
			warnings = append(warnings, lastCopied("group offsets", sync.last().Groups)+"; consumers read later records again")
		}
		if m.Settings.ACLs {
			warnings = append(warnings, lastCopied("ACLs", sync.last().ACLs)+"; later changes are missing")
		}
	}
	warnings = slices.Concat(warnings, assessStandby(m, p.Force, sync), o.standby)
	if skipped := sync.Kinds[mirrorspec.SyncGroups].Skipped; len(skipped) > 0 {
		warnings = append(warnings, "the offsets of some groups were not copied: "+listed(skipped))
	}
	if len(o.deletedGroups) > 0 {
		warnings = append(warnings, "groups keep offsets here that the source has deleted or expired; delete them if they should start over: "+listed(o.deletedGroups))
	}
	if len(o.trimmed) > 0 {
		warnings = append(warnings, "retention or a trim has deleted old records here that the source still has: "+listed(o.trimmed))
	}
	for _, name := range topics {
		t := m.Topics[name]
		local := s.localTopic(t)
		if t.Stop.Reason != "" || local == nil {
			warnings = append(warnings, fmt.Sprintf("%s was not being copied (%s)", name, cmp.Or(t.Stop.Reason, "it was deleted here")))
		} else if t.Paused {
			warnings = append(warnings, name+" was paused, so its group offsets and ACLs are older")
		}
		if local != nil && m.Settings.Schemas == "" && !m.Settings.Standby && validatesSchemas(local.Topic.Configs) {
			validated = append(validated, name)
		}
		for number := int32(0); local != nil && number < t.Partitions; number++ {
			id := source.Partition{Topic: name, Number: number}
			at := s.position(o.reports, t, id).Position
			positions = append(positions, mirrorspec.PromotedPartition{Topic: name, Position: at, Missing: at.Lag()})
			warnings = append(warnings, partitionWarnings(id, m.Partitions[id])...)
		}
	}
	if len(validated) > 0 {
		warnings = append(warnings, "the mirror has not copied the schemas against which these topics validate writes: "+listed(validated))
	}
	for _, skipped := range sync.Kinds[mirrorspec.SyncACLs].Skipped { // last, because there may be many
		warnings = append(warnings, "ACL not copied: "+skipped)
	}
	p.Warnings = shortened(warnings)
	return positions
}

func validatesSchemas(configs map[string]string) bool {
	return configs[topicconfig.ValueSchema] != "" || configs[topicconfig.KeyValidation] == "true" || configs[topicconfig.ValueValidation] == "true"
}

func lastCopied(what string, at time.Time) string {
	if at.IsZero() {
		return "it is unknown when " + what + " were last copied"
	}
	return what + " were last copied at " + at.Format(time.RFC3339)
}

func partitionWarnings(id source.Partition, state catalog.Partition) (warnings []string) {
	for _, lost := range state.Lost {
		warnings = append(warnings, fmt.Sprintf("%s lacks offsets %d to %d, which the source had deleted", id, lost.From, lost.To-1))
	}
	if state.Stop.Reason != "" {
		warnings = append(warnings, fmt.Sprintf("%s had stopped (%s)", id, state.Stop.Reason))
	} else if state.UnverifiedTo > 0 {
		warnings = append(warnings, fmt.Sprintf("%s may have keys that the source has deleted", id))
	}
	return warnings
}

// promotionOf returns the latest promotion, or nil. It includes what earlier forced ones may have lost.
func promotionOf(m *catalog.Mirror) *mirrorspec.Promotion {
	if m.Promotion.ID == 0 {
		return nil
	}
	p := m.Promotion.Promotion
	p.Topics, p.Warnings = []string{}, slices.Concat(p.Warnings, m.Promotion.Earlier)
	for _, name := range slices.Sorted(maps.Keys(m.Topics)) {
		t := m.Topics[name]
		if t.Promotion == p.ID || m.Promotes(t) {
			p.Topics = append(p.Topics, name)
		} else if !t.Forced {
			continue
		}
		for number := range t.Partitions {
			if at := m.Partitions[source.Partition{Topic: name, Number: number}].Promoted; at != nil && t.Promoted {
				p.Partitions = append(p.Partitions, mirrorspec.PromotedPartition{Topic: name, Position: *at, Missing: at.Lag()})
			}
		}
	}
	return &p
}

// carriedWarnings returns what the next promotion must keep of the reports so far.
func carriedWarnings(p *catalog.Promotion) []string {
	var own []string
	if p.Force {
		own = slices.Clone(p.Warnings)
	}
	if len(p.ClampedGroups) > 0 {
		own = append(own, "groups had read beyond the copy: "+listed(p.ClampedGroups))
	}
	for i, warning := range own {
		own[i] = fmt.Sprintf("promotion %d: %s", p.ID, warning)
	}
	return shortened(slices.Concat(own, p.Earlier))
}
