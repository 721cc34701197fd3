package servertest

import (
	"net/http"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/server"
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
