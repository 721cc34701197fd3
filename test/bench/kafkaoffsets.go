package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// endPoll is how often awaitEnds checks. A server's measured CPU time includes these requests.
const endPoll = 20 * time.Millisecond

// endOffsets returns the high watermarks of a topic, by partition.
func endOffsets(ctx context.Context, client *kgo.Client, topic string, partitions int) ([]int64, error) {
	t := kmsg.ListOffsetsRequestTopic{Topic: topic}
	for i := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = int32(i), -1
		t.Partitions = append(t.Partitions, p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	ends := make([]int64, partitions)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kafkaError(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("the end of %s/%d: %w", topic, p.Partition, err)
			}
			ends[p.Partition] = p.Offset
		}
	}
	return ends, nil
}

// awaitEnds waits until every partition exists and has reached an offset, and returns their high watermarks.
func (s *kafkaServer) awaitEnds(ctx context.Context, topic string, least []int64) (ends []int64, err error) {
	client, err := s.client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	check := func() error {
		if ends, err = endOffsets(ctx, client, topic, len(least)); err != nil {
			return err
		}
		for i, end := range ends {
			if end < least[i] {
				return fmt.Errorf("%s/%d ends at %d, before %d", topic, i, end, least[i])
			}
		}
		return nil
	}
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(endPoll) {
		if err := check(); err == nil {
			return ends, nil
		} else if ctx.Err() != nil || time.Now().After(deadline) {
			return nil, fmt.Errorf("%w%s", err, s.logs())
		}
	}
}

// deleteRecords empties a topic, and returns where its partitions now start.
func (s *kafkaServer) deleteRecords(ctx context.Context, topic string, partitions int) ([]int64, error) {
	client, err := s.client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	t := kmsg.DeleteRecordsRequestTopic{Topic: topic}
	for i := range partitions {
		t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: int32(i), Offset: -1})
	}
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	starts := make([]int64, partitions)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kafkaError(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("delete the records of %s/%d: %w", topic, p.Partition, err)
			}
			starts[p.Partition] = p.LowWatermark
		}
	}
	return starts, nil
}

// consumeAt makes a client read each partition from an offset.
func consumeAt(topic string, offsets []int64) kgo.Opt {
	at := map[int32]kgo.Offset{}
	for i, offset := range offsets {
		at[int32(i)] = kgo.NewOffset().At(offset)
	}
	return kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: at})
}
