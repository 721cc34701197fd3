package server

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/raft/meta"
)

func TestUpgradeErrorsNameTheAwaitedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := mixedBroker(t)
		ctx := t.Context()
		var other meta.Broker
		b.meta.View(func(img *meta.Image) { other, _ = img.Broker(2) })
		if err := b.proposeAndAwait(ctx, "set up", &meta.FenceBroker{ID: 2, Epoch: other.Epoch}); err != nil {
			t.Fatal(err)
		}
		_, topic := b.CreateTopic(ctx, TopicSpec{Name: "__t"})
		_, spread := b.PlanSpread(ctx)
		_, restore := b.BeginRestore(ctx, "id", BackupMetadata{Configs: map[string]string{"log.retention.ms": "0"}})
		for name, err := range map[string]error{
			"topic name": topic, "spread": spread, "restore": restore,
			"schemas":      b.SchemaEntries().Commit(ctx, 0, nil),
			"topic config": b.CheckConfigChanges(ctx, map[string]*string{"chronik.partitioner": new("crc32")}),
			"node config":  b.checkNodeConfig(ctx, "log.retention.ms", "1"),
		} {
			if err == nil || !strings.Contains(err.Error(), "waiting for node 2 (is down)") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
