package servertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/test/long"
	"github.com/chroniklog/chronik/test/wait"
)

// A partition moves no faster than its throttle allows, and at once when that
// is lifted; in-sync replicas of others don't notice.
//
//test:race
func TestReassignThrottled(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	front := c.Nodes[0]
	create(t, front, `{"name":"heavy","partitions":1,"replication_factor":1}`)
	create(t, front, `{"name":"busy","partitions":1,"replication_factor":3}`)
	const size, values = 64 << 10, 24 // 1.5 MiB
	for range values {
		produce(t, front, "heavy", strings.Repeat("x", size))
	}
	move := func(to int32, throttle int) {
		t.Helper()
		body := fmt.Sprintf(`{"replicas":[%d]}`, to)
		if throttle > 0 {
			body = fmt.Sprintf(`{"replicas":[%d],"throttle_bytes_per_second":%d}`, to, throttle)
		}
		call(t, front, "PUT /v1/topics/heavy/partitions/0/replicas", body, "Content-Type: application/json").
			want(t, http.StatusAccepted)
	}
	moved := func(to int32) bool {
		return slices.Equal(partitions(t, front, "heavy")[0].Replicas, []int32{to})
	}
	from := partitions(t, front, "heavy")[0].Leader
	to := from%3 + 1

	const rate = 1 << 20
	began := time.Now()
	move(to, rate)
	slowest, n := time.Duration(0), 0
	for ; !moved(to); n++ {
		at := time.Now()
		produce(t, front, "busy", "x")
		slowest = max(slowest, time.Since(at))
		if time.Since(began) > 20*time.Second {
			t.Fatal("it never moves")
		}
	}
	took := time.Since(began)
	// A quarter of a second's bytes goes at once.
	if least := time.Duration(float64(values*size-rate/4) / rate * float64(time.Second)); took < least {
		t.Errorf("1.5 MiB at 1 MiB/s took %v, at least %v is right", took, least)
	}
	t.Logf("moved in %v; %d records elsewhere meanwhile, the slowest took %v", took, n, slowest)

	third := to%3 + 1   // the first node may not have removed its replica yet, and would have nothing to copy
	move(third, 16<<10) // a minute and a half
	time.Sleep(300 * time.Millisecond)
	if moved(third) {
		t.Fatal("it moved though it is throttled")
	}
	// Node "to" is what the replica leaves; every node can tell how far it is.
	for i, n := range c.Nodes {
		var info struct {
			Reassigning int   `json:"reassigning"`
			BytesLeft   int64 `json:"bytes_left"`
		}
		call(t, n, fmt.Sprintf("GET /v1/cluster/nodes/%d", to), "").want(t, http.StatusOK).decode(t, &info)
		if most := int64(values * size * 11 / 10); info.Reassigning != 1 || info.BytesLeft < size || info.BytesLeft > most {
			t.Errorf("node %d: %+v", i+1, info)
		}
	}
	move(third, 0)
	wait.Until(t, "it moves once the throttle is lifted", func() bool { return moved(third) })
}

// Replicas are taken from a node and given back while it is busy giving up
// others, so that it sees only that nothing changed. Their partitions, which
// nobody writes to, have them in sync again all the same.
func TestReassignThereAndBack(t *testing.T) {
	long.Only(t)
	parallel(t)
	c := StartCluster(t, 3)
	front := c.Nodes[0]
	const busy, idle = 200, 80
	for name, n := range map[string]int{"busy": busy, "idle": idle} {
		assignment := slices.Repeat([][]server.NodeID{{1, 2, 3}}, n)
		if _, err := front.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: name, Assignment: assignment}); err != nil {
			t.Fatal(err)
		}
		for p := range n {
			call(t, front, fmt.Sprintf("POST /v1/topics/%s/records?partition=%d", name, p), "x").want(t, http.StatusCreated)
		}
	}
	awaitInSync := func() {
		for p := range int32(idle) {
			wait.Until(t, fmt.Sprint("all replicas of idle/", p, " are in sync"), func() bool {
				state, err := front.Broker.PartitionState("idle", p)
				return err == nil && len(state.ISR) == 3
			})
		}
	}
	awaitInSync()
	move := func(topic string, p int, to ...server.NodeID) {
		if _, err := front.Broker.Reassign(t.Context(), topic, int32(p), to); err != nil {
			t.Error(err)
		}
	}
	var wg sync.WaitGroup
	for p := range busy {
		wg.Go(func() { move("busy", p, 1, 2) })
	}
	for p := range idle {
		wg.Go(func() {
			move("idle", p, 1, 2)
			move("idle", p, 1, 2, 3)
		})
	}
	wg.Wait()
	awaitInSync()
}

func TestChosenNumberOfReplicasStays(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3)
	front := c.Nodes[0]
	const asJSON = "Content-Type: application/json"
	settles := func(topic string, counts ...int) {
		t.Helper()
		wait.UntilState(t, fmt.Sprintf("%s has %v replicas", topic, counts), func() (bool, any) {
			list, err := front.Broker.PartitionStates(topic)
			return err == nil && slices.EqualFunc(list, counts, func(p server.PartitionInfo, n int) bool {
				return len(p.Replicas) == n && len(p.ISR) == n && len(p.Target) == 0
			}), list
		})
	}
	for _, name := range []string{"reassigned", "resized", "moved"} {
		create(t, front, `{"name":"`+name+`","partitions":2}`)
		produce(t, front, name, "x")
	}
	call(t, front, "PUT /v1/topics/reassigned/partitions/0/replicas", `{"replicas":[1,2]}`, asJSON).want(t, http.StatusAccepted)
	call(t, front, "PUT /v1/topics/moved/partitions/0/replicas", `{"replicas":[3,2,1]}`, asJSON).want(t, http.StatusAccepted)
	call(t, front, "PUT /v1/topics/resized/replication", `{"replication_factor":4}`, asJSON).want(t, http.StatusBadRequest)
	if topic, _ := front.Broker.Topic("resized"); !topic.AutomaticReplication {
		t.Error("a rejected request has fixed the replication factor")
	}
	call(t, front, "PUT /v1/topics/resized/replication", `{"replication_factor":1}`, asJSON).want(t, http.StatusOK)
	settles("reassigned", 2, 3)
	settles("resized", 1, 1)

	// The controller raises only the topics that are automatic.
	front.Restart()
	for name, want := range map[string]bool{"reassigned": false, "resized": false, "moved": true} {
		if topic, err := front.Broker.Topic(name); err != nil || topic.AutomaticReplication != want {
			t.Errorf("%+v, %v", topic, err)
		}
	}
	settles("reassigned", 2, 3)
	settles("resized", 1, 1)

	call(t, front, "PUT /v1/topics/resized/replication", `{"replication_factor":3}`, asJSON).want(t, http.StatusOK)
	settles("resized", 3, 3)
	call(t, front, "PATCH /v1/topics/resized", `{"configs":{"min.insync.replicas":"2"}}`, "Content-Type: application/merge-patch+json").want(t, http.StatusOK)
	call(t, front, "PUT /v1/topics/resized/replication", `{"replication_factor":1}`, asJSON).want(t, http.StatusBadRequest)
}
