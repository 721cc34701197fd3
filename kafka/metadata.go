package kafka

import (
	"context"
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// pageSize is the number of topics that allTopics requests from the broker at a time.
const pageSize = 1000

// metadata handles Metadata. It returns the brokers, and either the requested topics or all topics.
func (k *Listener) metadata(ctx context.Context, call *call, req *kmsg.MetadataRequest) kmsg.Response {
	resp := k.currentMetadata(ctx, call, req)
	call.frame.c.withdrawLeaders(resp)
	call.frame.c.limitLookups(call.received)
	return resp
}

func (k *Listener) currentMetadata(ctx context.Context, call *call, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	noListenerCode := codeListenerNotFound
	if req.Version < 6 { // older clients do not know LISTENER_NOT_FOUND
		noListenerCode = codeLeaderNotAvailable
	}
	view := k.viewCluster(ctx, call, noListenerCode)
	view.operations = req.IncludeTopicAuthorizedOperations
	resp.ClusterID, resp.ControllerID = &view.ClusterID, controller(&view.ClusterInfo)
	for _, e := range endpoints(ctx, &view.ClusterInfo, false) {
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = e.id, e.host, e.port, e.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	resp.AuthorizedOperations = call.operations(req.IncludeClusterAuthorizedOperations, auth.TheCluster())
	// Version 0 has no null list, so an empty list selects all topics.
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		k.allTopics(func(t server.Topic) {
			if call.canDescribe(t.Name) {
				resp.Topics = append(resp.Topics, k.describeTopic(view, t))
			}
		})
		return resp
	}
	create := req.Version < 4 || req.AllowAutoTopicCreation
	seen := seenSet[fetchKey]{}
	for i := range req.Topics {
		if seen.repeats(fetchKey{name: text(req.Topics[i].Topic), id: req.Topics[i].TopicID}) {
			continue // Kafka also ignores duplicates
		}
		resp.Topics = append(resp.Topics, k.findTopic(ctx, view, &req.Topics[i], create))
	}
	return resp
}

// allTopics calls visit for every topic, in name order.
func (k *Listener) allTopics(visit func(server.Topic)) {
	for after, more := "", true; more; {
		var list []server.Topic
		list, more = k.broker.Topics("", after, pageSize)
		for _, t := range list {
			visit(t)
			after = t.Name
		}
	}
}

// findTopic describes a topic that the request identifies by id or name. If create is set, it may create it.
func (k *Listener) findTopic(ctx context.Context, view *clusterView, want *kmsg.MetadataRequestTopic,
	create bool,
) kmsg.MetadataResponseTopic {
	t, err := k.resolve(ctx, view.call, want, create)
	if err == nil {
		return k.describeTopic(view, t)
	}
	result := kmsg.NewMetadataResponseTopic()
	result.ErrorCode, result.Topic, result.TopicID = codeOf(err), want.Topic, want.TopicID
	if want.Topic == nil && errors.Is(err, server.ErrUnknownTopic) {
		result.ErrorCode = codeUnknownTopicID
	}
	if errors.Is(err, errMutationQuota) {
		result.ErrorCode = codeLeaderNotAvailable
	}
	return result
}

func (k *Listener) resolve(ctx context.Context, call *call, want *kmsg.MetadataRequestTopic, create bool,
) (server.Topic, error) {
	if want.Topic == nil {
		return call.topicByID(want.TopicID)
	}
	if err := call.authorize(auth.Topic, *want.Topic); err != nil {
		return server.Topic{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, maxTimeout)
	defer cancel()
	create = create && !k.broker.JustDeleted(*want.Topic)
	if !create || !k.wouldCreate(*want.Topic) {
		return k.broker.ResolveTopic(ctx, *want.Topic, create)
	}
	if err := call.authorizeCreation(*want.Topic); err != nil {
		return server.Topic{}, err
	}
	// Metadata cannot report an exceeded quota. findTopic sends LEADER_NOT_AVAILABLE instead, which clients retry.
	if call.farOverQuota(controllerMutationRate) {
		return server.Topic{}, errMutationQuota
	}
	var t server.Topic
	err := call.mutate(math.MaxInt16, 1, func() (_ int32, err error) {
		t, err = k.broker.ResolveTopic(ctx, *want.Topic, true)
		return t.Partitions, err
	})
	return t, err
}

// wouldCreate reports whether resolving the name would create the topic automatically.
func (k *Listener) wouldCreate(name string) bool {
	_, err := k.broker.Topic(name)
	return errors.Is(err, server.ErrUnknownTopic) && server.CheckTopicName(name) == nil &&
		k.setting("auto.create.topics.enable") != "false"
}

func (k *Listener) describeTopic(view *clusterView, t server.Topic) kmsg.MetadataResponseTopic {
	result := kmsg.NewMetadataResponseTopic()
	result.Topic, result.TopicID, result.IsInternal = &t.Name, t.ID, t.Internal
	result.AuthorizedOperations = view.call.operations(view.operations, auth.Resource{Type: auth.Topic, Name: t.Name})
	parts, err := k.broker.PartitionStates(t.Name)
	if err != nil {
		result.ErrorCode = codeOf(err)
		return result
	}
	result.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(parts))
	for i := range parts {
		p := kmsg.NewMetadataResponseTopicPartition()
		p.Partition, p.LeaderEpoch = parts[i].Partition, parts[i].LeaderEpoch
		p.Replicas, p.ISR = parts[i].Replicas, parts[i].ISR
		p.OfflineReplicas = offlineReplicas(&view.ClusterInfo, parts[i].Replicas)
		p.Leader, p.ErrorCode = view.leader(parts[i].ServingLeader())
		result.Partitions = append(result.Partitions, p)
	}
	return result
}
