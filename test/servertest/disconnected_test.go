package servertest

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/wait"
)

// awaitOnlyUnready waits until the peers check of one node fails. The other nodes must pass theirs meanwhile.
func awaitOnlyUnready(t *testing.T, c *diskCluster, faulty *Node) {
	t.Helper()
	fails := func(n *Node) bool {
		return strings.Contains(string(call(t, n, "GET /readyz?verbose", "").body), "[-]peers")
	}
	wait.Until(t, "the faulty node is not ready", func() bool {
		for i, n := range c.Nodes {
			if n != faulty && fails(n) {
				t.Fatalf("node %d is not ready", i+1)
			}
		}
		return fails(faulty)
	})
	call(t, faulty, "GET /readyz", "").want(t, http.StatusServiceUnavailable)
}

func TestNodeThatCannotConnectToTheControllerIsNotReady(t *testing.T) {
	t.Parallel()
	c := startDiskCluster(t, 4, []server.NodeID{4, 2, 3}, nil)
	faulty := c.Nodes[3] // a learner, which keeps knowing the controller
	controller := c.Nodes[faulty.Broker.Cluster().Controller-1]
	faulty.o.network.CutOneWay(faulty, controller)
	awaitOnlyUnready(t, c, faulty)
	c.write(controller, 1)

	faulty.o.network.Mend()
	wait.Until(t, "the node is ready again", func() bool { return call(t, faulty, "GET /readyz", "").StatusCode == http.StatusOK })
	c.write(faulty, 1)
}

// The controller still hears the learner's heartbeats.
func TestLearnerThatGetsNoMetadataLosesItsPartitions(t *testing.T) {
	t.Parallel()
	c := startDiskCluster(t, 4, []server.NodeID{4, 2, 3}, nil)
	faulty := c.Nodes[3]
	controller := c.Nodes[faulty.Broker.Cluster().Controller-1]
	faulty.o.network.CutOneWay(controller, faulty)
	create(t, controller, `{"name":"other"}`) // waits until node 4 is fenced
	c.await(controller, "another node leads", func(p server.PartitionInfo) bool { return p.Leader == 2 || p.Leader == 3 })
	awaitOnlyUnready(t, c, faulty)
	c.write(controller, 1)
}
