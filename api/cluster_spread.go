package api

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
)

type spreadRequestJSON struct {
	DryRun   bool   `json:"dry_run"`
	Throttle *int64 `json:"throttle_bytes_per_second"`
	MaxMoves *int   `json:"max_moves"`
}

// withSpreader adapts a handler that needs the broker to be a spreader.
func (s *Server) withSpreader(next func(spreader, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		if s.ext.spread == nil {
			return problem.Errorf(problem.CodeNotFound, "this node does not support spreading replicas")
		}
		return next(s.ext.spread, w, r)
	})
}

// startSpread implements POST /v1/cluster/spread.
func (s *Server) startSpread(b spreader, w http.ResponseWriter, r *http.Request) error {
	var body spreadRequestJSON
	if r.Body != http.NoBody {
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			return err
		}
	}
	options, err := body.options()
	if err != nil {
		return err
	}
	ctx := r.Context()
	if body.DryRun {
		plan, err := b.PlanSpread(ctx)
		if err != nil {
			return err
		}
		return response.WriteJSON(w, s.spreadPlanJSON(ctx, plan))
	}
	plan, err := b.StartSpread(ctx, options)
	if err != nil {
		return err
	}
	return response.WriteJSONStatus(w, http.StatusAccepted, "", s.spreadPlanJSON(ctx, plan))
}

func (r spreadRequestJSON) options() (server.SpreadOptions, error) {
	if n := r.MaxMoves; n != nil && (*n < 1 || *n > server.MaxSpreadMoves) {
		return server.SpreadOptions{}, problem.InvalidField("max_moves", "expected 1 to %d, got %d", server.MaxSpreadMoves, *n)
	}
	throttle := deref(r.Throttle)
	if throttle != 0 && throttle < minThrottle {
		return server.SpreadOptions{}, problem.InvalidField("throttle_bytes_per_second",
			"expected %d or more, or 0 for no limit, got %d", minThrottle, throttle)
	}
	return server.SpreadOptions{Throttle: throttle, KeepThrottle: r.Throttle == nil, MaxMoves: deref(r.MaxMoves)}, nil
}

// describeSpread implements GET /v1/cluster/spread.
func (s *Server) describeSpread(b spreader, w http.ResponseWriter, r *http.Request) error {
	status, err := b.SpreadStatus(r.Context())
	if err != nil {
		return err
	}
	return response.WriteJSON(w, s.spreadStatusJSON(r.Context(), status))
}

// stopSpread implements DELETE /v1/cluster/spread.
func (s *Server) stopSpread(b spreader, w http.ResponseWriter, r *http.Request) error {
	status, err := b.StopSpread(r.Context())
	if err != nil {
		return err
	}
	return response.WriteJSON(w, s.spreadStatusJSON(r.Context(), status))
}

func (s *Server) spreadStatusJSON(ctx context.Context, status server.SpreadStatus) client.SpreadStatus {
	return client.SpreadStatus{
		Running: status.Running, StartedAt: status.StartedAt, Planned: status.Planned, Moving: status.Moving,
		SpreadOptions: client.SpreadOptions{Throttle: optional(status.Options.Throttle), MaxMoves: status.Options.MaxMoves},
		Remaining:     s.spreadPlanJSON(ctx, status.Remaining),
	}
}

// spreadPlanJSON lists at most a page of moves and of skipped partitions, and only those of
// topics that the caller may describe. The totals count all of them.
func (s *Server) spreadPlanJSON(ctx context.Context, plan server.SpreadPlan) client.SpreadPlan {
	who := identityOf(ctx)
	out := client.SpreadPlan{
		TotalMoves: len(plan.Moves), TotalSkipped: len(plan.Skipped),
		Moves: []client.SpreadMove{}, Skipped: []client.SpreadSkip{}, Nodes: make([]client.SpreadNode, len(plan.Nodes)),
	}
	for _, m := range plan.Moves {
		if len(out.Moves) < s.limits.MaxPage && s.authz.MayDescribe(who, auth.Topic, m.Topic) {
			out.Moves = append(out.Moves, client.SpreadMove(m))
		}
	}
	for _, skip := range plan.Skipped {
		if len(out.Skipped) < s.limits.MaxPage && s.authz.MayDescribe(who, auth.Topic, skip.Topic) {
			out.Skipped = append(out.Skipped, client.SpreadSkip(skip))
		}
	}
	for i, n := range plan.Nodes {
		out.Nodes[i] = client.SpreadNode(n)
	}
	return out
}
