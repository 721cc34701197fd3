package servertest

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/test/wait"
)

func minInsyncInEffect(n *Node, name string) string {
	topic, _ := n.Broker.Topic(name)
	for _, e := range n.Broker.DescribeConfigs(topic) {
		if e.Name == "min.insync.replicas" {
			return e.Value
		}
	}
	return ""
}

func TestDeclaredMinInsyncAppliesWithEnoughReplicas(t *testing.T) {
	parallel(t)
	n := StartCluster(t, 3).Nodes[0]
	create(t, n, `{"name":"t","partitions":1,"replication_factor":1,"configs":{"min.insync.replicas":"2"}}`)
	produce(t, n, "t", "first")
	if got := minInsyncInEffect(n, "t"); got != "1" {
		t.Errorf("with one replica, %s is described", got)
	}
	for range 4 {
		produce(t, n, "t", strings.Repeat("x", 512<<10))
	}
	if _, err := n.Broker.ReassignThrottled(t.Context(), "t", 0, []server.NodeID{1, 2, 3}, 1024); err != nil {
		t.Fatal(err)
	}
	produce(t, n, "t", "while the new replicas catch up")
	if got := minInsyncInEffect(n, "t"); got != "1" {
		t.Errorf("with one replica in sync, %s is described", got)
	}
	if _, err := n.Broker.Reassign(t.Context(), "t", 0, []server.NodeID{1, 2, 3}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the declared value applies", func() bool { return minInsyncInEffect(n, "t") == "2" })
	if _, err := n.Broker.Reassign(t.Context(), "t", 0, []server.NodeID{1}); err == nil {
		t.Error("a reassignment has lowered the durability")
	}
}

func TestDeclarationsAndGroupConfigsAreRestored(t *testing.T) {
	parallel(t)
	a, b, dir := Start(t), Start(t), TempDir(t)+"/backup"
	create(t, a, `{"name":"t","configs":{"min.insync.replicas":"2","max.message.bytes":"104857600"}}`)
	err := a.Broker.AlterGroupConfigs(t.Context(), "report", false, func(configs map[string]string) error {
		configs["offsets.retention.minutes"] = "43200"
		return nil
	})
	if err == nil {
		_, err = backup.Take(t.Context(), checked(t, a), dir, backupOptions())
	}
	if err == nil {
		_, err = backup.Restore(t.Context(), checked(t, b), dir, backupOptions())
	}
	if err != nil {
		t.Fatal(err)
	}
	produce(t, b, "t", "first")
	topic, _ := b.Broker.Topic("t")
	if got := b.Broker.GroupConfigs("report"); got["offsets.retention.minutes"] != "43200" || topic.Configs["min.insync.replicas"] != "2" {
		t.Errorf("the group has %v, and the topic %v", got, topic.Configs)
	}
}
