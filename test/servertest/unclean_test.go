package servertest

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/wait"
)

// A partition whose in-sync replicas are gone stays offline until an operator
// accepts the loss: then a replica that lags leads.
func TestUncleanElection(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	front, leader, lagging := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	if _, err := front.Broker.CreateTopic(t.Context(), server.TopicSpec{
		Name: "precious", Assignment: [][]server.NodeID{{2, 3}},
	}); err != nil {
		t.Fatal(err)
	}
	state := func() partitionView { return partitions(t, front, "precious")[0] }
	produce := func(value string) answer {
		return call(t, front, "POST /v1/topics/precious/records", value)
	}
	produce("on both").want(t, http.StatusCreated)
	elect := func(body string) answer {
		return call(t, front, "POST /v1/cluster/elections", body, "Content-Type: application/json")
	}
	elect(`{"topic":"precious","partition":0,"unclean":true}`).want(t, http.StatusConflict) // it is led
	elect(`{"topic":"precious","unclean":true}`).want(t, http.StatusBadRequest)
	elect(`{"unclean":true}`).want(t, http.StatusBadRequest)
	elect(`{"topic":"precious","partition":0,"leader":3}`).want(t, http.StatusBadRequest)
	elect(`{"topic":"precious","partition":7}`).want(t, http.StatusNotFound)

	lagging.Kill()
	wait.Until(t, "node 3 leaves the ISR", func() bool { return len(state().ISR) == 1 })
	produce("on node 2 only").want(t, http.StatusCreated)
	leader.Kill()
	if err := lagging.tryStart(); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "node 3 is back and the partition offline", func() bool {
		n, err := front.Broker.Node(3)
		return err == nil && n.Alive && state().Leader == 0
	})
	elect(`{"topic":"precious","partition":0}`).want(t, http.StatusConflict)
	elect(`{"topic":"precious","partition":0,"unclean":true,"leader":1}`).want(t, http.StatusConflict)
	elect(`{"topic":"precious","partition":0,"unclean":true}`).want(t, http.StatusOK)
	if s := state(); s.Leader != 3 || len(s.ISR) != 1 || s.ISR[0] != 3 {
		t.Errorf("after the election: %+v", s)
	}
	var read struct {
		Records []struct {
			Value string `json:"value"`
		} `json:"records"`
	}
	wait.Until(t, "node 3 serves what it has", func() bool {
		a := call(t, front, "GET /v1/topics/precious/partitions/0/records?offset=0", "")
		if a.StatusCode != http.StatusOK {
			return false
		}
		a.decode(t, &read)
		return len(read.Records) == 1 && read.Records[0].Value == "on both"
	})
}

func TestUncleanElectionPicksTheLongestLog(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 3, []server.NodeID{1, 2, 3}, map[string]string{"min.insync.replicas": "1"})
	empty, longest, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.write(empty, 2)
	c.Stop(empty)
	c.write(longest, 1)
	c.Stop(longest)
	c.Stop(lost)
	empty.RemoveLogs()
	c.start(empty, longest)
	c.await(empty, "the partition is offline", func(p server.PartitionInfo) bool {
		n, err := empty.Broker.Node(2)
		return err == nil && n.Alive && p.Leader == 0
	})
	elect := func(fields string) answer {
		return call(t, empty, "POST /v1/cluster/elections", `{"topic":"t","partition":0,`+fields+`}`, jsonType)
	}
	elect(`"dry_run":true`).want(t, http.StatusBadRequest)
	elect(`"unclean":true,"dry_run":true,"leader":3`).want(t, http.StatusConflict)
	for fields, want := range map[string]string{
		`"unclean":true,"dry_run":true`:            "leader 2 loses from 3: [{1 false 0 0} {2 false 3 0} {3 true 0 0}]",
		`"unclean":true,"dry_run":true,"leader":1`: "leader 1 loses from 0: [{1 false 0 0} {2 false 3 3} {3 true 0 0}]",
	} {
		var got struct {
			Plan struct {
				Leader   int32 `json:"leader"`
				Lost     int64 `json:"lost_from_offset"`
				Replicas []struct {
					Node      int32 `json:"node"`
					Complete  bool  `json:"complete"`
					End       int64 `json:"log_end_offset"`
					Truncated int64 `json:"truncated_offsets"`
				} `json:"replicas"`
			} `json:"plan"`
		}
		elect(fields).want(t, http.StatusOK).decode(t, &got)
		if p := got.Plan; fmt.Sprintf("leader %d loses from %d: %v", p.Leader, p.Lost, p.Replicas) != want {
			t.Errorf("%s: %+v, want %s", fields, p, want)
		}
	}
	elect(`"unclean":true`).want(t, http.StatusOK)
	c.awaitISR(empty, 1, 2)
	c.wantAcknowledged(empty)
}
