package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/topicconfig"
)

const retainedRecords = "records that the source has deleted are still readable here; trim them if they were erased on purpose"

// assess fills in what a promotion may lose, and returns the positions of its partitions.
func (s *Service) assess(p *mirrorspec.Promotion, m *mirrors.Mirror, topics []string, o *observation) (positions []mirrorspec.PromotedPartition) {
	var warnings, validated []string
	sync := cmp.Or(o.reports.sync, new(newSyncState(m).report(m)))
	if m.Settings.Schemas != "" {
		p.SchemasSyncedAt = sync.last().Schemas
	}
	if p.Force {
		p.ClampedGroups = sync.Clamped
		unseen := "records that the source received after it was last seen may also be missing"
		if !m.Settings.Standby || !s.hasCut() {
			unseen += ", and so may a part of a committed transaction"
		}
		warnings = append(warnings, unseen)
		if len(m.Settings.Groups) > 0 {
			warnings = append(warnings, lastCopied("group offsets", sync.last().Groups)+
				"; consumers read later records again, and those of a group without copied offsets may skip records")
		}
		if failure := sync.Kinds[mirrorspec.SyncGroups].Error; failure != "" {
			warnings = append(warnings, "the last copy of the groups has failed: "+failure)
		}
		if m.Settings.ACLs {
			warnings = append(warnings, lastCopied("ACLs", sync.last().ACLs)+"; later changes are missing")
		}
	}
	warnings = slices.Concat(warnings, assessStandby(m, p.Force, sync), o.warnings, o.reports.warningsAbout(m), s.configWarnings(m, topics),
		warningsOf("the offsets of some groups were not copied", sync.Kinds[mirrorspec.SyncGroups].Skipped),
		warningsOf("schemas were not copied as they are", sync.Kinds[mirrorspec.SyncSchemas].Skipped),
		warningsOf("groups keep offsets here that the source has deleted or expired; delete them if they should start over", o.deletedGroups),
		warningsOf("retention or a trim has deleted old records here that the source still has", o.trimmed),
		warningsOf(retainedRecords, o.retained))
	for _, name := range topics {
		t := m.Topics[name]
		local := s.localTopic(t)
		if t.Stop.Reason != "" || local == nil {
			warnings = append(warnings, fmt.Sprintf("topics were not being copied: %s (%s)", name, cmp.Or(t.Stop.Reason, "it was deleted here")))
		} else if !t.Linked() {
			warnings = append(warnings, fmt.Sprintf("topics were not being copied: %s (it was not yet adopted)", name))
		} else if t.Paused {
			warnings = append(warnings, "topics were paused, so their group offsets and ACLs are older: "+name)
		}
		if t.TrimmedAtSource && len(o.ends) == 0 {
			warnings = append(warnings, retainedRecords+": "+name)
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
	warnings = append(warnings, warningsOf("the mirror has not copied the schemas against which these topics validate writes", validated)...)
	room := storedWarningBytes
	if p.State == mirrorspec.PromotionDryRun {
		room = shownWarningBytes
	}
	p.Warnings = fitted(warnings, room)
	return positions
}

// warningsAbout returns the warnings of the nodes and of the synchronizations.
func (all *reports) warningsAbout(m *mirrors.Mirror) (warnings []string) {
	sync := cmp.Or(all.sync, new(newSyncState(m).report(m)))
	for _, kind := range kindsOf(&m.Settings) {
		warnings = append(warnings, sync.Warnings[kind]...)
	}
	return append(warnings, all.warnings...)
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

func partitionWarnings(id source.Partition, state mirrors.Partition) (warnings []string) {
	for _, lost := range state.Lost {
		warnings = append(warnings, fmt.Sprintf("the source had deleted records before they were copied: %s lacks offsets %d to %d", id, lost.From, lost.To-1))
	}
	if state.Stop.Reason != "" {
		warnings = append(warnings, fmt.Sprintf("partitions had stopped: %s (%s)", id, state.Stop.Reason))
	} else if state.UnverifiedTo > 0 {
		warnings = append(warnings, fmt.Sprintf("partitions may have keys that the source has deleted: %s", id))
	}
	return warnings
}

// promotionOf returns the latest promotion, or nil. It includes what earlier forced ones may have lost.
func promotionOf(m *mirrors.Mirror) *mirrorspec.Promotion {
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
func carriedWarnings(p *mirrors.Promotion) []string {
	var own []string
	if p.Force {
		own = slices.Clone(p.Warnings)
	}
	if len(p.ClampedGroups) > 0 {
		own = append(own, "groups had read beyond the copy: "+listed(p.ClampedGroups))
	}
	own = fitted(own, maxListBytes*3/4) // the rest is for the prefixes
	for i, warning := range own {
		own[i] = fmt.Sprintf("promotion %d: %s", p.ID, warning)
	}
	all, size := slices.Concat(own, p.Earlier), 0
	for i, warning := range all {
		size += jsonBytes(warning)
		if size > maxListBytes {
			return append(all[:i], "older warnings are omitted")
		}
	}
	return all
}
