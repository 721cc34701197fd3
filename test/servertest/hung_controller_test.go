package servertest

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/vfs"
	"github.com/chroniklog/chronik/test/wait"
)

// A controller whose disk hangs cannot step down, but it must stop serving what its successor has overwritten.
func TestControllerWithHungDiskServesNoStaleKey(t *testing.T) {
	parallel(t)
	const key = " /v1/topics/t/keys/payments"
	disk := vfs.NewFault(QuickFS())
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, map[string]string{"cleanup.policy": "compact"}, fenceSilentNodes, PerNode(func(id int32) []Option {
		if id == 1 {
			return []Option{WithMetadataFS(disk)}
		}
		return nil
	}))
	hung, healthy := c.Nodes[0], c.Nodes[1]
	call(t, hung, "PUT"+key, "enabled").want(t, http.StatusCreated)
	call(t, hung, "POST /v1/cluster/controller", `{"node":1}`, jsonType).want(t, http.StatusOK)

	rule, resumeLogs := disk.Add(vfs.Rule{Op: vfs.OpSync, Block: true}), hung.StallSyncs()
	resume := sync.OnceFunc(func() { rule.Remove(); resumeLogs() })
	defer resume()
	wait.Until(t, "the node is not ready", func() bool { return call(t, hung, "GET /readyz", "").StatusCode != http.StatusOK })
	wait.Until(t, "the key is overwritten", func() bool { return call(t, healthy, "PUT"+key, "disabled").StatusCode < 300 })
	if a := call(t, hung, "GET"+key, ""); string(a.body) != "disabled" {
		a.want(t, http.StatusServiceUnavailable)
	}

	resume()
	wait.Until(t, "the node has recovered", func() bool {
		return call(t, hung, "GET /readyz", "").StatusCode == http.StatusOK && string(call(t, hung, "GET"+key, "").body) == "disabled"
	})
}

// Its permits would add to those of its successor.
func TestControllerWithHungDiskGrantsNoPermits(t *testing.T) {
	parallel(t)
	disk := vfs.NewFault(QuickFS())
	c := startSchemaCluster(t, PerNode(func(id int32) []Option {
		if id == 1 {
			return []Option{WithMetadataFS(disk)}
		}
		return nil
	}))
	hung, healthy := c.Nodes[0], c.Nodes[1]
	topic, err := hung.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "jobs", Assignment: [][]server.NodeID{{1}}})
	q := &ledQueue{t: t, n: hung, id: queue.Partition{Queue: "q", TopicID: topic.ID}}
	q.must(err)
	q.configure(limitedTo(1000, time.Second))
	produce(t, hung, "jobs", "job")
	q.expect(queue.Counts{Waiting: 1})
	call(t, hung, "POST /v1/cluster/controller", `{"node":1}`, jsonType).want(t, http.StatusOK)

	defer disk.Add(vfs.Rule{Op: vfs.OpSync, Block: true}).Remove()
	ctx, cancel := context.WithCancel(t.Context())
	var change sync.WaitGroup
	defer change.Wait()
	defer cancel()
	change.Go(func() { _, _ = hung.Broker.CreateTopic(ctx, server.TopicSpec{Name: "other", Partitions: 1}) }) // makes the controller sync
	wait.Until(t, "a new controller", func() bool { return healthy.Node().MetadataStatus().Leader > 1 })
	wait.Until(t, "the old one is unconfirmed", func() bool { return hung.Node().MetadataStatus().Unconfirmed() })
	q.receive()
}
