package servertest

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// onlyAtHandovers keeps a slow test from passing through the locks that are stored in the background.
func onlyAtHandovers(o *options) { o.tuning.QueueMutation.UnstoredLocks = true }

// withoutStoredLocks makes a restart free the locks, as a crash frees those of jobs that have just started.
func withoutStoredLocks(o *options) {
	o.tuning.QueueMutation = queue.Mutation{UnstoredLocks: true, HandsOverNoLocks: true}
}

func (c *serviceCluster) awaitAvailable() queue.Counts {
	c.t.Helper()
	var status queue.Status
	wait.Until(c.t, "all partitions are available", func() bool {
		status = c.status()
		return !slices.ContainsFunc(status.Partitions, func(p queue.PartitionStatus) bool { return p.Unavailable })
	})
	return status.Counts
}

func (c *serviceCluster) awaitLeader(leader server.NodeID) {
	c.t.Helper()
	c.awaitPartition("t", 1, fmt.Sprintf("node %d leads", leader), func(s server.PartitionInfo) bool { return s.Leader == leader })
}

// stateEnd returns the number of records in the logs of the queues' state.
func (c *serviceCluster) stateEnd() (end int64) {
	for p := range int32(12) {
		offsets, err := c.Nodes[0].Broker.Offsets(c.t.Context(), staterecord.Topic, p)
		c.must(err)
		end += offsets.HighWatermark
	}
	return end
}

// plannedMoves take t/1 away from node 2.
func plannedMoves() map[string]func(*serviceCluster) {
	assign := func(c *serviceCluster, replicas string) {
		call(c.t, c.Nodes[0], "PUT /v1/topics/t/partitions/1/replicas", `{"replicas":`+replicas+`}`, jsonType)
	}
	return map[string]func(*serviceCluster){
		"restart and preferred election": func(c *serviceCluster) {
			c.Stop(c.Nodes[1])
			c.awaitLeader(3)
			c.must(c.Nodes[1].tryStart())
			c.awaitLeader(2)
		},
		"drain": func(c *serviceCluster) {
			call(c.t, c.Nodes[0], "POST /v1/cluster/nodes/2/drain", "")
			c.awaitLeader(3)
		},
		"reassignment": func(c *serviceCluster) {
			assign(c, "[3,1]")
			c.awaitLeader(3)
		},
		"manual election": func(c *serviceCluster) {
			assign(c, "[1,2,3]")
			call(c.t, c.Nodes[0], "POST /v1/cluster/elections", `{"topic":"t"}`, jsonType)
			c.awaitLeader(1)
		},
	}
}

func TestRunningJobsKeepTheirLocksThroughPlannedMoves(t *testing.T) {
	parallel(t)
	for name, move := range plannedMoves() {
		t.Run(name, func(t *testing.T) {
			c := startServiceCluster(t, onlyAtHandovers)
			c.write("t", 1, 4)
			jobs := c.receive(1, queue.ReceiveRequest{MaxRecords: 4, Wait: time.Minute})
			c.expect(jobs, "t/1@0 t/1@1 t/1@2 t/1@3")

			move(c)
			if counts := c.awaitAvailable(); counts.Locked != 4 {
				t.Fatalf("after the move: %+v", counts)
			}
			for i, action := range []queue.Action{queue.Renew, queue.Accept, queue.Reject, queue.Release} {
				c.must(c.ack(1, action, jobs[i]))
			}
			again := c.receive(1, queue.ReceiveRequest{MaxRecords: 4, Wait: time.Minute})
			c.expect(again, "t/1@3")
			if again[0].Count != 2 {
				t.Errorf("the released job has delivery %d", again[0].Count)
			}
		})
	}
}

// One election moves the queue's partitions together with the logs of their state, while jobs are being received.
func TestNoJobStartsTwiceWhileAllLeadersMove(t *testing.T) {
	parallel(t)
	c := startServiceCluster(t, onlyAtHandovers)
	var mu sync.Mutex
	started, stop := map[string]int{}, make(chan struct{})
	var workers sync.WaitGroup
	for p := range 3 {
		workers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				call(t, c.Nodes[0], fmt.Sprintf("POST /v1/topics/t/records?partition=%d", p), "job")
				jobs, _, _ := c.at(1).Receive(t.Context(), c.q, queue.ReceiveRequest{MaxRecords: 10}) // it may meet a move
				mu.Lock()
				for _, j := range jobs {
					started[fmt.Sprintf("%d@%d", j.Partition, j.Offset)]++
				}
				mu.Unlock()
			}
		})
	}
	finish := sync.OnceFunc(func() { close(stop); workers.Wait() })
	defer finish()
	for range 2 {
		call(t, c.Nodes[0], "POST /v1/cluster/nodes/2/drain", "")
		c.awaitLeader(3)
		call(t, c.Nodes[0], "DELETE /v1/cluster/nodes/2/drain", "")
		call(t, c.Nodes[0], "POST /v1/cluster/elections", `{}`, jsonType)
		c.awaitLeader(2)
	}
	finish()
	for job, n := range started {
		if n > 1 {
			t.Errorf("job %s was started %d times", job, n)
		}
	}
	wait.UntilState(t, "exactly the started jobs are locked", func() (bool, any) {
		counts := c.awaitAvailable()
		return counts.Locked == int64(len(started)), counts
	})
}

func TestRunningJobsKeepTheirLocksWhileASingleNodeRestarts(t *testing.T) {
	parallel(t)
	clock, advance := ledClock()
	q := newLedQueue(t, Start(t, clock, onlyAtHandovers), nil)
	q.writeBatch(record.CodecNone, 2)
	jobs := q.receive(0, 1)
	q.n.stop()
	advance(time.Hour)
	q.n.start()
	q.expect(queue.Counts{Locked: 2})

	advance(20 * time.Second)
	q.must(q.ack(queue.Outcome{Action: queue.Renew}, jobs[0]))
	advance(20 * time.Second)
	if again := q.receive(1); again[0].Count != 2 {
		t.Errorf("the job of a dead worker has delivery %d", again[0].Count)
	}
}

func TestOldJobsKeepTheirLocksThroughACrash(t *testing.T) {
	parallel(t)
	clock, advance := ledClock()
	c := startServiceCluster(t, clock)
	c.write("t", 1, 1)
	for p := range 3 { // their accepts wait for the first writes of each state
		c.write("t", int32(p), 1)
	}
	jobs := c.receive(1, queue.ReceiveRequest{MaxRecords: 4, Wait: time.Minute})
	c.expect(jobs, "t/0@0 t/1@0 t/1@1 t/2@0")
	held := slices.IndexFunc(jobs, func(j queue.Received) bool { return j.Partition == 1 })
	c.must(c.ack(1, queue.Accept, slices.Delete(slices.Clone(jobs), held, held+1)...))
	before := c.stateEnd()
	advance(2 * time.Minute) // also causes a write if this test was so slow that the lock is stored already
	wait.Until(t, "the lock is stored", func() bool { return c.stateEnd() > before })

	c.Nodes[1].Kill()
	c.awaitLeader(3)
	if counts := c.awaitAvailable(); counts.Locked != 1 {
		t.Fatalf("after the crash: %+v", counts)
	}
	c.must(c.ack(1, queue.Renew, jobs[held]))
}

func TestAbandonedHandoverOnlyPausesDeliveries(t *testing.T) {
	parallel(t)
	c := &serviceCluster{Cluster: StartCluster(t, 1), t: t}
	c.write("t", 0, 1)
	c.configure(catalogTopics("t"))
	topic, err := c.Nodes[0].Broker.Topic("t")
	c.must(err)
	leader := c.at(1).Leader()
	leader.HandOver(t.Context(), []plog.ID{{Topic: topic.ID}})
	if jobs, err := leader.Acquire(t.Context(), queue.Partition{Queue: "q", TopicID: topic.ID}, queue.AcquireRequest{MaxRecords: 1}); err == nil {
		t.Fatalf("received %v during the handover", jobs)
	}
	c.expect(c.receive(1, queue.ReceiveRequest{Wait: time.Minute}), "t/0@0")
}

func TestWebhooksInFlightFinishAfterAHandover(t *testing.T) {
	parallel(t)
	for _, stops := range []bool{false, true} {
		e, respond := newPushEndpoint(t).listen(), make(chan struct{})
		e.handle(func(_ http.ResponseWriter, r *http.Request, _ string) {
			select {
			case <-respond:
			case <-r.Context().Done():
			}
		})
		c := &serviceCluster{Cluster: StartCluster(t, 3, pushAllow(e.addr)), t: t}
		c.createTopic("t")
		c.write("t", 1, 3)
		pushCreate(t, c.Nodes[0], e, "", `"timeout_ms":300000,`)
		e.await(3)
		var moving sync.WaitGroup
		if stops {
			moving.Go(func() { c.Stop(c.Nodes[1]) })
		} else {
			plannedMoves()["drain"](c)
		}
		c.awaitLeader(3)
		c.write("t", 1, 1)
		e.await(4)
		close(respond)
		moving.Wait()
		pushAwait(t, c.Nodes[0], "all webhooks", pushQueue.finished)
		if got := e.requests(); len(got) != 4 {
			t.Errorf("stops %v: %d requests for 4 records", stops, len(got))
		}
	}
}
