package kafka

import (
	"context"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// endpointBrokers is the only kind of endpoint that DescribeCluster knows
// here; controllers have no listener of their own.
const endpointBrokers = 1

// describeCluster answers DescribeCluster.
func (k *Listener) describeCluster(ctx context.Context, call *call, req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeClusterResponse()
	info := k.broker.Cluster()
	if req.Version >= 1 {
		switch {
		case req.EndpointType == 2:
			resp.ErrorCode = codeMismatchedEndpoint
			return resp
		case req.EndpointType != endpointBrokers:
			resp.ErrorCode = codeUnsupportedEndpoint
			return resp
		}
	}
	resp.ClusterID, resp.ControllerID = info.ClusterID, controller(&info)
	resp.ClusterAuthorizedOperations = call.operations(req.IncludeClusterAuthorizedOperations, auth.TheCluster())
	for _, e := range endpoints(ctx, &info, req.IncludeFencedBrokers) {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack, b.IsFenced = e.id, e.host, e.port, e.rack, e.fenced
		resp.Brokers = append(resp.Brokers, b)
	}
	return resp
}

// mostDescribed bounds the partitions of one answer to
// DescribeTopicPartitions.
const mostDescribed = 2000

// describeTopicPartitions answers DescribeTopicPartitions (KIP-966): topics in
// the order of their names, in pages.
func (k *Listener) describeTopicPartitions(ctx context.Context, call *call, req *kmsg.DescribeTopicPartitionsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	seen := k.see(ctx, call, codeListenerNotFound)
	seen.operations = true
	left := int(req.ResponsePartitionLimit)
	if left <= 0 || left > mostDescribed {
		left = mostDescribed
	}
	for _, name := range k.wantedTopics(call, req) {
		from := int32(0)
		if c := req.Cursor; c != nil {
			if name < c.Topic {
				continue
			}
			if name == c.Topic {
				from = max(c.Partition, 0)
			}
		}
		if left <= 0 {
			resp.NextCursor = cursorAt(name, from)
			break
		}
		answer, next := k.describePart(seen, name, from, left)
		left -= max(len(answer.Partitions), 1)
		resp.Topics = append(resp.Topics, answer)
		if next >= 0 {
			resp.NextCursor = cursorAt(name, next)
			break
		}
	}
	return resp
}

func cursorAt(topic string, p int32) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = topic, p
	return &c
}

// wantedTopics are the names to describe, sorted; none means all.
func (k *Listener) wantedTopics(call *call, req *kmsg.DescribeTopicPartitionsRequest) []string {
	var names []string
	for i := range req.Topics {
		names = append(names, req.Topics[i].Topic)
	}
	if len(req.Topics) == 0 {
		k.allTopics(func(t server.Topic) {
			if call.sees(t.Name) {
				names = append(names, t.Name)
			}
		})
	}
	sort.Strings(names)
	return names
}

// describePart describes a topic from a partition on. next is the partition at
// which the rest begins, -1 if there is none.
func (k *Listener) describePart(seen *sight, name string, from int32, most int,
) (answer kmsg.DescribeTopicPartitionsResponseTopic, next int32) {
	answer = kmsg.NewDescribeTopicPartitionsResponseTopic()
	answer.Topic = &name
	var t server.Topic
	var parts []server.PartitionInfo
	err := seen.call.authorize(auth.Topic, name)
	if err == nil {
		t, err = k.broker.Topic(name)
	}
	if err == nil {
		parts, err = k.broker.PartitionStates(name)
	}
	if err != nil {
		answer.ErrorCode = codeOf(err)
		if server.CheckTopicName(name) != nil {
			answer.ErrorCode = codeInvalidTopic
		}
		return answer, -1
	}
	answer.TopicID, answer.IsInternal = t.ID, t.Internal
	answer.AuthorizedOperations = seen.call.operations(seen.operations, auth.Resource{Type: auth.Topic, Name: name})
	for i := int(from); i < len(parts); i++ {
		if len(answer.Partitions) == most {
			return answer, int32(i)
		}
		p := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		p.Partition, p.LeaderEpoch = parts[i].Partition, parts[i].LeaderEpoch
		p.Replicas, p.ISR, p.OfflineReplicas = parts[i].Replicas, parts[i].ISR, away(&seen.ClusterInfo, parts[i].Replicas)
		p.EligibleLeaderReplicas, p.LastKnownELR = append([]int32{}, parts[i].Eligible...), []int32{}
		p.LeaderID, p.ErrorCode = seen.leader(parts[i].ServingLeader())
		answer.Partitions = append(answer.Partitions, p)
	}
	return answer, -1
}
