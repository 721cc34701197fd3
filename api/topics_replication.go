package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

// replicationJSON is schema TopicReplication.
type replicationJSON struct {
	ReplicationFactor *int32 `json:"replication_factor"`
	Throttle          *int64 `json:"throttle_bytes_per_second"`
	ValidateOnly      bool   `json:"validate_only"`
}

// setReplication implements PUT /v1/topics/{topic}/replication.
func (s *Server) setReplication(w http.ResponseWriter, r *http.Request) error {
	if s.ext.resizes == nil {
		return problem.Errorf(problem.CodeNotFound, "this node cannot change a replication factor")
	}
	name, err := request.PathParam(r, "topic")
	if err != nil {
		return err
	}
	var body replicationJSON
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return err
	}
	if body.ReplicationFactor == nil {
		return problem.InvalidField("replication_factor", "is required, for example 3")
	}
	throttle, err := parseThrottle(body.Throttle)
	if err != nil {
		return err
	}
	t, _ := s.broker.Topic(name) // SetReplicationFactor reports an unknown topic
	factor := int(*body.ReplicationFactor)
	warnings := fewerReplicasWarning("each partition of topic "+name, int(t.ReplicationFactor), factor)
	if factor != int(t.ReplicationFactor) {
		warnings = append(warnings, chosenMinInsyncWarning(s.redactConfigs(middleware.Identity(w), t), factor)...)
	}
	if err := s.ext.resizes.SetReplicationFactor(r.Context(), name, factor, throttle, body.ValidateOnly); err != nil {
		return err
	}
	if t, err = s.broker.Topic(name); err != nil {
		return err
	}
	out := topicJSON(s.redactConfigs(middleware.Identity(w), t))
	out.Warnings = optionalWarnings(warnings)
	return response.WriteJSON(w, out)
}

// reassignmentWarnings compares a partition before and after the start of a reassignment.
func (s *Server) reassignmentWarnings(topic string, before server.PartitionInfo, replicas []server.NodeID) []string {
	had := len(before.Replicas)
	if len(before.Target) > 0 {
		had = len(before.Target)
	}
	warnings := fewerReplicasWarning(fmt.Sprintf("partition %s/%d", topic, before.Partition), had, len(replicas))
	if t, err := s.broker.Topic(topic); err == nil && t.AutomaticReplication && len(warnings) > 0 && len(replicas) < 3 {
		return slices.Concat(warnings, []string{"the cluster may add replicas again, because the topic follows its default replication factor; " +
			"to keep fewer, upgrade all nodes and repeat the request"})
	}
	return warnings
}
