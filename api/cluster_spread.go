package api

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

type spreadRequestJSON struct {
	DryRun   bool   `json:"dry_run"`
	Throttle *int64 `json:"throttle_bytes_per_second"`
	MaxMoves *int   `json:"max_moves"`
}

type spreadStatusJSON struct {
	Running   bool           `json:"running"`
	StartedAt time.Time      `json:"started_at,omitzero"`
	Throttle  int64          `json:"throttle_bytes_per_second,omitempty"`
	MaxMoves  int            `json:"max_moves,omitempty"`
	Planned   int            `json:"planned,omitempty"`
	Moving    int            `json:"moving"`
	Remaining spreadPlanJSON `json:"remaining"`
}

type spreadPlanJSON struct {
	TotalMoves   int              `json:"total_moves"`
	TotalSkipped int              `json:"total_skipped"`
	Moves        []spreadMoveJSON `json:"moves"`
	Skipped      []spreadSkipJSON `json:"skipped"`
	Nodes        []spreadNodeJSON `json:"nodes"`
}

type spreadMoveJSON struct {
	Topic     string          `json:"topic"`
	Partition int32           `json:"partition"`
	From      []server.NodeID `json:"from"`
	To        []server.NodeID `json:"to"`
	Reason    string          `json:"reason"`
}

type spreadSkipJSON struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Reason    string `json:"reason"`
	Detail    string `json:"detail"`
}

type spreadNodeJSON struct {
	ID            server.NodeID `json:"id"`
	Rack          string        `json:"rack,omitempty"`
	Excluded      string        `json:"excluded,omitempty"`
	Replicas      int           `json:"replicas"`
	ReplicasAfter int           `json:"replicas_after"`
	Leaders       int           `json:"leaders"`
	LeadersAfter  int           `json:"leaders_after"`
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

func (s *Server) spreadStatusJSON(ctx context.Context, status server.SpreadStatus) spreadStatusJSON {
	return spreadStatusJSON{
		Running: status.Running, StartedAt: status.StartedAt, Throttle: status.Options.Throttle, MaxMoves: status.Options.MaxMoves,
		Planned: status.Planned, Moving: status.Moving, Remaining: s.spreadPlanJSON(ctx, status.Remaining),
	}
}

// spreadPlanJSON lists at most a page of moves and of skipped partitions, and only those of
// topics that the caller may describe. The totals count all of them.
func (s *Server) spreadPlanJSON(ctx context.Context, plan server.SpreadPlan) spreadPlanJSON {
	who := identityOf(ctx)
	out := spreadPlanJSON{
		TotalMoves: len(plan.Moves), TotalSkipped: len(plan.Skipped),
		Moves: []spreadMoveJSON{}, Skipped: []spreadSkipJSON{}, Nodes: make([]spreadNodeJSON, len(plan.Nodes)),
	}
	for _, m := range plan.Moves {
		if len(out.Moves) < s.limits.MaxPage && s.authz.MayDescribe(who, auth.Topic, m.Topic) {
			out.Moves = append(out.Moves, spreadMoveJSON(m))
		}
	}
	for _, skip := range plan.Skipped {
		if len(out.Skipped) < s.limits.MaxPage && s.authz.MayDescribe(who, auth.Topic, skip.Topic) {
			out.Skipped = append(out.Skipped, spreadSkipJSON(skip))
		}
	}
	for i, n := range plan.Nodes {
		out.Nodes[i] = spreadNodeJSON(n)
	}
	return out
}
