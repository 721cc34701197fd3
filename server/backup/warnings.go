package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// warn reports how the restored cluster differs from the one that was backed up.
func (r *restoring) warn(ctx context.Context) error {
	if r.o.Warn == nil {
		return nil
	}
	current := r.m.currentOrigins()
	for _, t := range r.m.withoutInternal().Cluster.Topics {
		if err := r.warnConfigs(ctx, &t, current); err != nil {
			return fmt.Errorf("read the configs of topic %q: %w", t.Name, err)
		}
	}
	r.warnQueues()
	r.warnMirrors()
	r.warnSchedules()
	return r.warnRacks(ctx)
}

func (r *restoring) warnf(message string, args ...any) { r.o.Warn(fmt.Sprintf(message, args...)) }

// currentOrigins returns the keys of the ambiguous config values that are known to have this release's meaning.
func (m *Manifest) currentOrigins() map[string]bool {
	keys := map[string]bool{}
	for _, e := range m.Cluster.Entries {
		if e.Space == spaces.Origins && format.IsBackedUp(e.Value) {
			keys[e.Key] = true
		}
	}
	return keys
}

func (r *restoring) warnConfigs(ctx context.Context, t *client.TopicBackup, current map[string]bool) error {
	if was, is := t.Configs[minInsyncConfig], r.configs(t)[minInsyncConfig]; was != is {
		r.warnf("topic %q: %s was lowered from %s to %s, the new replication factor", t.Name, minInsyncConfig, was, is)
	}
	for _, name := range format.AmbiguousNames() {
		stored := t.Configs[name]
		if !format.Ambiguous(name, stored) || current[format.OriginKey(strings.ReplaceAll(t.ID, "-", ""), name)] {
			continue
		}
		// The meaning depends on the node's release, so it is not computed here.
		var restored client.Topic
		if err := again(ctx, func() (err error) { restored, err = r.c.Topic(ctx, t.Name); return err }); err != nil {
			return err
		}
		effective := stored
		if i := slices.IndexFunc(restored.EffectiveConfigs, func(c client.ConfigEntry) bool { return c.Name == name }); i >= 0 {
			effective = restored.EffectiveConfigs[i].Value
		}
		r.warnf("topic %q: %s=%s may date from a release in which it had another meaning, and now acts as %s does in Kafka; "+
			"set the value that you intend with: chronik topic alter %s -c %s=VALUE", t.Name, name, stored, effective, t.Name, name)
	}
	return nil
}

func (r *restoring) warnQueues() {
	for _, e := range r.m.Cluster.Entries {
		var q struct {
			Settings struct {
				DeadLetterTopic string    `json:"dead_letter_topic"`
				DeadLetterOwner *struct{} `json:"dead_letter_owner"`
				Push            *struct{ Secret string }
			}
		}
		if e.Space != spaces.Queues || json.Unmarshal(e.Value, &q) != nil {
			continue
		}
		alter := "chronik queue alter " + auth.ShellWord(e.Key)
		if topic := q.Settings.DeadLetterTopic; topic != "" && q.Settings.DeadLetterOwner == nil {
			r.warnf("queue %q has no dead-letter owner, so no permission or quota applies to its dead letters; "+
				"take it over with: %s --dead-letter-topic %s", e.Key, alter, auth.ShellWord(topic))
		}
		if q.Settings.Push == nil {
			continue
		}
		r.warnf("queue %q is paused, so that a trial restore does not call its endpoint; resume it with: %s --resume", e.Key, alter)
		if fingerprint, ok := r.undecrypted[entryKey{e.Space, e.Key}]; ok {
			r.warnf("queue %q: its webhook secret, authorization and custom headers were not restored by this run, because they are "+
				"encrypted with the secret file that has the CA %.64q; set them with %s before you resume it, or restore into a new "+
				"cluster with --backup-secret-file", e.Key, fingerprint, alter)
		} else if q.Settings.Push.Secret == "" {
			r.warnf("queue %q: the backup has neither its webhook secret nor its authorization and custom headers; "+
				"set them with %s before you resume it", e.Key, alter)
		}
	}
}

func (r *restoring) warnMirrors() {
	for _, e := range r.m.Cluster.Entries {
		if e.Space != spaces.Mirrors || !spaces.IsDefinition(e.Space, e.Key) {
			continue
		}
		var d struct {
			Settings mirrorspec.Settings
			Promoted bool
		}
		_ = json.Unmarshal(e.Value, &d) // a node rejects a definition that is only partly readable
		if d.Promoted {                 // it has nothing left to copy
			continue
		}
		name := auth.ShellWord(e.Key)
		r.warnf("mirror %q is paused, so that a trial restore does not connect to its source; resume it with: chronik mirror resume %s", e.Key, name)
		replace := "chronik mirror create " + name + " --replace"
		if fingerprint, ok := r.undecrypted[entryKey{e.Space, e.Key}]; ok {
			r.warnf("mirror %q: its passwords and private keys were not restored by this run, because they are encrypted with the secret "+
				"file that has the CA %.64q; set them with %s before you resume it, or restore into a new cluster with "+
				"--backup-secret-file", e.Key, fingerprint, replace)
		} else if d.Settings.CheckCredentials() != nil {
			r.warnf("mirror %q: the backup does not have its passwords and private keys; set them with %s before you resume it", e.Key, replace)
		}
	}
}

func (r *restoring) warnSchedules() {
	if n := r.m.Schedules(); n > 0 {
		r.warnf("%d schedule(s) continue when the restore ends, unless they were paused, and may repeat runs that the "+
			"old cluster made after the backup; list them with: chronik schedule list", n)
	}
}

func (r *restoring) warnRacks(ctx context.Context) error {
	var s client.Cluster
	if err := again(ctx, func() (err error) { s, err = r.c.Cluster(ctx); return err }); err != nil {
		return err
	}
	if s.UnderSpreadPartitions > 0 {
		r.warnf("%d partition(s) are in too few racks; run chronik cluster spread when every rack has an available node",
			s.UnderSpreadPartitions)
	}
	return nil
}
