package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// alterReplicaLogDirs handles AlterReplicaLogDirs like a Kafka broker with one log
// directory: a replica can only be moved to where it already is.
func (k *Listener) alterReplicaLogDirs(_ context.Context, call *call, req *kmsg.AlterReplicaLogDirsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	denied, node := codeOf(call.authorizeCluster()), k.broker.Cluster().NodeID
	positions := make(map[string]int) // each topic's index in resp.Topics
	for _, dir := range req.Dirs {
		dirCode := denied
		if dirCode == codeNone && dir.Dir != k.setting("log.dirs") {
			dirCode = codeLogDirNotFound
		}
		for _, topic := range dir.Topics {
			at, ok := positions[topic.Topic]
			if !ok {
				at, positions[topic.Topic] = len(resp.Topics), len(resp.Topics)
				t := kmsg.NewAlterReplicaLogDirsResponseTopic()
				t.Topic = topic.Topic
				resp.Topics = append(resp.Topics, t)
			}
			for _, index := range topic.Partitions {
				p := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				if p.Partition, p.ErrorCode = index, dirCode; dirCode == codeNone {
					p.ErrorCode = k.replicaCode(node, topic.Topic, index)
				}
				resp.Topics[at].Partitions = append(resp.Topics[at].Partitions, p)
			}
		}
	}
	return resp
}

// replicaCode returns codeNone if the node has a replica of the partition, and otherwise an error code.
func (k *Listener) replicaCode(node int32, topic string, index int32) int16 {
	info, err := k.broker.PartitionState(topic, index)
	if err == nil && !slices.Contains(info.Replicas, node) {
		return codeReplicaNotAvailable
	}
	return codeOf(err)
}
