package servertest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

func TestRackFollowsRestarts(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, WithRacks("a", " A\n", "a"))
	expect := func(want ...string) {
		t.Helper()
		c.AwaitRacks()
		var got []string
		for _, n := range c.Nodes[0].Broker.Cluster().Nodes {
			got = append(got, n.Rack)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("racks %q, want %q", got, want)
		}
	}
	expect("a", "A", "a")
	racks := c.Nodes[0].Broker.Racks().Racks
	if len(racks) != 2 || racks[0].HoldsQuorum || !racks[1].HoldsQuorum || !slices.Equal(racks[1].Voters, []int32{1, 3}) {
		t.Errorf("racks %+v, want voters 1 and 3 to hold the quorum in rack a", racks)
	}
	for _, rack := range []string{"b", ""} {
		c.Nodes[2].SetRack(rack)
		c.Nodes[2].Restart()
		expect("a", "A", rack)
	}
}

// The topic is created as soon as the nodes are ready, which is before they have stored their racks.
//
//test:quick
func TestReplicasAreInDifferentRacks(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 6, WithRacks("a", "a", "b", "b", "c", "c"))
	front := c.Nodes[0]
	create(t, front, `{"name":"t","partitions":900}`)
	if _, err := front.Broker.AddPartitions(t.Context(), "t", server.Growth{Total: 1000}); err != nil {
		t.Fatal(err)
	}
	leaders := map[int32]int{}
	for number := range int32(1000) {
		l, err := front.Broker.PartitionState("t", number)
		if err != nil {
			t.Fatal(err)
		}
		var racks []string
		for _, id := range l.Replicas {
			racks = append(racks, front.Broker.Rack(id))
		}
		if slices.Sort(racks); strings.Join(racks, "") != "abc" {
			t.Fatalf("partition %d has replicas %v in racks %v", number, l.Replicas, racks)
		}
		leaders[l.Replicas[0]]++
	}
	for id, n := range leaders {
		if n < 166 || n > 167 {
			t.Errorf("node %d is the preferred leader of %d partitions", id, n)
		}
	}
}

//test:race
func TestDrainKeepsRacks(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 4, WithRacks("a", "a", "b", "b"))
	front := c.Nodes[0]
	create(t, front, `{"name":"t","partitions":6,"replication_factor":2}`)
	drain := func(id int32, wantOneRack int) {
		t.Helper()
		if _, err := front.Broker.DrainNode(t.Context(), id, true, 0); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the node is empty", func() bool { n, _ := front.Broker.Node(id); return n.Replicas == 0 })
		if got := front.Broker.Racks().OneRackPartitions; got != wantOneRack {
			t.Errorf("%d partitions are in one rack after draining node %d, want %d", got, id, wantOneRack)
		}
	}
	endDrain := func(id int32) {
		t.Helper()
		if _, err := front.Broker.EndDrain(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}
	drain(4, 0) // leaves racks of two nodes and one
	drain(2, 0)
	endDrain(2)
	drain(3, 6) // the last node of its rack
	plan, err := front.Broker.PlanSpread(t.Context())
	if err != nil || len(plan.Skipped) != 6 || plan.Skipped[0].Reason != "no_rack" || plan.Nodes[2].Excluded != "draining" {
		t.Errorf("plan %+v, %v; want all partitions skipped for lack of a rack", plan, err)
	}
	endDrain(3)
	for p := range 6 * 3 {
		call(t, front, fmt.Sprintf("POST /v1/topics/t/records?partition=%d", p%6), strings.Repeat("x", 64<<10)).want(t, http.StatusCreated)
	}
	startSpread(t, front, server.SpreadOptions{Throttle: 1 << 10})
	awaitMoving(t, front, 6)
	startSpread(t, front, server.SpreadOptions{}) // lifts the throttle of the moves in flight
	awaitSpread(t, front)
}

func startSpread(t *testing.T, n *Node, o server.SpreadOptions) server.SpreadPlan {
	t.Helper()
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	plan, err := n.Broker.StartSpread(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// awaitMoving waits until a spread has that many moves in flight, and checks that it has no more.
func awaitMoving(t *testing.T, n *Node, want int) {
	t.Helper()
	wait.UntilState(t, "the moves are in flight", func() (bool, any) {
		s, err := n.Broker.SpreadStatus(t.Context())
		if s.Moving > want {
			t.Fatalf("%d moves are in flight, want %d", s.Moving, want)
		}
		return err == nil && s.Running && s.Moving == want, s
	})
}

// awaitSpread waits until a spread has ended, and checks that it left nothing to do.
func awaitSpread(t *testing.T, n *Node) (s server.SpreadStatus) {
	t.Helper()
	wait.UntilState(t, "the spread ends", func() (bool, any) {
		var err error
		s, err = n.Broker.SpreadStatus(t.Context())
		return err == nil && !s.Running, fmt.Sprintf("%+v %v", s, err)
	})
	if under := n.Broker.Racks().UnderSpreadPartitions; under+s.Moving+len(s.Remaining.Moves)+len(s.Remaining.Skipped) > 0 {
		t.Fatalf("%d partitions are in too few racks after the spread: %+v", under, s)
	}
	return s
}

// A node joins in a new rack. It becomes a voter and gets a replica of every partition,
// although the controller fails and the spread is stopped and started again.
func TestSpreadOntoANewRack(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3, WithRacks("a", "a", "b", "c"))
	const count = 8
	create(t, c.Nodes[0], fmt.Sprintf(`{"name":"t","partitions":%d}`, count))
	value := strings.Repeat("x", 64<<10)
	for p := range count * 3 {
		call(t, c.Nodes[0], fmt.Sprintf("POST /v1/topics/t/records?partition=%d", p%count), value).want(t, http.StatusCreated)
	}
	front := c.Prepare(WithRack("c"))
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	wait.UntilState(t, "each rack has one voter", func() (bool, any) {
		racks := front.Broker.Racks().Racks
		return len(racks) == 3 && !slices.ContainsFunc(racks, func(r server.RackInfo) bool { return len(r.Voters) != 1 }), racks
	})
	wait.Until(t, "every partition can be moved", func() bool {
		plan, err := front.Broker.PlanSpread(t.Context())
		return err == nil && len(plan.Moves) == count
	})

	startSpread(t, front, server.SpreadOptions{Throttle: 1 << 10, MaxMoves: 2})
	awaitMoving(t, front, 2)
	if s, err := front.Broker.StopSpread(t.Context()); err != nil || s.Running || len(s.Remaining.Moves) == 0 {
		t.Fatalf("stopped: %+v, %v", s, err)
	}
	startSpread(t, front, server.SpreadOptions{Throttle: 1 << 10, MaxMoves: 2})

	controller := c.Nodes[front.Broker.Cluster().Controller-1]
	controller.Kill()
	controller.Restart()
	wait.Until(t, "the next controller starts the remaining moves", func() bool {
		states, _ := front.Broker.PartitionStates("t")
		for _, p := range states {
			if p.Target != nil { // lift its throttle; this fails while the metadata has a node as down
				_, _ = front.Broker.Reassign(t.Context(), "t", p.Partition, p.Target)
			}
		}
		s, err := front.Broker.SpreadStatus(t.Context())
		return err == nil && !s.Running
	})
	for _, n := range awaitSpread(t, front).Remaining.Nodes {
		if want := map[string]int{"a": count / 2, "b": count, "c": count}[n.Rack]; n.Replicas != want || n.Leaders != count/4 {
			t.Errorf("%+v, want %d replicas and %d leaders", n, want, count/4)
		}
	}
	for p := range count {
		call(t, front, fmt.Sprintf("GET /v1/topics/t/partitions/%d/records/2", p), "").want(t, http.StatusOK)
	}
	if plan := startSpread(t, front, server.SpreadOptions{}); len(plan.Moves) > 0 {
		t.Errorf("a second spread moves %+v", plan.Moves)
	}
}
