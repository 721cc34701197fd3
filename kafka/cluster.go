package kafka

import (
	"context"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// endpointBrokers is the only endpoint type that DescribeCluster supports: controllers have no separate listener.
const endpointBrokers = 1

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
	req.UnknownTags.Each(func(tag uint32, request []byte) {
		if tag != server.StandbyTag || k.standbys == nil {
			return
		}
		var who *auth.Identity
		if k.security != nil {
			who = call.identityOrAnonymous()
		}
		resp.UnknownTags.Set(tag, k.standbys.ServeStandby(ctx, who, request))
	})
	return resp
}

// Standbys authorizes and executes the requests in server.StandbyTag. who is nil without Options.Security.
type Standbys interface {
	ServeStandby(ctx context.Context, who *auth.Identity, request []byte) (response []byte)
	// SwitchesOver reports whether a standby is about to take over from this cluster, or has done so.
	SwitchesOver() bool
}

// maxDescribedPartitions limits the number of partitions in one DescribeTopicPartitions response.
const maxDescribedPartitions = 2000

// describeTopicPartitions handles DescribeTopicPartitions (KIP-966). It returns one page of topics, sorted by name.
func (k *Listener) describeTopicPartitions(ctx context.Context, call *call, req *kmsg.DescribeTopicPartitionsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	view := k.viewCluster(ctx, call, codeListenerNotFound)
	view.operations = true
	left := int(req.ResponsePartitionLimit)
	if left <= 0 || left > maxDescribedPartitions {
		left = maxDescribedPartitions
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
		result, next := k.describeTopicPage(view, name, from, left)
		left -= max(len(result.Partitions), 1)
		resp.Topics = append(resp.Topics, result)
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

// wantedTopics returns the sorted names of the requested topics, or of all visible topics if none is named.
func (k *Listener) wantedTopics(call *call, req *kmsg.DescribeTopicPartitionsRequest) []string {
	var names []string
	for i := range req.Topics {
		names = append(names, req.Topics[i].Topic)
	}
	if len(req.Topics) == 0 {
		k.allTopics(func(t server.Topic) {
			if call.canDescribe(t.Name) {
				names = append(names, t.Name)
			}
		})
	}
	sort.Strings(names)
	return names
}

// describeTopicPage describes up to limit partitions of a topic, starting at partition from.
// next is the first partition of the next page, or -1 if the topic is complete.
func (k *Listener) describeTopicPage(view *clusterView, name string, from int32, limit int,
) (result kmsg.DescribeTopicPartitionsResponseTopic, next int32) {
	result = kmsg.NewDescribeTopicPartitionsResponseTopic()
	result.Topic = &name
	var t server.Topic
	var parts []server.PartitionInfo
	err := view.call.authorize(auth.Topic, name)
	if err == nil {
		t, err = k.broker.Topic(name)
	}
	if err == nil {
		parts, err = k.broker.PartitionStates(name)
	}
	if err != nil {
		result.ErrorCode = codeOf(err)
		if server.CheckTopicName(name) != nil {
			result.ErrorCode = codeInvalidTopic
		}
		return result, -1
	}
	result.TopicID, result.IsInternal = t.ID, t.Internal
	result.AuthorizedOperations = view.call.operations(view.operations, auth.Resource{Type: auth.Topic, Name: name})
	for i := int(from); i < len(parts); i++ {
		if len(result.Partitions) == limit {
			return result, int32(i)
		}
		p := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		p.Partition, p.LeaderEpoch = parts[i].Partition, parts[i].LeaderEpoch
		p.Replicas, p.ISR, p.OfflineReplicas = parts[i].Replicas, parts[i].ISR, offlineReplicas(&view.ClusterInfo, parts[i].Replicas)
		p.EligibleLeaderReplicas, p.LastKnownELR = append([]int32{}, parts[i].Eligible...), []int32{}
		p.LeaderID, p.ErrorCode = view.leader(parts[i].ServingLeader())
		result.Partitions = append(result.Partitions, p)
	}
	return result, -1
}
