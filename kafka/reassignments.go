package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
)

// reassign handles AlterPartitionReassignments (KIP-455). A null replica list cancels a reassignment.
func (k *Listener) reassign(ctx context.Context, call *call, req *kmsg.AlterPartitionAssignmentsRequest) kmsg.Response {
	ctx, cancel := withRequestTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	if err := call.authorizeCluster(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	fixed := req.Version >= 1 && !req.AllowReplicationFactorChange
	for i := range req.Topics {
		t := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		t.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			want := &req.Topics[i].Partitions[j]
			p := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			p.Partition = want.Partition
			p.ErrorCode, p.ErrorMessage = k.reassignOne(ctx, t.Topic, want, fixed)
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// reassignOne starts or cancels one partition's reassignment. If fixed is set, the replication factor must not change.
func (k *Listener) reassignOne(ctx context.Context, topic string,
	want *kmsg.AlterPartitionAssignmentsRequestTopicPartition, fixed bool,
) (code int16, text *string) {
	info, err := k.broker.PartitionState(topic, want.Partition)
	if err != nil {
		return codeOf(err), message(err)
	}
	if want.Replicas == nil {
		if len(info.Target) == 0 {
			return codeNoReassignment, new("no reassignment of the partition is in progress")
		}
		_, err = k.broker.CancelReassign(ctx, topic, want.Partition)
		return codeOf(err), message(err)
	}
	if now := replicationOf(&info); fixed && len(want.Replicas) != now {
		err = fmt.Errorf("%w: got %d replicas, but the partition has %d", server.ErrInvalidReplication, len(want.Replicas), now)
		return codeOf(err), message(err)
	}
	if _, err = k.broker.Reassign(ctx, topic, want.Partition, want.Replicas); err != nil {
		code = codeOf(err)
		if code == codeInvalidReplication || code == codeBrokerNotAvailable || code == codeInvalidRequest {
			code = codeInvalidAssignment
		}
	}
	return code, message(err)
}

// replicationOf returns a partition's replication factor, or the target's during a reassignment.
func replicationOf(info *server.PartitionInfo) int {
	if len(info.Target) > 0 {
		return len(info.Target)
	}
	return len(info.Replicas)
}

// listReassignments handles ListPartitionReassignments. A null topic list selects all partitions.
func (k *Listener) listReassignments(_ context.Context, call *call, req *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	if err := call.authorizeCluster(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	if req.Topics == nil {
		k.allTopics(func(t server.Topic) { k.listReassigned(resp, t.Name, nil) })
		return resp
	}
	for i := range req.Topics {
		k.listReassigned(resp, req.Topics[i].Topic, req.Topics[i].Partitions)
	}
	return resp
}

// listReassigned adds a topic's ongoing reassignments to resp. If wanted is nil, it includes all partitions.
func (k *Listener) listReassigned(resp *kmsg.ListPartitionReassignmentsResponse, topic string, wanted []int32) {
	infos, err := k.broker.PartitionStates(topic)
	if err != nil {
		return // an unknown topic has no reassignments
	}
	t := kmsg.NewListPartitionReassignmentsResponseTopic()
	t.Topic = topic
	for i := range infos {
		info := &infos[i]
		if len(info.Target) == 0 || wanted != nil && !slices.Contains(wanted, info.Partition) {
			continue
		}
		p := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
		p.Partition, p.Replicas = info.Partition, info.Replicas
		p.AddingReplicas, p.RemovingReplicas = without(info.Target, info.ISR), without(info.Replicas, info.Target)
		t.Partitions = append(t.Partitions, p)
	}
	if len(t.Partitions) > 0 {
		resp.Topics = append(resp.Topics, t)
	}
}

// without returns the nodes in list that are not in other.
func without(list, other []server.NodeID) []int32 {
	rest := []int32{}
	for _, id := range list {
		if !slices.Contains(other, id) {
			rest = append(rest, id)
		}
	}
	return rest
}
