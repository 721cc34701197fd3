package api

import (
	"context"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
)

// ElectLeaders implements POST /v1/cluster/elections.
func (s *Server) ElectLeaders(
	ctx context.Context, req gen.ElectLeadersRequestObject,
) (gen.ElectLeadersResponseObject, error) {
	e := deref(req.Body)
	topic := deref(e.Topic)
	switch {
	case e.Topic != nil && topic == "":
		return nil, problem.InvalidField("topic", "is empty; omit it to select all topics")
	case deref(e.DryRun) && !deref(e.Unclean):
		return nil, problem.InvalidField("dry_run", "applies only to unclean elections; other elections lose no records")
	case e.Partition != nil || deref(e.Unclean) || e.Leader != nil:
		return s.electOne(ctx, topic, &e)
	}
	n, err := s.broker.ElectPreferred(ctx, topic)
	return gen.ElectLeaders200JSONResponse{Elected: int32(n)}, err
}

// electOne elects the leader of one partition.
func (s *Server) electOne(ctx context.Context, topic string, e *gen.Election,
) (gen.ElectLeadersResponseObject, error) {
	unclean := deref(e.Unclean)
	switch {
	case topic == "":
		return nil, problem.InvalidField("topic", "is required for an unclean election and for an election of one partition")
	case e.Partition == nil:
		return nil, problem.InvalidField("partition", "is required: an unclean election applies to one partition; POST /v1/cluster/recovery covers all")
	case e.Leader != nil && !unclean:
		return nil, problem.InvalidField("leader", "applies only to unclean elections; the preferred leader is always the first replica")
	case deref(e.DryRun):
		return s.planUnclean(ctx, topic, *e.Partition, deref(e.Leader))
	}
	var err error
	if unclean {
		err = s.broker.ElectUnclean(ctx, topic, *e.Partition, deref(e.Leader))
	} else {
		err = s.broker.ElectLeader(ctx, topic, *e.Partition)
	}
	return gen.ElectLeaders200JSONResponse{Elected: 1}, err
}

// planUnclean is the dry run of an unclean election.
func (s *Server) planUnclean(ctx context.Context, topic string, p int32, leader server.NodeID,
) (gen.ElectLeadersResponseObject, error) {
	if s.ext.elections == nil {
		return nil, problem.InvalidField("dry_run", "is not supported by this node")
	}
	plan, err := s.ext.elections.PlanUnclean(ctx, topic, p, leader)
	if err != nil {
		return nil, err
	}
	return gen.ElectLeaders200JSONResponse{Plan: electionPlanJSON(plan)}, nil
}

func electionPlanJSON(plan server.UncleanPlan) *gen.ElectionPlan {
	out := &gen.ElectionPlan{Leader: plan.Leader}
	for _, r := range plan.Replicas {
		log := gen.ReplicaLog{Node: r.Node, Alive: r.Alive, Complete: r.Complete}
		if r.Known {
			log.LogStartOffset, log.LogEndOffset, log.LastEpoch, log.TruncatedOffsets = &r.Start, &r.End, &r.LastEpoch, &r.Truncated
		}
		if r.Node == plan.Leader {
			out.LostFromOffset = log.LogEndOffset
		}
		out.Replicas = append(out.Replicas, log)
	}
	return out
}
