package model

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
)

// replaceLeader cuts a leader off from the other nodes, while its clients keep writing to it with acks=leader. The
// cut lasts until the node has failed their writes and a Kafka client has left it. Afterwards, the node must report
// every record that it acknowledged and that is not in the log.
func replaceLeader(r *run, rng *rand.Rand) {
	defer r.withThreeCopies()()
	ids, c := shuffled(rng), r.cluster
	old, other, topic := ids[0], ids[1], fmt.Sprint("replaced-", rng.Uint32())
	r.await("the topic is created", func() error {
		_, err := c.node(old).Broker.CreateTopic(r.ctx, server.TopicSpec{Name: topic, Assignment: [][]server.NodeID{ids}})
		if errors.Is(err, server.ErrTopicExists) {
			return nil
		}
		return err
	})
	defer r.await("the topic is deleted", func() error {
		if res := c.send(r.ctx, other, "DELETE /v1/topics/"+topic, ""); res.problem.Code != "unknown_topic" {
			return res.err()
		}
		return nil
	})
	// Its timeouts and the age of its metadata exceed the run, so only the node can make it move.
	kafka := c.kafka(kgo.DefaultProduceTopic(topic), kgo.ProduceRequestTimeout(time.Hour), kgo.MetadataMaxAge(time.Hour))
	defer kafka.Close()
	produce := func() error {
		ctx, cancel := context.WithTimeout(r.ctx, 2*requestTimeout)
		defer cancel()
		done := make(chan error, 1)
		kafka.Produce(ctx, kgo.StringRecord("kafka"), func(_ *kgo.Record, err error) { done <- err })
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r.await("a Kafka client writes", produce)
	reported := r.discardedRecords(old)

	r.note("  isolate %d, the preferred leader of %s", old, topic)
	c.network.CutOff(c.node(old))
	defer c.network.Mend()
	var produced error
	moved := make(chan struct{})
	go func() { produced = produce(); close(moved) }()
	outcomes := r.writeUntilRejected(topic, old, other)
	if <-moved; produced != nil {
		r.violate("a Kafka client stays with a replaced leader: %v", produced)
	}

	c.network.Mend()
	r.note("  the network is restored")
	r.checkDiscarded(topic, old, outcomes, reported)
}

// writeUntilRejected writes to node old until it rejects a write although it has been fenced.
func (r *run) writeUntilRejected(topic string, old, other int32) map[string]outcome {
	outcomes := map[string]outcome{}
	for deadline := time.Now().Add(2 * requestTimeout); time.Now().Before(deadline) && sleep(r.ctx, 20*time.Millisecond); {
		fenced, value := !r.cluster.node(other).Broker.Cluster().Nodes[old-1].Alive, strconv.Itoa(len(outcomes))
		res := r.cluster.send(r.ctx, old, "POST /v1/topics/"+topic+"/records?acks=leader", value)
		outcomes[value] = res.outcome()
		switch {
		case res.status == 0:
			r.violate("held by a replaced leader: %s", res)
			return outcomes
		case fenced && res.ok():
			r.violate("acknowledged by a replaced leader: %s", res)
			return outcomes
		case fenced && res.outcome() == notApplied:
			return outcomes
		}
	}
	r.violate("a replaced leader never rejects writes")
	return outcomes
}

// checkDiscarded compares the log with the outcomes of the writes. before is the node's earlier discardedRecords.
func (r *run) checkDiscarded(topic string, old int32, outcomes map[string]outcome, before int) {
	var page struct{ Records []struct{ Value string } }
	r.await("the old leader is in sync", func() error {
		var state partitionState
		path := "/v1/topics/" + topic + "/partitions/0"
		if err := r.cluster.get(old%3+1, path, &state); err != nil || len(state.ISR) < 3 {
			return fmt.Errorf("the ISR is %v: %v", state.ISR, err)
		}
		return r.cluster.get(old, path+"/records?from=earliest&limit=1000&linearizable=true", &page)
	})
	for _, rec := range page.Records {
		if result, written := outcomes[rec.Value]; written && result == notApplied {
			r.violate("rejected by a replaced leader, but applied: %s in %s", rec.Value, topic)
		}
		delete(outcomes, rec.Value)
	}
	lost := 0
	for _, result := range outcomes {
		if result == acknowledged {
			lost++
		}
	}
	if reported := r.discardedRecords(old) - before; reported < lost {
		r.violate("unreported loss: node %d discarded %d acknowledged records of %s, and reports %d", old, lost, topic, reported)
	}
}

func (r *run) discardedRecords(node int32) (count int) {
	r.await("the metrics are read", func() (err error) {
		res := r.cluster.send(r.ctx, node, "GET /metrics", "")
		_, rest, _ := strings.Cut(string(res.body), "\nchronik_replication_discarded_records_total ")
		_, err = fmt.Sscan(rest, &count)
		return errors.Join(res.err(), err)
	})
	return count
}
