package api

import (
	"encoding/json"
	"net/http"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server/auth"
)

type recoveryRequestJSON struct {
	Topic          *string `json:"topic"`
	DryRun         bool    `json:"dry_run"`
	AcceptDataLoss bool    `json:"accept_data_loss"`
}

type recoveryJSON struct {
	Offline      int                     `json:"offline"`
	Failed       int                     `json:"failed"`
	Partitions   []partitionRecoveryJSON `json:"partitions"`
	Damaged      int                     `json:"damaged"`
	StillDamaged int                     `json:"still_damaged"`
	Damage       []damageRecoveryJSON    `json:"damage,omitempty"`
}

type partitionRecoveryJSON struct {
	Topic     string            `json:"topic"`
	Partition int32             `json:"partition"`
	Plan      *gen.ElectionPlan `json:"plan,omitempty"`
	Error     string            `json:"error,omitempty"`
}

// recoverPartitions implements POST /v1/cluster/recovery.
func (s *Server) recoverPartitions(w http.ResponseWriter, r *http.Request) error {
	var body recoveryRequestJSON
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return err
	}
	switch {
	case s.ext.recovery == nil:
		return problem.Errorf(problem.CodeNotFound, "this node does not support recovering partitions")
	case body.Topic != nil && *body.Topic == "":
		return problem.InvalidField("topic", "is empty; omit it to select all topics")
	case !body.DryRun && !body.AcceptDataLoss:
		return problem.InvalidField("accept_data_loss", "must be true, because acknowledged records may be lost; dry_run shows which")
	}
	list, err := s.ext.recovery.Recover(r.Context(), deref(body.Topic), body.DryRun)
	if err != nil {
		return err
	}
	who, out := identityOf(r.Context()), recoveryJSON{Offline: len(list), Partitions: []partitionRecoveryJSON{}}
	for _, p := range list {
		row := partitionRecoveryJSON{Topic: p.Topic, Partition: p.Partition}
		if p.Plan.Leader != 0 {
			row.Plan = electionPlanJSON(p.Plan)
		}
		if p.Err != nil {
			row.Error = p.Err.Error()
			out.Failed++
		}
		if s.authz.MayDescribe(who, auth.Topic, p.Topic) {
			out.Partitions = append(out.Partitions, row)
		}
	}
	if s.ext.damage == nil {
		return response.WriteJSON(w, out)
	}
	for _, d := range s.ext.damage.RecoverDamage(r.Context(), deref(body.Topic), body.DryRun) {
		out.Damaged++
		if d.Err != nil {
			out.StillDamaged++
		}
		if s.authz.MayDescribe(who, auth.Topic, d.Topic) {
			out.Damage = append(out.Damage, newDamageRecoveryJSON(d))
		}
	}
	return response.WriteJSON(w, out)
}
