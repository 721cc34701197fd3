package api

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// backups is what "chronik cluster backup" and "restore" are made of.
type backups interface {
	BackupMetadata(context.Context) (server.BackupMetadata, error)
	KnownMetadata() server.BackupMetadata
	BackupPoint(ctx context.Context, topic string, p int32) (replica.Point, error)
	Copy(topic string, p int32, from int64, maxBytes int) (server.Copy, error)
	BeginRestore(ctx context.Context, id string, m server.BackupMetadata) (resumed bool, err error)
	RestoreTopic(context.Context, server.BackupTopic) (server.Topic, error)
	EndRestore(context.Context) error
	BeginRestorePartition(ctx context.Context, topic string, p int32, start int64, state []byte) (end int64, err error)
	RestorePartition(ctx context.Context, topic string, p int32, batches []byte) (end int64, err error)
	EndRestorePartition(ctx context.Context, topic string, p int32, end int64) error
}

// maxRestoreBytes bounds one request that restores a part of a partition: a
// batch or a state of the largest size that a node holds fits.
const maxRestoreBytes = 64 << 20

// BackupCluster implements GET /v1/cluster/backup.
func (s *Server) BackupCluster(
	ctx context.Context, _ gen.BackupClusterRequestObject,
) (gen.BackupClusterResponseObject, error) {
	m, err := s.broker.BackupMetadata(ctx)
	if err != nil {
		return nil, err
	}
	s.withoutSecrets(ctx, &m)
	return gen.BackupCluster200JSONResponse(clusterBackup(&m)), nil
}

// KnownCluster implements GET /v1/cluster/backup/known.
func (s *Server) KnownCluster(
	ctx context.Context, _ gen.KnownClusterRequestObject,
) (gen.KnownClusterResponseObject, error) {
	return gen.KnownCluster200JSONResponse(s.knownCluster(ctx, s.broker)), nil
}

func (s *Server) knownCluster(ctx context.Context, data LocalData) gen.ClusterBackup {
	m := data.KnownMetadata()
	s.withoutSecrets(ctx, &m)
	out := clusterBackup(&m)
	out.AppliedIndex, out.InternalTopics = new(int64(m.Applied)), new(topicBackups(m.Internal))
	return out
}

// withoutSecrets takes users and rights out of metadata, from or for somebody who
// is no administrator: in an open cluster anybody makes backups.
func (s *Server) withoutSecrets(ctx context.Context, m *server.BackupMetadata) {
	if who := identityOf(ctx); s.security == nil || who != nil && who.Admin() {
		return
	}
	m.Entries = slices.DeleteFunc(m.Entries, ofSecurity)
}

func clusterBackup(m *server.BackupMetadata) gen.ClusterBackup {
	out := gen.ClusterBackup{
		ClusterId: m.ClusterID, Configs: notNil(m.Configs), NextProducerId: m.NextProducer,
		Topics: topicBackups(m.Topics), Entries: make([]gen.EntryBackup, len(m.Entries)),
		Producers: make([]gen.ProducerBackup, len(m.Producers)),
	}
	for i, e := range m.Entries {
		out.Entries[i] = gen.EntryBackup{Space: e.Space, Key: e.Key, Value: e.Value}
	}
	for i, p := range m.Producers {
		out.Producers[i] = gen.ProducerBackup{Name: p.Name, Id: p.ID, ExpiresAt: time.UnixMilli(p.ExpiresMs).UTC()}
	}
	return out
}

func topicBackups(topics []server.BackupTopic) []gen.TopicBackup {
	out := make([]gen.TopicBackup, len(topics))
	for i, t := range topics {
		out[i] = gen.TopicBackup{
			Id: [16]byte(t.ID), Name: t.Name, Partitions: t.Partitions, Configs: notNil(t.Configs),
			CreatedAt: t.CreatedAt, Born: t.Born,
		}
		if rf := int32(t.Replication); rf > 0 {
			out[i].ReplicationFactor = &rf
		}
	}
	return out
}

func notNil(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// BeginRestore implements POST /v1/cluster/restore.
func (s *Server) BeginRestore(
	ctx context.Context, req gen.BeginRestoreRequestObject,
) (gen.BeginRestoreResponseObject, error) {
	body := req.Body
	if !request.IsPlainText(body.BackupId, server.MaxBackupID) {
		return nil, problem.InvalidField("backup_id", "expected 1 to %d bytes of UTF-8 without control characters", server.MaxBackupID)
	}
	m := server.BackupMetadata{Configs: body.Configs, NextProducer: body.NextProducerId}
	for _, e := range body.Entries {
		m.Entries = append(m.Entries, server.Entry{Space: e.Space, Key: e.Key, Value: e.Value})
	}
	for _, p := range body.Producers {
		m.Producers = append(m.Producers, server.Producer{Name: p.Name, ID: p.Id, ExpiresMs: p.ExpiresAt.UnixMilli()})
	}
	s.withoutSecrets(ctx, &m)
	resumed, err := s.beginRestore(ctx, body.BackupId, m)
	if err != nil {
		return nil, err
	}
	return gen.BeginRestore200JSONResponse{Resumed: resumed}, nil
}

// beginRestore brings users and rights only while whoever restores is an administrator.
func (s *Server) beginRestore(ctx context.Context, id string, m server.BackupMetadata) (resumed bool, err error) {
	if !slices.ContainsFunc(m.Entries, ofSecurity) || s.security == nil {
		return s.broker.BeginRestore(ctx, id, m)
	}
	again := false // by the same request
	err = s.security.AsAdmin(ctx, identityOf(ctx), "restoring users and rights", func(while []meta.EntryAt) error {
		m.While = while
		found, err := s.broker.BeginRestore(ctx, id, m)
		if !again {
			resumed, again = found, true
		}
		return err
	})
	return resumed, err
}

func ofSecurity(e server.Entry) bool { return slices.Contains(auth.Spaces(), e.Space) }

// RestoreTopic implements POST /v1/cluster/restore/topics.
func (s *Server) RestoreTopic(
	ctx context.Context, req gen.RestoreTopicRequestObject,
) (gen.RestoreTopicResponseObject, error) {
	body := req.Body
	rf, epochs := deref(body.ReplicationFactor), deref(body.LeaderEpochs)
	switch {
	case rf < 0 || rf > 1<<15-1:
		return nil, problem.InvalidField("replication_factor", "expected 1 or more, got %d", rf)
	case len(epochs) != int(body.Partitions):
		return nil, problem.InvalidField("leader_epochs", "expected one for each of the %d partitions, got %d", body.Partitions, len(epochs))
	}
	t, err := s.broker.RestoreTopic(ctx, server.BackupTopic{
		ID: server.TopicID(body.Id), Name: body.Name, Partitions: body.Partitions, Replication: int16(rf),
		Configs: maps.Clone(body.Configs), CreatedAt: body.CreatedAt, Born: body.Born, Epochs: epochs,
	})
	if err != nil {
		return nil, err
	}
	return gen.RestoreTopic201JSONResponse(topicJSON(t)), nil
}

// EndRestore implements DELETE /v1/cluster/restore.
func (s *Server) EndRestore(
	ctx context.Context, _ gen.EndRestoreRequestObject,
) (gen.EndRestoreResponseObject, error) {
	if err := s.broker.EndRestore(ctx); err != nil {
		return nil, err
	}
	return gen.EndRestore204Response{}, nil
}

// getBackupPoint tells where a partition ends, and what its leader remembers.
func (s *Server) getBackupPoint(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	t, number, _, err := s.partitionOf(r, nil)
	var at replica.Point
	if err == nil {
		at, err = s.broker.BackupPoint(ctx, t.Name, number)
	}
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	h := w.Header()
	h["Cache-Control"] = []string{cacheNever}
	h["Content-Type"] = []string{response.TypeOctetStream}
	h["Content-Length"] = []string{itoa(int64(len(at.State)))}
	h["Log-Start-Offset"] = []string{itoa(at.LogStart)}
	h["Log-High-Watermark"] = []string{itoa(at.End)}
	h["Log-Leader-Epoch"] = []string{itoa(int64(at.LeaderEpoch))}
	_, _ = w.Write(at.State) // the client has gone
}

// copyBytes is about how much of a copy one answer has.
const copyBytes = 8 << 20

// getCopy gives out this node's own copy of a partition.
func (s *Server) getCopy(w http.ResponseWriter, r *http.Request) { s.writeCopy(w, r, s.broker) }

func (s *Server) readCopy(r *http.Request, data LocalData) (c server.Copy, err error) {
	name, err := request.PathTopic(r)
	if err != nil {
		return c, err
	}
	number, err := request.PathPartition(r)
	if err != nil {
		return c, err
	}
	p := opParams{known: []string{"offset"}, n: partition.NoOffset, now: s.now}
	if err := request.ParseQuery(r.URL.RawQuery, &p); err != nil {
		return c, err
	}
	return data.Copy(name, number, p.n, copyBytes)
}

func (s *Server) writeCopy(w http.ResponseWriter, r *http.Request, data LocalData) {
	c, err := s.readCopy(r, data)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	h := w.Header()
	h["Cache-Control"] = []string{cacheNever}
	h["Content-Type"] = []string{response.TypeRecordBatch}
	h["Content-Length"] = []string{itoa(int64(len(c.Batches)))}
	h["Log-Start-Offset"] = []string{itoa(c.Start)}
	h["Log-End-Offset"] = []string{itoa(c.End)}
	h["Log-Leader-Epoch"] = []string{itoa(int64(c.LeaderEpoch))}
	_, _ = w.Write(c.Batches) // the client has gone
}

// putRestore prepares a partition for its records.
func (s *Server) putRestore(w http.ResponseWriter, r *http.Request) {
	s.restore(w, r, "start", func(ctx context.Context, t string, p int32, start int64) (int64, error) {
		if media := request.BodyType(r); media != response.TypeOctetStream && r.ContentLength != 0 {
			return 0, request.UnsupportedType(r, response.TypeOctetStream)
		}
		state, err := request.ReadBody(w, r, nil, maxRestoreBytes)
		if err != nil {
			return 0, err
		}
		return s.broker.BeginRestorePartition(ctx, t, p, start, state)
	})
}

// postRestore appends batches of a backup.
func (s *Server) postRestore(w http.ResponseWriter, r *http.Request) {
	s.restore(w, r, "", func(ctx context.Context, t string, p int32, _ int64) (int64, error) {
		if request.BodyType(r) != response.TypeRecordBatch {
			return 0, request.UnsupportedType(r, response.TypeRecordBatch)
		}
		batches, err := request.ReadBody(w, r, nil, maxRestoreBytes) // the log keeps them
		if err != nil {
			return 0, err
		}
		return s.broker.RestorePartition(ctx, t, p, batches)
	})
}

// deleteRestore has a partition led.
func (s *Server) deleteRestore(w http.ResponseWriter, r *http.Request) {
	s.restore(w, r, "end", func(ctx context.Context, t string, p int32, end int64) (int64, error) {
		return partition.NoOffset, s.broker.EndRestorePartition(ctx, t, p, end)
	})
}

// restore does a step of a partition's restoration, whose answer is the offset
// that the next begins at, if there is one. param is the parameter that it needs.
func (s *Server) restore(w http.ResponseWriter, r *http.Request, param string,
	step func(ctx context.Context, topic string, p int32, at int64) (int64, error),
) {
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	var known []string
	if param != "" {
		known = []string{param}
	}
	t, number, p, err := s.partitionOf(r, known)
	if err == nil && param != "" && p.n < 0 {
		err = problem.InvalidParameter(param, "is required")
	}
	next := int64(partition.NoOffset)
	if err == nil {
		next, err = step(ctx, t.Name, number, p.n)
	}
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	if next >= 0 {
		w.Header()["Log-Next-Offset"] = []string{itoa(next)}
	}
	w.WriteHeader(http.StatusNoContent)
}
