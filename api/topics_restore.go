package api

import (
	"cmp"
	"context"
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
	AllowGaps         bool    `json:"allow_gaps"`
	ReplicationFactor *int32  `json:"replication_factor"`
}

func (b *topicRestoreJSON) request(topic string, now time.Time) (server.TopicRestoreRequest, error) {
	spec, err := topicSpec(topic, nil, b.ReplicationFactor, nil)
	req := server.TopicRestoreRequest{
		Topic: topic, Source: topic, Replication: spec.ReplicationFactor, Groups: b.Groups, AllowStale: b.AllowStale, AllowGaps: b.AllowGaps,
	}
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

// uploadingBackup has a method that was added after ContinuousBackup was released.
type uploadingBackup interface{ Uploads() server.TopicUploads }

// uploadStep decodes and checks the body of a step of a topic's upload, and runs the step.
func uploadStep[T any](s *Server, check func(*T) error,
	step func(server.TopicUploads, context.Context, string, *T) (server.TopicRestore, error),
) http.HandlerFunc {
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		body := new(T)
		topic, err := request.PathParam(r, "topic")
		if err := cmp.Or(err, json.NewDecoder(r.Body).Decode(body), check(body)); err != nil {
			return err
		}
		backup, ok := s.backup.(uploadingBackup)
		if !ok {
			return server.ErrNoObjectStore
		}
		restore, err := step(backup.Uploads(), r.Context(), topic, body)
		if err != nil {
			return err
		}
		return response.WriteJSON(w, restore)
	})
}

// uploadPartition implements PUT and POST /v1/topics/{topic}/partitions/{partition}/restore/upload.
func (s *Server) uploadPartition(w http.ResponseWriter, r *http.Request) error {
	id := strings.TrimSpace(r.URL.Query().Get("topic_id"))
	switch backup, ok := s.backup.(uploadingBackup); {
	case id == "":
		return problem.InvalidParameter("topic_id", "is required")
	case !ok:
		return server.ErrNoObjectStore
	case r.Method == http.MethodPut:
		return s.restore(w, r, "start", withState(w, r, func(ctx context.Context, t string, p int32, start int64, state []byte) (int64, error) {
			return backup.Uploads().BeginPartition(ctx, t, id, p, start, state)
		}), "topic_id")
	default:
		return s.restore(w, r, "", withBatches(w, r, func(ctx context.Context, t string, p int32, batches []byte) (int64, error) {
			return backup.Uploads().Append(ctx, t, id, p, batches)
		}), "topic_id")
	}
}

func checkTopicUpload(t *server.TopicUpload) error {
	switch {
	case !request.IsPlainText(t.BackupID, server.MaxBackupID):
		return problem.InvalidField("backup_id", "expected 1 to %d bytes of UTF-8 without control characters", server.MaxBackupID)
	case len(t.LeaderEpochs) == 0:
		return problem.InvalidField("leader_epochs", "expected one for each partition")
	case t.Replication < 0:
		return problem.InvalidField("replication_factor", "expected 1 or more, got %d", t.Replication)
	}
	if err := server.CheckTopicName(t.Source); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	return nil
}

func checkUploadResult(result *server.TopicUploadResult) error {
	for i, p := range result.Partitions {
		if p.First < 0 || p.First > p.Start || p.Start > p.End {
			return problem.InvalidField("partitions", "expected 0 <= first <= start <= end in partition %d", i)
		}
	}
	for _, o := range result.Offsets {
		if o.Group == "" || o.Partition < 0 || int(o.Partition) >= len(result.Partitions) || o.Offset < 0 || o.Offset > result.Partitions[o.Partition].End {
			return problem.InvalidField("offsets", "offset %d of group %s is not in partition %d", o.Offset, problem.Quote(o.Group), o.Partition)
		}
	}
	return nil
}
