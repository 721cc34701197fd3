package servertest

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/long"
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

// startWithLearner starts four nodes, and has the learner lead the topic. All start as voters, and only a node
// that knows it is a learner keeps knowing the controller when it is cut off.
func startWithLearner(t *testing.T) (c *diskCluster, learner, controller *Node) {
	t.Helper()
	c = startDiskCluster(t, 4, nil, nil, fenceSilentNodes)
	var replicas []server.NodeID
	wait.Until(t, "a node knows that it is the learner", func() bool {
		for i, n := range c.Nodes {
			id, info := server.NodeID(i+1), n.Broker.Cluster()
			if info.Controller != 0 && slices.Contains(info.RaftLearners, id) && !slices.Contains(info.RaftVoters, id) {
				learner, controller = n, c.Nodes[info.Controller-1]
				replicas = append([]server.NodeID{id}, slices.DeleteFunc(slices.Clone(info.RaftVoters),
					func(voter server.NodeID) bool { return voter == info.Controller })...)
			}
		}
		return learner != nil
	})
	c.createTopic(replicas, nil)
	return c, learner, controller
}

func TestNodeThatCannotConnectToTheControllerIsNotReady(t *testing.T) {
	long.Only(t)
	parallel(t)
	c, faulty, controller := startWithLearner(t)
	faulty.o.network.CutOneWay(faulty, controller)
	awaitOnlyUnready(t, c, faulty)
	c.write(controller, 1)

	faulty.o.network.Mend()
	wait.Until(t, "the node is ready again", func() bool { return call(t, faulty, "GET /readyz", "").StatusCode == http.StatusOK })
	c.write(faulty, 1)
}

// The controller still hears the learner's heartbeats.
func TestLearnerThatGetsNoMetadataLosesItsPartitions(t *testing.T) {
	long.Only(t)
	parallel(t)
	c, faulty, controller := startWithLearner(t)
	faulty.o.network.CutOneWay(controller, faulty)
	create(t, controller, `{"name":"other"}`) // waits until the learner is fenced
	c.await(controller, "another node leads", func(p server.PartitionInfo) bool { return p.Leader != 0 && p.Leader != p.Replicas[0] })
	awaitOnlyUnready(t, c, faulty)
	c.write(controller, 1)
}
