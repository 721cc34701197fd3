package api

import (
	"context"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
)

// ListPartitions implements GET /v1/topics/{topic}/partitions.
func (s *Server) ListPartitions(
	ctx context.Context, req gen.ListPartitionsRequestObject,
) (gen.ListPartitionsResponseObject, error) {
	list, err := s.broker.Partitions(ctx, req.Topic)
	if err != nil {
		return nil, err
	}
	out := gen.ListPartitions200JSONResponse{Partitions: make([]gen.Partition, len(list))}
	for i := range list {
		out.Partitions[i] = partitionJSON(list[i])
	}
	s.markUnderSpread(out.Partitions)
	return out, nil
}

// AddPartitions implements POST /v1/topics/{topic}/partitions.
func (s *Server) AddPartitions(
	ctx context.Context, req gen.AddPartitionsRequestObject,
) (gen.AddPartitionsResponseObject, error) {
	if req.Body.Count < 1 {
		return nil, problem.InvalidField("count", "expected the total number of partitions, 1 or more, got %d", req.Body.Count)
	}
	t, _ := s.broker.Topic(req.Topic) // AddPartitions reports an unknown topic
	added, growth := req.Body.Count-t.Partitions, server.Growth{Total: req.Body.Count, Force: deref(req.Body.Force)}
	var warnings []string
	if added > 0 && t.Name != "" {
		warnings = s.movedKeyWarnings(ctx, identityOf(ctx), t.Name, "more partitions", s.broker.TopicLimits(t).Compacted)
	}
	var err error
	switch {
	case !deref(req.Body.ValidateOnly):
		err = s.mutate(ctx, added, func() (_ int32, err error) {
			t, err = s.broker.AddPartitions(ctx, req.Topic, growth)
			return max(added, 0), err
		})
	case s.ext.resizes == nil:
		err = problem.InvalidField("validate_only", "this node cannot check a number of partitions")
	default:
		err = s.ext.resizes.CheckGrowth(req.Topic, growth)
	}
	if err != nil {
		return nil, err
	}
	out := topicJSON(s.redactConfigs(identityOf(ctx), t))
	out.Warnings = optionalWarnings(warnings)
	return gen.AddPartitions200JSONResponse(out), nil
}

// DescribePartition implements GET …/partitions/{partition}.
func (s *Server) DescribePartition(
	ctx context.Context, req gen.DescribePartitionRequestObject,
) (gen.DescribePartitionResponseObject, error) {
	info, err := s.partition(ctx, req.Topic, req.Partition)
	start, hw := offsetHeaders(info)
	return gen.DescribePartition200JSONResponse{
		Body:    partitionJSON(info),
		Headers: gen.DescribePartition200ResponseHeaders{LogStartOffset: start, LogHighWatermark: hw},
	}, err
}

// HeadPartition implements HEAD …/partitions/{partition}.
func (s *Server) HeadPartition(
	ctx context.Context, req gen.HeadPartitionRequestObject,
) (gen.HeadPartitionResponseObject, error) {
	info, err := s.partition(ctx, req.Topic, req.Partition)
	start, hw := offsetHeaders(info)
	return gen.HeadPartition200Response{
		Headers: gen.HeadPartition200ResponseHeaders{LogStartOffset: start, LogHighWatermark: hw},
	}, err
}

func (s *Server) partition(ctx context.Context, topic string, p int32) (server.PartitionInfo, error) {
	if p < 0 {
		return server.PartitionInfo{}, problem.InvalidParameter("partition", "expected an integer of 0 or more, got %d", p)
	}
	return s.broker.Partition(ctx, topic, p)
}

// offsetHeaders returns the values of Log-Start-Offset and Log-High-Watermark, or nil if this node does not know them.
func offsetHeaders(info server.PartitionInfo) (start, hw *int) {
	if !info.OffsetsKnown {
		return nil, nil
	}
	return new(int(info.Offsets.LogStart)), new(int(info.Offsets.HighWatermark))
}

func partitionJSON(info server.PartitionInfo) gen.Partition {
	out := gen.Partition{
		Partition: info.Partition, Leader: info.ServingLeader(), LeaderEpoch: info.LeaderEpoch,
		PartitionEpoch: &info.PartitionEpoch, Replicas: nonNil(info.Replicas), Isr: nonNil(info.ISR),
	}
	if len(info.Eligible) > 0 {
		out.Eligible = &info.Eligible
	}
	if len(info.WaitingFor) > 0 {
		out.WaitingFor = &info.WaitingFor
	}
	if len(info.Target) > 0 {
		out.Target = &info.Target
	}
	if info.OffsetsKnown {
		o := info.Offsets
		out.LogStartOffset, out.HighWatermark, out.LastStableOffset = &o.LogStart, &o.HighWatermark, &o.LastStable
		out.Bytes = &info.Bytes
	}
	if info.Tiered {
		out.LocalStartOffset, out.RemoteEndOffset, out.RemoteBytes = &info.LocalStart, &info.RemoteEnd, &info.RemoteBytes
	}
	return out
}
