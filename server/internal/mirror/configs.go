package mirror

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// alwaysCopied decide which records are kept or accepted, so a default of this cluster must not replace them.
func alwaysCopied(name string) bool {
	return strings.HasPrefix(name, "retention.") || strings.HasPrefix(name, "message.timestamp.") || strings.HasSuffix(name, "compaction.lag.ms") ||
		name == "cleanup.policy" || name == deleteRetention || name == maxMessageBytes
}

// neverCopied describe the source cluster, or consent to a deletion there.
func neverCopied(name string) bool {
	return name == "min.insync.replicas" || name == "remote.log.delete.on.disable" || name == topicconfig.Mirror || topicconfig.Idle(name)
}

func tiering(name string) bool {
	return strings.HasPrefix(name, "remote.") || strings.HasPrefix(name, "local.retention.")
}

// repartitionName matches the names that Kafka Streams gives to repartition topics, including those of foreign-key joins.
var repartitionName = regexp.MustCompile(`-(repartition|subscription-(registration|response)-topic|SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`)

// plannedConfigs are the configs of a local topic.
type plannedConfigs struct {
	values  map[string]string
	skipped []string
	traits  mirrors.Traits
}

// planConfigs translates the effective configs of a source topic. What cannot be translated keeps more records, not fewer.
func planConfigs(topic string, from map[string]source.Config, overrides map[string]string, hasStore bool) plannedConfigs {
	defaults := map[string]string{}
	for _, e := range topicconfig.Describe(nil, 1) {
		defaults[e.Name] = e.Default
	}
	plan := plannedConfigs{values: map[string]string{}}
	from, loosest := translateLimits(from), loosestLimits()
	for _, name := range slices.Sorted(maps.Keys(from)) {
		c := from[name]
		override, overridden := overrides[name]
		if overridden && loosest[name] != "" && tighter(override, c.Value) {
			plan.skipped = append(plan.skipped, name+"="+c.Value)
		}
		valid := topicconfig.CheckOne(name, c.Value) == nil && !format.IsCapped(name, c.Value, 0)
		switch usable := valid && !neverCopied(name) && (hasStore || !tiering(name)); {
		case usable && (c.Set || alwaysCopied(name) || c.Value != defaults[name]):
			plan.values[name] = c.Value
		case !usable && !overridden && name != topicconfig.Mirror && (c.Set || topicconfig.Known(name) && alwaysCopied(name) || name == "min.insync.replicas"):
			plan.skipped = append(plan.skipped, name+"="+c.Value)
		}
	}
	if plan.values["cleanup.policy"] == "" { // Kafka's empty policy deletes nothing
		plan.values["cleanup.policy"], plan.values["retention.ms"], plan.values["retention.bytes"] = "delete", "-1", "-1"
	}
	v, _ := topicconfig.Parse(plan.values, 1) // each value was checked
	_, plan.traits.Chronik = from[topicconfig.Partitioner]
	plan.traits.Repartition = repartitionName.MatchString(topic) && !v.Compact
	if plan.traits.Compacted = v.Compact; v.Compact {
		plan.traits.DeleteRetention = v.DeleteRetention
	}
	for name, value := range loosest { // This follows the traits, which must not assume that the source keeps its tombstones.
		if plan.values[name] == "" {
			plan.values[name] = value
		}
	}
	maps.Copy(plan.values, overrides)
	if v, _ = topicconfig.Parse(plan.values, 1); v.Compact && v.Tiering.Enabled { // an override for all topics must not exclude this one
		delete(plan.values, topicconfig.RemoteStorage)
		plan.skipped = append(plan.skipped, topicconfig.RemoteStorage+"=true")
	}
	plan.skipped = shortened(plan.skipped)
	return plan
}

// changes returns what turns a topic's configs into the planned ones. It never disables tiering, which deletes records.
func (p *plannedConfigs) changes(current map[string]string) map[string]*string {
	changes := map[string]*string{}
	keepsTiering := current[topicconfig.RemoteStorage] == "true" && p.values[topicconfig.RemoteStorage] != "true"
	for name, value := range p.values {
		if old, set := current[name]; (!set || old != value) && !(keepsTiering && tiering(name)) {
			changes[name] = &value
		}
	}
	for name := range current {
		if _, planned := p.values[name]; !planned && !neverCopied(name) && !(keepsTiering && tiering(name)) {
			changes[name] = nil
		}
	}
	return changes
}
