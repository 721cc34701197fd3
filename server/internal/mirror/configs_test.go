package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
)

// pairs parses NAME=VALUE words.
func pairs(text string) map[string]string {
	m := map[string]string{}
	for _, word := range strings.Fields(text) {
		name, value, _ := strings.Cut(word, "=")
		m[name] = value
	}
	return m
}

// described gives a config that begins with ! as set on the topic.
func described(text string) map[string]source.Config {
	configs := map[string]source.Config{}
	for name, value := range pairs("cleanup.policy=delete retention.ms=604800000 retention.bytes=-1 " + text) {
		configs[strings.TrimPrefix(name, "!")] = source.Config{Value: value, Set: name[0] == '!'}
	}
	return configs
}

// unlimited has the limits that a source does not report.
const unlimited = "max.message.bytes=67108864 delete.retention.ms=" + noLimit +
	" message.timestamp.before.max.ms=" + noLimit + " message.timestamp.after.max.ms=" + noLimit + " "

func TestPlanConfigs(t *testing.T) {
	for _, c := range []struct {
		source, overrides string
		store             bool
		want, skipped     string // want adds to the configs that are always there
	}{
		{source: "segment.ms=604800000 segment.bytes=1073741824 !flush.ms=5", want: "segment.bytes=1073741824 flush.ms=5"},
		{source: "min.insync.replicas=2 !unclean.leader.election.enable=true !vendor.x=1 vendor.y=1 !chronik.mirror=m",
			skipped: "min.insync.replicas=2 unclean.leader.election.enable=true vendor.x=1"},
		{source: "min.insync.replicas=2", overrides: "min.insync.replicas=1 retention.ms=5", want: "min.insync.replicas=1 retention.ms=5", skipped: "retention.ms=604800000"},
		{overrides: "retention.ms=-1 retention.bytes=9", want: "retention.ms=-1 retention.bytes=9", skipped: "retention.bytes=-1"},
		{source: "delete.retention.ms=-1 message.timestamp.difference.max.ms=" + noLimit},
		{source: "delete.retention.ms=5 max.message.bytes=6", want: "delete.retention.ms=5 max.message.bytes=6"},
		{source: "delete.retention.ms=never", skipped: "delete.retention.ms=never"},
		{source: "!message.timestamp.difference.max.ms=7", want: "message.timestamp.before.max.ms=7 message.timestamp.after.max.ms=7"},
		{source: "message.timestamp.difference.max.ms=7 message.timestamp.after.max.ms=9 message.timestamp.before.max.ms=" + noLimit,
			want: "message.timestamp.before.max.ms=7 message.timestamp.after.max.ms=9"},
		{source: "cleanup.policy=", want: "retention.ms=-1", skipped: "cleanup.policy="},
		{source: "retention.ms=forever", want: "retention.ms=-1", skipped: "retention.ms=forever"},
		{source: "max.message.bytes=1001", want: "max.message.bytes=1001", skipped: "max.message.bytes=1001"},
		{source: "max.message.bytes=2000000000", want: "max.message.bytes=67108864", skipped: "max.message.bytes=2000000000"},
		{source: "!remote.storage.enable=true", skipped: "remote.storage.enable=true"},
		{source: "!remote.storage.enable=true", store: true, want: "remote.storage.enable=true"},
		{source: "cleanup.policy=compact", overrides: "remote.storage.enable=true", store: true, want: "cleanup.policy=compact", skipped: "remote.storage.enable=true"},
	} {
		plan := planConfigs("t", described(c.source), pairs(c.overrides), c.store)
		plan.noteBatchLimit(described(c.source), 1000)
		want := pairs("cleanup.policy=delete retention.ms=604800000 retention.bytes=-1 " + unlimited + c.want)
		if !maps.Equal(plan.values, want) || strings.Join(plan.skipped, " ") != c.skipped {
			t.Errorf("%s: %v, skipped %v", c.source, plan.values, plan.skipped)
		}
	}
}

func TestTraitsAreTheSources(t *testing.T) {
	plan := planConfigs("t-repartition", described("cleanup.policy=compact delete.retention.ms=5 chronik.partitioner=murmur2"), pairs("cleanup.policy=delete"), false)
	if got := fmt.Sprintf("%+v", plan.traits); got != "{Chronik:true Compacted:true DeleteRetention:5ms Repartition:false Standby:false}" {
		t.Error(got)
	}
}

func TestRepartitionTopics(t *testing.T) {
	for topic, want := range map[string]bool{
		"app-count-repartition":                    true,
		"app-join-subscription-registration-topic": true, "app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic": true,
		"app-join-subscription-response-topic": true, "app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic": true,
		"app-join-subscription-store-changelog": false, "orders-topic": false, "app-repartition-audit": false,
	} {
		if got := planConfigs(topic, described("cleanup.policy=delete"), nil, false).traits.Repartition; got != want {
			t.Errorf("%s: %v", topic, got)
		}
	}
}

func TestChangesNeverDisableTiering(t *testing.T) {
	plan := planConfigs("t", described("retention.ms=9 !remote.log.delete.on.disable=true !remote.storage.enable=false"), nil, true)
	changes := plan.changes(pairs(unlimited + "cleanup.policy=delete retention.bytes=-1 " +
		"retention.ms=1 segment.ms=1 chronik.mirror=m remote.storage.enable=true local.retention.ms=1"))
	if names := slices.Sorted(maps.Keys(changes)); !slices.Equal(names, []string{"retention.ms", "segment.ms"}) || *changes["retention.ms"] != "9" || changes["segment.ms"] != nil {
		t.Error(names)
	}
}

func TestReportFitsBesideTheSettings(t *testing.T) {
	list := shortened(slices.Repeat([]string{strings.Repeat("<\x01", maxText)}, 2*maxListed))
	d := mirrors.Definition{LastSync: mirrors.LastSync{Clamped: list}}
	d.Promotion.Blockers, d.Promotion.Warnings, d.Promotion.ClampedGroups, d.Promotion.Earlier = list, list, list, list
	if d.Size() > 64<<10-maxDefinition || !strings.HasPrefix(list[len(list)-1], "and ") {
		t.Errorf("%d bytes in %d items", d.Size(), len(list))
	}
}
