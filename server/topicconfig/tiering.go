package topicconfig

import (
	"fmt"
	"time"
)

// RemoteStorage is the name of the config that enables tiered storage.
const RemoteStorage = "remote.storage.enable"

// sameAsTotal is the value of local.retention.ms and local.retention.bytes that adds no limit.
const sameAsTotal = -2

// Tiering has a topic's configs for tiered storage.
type Tiering struct {
	// Enabled is remote.storage.enable, and Suspended remote.log.copy.disable.
	Enabled, Suspended bool
	// LocalRetention and LocalRetentionBytes limit the uploaded records on each disk; negative: no limit.
	LocalRetention      time.Duration
	LocalRetentionBytes int64
}

// Copies reports whether new records are added to tiered storage.
func (t Tiering) Copies() bool { return t.Enabled && !t.Suspended }

func (p *parser) tiering() Tiering {
	return Tiering{
		Enabled: p.text(RemoteStorage) == "true", Suspended: p.text("remote.log.copy.disable") == "true",
		LocalRetention: p.millis("local.retention.ms"), LocalRetentionBytes: p.int64("local.retention.bytes"),
	}
}

// CheckTiering validates the configs of a tiered topic, which must include the cluster's defaults.
func CheckTiering(configs map[string]string) error { return checkTiering(configs, true) }

// checkTiering ignores limits that are not set, unless configs has all defaults.
func checkTiering(configs map[string]string, complete bool) error {
	v, _ := Parse(configs, 0) // a newer release's values count as defaults
	if !v.Tiering.Enabled {
		return nil
	}
	if v.Compact {
		return fmt.Errorf("%w: %s=true needs cleanup.policy=delete, because a compacted topic cannot be tiered", ErrInvalid, RemoteStorage)
	}
	p := parser{configs: configs}
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		_, set := configs[name]
		local, total := p.int64("local."+name), p.int64(name)
		if (set || complete) && total >= 0 && local != sameAsTotal && (local < 0 || local > total) {
			return fmt.Errorf("%w: local.%s=%d exceeds %s=%d, which also applies to the object store; raise that, or set it to -1 for no limit",
				ErrInvalid, name, local, name, total)
		}
	}
	return nil
}

// checkDisabling requires consent for a change that deletes the records in tiered storage.
func checkDisabling(before, after map[string]string) error {
	if before[RemoteStorage] != "true" || after[RemoteStorage] == "true" || after["remote.log.delete.on.disable"] == "true" {
		return nil
	}
	return fmt.Errorf("%w: disabling %s deletes the records that are only in the object store; confirm with "+
		"remote.log.delete.on.disable=true, or keep them readable with remote.log.copy.disable=true instead", ErrInvalid, RemoteStorage)
}
