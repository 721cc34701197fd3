package servertest

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// The node is down while it is drained and removed, so its directory keeps an outdated replica.
func TestRemovedNodeExitsOrRejoins(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	front, third := c.Nodes[0], c.Nodes[2]
	create(t, front, `{"name":"t","partitions":1}`)
	inSync := func(n int) func() bool {
		return func() bool {
			p := partitions(t, front, "t")[0]
			return len(p.Replicas) == n && len(p.ISR) == n && slices.Contains(p.ISR, 3) == (n == 3)
		}
	}
	call(t, front, "POST /v1/topics/t/records", "before").want(t, http.StatusCreated)
	third.stop()
	wait.Until(t, "the drain starts", func() bool {
		return call(t, front, "POST /v1/cluster/nodes/3/drain", `{"replicas":true}`, jsonType).StatusCode == http.StatusAccepted
	})
	wait.Until(t, "node 3 holds nothing", inSync(2))
	wait.Until(t, "node 3 is removed", func() bool {
		return call(t, front, "DELETE /v1/cluster/nodes/3", "").StatusCode == http.StatusNoContent
	})
	call(t, front, "POST /v1/topics/t/records", "after").want(t, http.StatusCreated)

	if err := third.tryStart(); err == nil || !strings.Contains(err.Error(), "was removed from the cluster") {
		t.Fatalf("the start returned %v", err)
	}
	third.o.cfg.Rejoin = true
	third.start()
	wait.Until(t, "node 3 has a replica again", inSync(3))
	call(t, front, "PUT /v1/topics/t/partitions/0/replicas", `{"replicas":[3]}`, jsonType).want(t, http.StatusAccepted)
	wait.Until(t, "node 3 leads", func() bool { return partitions(t, third, "t")[0].Leader == 3 })
	for offset, want := range map[string]string{"0": "before", "1": "after"} {
		wait.Until(t, "node 3 serves "+want, func() bool {
			return string(call(t, third, "GET /v1/topics/t/partitions/0/records/"+offset, "").body) == want
		})
	}
}
