package kafka

import (
	"context"
	"errors"
	"fmt"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// Errors that the listener itself detects in topic requests. requestCode maps them to Kafka error codes.
var (
	errDuplicateTopic      = errors.New("the request names the topic twice")
	errAssignment          = errors.New("the assignment must list consecutive partitions from 0, each with replicas")
	errAssignmentAndCounts = errors.New("specify either a replica assignment or a partition count and replication factor, not both")
	errNullConfig          = errors.New("a config's value is null")
	errPlacement           = errors.New("invalid replica assignment")
)

// The first API versions that support THROTTLING_QUOTA_EXCEEDED (KIP-599).
const (
	createStrict = 6
	deleteStrict = 5
	growStrict   = 3
)

// requestCode extends codeOf with the listener's own validation and quota errors.
func requestCode(err error) int16 {
	switch {
	case errors.Is(err, errDuplicateTopic), errors.Is(err, errAssignmentAndCounts), errors.Is(err, errResource), errors.Is(err, errPushQueue),
		errors.Is(err, errShareKey):
		return codeInvalidRequest
	case errors.Is(err, errAssignment), errors.Is(err, errPlacement):
		return codeInvalidAssignment
	case errors.Is(err, errNullConfig):
		return codeInvalidConfig
	case errors.Is(err, errMutationQuota):
		return codeThrottled
	}
	return codeOf(err)
}

// requestMessage extends message with the errors that requestCode maps.
func requestMessage(err error) *string {
	if err != nil && requestCode(err) != codeUnknown {
		return new(err.Error())
	}
	return message(err)
}

// createTopics handles CreateTopics. Any node accepts it and forwards the change to the controller.
func (k *Listener) createTopics(ctx context.Context, call *call, req *kmsg.CreateTopicsRequest) kmsg.Response {
	ctx, cancel := withRequestTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrCreateTopicsResponse()
	names := make(map[string]int)
	for i := range req.Topics {
		names[req.Topics[i].Topic]++
	}
	for i := range req.Topics {
		name := req.Topics[i].Topic
		if names[name] == 0 {
			continue // the request repeats this name, and the response already has a result for it
		}
		result := kmsg.NewCreateTopicsResponseTopic()
		result.Topic = name
		err := errDuplicateTopic
		if names[name] == 1 {
			err = k.createTopic(ctx, call, &req.Topics[i], req.ValidateOnly, &result)
		}
		names[name] = 0
		result.ErrorCode, result.ErrorMessage = requestCode(err), requestMessage(err)
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

func (k *Listener) createTopic(ctx context.Context, call *call, want *kmsg.CreateTopicsRequestTopic,
	validateOnly bool, result *kmsg.CreateTopicsResponseTopic,
) error {
	if err := call.authorize(auth.Topic, want.Topic); err != nil {
		return err
	}
	spec, err := topicSpec(want)
	if err != nil {
		return err
	}
	if err := call.authorizeValueSchema(spec.Configs[topicconfig.ValueSchema]); err != nil {
		return err
	}
	var t server.Topic
	create := func() (_ int32, err error) {
		t, err = k.broker.CreateTopic(ctx, spec)
		return t.Partitions, err
	}
	if spec.ValidateOnly = validateOnly; validateOnly {
		_, err = create()
	} else {
		err = call.mutate(createStrict, max(spec.Partitions, int32(len(spec.Assignment))), create)
	}
	if spec.Assignment != nil && errors.Is(err, server.ErrInvalidReplication) {
		err = fmt.Errorf("%w: %w", errPlacement, err)
	}
	if err != nil {
		return err
	}
	result.TopicID = t.ID
	k.warnNotInEffect(t, func(string) bool { return !validateOnly })
	if !call.allowed(auth.DescribeConfigs, auth.Resource{Type: auth.Topic, Name: want.Topic}) {
		result.ConfigErrorCode = codeTopicForbidden // the topic was still created (KIP-525)
		return nil
	}
	result.NumPartitions, result.ReplicationFactor = t.Partitions, t.ReplicationFactor
	for _, d := range k.topicConfigs(t) {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name, c.Value, c.Source = d.Name, d.Value, int8(d.Source)
		result.Configs = append(result.Configs, c)
	}
	return nil
}

// topicSpec converts a requested topic to a TopicSpec. A count of -1 selects the default.
func topicSpec(want *kmsg.CreateTopicsRequestTopic) (server.TopicSpec, error) {
	spec := server.TopicSpec{Name: want.Topic, Configs: make(map[string]string, len(want.Configs))}
	for _, c := range want.Configs {
		if c.Value == nil {
			return spec, fmt.Errorf("%w: %s", errNullConfig, c.Name)
		}
		spec.Configs[c.Name] = *c.Value
	}
	if len(want.ReplicaAssignment) > 0 {
		if want.NumPartitions != -1 || want.ReplicationFactor != -1 {
			return spec, errAssignmentAndCounts
		}
		var err error
		spec.Assignment, err = assignment(want.ReplicaAssignment)
		return spec, err
	}
	switch {
	case want.NumPartitions == 0 || want.NumPartitions < -1:
		return spec, fmt.Errorf("%w: %d", server.ErrInvalidPartitions, want.NumPartitions)
	case want.ReplicationFactor == 0 || want.ReplicationFactor < -1:
		return spec, fmt.Errorf("%w: %d", server.ErrInvalidReplication, want.ReplicationFactor)
	}
	spec.Partitions, spec.ReplicationFactor = max(want.NumPartitions, 0), max(want.ReplicationFactor, 0)
	return spec, nil
}

func assignment(list []kmsg.CreateTopicsRequestTopicReplicaAssignment) ([][]server.NodeID, error) {
	sort.Slice(list, func(i, j int) bool { return list[i].Partition < list[j].Partition })
	all := make([][]server.NodeID, 0, len(list))
	for i := range list {
		if list[i].Partition != int32(i) || len(list[i].Replicas) == 0 {
			return nil, errAssignment
		}
		all = append(all, list[i].Replicas)
	}
	return all, nil
}

// deleteTopics handles DeleteTopics. From version 6, topics can also be identified by id.
func (k *Listener) deleteTopics(ctx context.Context, call *call, req *kmsg.DeleteTopicsRequest) kmsg.Response {
	ctx, cancel := withRequestTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrDeleteTopicsResponse()
	wanted := req.Topics
	for _, name := range req.TopicNames {
		t := kmsg.NewDeleteTopicsRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		wanted = append(wanted, t)
	}
	for i := range wanted {
		result := kmsg.NewDeleteTopicsResponseTopic()
		result.Topic, result.TopicID = wanted[i].Topic, wanted[i].TopicID
		err := k.deleteTopic(ctx, call, &result)
		result.ErrorCode, result.ErrorMessage = requestCode(err), requestMessage(err)
		if wanted[i].Topic == nil && errors.Is(err, server.ErrUnknownTopic) {
			result.ErrorCode = codeUnknownTopicID
		}
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

// deleteTopic deletes the topic that result identifies, and fills in both its name and its id.
func (k *Listener) deleteTopic(ctx context.Context, call *call, result *kmsg.DeleteTopicsResponseTopic) error {
	var t server.Topic
	var err error
	if result.Topic == nil {
		t, err = call.topicByID(result.TopicID)
	} else if err = call.authorize(auth.Topic, *result.Topic); err == nil {
		t, err = k.broker.Topic(*result.Topic)
	}
	if err != nil {
		return err
	}
	result.Topic, result.TopicID = &t.Name, t.ID
	return call.mutate(deleteStrict, t.Partitions, func() (int32, error) { return t.Partitions, k.broker.DeleteTopic(ctx, t.Name) })
}

func (k *Listener) createPartitions(ctx context.Context, call *call, req *kmsg.CreatePartitionsRequest) kmsg.Response {
	ctx, cancel := withRequestTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrCreatePartitionsResponse()
	for i := range req.Topics {
		result := kmsg.NewCreatePartitionsResponseTopic()
		result.Topic = req.Topics[i].Topic
		err := k.addPartitions(ctx, call, &req.Topics[i], req.ValidateOnly)
		result.ErrorCode, result.ErrorMessage = requestCode(err), requestMessage(err)
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

func (k *Listener) addPartitions(ctx context.Context, call *call, want *kmsg.CreatePartitionsRequestTopic,
	validateOnly bool,
) error {
	if err := call.authorize(auth.Topic, want.Topic); err != nil {
		return err
	}
	t, err := k.broker.Topic(want.Topic)
	if err == nil {
		err = t.CheckNotMirrored()
	}
	if err != nil {
		return err
	}
	var assignment [][]server.NodeID
	for i := range want.Assignment {
		assignment = append(assignment, want.Assignment[i].Replicas)
	}
	switch {
	case want.Assignment != nil && len(assignment) != int(want.Count-t.Partitions) && want.Count > t.Partitions:
		return fmt.Errorf("%w: it lists %d partitions, but %d are being added",
			errPlacement, len(assignment), want.Count-t.Partitions)
	case want.Count == t.Partitions:
		return fmt.Errorf("%w: the topic already has %d partitions", server.ErrInvalidPartitions, t.Partitions)
	case want.Count < t.Partitions:
		return fmt.Errorf("%w: the topic has %d partitions, and the count cannot be reduced to %d",
			server.ErrInvalidPartitions, t.Partitions, want.Count)
	}
	growth := server.Growth{Total: want.Count, Assignment: assignment, ForceUnlessAddressed: true}
	if validateOnly {
		return k.broker.TopicLimits(t).CheckGrowth(t.Name, growth)
	}
	added := want.Count - t.Partitions
	err = call.mutate(growStrict, added, func() (int32, error) {
		_, err := k.broker.AddPartitions(ctx, want.Topic, growth)
		return added, err
	})
	if assignment != nil && errors.Is(err, server.ErrInvalidReplication) {
		err = fmt.Errorf("%w: %w", errPlacement, err)
	}
	return err
}
