package api

import (
	"context"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
)

// electionPlanner is a Broker that can describe an unclean election.
type electionPlanner interface {
	PlanUnclean(ctx context.Context, topic string, p int32, leader server.NodeID) (server.UncleanPlan, error)
}

// planUnclean is the dry run of an unclean election.
func (s *Server) planUnclean(ctx context.Context, topic string, p int32, leader server.NodeID,
) (gen.ElectLeadersResponseObject, error) {
	planner, ok := s.broker.(electionPlanner)
	if !ok {
		return nil, problem.InvalidField("dry_run", "is not supported by this node")
	}
	plan, err := planner.PlanUnclean(ctx, topic, p, leader)
	if err != nil {
		return nil, err
	}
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
	return gen.ElectLeaders200JSONResponse{Plan: out}, nil
}
