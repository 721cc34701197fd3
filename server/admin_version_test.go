package server

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/storage/record"
)

// mixedBroker returns a broker whose cluster has a second node and no agreed
// version, and a function that completes the upgrade.
func mixedBroker(t *testing.T) (b *Broker, agree func()) {
	t.Helper()
	b = newBroker(t, nil)
	apply := func(cmd meta.Command) {
		if err := b.meta.ProposeAndAwait(t.Context(), "set up", cmd); err != nil {
			t.Fatal(err)
		}
	}
	apply(&meta.RegisterBroker{ID: 2, Incarnation: [16]byte{3}, Directory: [16]byte{4}})
	return b, func() { apply(meta.AgreeOn(meta.CommandVersion())) }
}

func TestNewerFormatsWaitForAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, agree := mixedBroker(t)
		ctx, here := t.Context(), [][]NodeID{{1}}
		mustCreate(t, b, TopicSpec{Name: "t", Assignment: here})
		var builder record.Builder
		builder.Reset(0, 0)
		builder.SetTransactional()
		builder.Append(1, nil, []byte("v"), nil)
		batch := builder.Build(nil)
		try := func(configErr, partitionErr, restoreErr error) {
			t.Helper()
			for name, value := range map[string]string{
				"compression.zstd.level": "9", "retention.bytes": "-2", "segment.bytes": "1073741825", "chronik.partitioner": "crc32",
				"max.message.bytes": "104857600", "unclean.leader.election.enable": "true", "remote.copy.lag.ms": "1",
			} {
				_, created := b.CreateTopic(ctx, TopicSpec{Name: name, Assignment: here, Configs: map[string]string{name: value}})
				if err := b.CheckConfigChanges(ctx, map[string]*string{name: &value}); !errors.Is(err, configErr) {
					t.Errorf("validating %s=%s: %v, want %v", name, value, err, configErr)
				}
				_, altered := b.AlterConfigs(ctx, "t", map[string]*string{name: &value})
				if !errors.Is(created, configErr) || !errors.Is(altered, configErr) {
					t.Errorf("%s=%s: create: %v; alter: %v; want %v", name, value, created, altered, configErr)
				}
			}
			_, declared := b.AlterConfigs(ctx, "t", map[string]*string{"min.insync.replicas": new("2")})
			grouped := b.AlterGroupConfigs(ctx, "g", false, func(configs map[string]string) error { configs["name"] = "1"; return nil })
			if !errors.Is(declared, configErr) || !errors.Is(grouped, configErr) {
				t.Errorf("min.insync.replicas above the replicas: %v; a group config: %v; want %v", declared, grouped, configErr)
			}
			_, state := b.BeginRestorePartition(ctx, "t", 0, 0, []byte{2})
			_, batches := b.RestorePartition(ctx, "t", 0, batch)
			if !errors.Is(state, partitionErr) || !errors.Is(batches, partitionErr) {
				t.Errorf("restoring transactions: state: %v; batches: %v; want %v", state, batches, partitionErr)
			}
			for _, m := range []BackupMetadata{
				{Configs: map[string]string{"log.retention.ms": "0"}},
				{Entries: []Entry{{Space: spaces.GroupConfigs, Key: "g", Value: []byte("{}")}}},
				{Entries: []Entry{{Space: spaces.Origins, Value: []byte{byte(format.BackedUp)}}}},
			} {
				if _, err := b.BeginRestore(ctx, "id", m); !errors.Is(err, restoreErr) {
					t.Errorf("restoring %+v: %v, want %v", m, err, restoreErr)
				}
			}
		}
		began := time.Now()
		try(ErrInvalidConfig, ErrNodeState, ErrNodeState)
		if waited := time.Since(began); waited != metalog.AgreementTimeout {
			t.Errorf("the requests waited %v in total; only the first one should wait", waited)
		}
		agree()
		try(nil, ErrNotRestoring, ErrNotEmpty) // restores get as far as the next check
	})
}

func TestUnderscoreTopicsWaitForAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, agree := mixedBroker(t)
		spec := TopicSpec{Name: "__debezium-heartbeat.db", Assignment: [][]NodeID{{1}}}
		_, created := b.CreateTopic(t.Context(), spec)
		_, restored := b.RestoreTopic(t.Context(), BackupTopic{Name: spec.Name})
		if !errors.Is(created, ErrReservedTopic) || !errors.Is(restored, ErrReservedTopic) {
			t.Errorf("in a mixed cluster: create: %v; restore: %v", created, restored)
		}
		mustCreate(t, b, TopicSpec{Name: "_schemas", Assignment: spec.Assignment})
		agree()
		mustCreate(t, b, spec)
	})
}

func TestZeroRetentionIsUnlimitedUntilSetAfterAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, agree := mixedBroker(t)
		topic := mustCreate(t, b, TopicSpec{Name: "t", Assignment: [][]NodeID{{1}}, Configs: map[string]string{"retention.ms": "0"}})
		set := func(name, value string, unlimited bool) {
			t.Helper()
			if _, err := b.AlterConfigs(t.Context(), "t", map[string]*string{name: &value}); err != nil {
				t.Fatal(err)
			}
			if v := b.cache.TopicByID(topic.ID).Values; (v.Retention < 0 && v.RetentionBytes < 0) != unlimited {
				t.Errorf("after %s=%s the retention is %v and %d bytes", name, value, v.Retention, v.RetentionBytes)
			}
		}
		set("retention.bytes", "0", true)
		agree()
		set("segment.ms", "1000", true)
		set("retention.ms", "0", false)
		set("retention.ms", "-1", true) // retention.bytes has kept its meaning
		if err := b.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		if len(storedOrigins(b)) > 0 {
			t.Error("the origin outlives its topic")
		}
	})
}

// An older release restores origins without knowing them, and keeps records under a zero.
func TestOriginRestoredByOlderReleaseDeletesNothing(t *testing.T) {
	b, ctx := newBroker(t, nil), t.Context()
	zeros := map[string]string{"retention.ms": "0", "retention.bytes": "0"}
	topic := mustCreate(t, b, TopicSpec{Name: "t", Configs: zeros})
	if _, err := b.AlterConfigs(ctx, "t", map[string]*string{"retention.bytes": nil}); err != nil {
		t.Fatal(err)
	}
	entries := b.KnownMetadata().Entries
	if len(entries) != 1 || entries[0].Key != format.OriginKey(hex.EncodeToString(topic.ID[:]), "retention.ms") {
		t.Fatalf("the backup has %+v, want only the origin of the remaining zero", entries)
	}
	if err := b.meta.ProposeAndAwait(ctx, "restore", &meta.SetEntry{Space: spaces.Origins, Key: entries[0].Key, Value: entries[0].Value}); err != nil {
		t.Fatal(err)
	}
	if got := b.topicMeta.EffectiveConfigs(topic.ID, zeros)["retention.ms"]; got != "-1" {
		t.Errorf("retention.ms is %s, want -1", got)
	}
	if entries := b.KnownMetadata().Entries; len(entries) > 0 {
		t.Errorf("the next backup confirms the zero: %+v", entries)
	}
}

// A backup taken by 0.2.0 contains origins as they are stored, also outdated ones.
func TestOriginOfAnotherClusterDeletesNothing(t *testing.T) {
	zero := map[string]string{"retention.ms": "0"}
	from, to := newBroker(t, nil), newBroker(t, nil)
	if err := errors.Join(from.meta.ProposeAndAwait(t.Context(), "set up", &meta.SetClusterInfo{ID: "from"}),
		to.meta.ProposeAndAwait(t.Context(), "set up", &meta.SetClusterInfo{ID: "to"})); err != nil {
		t.Fatal(err)
	}
	topic := mustCreate(t, from, TopicSpec{Name: "t", Configs: zero})
	var stored []Entry
	from.meta.View(func(img *meta.Image) { stored = img.Entries(spaces.Origins) })
	restore := &meta.SetEntry{Space: spaces.Origins, Key: stored[0].Key, Value: stored[0].Value}
	if err := to.meta.ProposeAndAwait(t.Context(), "restore", restore); err != nil {
		t.Fatal(err)
	}
	here, there := from.topicMeta.EffectiveConfigs(topic.ID, zero)["retention.ms"], to.topicMeta.EffectiveConfigs(topic.ID, zero)["retention.ms"]
	if here != "0" || there != "-1" {
		t.Errorf("retention.ms is %s in its own cluster and %s in the other, want 0 and -1", here, there)
	}
}

func TestRestoredTopicInheritsNoOrigin(t *testing.T) {
	b, ctx := newBroker(t, nil), t.Context()
	topic := mustCreate(t, b, TopicSpec{Name: "t", Configs: map[string]string{"retention.ms": "0"}})
	if err := b.meta.ProposeAndAwait(ctx, "delete as 227633b does", &meta.DeleteTopic{ID: topic.ID}); err != nil {
		t.Fatal(err)
	}
	if _, err := b.BeginRestore(ctx, "id", BackupMetadata{}); err != nil {
		t.Fatal(err)
	}
	if got := storedOrigins(b); len(got) > 0 {
		t.Errorf("the restored value would have origin %+v", got)
	}
}

// 0.2.0 would write keys to other partitions.
func TestPartitionerWaitsForVersion6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := mixedBroker(t)
		if err := b.meta.ProposeAndAwait(t.Context(), "set up", meta.AgreeOn(5)); err != nil {
			t.Fatal(err)
		}
		spec := TopicSpec{Name: "t", Assignment: [][]NodeID{{1}}, Configs: map[string]string{"chronik.partitioner": "crc32"}}
		if _, err := b.CreateTopic(t.Context(), spec); !errors.Is(err, ErrInvalidConfig) {
			t.Errorf("got %v, want ErrInvalidConfig", err)
		}
	})
}

// A node of 0.3.0 would look for all lines of an upload under one layout.
func TestUploadIsNotSplitBeforeAgreement(t *testing.T) {
	b, agree := mixedBroker(t)
	command(t, b, meta.AgreeOn(6))
	mustCreate(t, b, TopicSpec{Name: "t", Assignment: [][]NodeID{{2}, {1}}})
	if _, err := b.AddPartitions(t.Context(), "t", Growth{Total: 3}); err != nil {
		t.Fatal(err)
	}
	command(t, b, &meta.FenceBroker{ID: 2})
	topic, _ := b.Topic("t")
	request := UploadRequest{Topic: topic, Partition: AnyPartition, Key: "file"}
	if _, err := b.PlanUpload(t.Context(), request); !errors.Is(err, ErrNoLeader) {
		t.Errorf("in a mixed cluster: %v", err)
	}
	agree()
	if plan, err := b.PlanUpload(t.Context(), request); err != nil || plan.Partitions != 3 {
		t.Errorf("after the upgrade: %+v, %v", plan, err)
	}
}

func storedOrigins(b *Broker) (list []Entry) {
	b.meta.View(func(img *meta.Image) { list = img.Entries(spaces.Origins) })
	return list
}

func TestUpgradeErrorsNameTheAwaitedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := mixedBroker(t)
		ctx := t.Context()
		var other meta.Broker
		b.meta.View(func(img *meta.Image) { other, _ = img.Broker(2) })
		if err := b.meta.ProposeAndAwait(ctx, "set up", &meta.FenceBroker{ID: 2, Epoch: other.Epoch}); err != nil {
			t.Fatal(err)
		}
		_, topic := b.CreateTopic(ctx, TopicSpec{Name: "__t"})
		_, spread := b.PlanSpread(ctx)
		_, restore := b.BeginRestore(ctx, "id", BackupMetadata{Configs: map[string]string{"log.retention.ms": "0"}})
		for name, err := range map[string]error{
			"topic name": topic, "spread": spread, "restore": restore,
			"schemas":      b.SchemaEntries().Commit(ctx, 0, nil),
			"topic config": b.CheckConfigChanges(ctx, map[string]*string{"chronik.partitioner": new("crc32")}),
			"node config":  b.AlterNodeConfigs(ctx, AllNodes, map[string]*string{"log.retention.ms": new("1")}, true),
		} {
			if err == nil || !strings.Contains(err.Error(), "waiting for node 2 (is down)") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestReplicationFactorIsFixedOnlyAfterAgreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, agree := mixedBroker(t)
		if _, _, err := b.EnsureTopic(t.Context(), TopicSpec{Name: "t"}); err != nil {
			t.Fatal(err)
		}
		if err := b.SetReplicationFactor(t.Context(), "t", 1, 0, true); !errors.Is(err, ErrInvalidReplication) {
			t.Errorf("changing the factor: %v", err)
		}
		if _, err := b.Reassign(t.Context(), "t", 0, []NodeID{1}); err != nil {
			t.Errorf("a reassignment that 0.5.0 accepts: %v", err)
		}
		if topic, _ := b.Topic("t"); !topic.AutomaticReplication {
			t.Error("the factor was fixed before the agreement")
		}
		agree()
		if err := b.SetReplicationFactor(t.Context(), "t", 1, 0, false); err != nil {
			t.Error(err)
		}
		if topic, _ := b.Topic("t"); topic.AutomaticReplication || topic.ReplicationFactor != 1 {
			t.Errorf("after the agreement: %+v", topic)
		}
	})
}
