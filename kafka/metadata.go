package kafka

import (
	"context"
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// pageSize is how many topics are taken from the broker at a time.
const pageSize = 1000

// metadata answers Metadata: brokers, and topics by name, by id, or all.
func (k *Listener) metadata(ctx context.Context, call *call, req *kmsg.MetadataRequest) kmsg.Response {
	resp := kmsg.NewPtrMetadataResponse()
	unreached := codeListenerNotFound
	if req.Version < 6 { // clients before don't know it
		unreached = codeLeaderNotAvailable
	}
	seen := k.see(ctx, call, unreached)
	seen.operations = req.IncludeTopicAuthorizedOperations
	resp.ClusterID, resp.ControllerID = &seen.ClusterID, controller(&seen.ClusterInfo)
	for _, e := range endpoints(ctx, &seen.ClusterInfo, false) {
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = e.id, e.host, e.port, e.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	resp.AuthorizedOperations = call.operations(req.IncludeClusterAuthorizedOperations, auth.TheCluster())
	// Version 0 has no null: an empty list means all.
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		k.allTopics(func(t server.Topic) {
			if call.sees(t.Name) {
				resp.Topics = append(resp.Topics, k.describeTopic(seen, t))
			}
		})
		return resp
	}
	create := req.Version < 4 || req.AllowAutoTopicCreation
	asked := once[fetchKey]{}
	for i := range req.Topics {
		if asked.again(fetchKey{name: text(req.Topics[i].Topic), id: req.Topics[i].TopicID}) {
			continue // Kafka takes them for a set, too
		}
		resp.Topics = append(resp.Topics, k.findTopic(ctx, seen, &req.Topics[i], create))
	}
	return resp
}

// allTopics visits every topic by name.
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

// findTopic describes a topic that was asked for by id or name.
func (k *Listener) findTopic(ctx context.Context, seen *sight, want *kmsg.MetadataRequestTopic,
	create bool,
) kmsg.MetadataResponseTopic {
	t, err := k.resolve(ctx, seen.call, want, create)
	if err == nil {
		return k.describeTopic(seen, t)
	}
	answer := kmsg.NewMetadataResponseTopic()
	answer.ErrorCode, answer.Topic, answer.TopicID = codeOf(err), want.Topic, want.TopicID
	if want.Topic == nil && errors.Is(err, server.ErrUnknownTopic) {
		answer.ErrorCode = codeUnknownTopicID
	}
	if errors.Is(err, errMutations) {
		answer.ErrorCode = codeLeaderNotAvailable
	}
	return answer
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
	// Metadata has no error code for this quota. Clients retry after LEADER_NOT_AVAILABLE.
	if call.farOver(controllerMutationRate) {
		return server.Topic{}, errMutations
	}
	var t server.Topic
	err := call.mutate(math.MaxInt16, 1, func() (_ int32, err error) {
		t, err = k.broker.ResolveTopic(ctx, *want.Topic, true)
		return t.Partitions, err
	})
	return t, err
}

// wouldCreate tells whether the broker makes a topic that it is asked for.
func (k *Listener) wouldCreate(name string) bool {
	_, err := k.broker.Topic(name)
	return errors.Is(err, server.ErrUnknownTopic) && server.CheckTopicName(name) == nil &&
		k.setting("auto.create.topics.enable") != "false"
}

func (k *Listener) describeTopic(seen *sight, t server.Topic) kmsg.MetadataResponseTopic {
	answer := kmsg.NewMetadataResponseTopic()
	answer.Topic, answer.TopicID, answer.IsInternal = &t.Name, t.ID, t.Internal
	answer.AuthorizedOperations = seen.call.operations(seen.operations, auth.Resource{Type: auth.Topic, Name: t.Name})
	parts, err := k.broker.PartitionStates(t.Name)
	if err != nil {
		answer.ErrorCode = codeOf(err)
		return answer
	}
	answer.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(parts))
	for i := range parts {
		p := kmsg.NewMetadataResponseTopicPartition()
		p.Partition, p.LeaderEpoch = parts[i].Partition, parts[i].LeaderEpoch
		p.Replicas, p.ISR = parts[i].Replicas, parts[i].ISR
		p.OfflineReplicas = away(&seen.ClusterInfo, parts[i].Replicas)
		p.Leader, p.ErrorCode = seen.leader(parts[i].ServingLeader())
		answer.Partitions = append(answer.Partitions, p)
	}
	return answer
}
