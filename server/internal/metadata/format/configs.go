package format

import "strconv"

// Origin says under which rules a topic config value was set. The numbers are stored.
type Origin byte

const (
	// Unknown values have no recorded origin.
	Unknown Origin = 0
	// Legacy values were set before the cluster had agreed on KafkaConfigs.
	Legacy Origin = 1
	// Current values were set afterwards.
	Current Origin = 2
	// BackedUp replaces Current in a backup, and a restore converts it back. An older
	// release restores it unchanged and may then give the value its own meaning, so
	// in a cluster's metadata it counts as Unknown.
	BackedUp Origin = 3
)

// OriginKey returns the key of a config's origin. topicID is in hexadecimal, without hyphens.
func OriginKey(topicID, name string) string { return topicID + "/" + name }

// IsBackedUp reports whether the value of an entry in spaces.Origins is BackedUp.
func IsBackedUp(value []byte) bool { return len(value) == 1 && Origin(value[0]) == BackedUp }

const (
	retentionMs    = "retention.ms"
	retentionBytes = "retention.bytes"
	dirtyRatio     = "min.cleanable.dirty.ratio"
)

// AmbiguousNames lists the topic configs that can have an Ambiguous value.
func AmbiguousNames() []string { return []string{dirtyRatio, retentionBytes, retentionMs} }

// Ambiguous reports whether the meaning of a value depends on its Origin.
func Ambiguous(name, value string) bool { return Effective(name, value, Legacy) != value }

// Effective translates a stored value into the one that has the same meaning in
// this release. For an Unknown origin it picks the meaning that keeps more records.
func Effective(name, value string, origin Origin) string {
	if origin == Current {
		return value
	}
	switch name {
	case retentionMs, retentionBytes:
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && n == 0 {
			return "-1"
		}
	case dirtyRatio:
		switch ratio, err := strconv.ParseFloat(value, 64); {
		case err != nil:
		case ratio == 0: // selected the default
			return "0.5"
		case ratio == 1 && origin == Legacy: // compacted a log that was entirely dirty
			return "0.9999999999999999"
		}
	}
	return value
}

// NeedsKafkaConfigs reports whether 0.1.0 rejects a config that is valid in this
// release. It could neither alter nor restore a topic that has one.
func NeedsKafkaConfigs(name, value string) bool {
	n, _ := strconv.ParseInt(value, 10, 64) // used only for integer configs
	switch name {
	case retentionBytes:
		return n < -1
	case "segment.bytes":
		return n > 1<<30
	case "cleanup.policy", "compression.type", "delete.retention.ms", "flush.messages", "flush.ms",
		"max.compaction.lag.ms", "max.message.bytes", "message.timestamp.after.max.ms",
		"message.timestamp.before.max.ms", "message.timestamp.type", dirtyRatio, "min.compaction.lag.ms",
		"min.insync.replicas", "preallocate", "remote.storage.enable", retentionMs, "segment.ms",
		"unclean.leader.election.enable":
		return false
	}
	return true
}

// IsCapped reports whether a topic config asks for more than a topic with that many replicas provides, so that
// another value is in effect. With 0 replicas, min.insync.replicas is not considered.
func IsCapped(name, value string, replicas int) bool {
	n, _ := strconv.Atoi(value) // used only for integer configs
	switch name {
	case "max.message.bytes":
		return n > 64<<20
	case "min.insync.replicas":
		return replicas > 0 && n > replicas
	}
	return name == "unclean.leader.election.enable" && value == "true"
}

// The configs of a share group that select Kafka's form of dead letters (KIP-1191).
const (
	DeadLetterTopicConfig = "errors.deadletterqueue.topic.name"
	DeadLetterCopyConfig  = "errors.deadletterqueue.copy.record.enable"
)

// HasDeadLetterConfigs reports whether the Kafka configs of a queue need GroupConfigs.
func HasDeadLetterConfigs(configs map[string]string) bool {
	return configs[DeadLetterTopicConfig] != "" || configs[DeadLetterCopyConfig] != ""
}
