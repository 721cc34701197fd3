package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/when"
)

type topicRestoreJSON struct {
	Source            *string `json:"source"`
	At                *string `json:"at"`
	Groups            bool    `json:"groups"`
	AllowStale        bool    `json:"allow_stale"`
	ReplicationFactor *int32  `json:"replication_factor"`
}

func (b *topicRestoreJSON) request(topic string, now time.Time) (server.TopicRestoreRequest, error) {
	spec, err := topicSpec(topic, nil, b.ReplicationFactor, nil)
	req := server.TopicRestoreRequest{Topic: topic, Source: topic, Replication: spec.ReplicationFactor, Groups: b.Groups, AllowStale: b.AllowStale}
	if err != nil {
		return req, err
	}
	if b.Source != nil {
		req.Source = strings.TrimSpace(*b.Source)
		if err := server.CheckTopicName(req.Source); err != nil {
			return req, fmt.Errorf("source: %w", err)
		}
	}
	if at := strings.TrimSpace(deref(b.At)); b.At != nil && !strings.EqualFold(at, "latest") {
		if req.At, err = when.Parse(at, now); err != nil {
			return req, problem.InvalidField("at", "got %s; %v", problem.Quote(at), err)
		}
	}
	return req, nil
}

// startTopicRestore implements POST /v1/topics/{topic}/restore.
func (s *Server) startTopicRestore(w http.ResponseWriter, r *http.Request) error {
	var body topicRestoreJSON
	topic, err := request.PathParam(r, "topic")
	if err == nil && r.Body != http.NoBody {
		err = json.NewDecoder(r.Body).Decode(&body)
	}
	if err != nil {
		return err
	}
	req, err := body.request(topic, s.now().UTC())
	if err != nil {
		return err
	}
	if s.backup == nil {
		return server.ErrNoObjectStore
	}
	restore, err := s.backup.RestoreTopic(r.Context(), req)
	if err != nil {
		return err
	}
	return response.WriteJSONStatus(w, http.StatusAccepted, topicPath(topic)+"/restore", restore)
}

// describeTopicRestore implements GET /v1/topics/{topic}/restore.
func (s *Server) describeTopicRestore(w http.ResponseWriter, r *http.Request) error {
	topic, err := request.PathParam(r, "topic")
	if err != nil {
		return err
	}
	if s.backup == nil {
		return server.ErrNoObjectStore
	}
	restore, err := s.backup.TopicRestore(r.Context(), topic)
	if err != nil {
		return err
	}
	return response.WriteJSON(w, restore)
}
