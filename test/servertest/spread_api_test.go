package servertest

import (
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

func TestSpreadRoutes(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithRacks("a", "a", "b"), WithAPILimits(func(l *api.Limits) { l.MaxPage = 2 }))
	c.AwaitRacks()
	create(t, c.Nodes[0], `{"name":"t","partitions":3,"replication_factor":2}`)
	for p := range int32(3) {
		assignReplicas(t, c, "t", p, "1,2")
	}
	var first client.SpreadPlan
	for i, n := range c.Nodes {
		var plan client.SpreadPlan
		call(t, n, "POST /v1/cluster/spread", `{"dry_run":true}`, jsonType).want(t, http.StatusOK).decode(t, &plan)
		if i == 0 {
			first = plan
		}
		if plan.TotalMoves != 3 || len(plan.Moves) != 2 || plan.Nodes[2].ReplicasAfter != 3 || !reflect.DeepEqual(plan, first) {
			t.Fatalf("node %d plans %+v, node 1 %+v", i+1, plan, first)
		}
	}
	if m := first.Moves[0]; m.Topic != "t" || m.Reason != "racks" || !slices.Equal(m.From, []int32{1, 2}) || !slices.Contains(m.To, 3) {
		t.Errorf("move %+v", m)
	}

	for body, want := range map[string]string{
		`{"max_moves":0}`:                   "expected 1 to 1000",
		`{"max_moves":1001,"dry_run":true}`: "expected 1 to 1000",
		`{"throttle_bytes_per_second":-1}`:  "1024 or more",
		`{"dryrun":true}`:                   "dry_run",
		`{"dry_run":"true"}`:                "dry_run",
		`{"dry_run":true,"dry_run":false}`:  "dry_run",
	} {
		got := call(t, c.Nodes[0], "POST /v1/cluster/spread", body, jsonType, wrong, verbatim).want(t, http.StatusBadRequest)
		if !strings.Contains(string(got.body), want) {
			t.Errorf("%s: %s", body, got.body)
		}
	}
	call(t, c.Nodes[0], "POST /v1/cluster/spread?dry_run=true", "", wrong).want(t, http.StatusBadRequest)
	var status client.SpreadStatus
	call(t, c.Nodes[1], "DELETE /v1/cluster/spread", "").want(t, http.StatusOK).decode(t, &status)
	if status.Running || status.Moving != 0 || status.Remaining.TotalMoves != 3 {
		t.Fatalf("a dry run or a rejected request changed something: %+v", status)
	}

	controller := int(c.Nodes[0].Broker.Cluster().Controller)
	call(t, c.Nodes[controller%3], "POST /v1/cluster/spread", "").want(t, http.StatusAccepted) // not the controller
	wait.Until(t, "the spread is complete", func() bool {
		call(t, c.Nodes[2], "GET /v1/cluster/spread", "").want(t, http.StatusOK).decode(t, &status)
		return !status.Running
	})
	if status.Remaining.TotalMoves+status.Remaining.TotalSkipped+status.Moving != 0 {
		t.Errorf("status %+v", status)
	}
	awaitRackGauges(t, c.Nodes[2], 0, 0, 1)
}

// The plan names only topics that the caller may describe, and a denial is audited.
func TestSpreadPermissions(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithRacks("a", "a", "b"), WithSecret(t), WithEnforced())
	c.AwaitRacks()
	n := c.Nodes[0]
	admin, viewer := "Authorization: "+n.Administrator(), "Authorization: "+n.Login("viewer")
	for _, topic := range []string{"shown", "hidden"} {
		call(t, n, "PUT /v1/topics/"+topic, `{"partitions":1,"replication_factor":2}`, jsonType, admin).want(t, http.StatusCreated)
		assignReplicas(t, c, topic, 0, "1,2", admin)
	}
	call(t, n, "GET /v1/cluster/spread", "", viewer).want(t, http.StatusForbidden)
	for _, resource := range []string{`"type":"cluster","name":"kafka-cluster"`, `"type":"topic","name":"shown"`} {
		call(t, n, "POST /v1/acls", `{"principal":"User:viewer","operation":"describe",`+resource+`}`, jsonType, admin).
			want(t, http.StatusCreated)
	}
	var status client.SpreadStatus
	got := call(t, n, "GET /v1/cluster/spread", "", viewer).want(t, http.StatusOK)
	got.decode(t, &status)
	if left := status.Remaining; left.TotalMoves < 2 || len(left.Moves) != 1 || strings.Contains(string(got.body), "hidden") {
		t.Errorf("status %s", got.body)
	}
	call(t, n, "POST /v1/cluster/spread", "", viewer).want(t, http.StatusForbidden)
	call(t, n, "DELETE /v1/cluster/spread", "", viewer).want(t, http.StatusForbidden)
	wait.Until(t, "the denial is audited", func() bool {
		log := call(t, n, "GET /v1/topics/__audit/records?from=earliest&limit=1000", "", admin)
		return strings.Contains(string(log.body), "POST /v1/cluster/spread")
	})
}
