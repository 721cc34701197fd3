package meta

import "testing"

// A node of 227633b would apply these commands without eligible replicas.
func TestNoEligibleReplicasBeforeTheAgreement(t *testing.T) {
	w := newWorld(t)
	for id := range NodeID(3) {
		w.apply(&RegisterBroker{ID: id + 1, Incarnation: ID{1}})
	}
	w.apply(&CreateTopic{ID: ID{1}, Name: "t", Assignments: [][]NodeID{{1, 2, 3}}})
	old := Request{Version: EligibleVersion - 1}
	w.request(old, &FenceBroker{ID: 3})
	w.request(old, &AlterPartition{TopicID: ID{1}, Leader: 1, PartitionEpoch: 1, ISR: []NodeID{1}, MinISR: 2})
	w.request(old, &FenceBroker{ID: 1})
	topic, _ := w.image.Topic("t")
	if got := state(&topic.Partitions[0]); got != "leader=0/1 epoch=3 replicas=[1 2 3] isr=[1]" {
		t.Errorf("the partition is %s", got)
	}
	if version := w.store[string(partitionKey(ID{1}, 0))][0]; version != recordVersion {
		t.Errorf("it is stored in version %d", version)
	}
}
