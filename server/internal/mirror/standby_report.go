package mirror

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// standbyWarnings names what will work differently here. active are the groups with members at the source.
func (s *Service) standbyWarnings(ctx context.Context, active []string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond) // a name that resolves later counts as allowed
	defer cancel()
	var denied []string
	for _, q := range s.o.Queues.List() {
		if q.Settings.Push != nil && s.o.CheckPush(ctx, q.Settings.Push.URL) != nil {
			denied = append(denied, q.Name)
		}
	}
	if len(denied) > 0 {
		warnings = append(warnings, "this cluster's --push-allow rejects the endpoints of these queues: "+listed(denied))
	}
	if len(active) > 0 {
		warnings = append(warnings, "groups have members at the source, and repeat here what those have not committed; "+
			"the switch ends the commits of Kafka consumers: "+listed(active))
	}
	return warnings
}

// previewSwitch returns what would block a planned promotion now. It changes nothing at the source.
func (s *Service) previewSwitch(ctx context.Context, m *mirrors.Mirror, topics []string) (blockers, active []string, err error) {
	if blockers = s.obstacles(m, topics); len(blockers) > 0 {
		return blockers, nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	client, err := source.Connect(&m.Settings, knownSource(m), s.dialer.Dial)
	if err != nil {
		return nil, nil, err
	}
	defer client.Close()
	res, err := feed.Call(ctx, client, feed.Request{Cluster: m.SourceClusterID})
	if err == nil {
		active, err = offsetsync.Active(ctx, client.Client, m.Settings.MatchesGroup, topics)
	}
	if err != nil {
		return nil, nil, unavailable(&m.Settings, err)
	}
	return append(s.sourceObstacles(&res.Cluster, m.ID), syncFailures(m, topics, s.gather(ctx, s.catalog.Load(), m).sync)...), active, nil
}

// assessStandby returns the warnings that only a standby's promotion has.
func assessStandby(m *mirrors.Mirror, force bool, report *syncReport) (warnings []string) {
	if !m.Settings.Standby {
		return nil
	}
	if force && (m.Standby.Adopting || report.last().State.IsZero()) {
		warnings = append(warnings, "the copy may be incomplete, so any partition may lack records, any job may run again, and any retried transaction may be written again")
	}
	if force {
		warnings = append(warnings,
			lastCopied("finished jobs, scheduled runs and transaction ids", report.last().State)+"; later jobs run again",
			lastCopied("topics, accounts, schemas and definitions", report.last().Metadata)+"; later changes and revocations are missing",
			"the source is not fenced: if it runs, it also sends webhooks and runs schedules until it becomes a standby")
	}
	if failure := report.Kinds[mirrorspec.SyncMetadata].Error; failure != "" {
		warnings = append(warnings, "the last copy of the metadata has failed: "+failure)
	}
	return append(warnings, report.Kinds[mirrorspec.SyncMetadata].Skipped...)
}
