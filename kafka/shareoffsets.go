package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/queue"
)

// describeShareOffsets handles DescribeShareGroupOffsets. Any node can respond, because the offsets come from the
// partitions' leaders, not from the group's coordinator. As in Kafka, an unknown group has no offsets.
func (k *Listener) describeShareOffsets(ctx context.Context, call *call, req *kmsg.DescribeShareGroupOffsetsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	seen := seenSet[string]{}
	for i := range req.Groups {
		want := &req.Groups[i]
		if seen.repeats(want.GroupID) {
			continue
		}
		g := kmsg.NewDescribeShareGroupOffsetsResponseGroup()
		g.GroupID = want.GroupID
		var err error
		g.Topics, err = k.shareOffsets(ctx, call, want)
		g.ErrorCode, g.ErrorMessage = shareGroupError(err)
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

func (k *Listener) shareOffsets(ctx context.Context, call *call, want *kmsg.DescribeShareGroupOffsetsRequestGroup,
) (list []kmsg.DescribeShareGroupOffsetsResponseGroupTopic, err error) {
	if err := call.authorize(auth.Group, want.GroupID); err != nil {
		return nil, err
	}
	statuses, err := k.partitionStatuses(ctx, want.GroupID)
	if err != nil {
		return nil, err
	}
	topics := want.Topics
	if topics == nil {
		for _, name := range slices.Sorted(maps.Keys(statuses)) {
			if call.canDescribe(name) {
				all := slices.Sorted(maps.Keys(statuses[name]))
				topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: name, Partitions: all})
			}
		}
	}
	for i := range topics {
		t := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
		t.Topic = topics[i].Topic
		denied := call.authorize(auth.Topic, t.Topic)
		if denied == nil {
			if topic, err := k.broker.Topic(t.Topic); err == nil {
				t.TopicID = topic.ID
			}
		}
		for _, index := range topics[i].Partitions {
			p := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
			p.Partition, p.StartOffset, p.Lag = index, -1, -1
			switch status := statuses[t.Topic][index]; {
			case denied != nil:
				p.ErrorCode = codeOf(denied) // no message: one per partition would inflate the response
			case status == nil:
			case status.Unavailable:
				p.ErrorCode = codeLeaderNotAvailable
			default:
				p.StartOffset, p.LeaderEpoch, p.Lag = status.Start, status.LeaderEpoch, status.Waiting+status.Locked+status.Delayed
			}
			t.Partitions = append(t.Partitions, p)
		}
		list = append(list, t)
	}
	return list, nil
}

// partitionStatuses returns the state of a queue by topic and partition, or nothing if it does not exist.
func (k *Listener) partitionStatuses(ctx context.Context, name string) (map[string]map[int32]*queue.PartitionStatus, error) {
	q, err := k.queues.Catalog.Get(ctx, name)
	if errors.Is(err, queue.ErrUnknownQueue) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	byTopic := map[string]map[int32]*queue.PartitionStatus{}
	for _, status := range k.queues.Catalog.Status(ctx, q) {
		for i := range status.Partitions {
			p := &status.Partitions[i]
			if byTopic[p.Topic] == nil {
				byTopic[p.Topic] = map[int32]*queue.PartitionStatus{}
			}
			byTopic[p.Topic][p.Index] = p
		}
	}
	return byTopic, nil
}

// authorizedTopic returns a topic for which the client has the API's permission.
func (k *Listener) authorizedTopic(call *call, name string) (server.Topic, error) {
	if err := call.authorize(auth.Topic, name); err != nil {
		return server.Topic{}, err
	}
	return k.broker.Topic(name)
}

// alterShareOffsets handles AlterShareGroupOffsets. As in Kafka, it creates the group if necessary.
func (k *Listener) alterShareOffsets(ctx context.Context, call *call, req *kmsg.AlterShareGroupOffsetsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	resp := kmsg.NewPtrAlterShareGroupOffsetsResponse()
	err := call.authorize(auth.Group, req.GroupID)
	if err == nil {
		offsets := map[string]map[int32]int64{}
		for i := range req.Topics {
			resp.Topics = append(resp.Topics, k.collectStartOffsets(call, &req.Topics[i], offsets))
		}
		err = k.resetQueue(ctx, call, req.GroupID, offsets)
	}
	if err != nil {
		resp.Topics = nil
		resp.ErrorCode, resp.ErrorMessage = shareGroupError(err)
	}
	return resp
}

// collectStartOffsets adds the valid offsets of a topic to offsets, and returns the result for each partition.
func (k *Listener) collectStartOffsets(call *call, want *kmsg.AlterShareGroupOffsetsRequestTopic, offsets map[string]map[int32]int64,
) kmsg.AlterShareGroupOffsetsResponseTopic {
	t := kmsg.NewAlterShareGroupOffsetsResponseTopic()
	topic, err := k.authorizedTopic(call, want.Topic)
	t.Topic, t.TopicID = want.Topic, topic.ID
	for i, from := range want.Partitions {
		p := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
		p.Partition = from.Partition
		switch {
		case err != nil:
			if p.ErrorCode = codeOf(err); i == 0 { // only one message, to keep the response small
				p.ErrorMessage = message(err)
			}
		case from.Partition < 0 || from.Partition >= topic.Partitions:
			p.ErrorCode = codeUnknownTopic
		case from.StartOffset < 0:
			p.ErrorCode, p.ErrorMessage = codeInvalidRequest, kmsg.StringPtr("the start offset must not be negative")
		default:
			if offsets[topic.Name] == nil {
				offsets[topic.Name] = map[int32]int64{}
			}
			offsets[topic.Name][from.Partition] = from.StartOffset
		}
		t.Partitions = append(t.Partitions, p)
	}
	return t
}

func (k *Listener) resetQueue(ctx context.Context, call *call, name string, offsets map[string]map[int32]int64) error {
	if _, err := k.emptyQueue(ctx, name); err != nil && !errors.Is(err, queue.ErrUnknownQueue) {
		return err
	}
	if len(offsets) == 0 {
		return nil
	}
	if _, err := k.addTopics(ctx, call, name, slices.Sorted(maps.Keys(offsets))); err != nil {
		return err
	}
	return call.audited(ctx, func(ctx context.Context) (string, error) {
		return describeQueueReset(name, offsets), k.queues.Catalog.Reset(ctx, name, offsets)
	})
}

// deleteShareOffsets handles DeleteShareGroupOffsets. It removes topics from the queue, so the next
// member that subscribes to one starts at share.auto.offset.reset.
func (k *Listener) deleteShareOffsets(ctx context.Context, call *call, req *kmsg.DeleteShareGroupOffsetsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	resp := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	var q *queue.Queue
	err := call.authorize(auth.Group, req.GroupID)
	if err == nil {
		q, err = k.emptyQueue(ctx, req.GroupID)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = shareGroupError(err)
		return resp
	}
	removed := map[string]bool{}
	for i := range req.Topics {
		t := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		t.Topic = req.Topics[i].Topic
		topic, err := k.authorizedTopic(call, t.Topic)
		switch reads := slices.Contains(q.Settings.Topics, t.Topic); {
		case reads && errors.Is(err, server.ErrUnknownTopic): // remove a deleted topic too: it counts toward MaxTopics
			err = nil
		case !reads && err == nil:
			err = fmt.Errorf("%w: the share group has no offsets for it", server.ErrUnknownTopic)
		}
		if t.ErrorCode, t.ErrorMessage = codeOf(err), message(err); err == nil {
			t.TopicID, removed[t.Topic] = topic.ID, true
		}
		resp.Topics = append(resp.Topics, t)
	}
	if err := k.removeTopics(ctx, call, q.Name, removed); err != nil {
		resp.Topics = nil
		resp.ErrorCode, resp.ErrorMessage = shareGroupError(err)
	}
	return resp
}

func (k *Listener) removeTopics(ctx context.Context, call *call, name string, topics map[string]bool) error {
	if len(topics) == 0 {
		return nil
	}
	_, err := call.configureQueue(ctx, name, func(s *queue.Settings) (queue.Settings, error) {
		if s == nil {
			return queue.Settings{}, fmt.Errorf("%w: %q was deleted", group.ErrUnknownGroup, name)
		}
		s.Topics = slices.DeleteFunc(s.Topics, func(topic string) bool { return topics[topic] })
		return *s, nil
	})
	return err
}
