package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/server/when"
)

// maxCommitMetadata is the most bytes of metadata in a committed offset, as in Kafka.
const maxCommitMetadata = 4096

// GroupOffsets implements GET /v1/groups/{group}/offsets.
func (s *Server) GroupOffsets(
	ctx context.Context, req gen.GroupOffsetsRequestObject,
) (gen.GroupOffsetsResponseObject, error) {
	d, err := s.describeGroup(ctx, req.Group)
	if err != nil {
		return nil, err
	}
	out := gen.GroupOffsets200JSONResponse{Group: req.Group, Offsets: make([]gen.GroupOffset, len(d.Offsets))}
	for i := range d.Offsets {
		o := &d.Offsets[i]
		out.Offsets[i] = gen.GroupOffset{
			Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata,
			CommittedAt: time.UnixMilli(o.At).UTC(),
		}
	}
	return out, nil
}

// ResetGroup implements PUT /v1/groups/{group}/offsets.
func (s *Server) ResetGroup(
	ctx context.Context, req gen.ResetGroupRequestObject,
) (gen.ResetGroupResponseObject, error) {
	if err := checkGroup(req.Group); err != nil {
		return nil, err
	}
	if err := s.authz.Require(identityOf(ctx), auth.Read, auth.Resource{Type: auth.Topic, Name: req.Body.Topic}); err != nil {
		return nil, err
	}
	partitions, topic, err := s.resetPartitions(req.Body)
	if err != nil {
		return nil, err
	}
	d, err := s.groups.Describe(ctx, req.Group)
	if err != nil && !errors.Is(err, group.ErrUnknownGroup) {
		return nil, err
	}
	before := make(map[group.TopicPartition]int64)
	for i := range d.Offsets {
		before[d.Offsets[i].TopicPartition] = d.Offsets[i].Offset
	}
	out := gen.ResetGroup200JSONResponse{Group: req.Group, DryRun: deref(req.Body.DryRun), Offsets: []gen.OffsetMove{}}
	var commits []coordinator.Committed
	offsets, err := s.resetOffsets(ctx, topic, partitions, req.Body)
	if err != nil {
		return nil, err
	}
	for i, p := range partitions {
		to, tp := offsets[i], group.TopicPartition{Topic: topic.Name, Partition: p}
		move := gen.OffsetMove{Topic: topic.Name, Partition: p, To: to}
		if from, ok := before[tp]; ok {
			move.From = &from
		}
		out.Offsets = append(out.Offsets, move)
		commits = append(commits, coordinator.Committed{
			TopicPartition: tp, Commit: group.Commit{
				Offset: to, LeaderEpoch: -1, Metadata: deref(req.Body.Metadata), TopicID: topic.ID, Mirrored: deref(req.Body.Mirrored),
			},
		})
	}
	if out.DryRun {
		return out, nil
	}
	return out, s.groups.Reset(ctx, req.Group, commits)
}

// resetPartitions validates a reset and returns its partitions, sorted, and its topic.
func (s *Server) resetPartitions(body *gen.OffsetReset) ([]int32, server.Topic, error) {
	if err := s.checkReset(body); err != nil {
		return nil, server.Topic{}, err
	}
	t, err := s.broker.Topic(body.Topic)
	if err != nil {
		return nil, t, err
	}
	if body.Partitions == nil {
		all := make([]int32, t.Partitions)
		for p := range all {
			all[p] = int32(p)
		}
		return all, t, nil
	}
	list := slices.Compact(slices.Sorted(slices.Values(*body.Partitions)))
	for _, p := range list {
		if p < 0 || p >= t.Partitions {
			return nil, t, problem.InvalidField("partitions", "topic %s has partitions 0 to %d, not %d", t.Name, t.Partitions-1, p)
		}
	}
	if len(list) == 0 {
		return nil, t, problem.InvalidField("partitions", "is empty; list at least one partition, or omit the field to select all")
	}
	return list, t, nil
}

// checkReset validates a reset and converts its time, if it has one, to Unix milliseconds.
func (s *Server) checkReset(body *gen.OffsetReset) error {
	inRange := func(v *int64) bool { return v != nil && *v >= 0 && *v <= server.MaxOffset }
	switch to := body.To; {
	case len(deref(body.Metadata)) > maxCommitMetadata:
		return problem.InvalidField("metadata", "has %d bytes, and the limit is %d", len(*body.Metadata), maxCommitMetadata)
	case body.Offset != nil && to != gen.OffsetResetToOffset, to == gen.OffsetResetToOffset && !inRange(body.Offset):
		return problem.InvalidField("offset", `must be used with "to":"offset" and be an integer from 0 to %d`, server.MaxOffset)
	case body.Timestamp != nil && to != gen.OffsetResetToTimestamp, to == gen.OffsetResetToTimestamp && !inRange(body.Timestamp):
		return problem.InvalidField("timestamp", `must be used with "to":"timestamp" and be Unix milliseconds from 0 to %d`,
			server.MaxOffset)
	case to == gen.OffsetResetToTimestamp:
		*body.Timestamp = when.Millis(*body.Timestamp)
	case when.Before1970(string(to), s.now().UTC()):
		body.To = gen.OffsetResetToEarliest
	case to != gen.OffsetResetToEarliest && to != gen.OffsetResetToLatest && to != gen.OffsetResetToOffset:
		at, err := when.Parse(string(to), s.now().UTC())
		if err != nil {
			return problem.InvalidField("to", "expected earliest, latest, offset, timestamp or a time, got %s; %v", problem.Quote(string(to)), err)
		}
		body.To, body.Timestamp = gen.OffsetResetToTimestamp, new(at.UnixMilli())
	}
	return nil
}

func (s *Server) resetOffsets(ctx context.Context, topic server.Topic, partitions []int32, body *gen.OffsetReset) ([]int64, error) {
	offsets := make([]int64, len(partitions))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(1)
	if topic.Configs[topicconfig.RemoteStorage] == "true" {
		g.SetLimit(server.ParallelTieredLookups)
	}
	for i, p := range partitions {
		g.Go(func() (err error) {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			offsets[i], err = s.resetTo(ctx, topic.Name, p, body)
			return err
		})
	}
	return offsets, g.Wait()
}

// resetTo returns the new offset of one partition.
func (s *Server) resetTo(ctx context.Context, topic string, p int32, body *gen.OffsetReset) (int64, error) {
	o, err := s.broker.Offsets(ctx, topic, p)
	if err != nil {
		return 0, err
	}
	switch body.To {
	case gen.OffsetResetToEarliest:
		return o.LogStart, nil
	case gen.OffsetResetToOffset:
		return min(max(*body.Offset, o.LogStart), o.HighWatermark), s.checkAsOf(ctx, topic, p, *body.Offset)
	case gen.OffsetResetToTimestamp:
		offset, _, ok, err := s.reads.CommittedSince(ctx, topic, p, *body.Timestamp)
		if err != nil || ok {
			return offset, err
		}
	}
	return o.HighWatermark, nil
}
