package mirror

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/topicconfig"
)

const (
	noLimit = "9223372036854775807"

	maxMessageBytes = "max.message.bytes"
	deleteRetention = "delete.retention.ms"
	timestampBefore = "message.timestamp.before.max.ms"
	timestampAfter  = "message.timestamp.after.max.ms"
	// timestampDifference limits both directions in Kafka before 3.6.
	timestampDifference = "message.timestamp.difference.max.ms"
)

// loosestLimits returns the configs that limit what a topic accepts or keeps, with the values that allow the most.
func loosestLimits() map[string]string {
	return map[string]string{
		"retention.ms": "-1", "retention.bytes": "-1", deleteRetention: noLimit, timestampBefore: noLimit, timestampAfter: noLimit,
		maxMessageBytes: strconv.Itoa(topicconfig.MaxMessageBytes),
	}
}

// translateLimits returns a topic's configs with the names and values that Chronik has for the limits of other brokers.
func translateLimits(from map[string]source.Config) map[string]source.Config {
	to := maps.Clone(from)
	if both, found := from[timestampDifference]; found {
		delete(to, timestampDifference)
		for _, name := range []string{timestampBefore, timestampAfter} {
			if c, found := from[name]; !found || c.Value == noLimit { // Kafka 3.6 to 3.9 also fall back on it.
				to[name] = both
			}
		}
	}
	for _, name := range []string{deleteRetention, timestampBefore, timestampAfter} {
		if c := to[name]; c.Value == "-1" { // Redpanda disables a limit this way.
			to[name] = source.Config{Value: noLimit, Set: c.Set}
		}
	}
	return to
}

// noteBatchLimit lists the source's max.message.bytes as skipped if this node cannot store such a batch.
func (p *plannedConfigs) noteBatchLimit(from map[string]source.Config, storable int) {
	c, found := from[maxMessageBytes]
	if item := maxMessageBytes + "=" + c.Value; found && tighter(strconv.Itoa(storable), c.Value) && !slices.Contains(p.skipped, item) {
		p.skipped = slices.Insert(p.skipped, 0, item)
	}
}

// tighter reports whether one valid value of a limit allows less than another.
func tighter(a, b string) bool {
	allowed := func(value string) int64 {
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n >= 0 {
			return n
		}
		return math.MaxInt64
	}
	return allowed(a) < allowed(b)
}
