package api

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/secret"
)

// backups implements "chronik cluster backup" and "chronik cluster restore".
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

// maxRestoreBytes limits the body of a restore request. The largest batch or partition state that a node can hold
// fits.
const maxRestoreBytes = 64 << 20

// maxRemoteRangeBytes is several times the largest remote range.
const maxRemoteRangeBytes = 16 << 10

// maxMetadataBytes limits the metadata that begins a restore. A full schema registry takes about half of it.
const maxMetadataBytes = 192 << 20

// BackupCluster implements GET /v1/cluster/backup.
func (s *Server) BackupCluster(
	ctx context.Context, _ gen.BackupClusterRequestObject,
) (gen.BackupClusterResponseObject, error) {
	m, err := s.broker.BackupMetadata(ctx)
	if err != nil {
		return nil, err
	}
	s.prepareBackup(ctx, &m)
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
	s.prepareBackup(ctx, &m)
	out := clusterBackup(&m)
	out.AppliedIndex, out.InternalTopics = new(int64(m.Applied)), new(topicBackups(m.Internal))
	return out
}

// getBackupKeys implements GET /v1/cluster/backup/keys.
func (s *Server) getBackupKeys(w http.ResponseWriter, r *http.Request) error {
	id := r.URL.Query().Get("backup_id")
	if !request.IsPlainText(id, server.MaxBackupID) {
		return problem.InvalidParameter("backup_id", "expected 1 to %d bytes of UTF-8 without control characters", server.MaxBackupID)
	}
	keys := []secret.BackupKey{}
	if s.backupKeys != nil {
		keys = append(keys, s.backupKeys(id)...)
	}
	w.Header().Set("Cache-Control", cacheNever)
	return response.WriteJSON(w, map[string][]secret.BackupKey{"keys": keys})
}

// prepareBackup removes the security data, webhook secrets and mirror credentials that the caller may not see, and pauses push queues.
func (s *Server) prepareBackup(ctx context.Context, m *server.BackupMetadata) {
	s.redactSecurity(ctx, m)
	if !s.seesSecurity(ctx) {
		m.RedactSecrets()
	}
	m.Entries = queue.PrepareBackup(m.Entries, s.seesSecurity(ctx))
}

func (s *Server) seesSecurity(ctx context.Context) bool {
	who := identityOf(ctx)
	return s.security == nil || who != nil && who.Admin()
}

// redactSecurity removes users and ACLs from metadata unless the caller is an administrator. In an open cluster,
// any client can back up and restore.
func (s *Server) redactSecurity(ctx context.Context, m *server.BackupMetadata) {
	if !s.seesSecurity(ctx) {
		m.Entries = slices.DeleteFunc(m.Entries, isSecurityEntry)
	}
}

func clusterBackup(m *server.BackupMetadata) gen.ClusterBackup {
	out := gen.ClusterBackup{
		ClusterId: m.ClusterID, Configs: nonNilMap(m.Configs), NextProducerId: m.NextProducer,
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
			Id: [16]byte(t.ID), Name: t.Name, Partitions: t.Partitions, Configs: nonNilMap(t.Configs),
			CreatedAt: t.CreatedAt, Born: t.Born,
		}
		if rf := int32(t.Replication); rf > 0 {
			out[i].ReplicationFactor = &rf
		}
	}
	return out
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
	if err := schema.CheckBackup(m.Entries); err != nil {
		return nil, problem.InvalidField("entries", "%v", err)
	}
	s.redactSecurity(ctx, &m)
	m.Entries = queue.PrepareRestore(m.Entries, push.NewSecret)
	var out gen.BeginRestore200JSONResponse
	begin := func() (err error) { out.Resumed, err = s.beginRestore(ctx, body.BackupId, m); return err }
	var err error
	switch a := body.Attach; {
	case a == nil:
		err = begin()
	case s.backup == nil:
		err = server.ErrNoObjectStore
	default:
		err = s.backup.Attach(ctx, server.AttachRequest{Directory: a.Directory.String(), Number: a.PointNumber, Time: a.PointTime}, begin)
	}
	return out, err
}

// beginRestore restores users and ACLs only if the caller is still an administrator when the change is applied.
func (s *Server) beginRestore(ctx context.Context, id string, m server.BackupMetadata) (resumed bool, err error) {
	if !slices.ContainsFunc(m.Entries, isSecurityEntry) || s.security == nil {
		return s.broker.BeginRestore(ctx, id, m)
	}
	retried := false // a retry finds the restore that this request began
	err = s.security.AsAdmin(ctx, identityOf(ctx), "restoring users and rights", func(while []meta.EntryAt) error {
		m.While = while
		found, err := s.broker.BeginRestore(ctx, id, m)
		if !retried {
			resumed, retried = found, true
		}
		return err
	})
	return resumed, err
}

func isSecurityEntry(e server.Entry) bool { return slices.Contains(auth.Spaces(), e.Space) }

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
	if s.queues != nil {
		if err := s.queues.FinishRestore(ctx); err != nil {
			return nil, err
		}
	}
	return gen.EndRestore204Response{}, s.broker.EndRestore(ctx)
}

// getBackupPoint returns where a partition ends, and its leader's state at that offset.
func (s *Server) getBackupPoint(w http.ResponseWriter, r *http.Request) error {
	p, err := s.findPartition(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	at, err := s.broker.BackupPoint(ctx, p.topic, p.partition)
	if err != nil {
		return err
	}
	w.Header().Set("Log-High-Watermark", itoa(at.End))
	writeBackupData(w, response.TypeOctetStream, at.LogStart, at.LeaderEpoch, at.State)
	return nil
}

// copyBytes is the approximate size of a response of getCopy.
const copyBytes = 8 << 20

// getCopy returns the handler that exports this node's own replica of a partition.
func (s *Server) getCopy(data LocalData) http.HandlerFunc {
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		p, err := s.parsePartitionRequest(r, "offset")
		if err != nil {
			return err
		}
		c, err := data.Copy(p.topic, p.partition, p.n, copyBytes)
		if err != nil {
			return err
		}
		w.Header().Set("Log-End-Offset", itoa(c.End))
		writeBackupData(w, response.TypeRecordBatch, c.Start, c.LeaderEpoch, c.Batches)
		return nil
	})
}

func writeBackupData(w http.ResponseWriter, mediaType string, logStart int64, leaderEpoch int32, body []byte) {
	h := w.Header()
	h.Set("Cache-Control", cacheNever)
	h.Set("Content-Type", mediaType)
	h.Set("Content-Length", itoa(int64(len(body))))
	h.Set("Log-Start-Offset", itoa(logStart))
	h.Set("Log-Leader-Epoch", itoa(int64(leaderEpoch)))
	_, _ = w.Write(body) // fails only if the client has disconnected
}

// putRestore prepares a partition for its records.
func (s *Server) putRestore(w http.ResponseWriter, r *http.Request) error {
	return s.restore(w, r, "start", withState(w, r, s.broker.BeginRestorePartition))
}

// restoreStep returns the offset at which the next step begins, or NoOffset.
type restoreStep func(ctx context.Context, topic string, p int32, at int64) (int64, error)

func withState(w http.ResponseWriter, r *http.Request, begin func(context.Context, string, int32, int64, []byte) (int64, error)) restoreStep {
	return func(ctx context.Context, t string, p int32, start int64) (int64, error) {
		if media := request.BodyType(r); media != response.TypeOctetStream && r.ContentLength != 0 {
			return 0, request.UnsupportedType(r, response.TypeOctetStream)
		}
		state, err := request.ReadBody(w, r, nil, maxRestoreBytes)
		if err != nil {
			return 0, err
		}
		return begin(ctx, t, p, start, state)
	}
}

// putRemoteRange attaches a partition's records in tiered storage.
func (s *Server) putRemoteRange(w http.ResponseWriter, r *http.Request) error {
	return s.restore(w, r, "", func(ctx context.Context, t string, p int32, _ int64) (int64, error) {
		if request.BodyType(r) != response.TypeOctetStream {
			return 0, request.UnsupportedType(r, response.TypeOctetStream)
		}
		remote, err := request.ReadBody(w, r, nil, maxRemoteRangeBytes)
		if err != nil {
			return 0, err
		}
		if s.backup == nil {
			return 0, server.ErrNoObjectStore
		}
		return partition.NoOffset, s.backup.AttachPartition(ctx, t, p, remote)
	})
}

// postRestore appends batches of a backup.
func (s *Server) postRestore(w http.ResponseWriter, r *http.Request) error {
	return s.restore(w, r, "", withBatches(w, r, s.broker.RestorePartition))
}

func withBatches(w http.ResponseWriter, r *http.Request, write func(context.Context, string, int32, []byte) (int64, error)) restoreStep {
	return func(ctx context.Context, t string, p int32, _ int64) (int64, error) {
		if request.BodyType(r) != response.TypeRecordBatch {
			return 0, request.UnsupportedType(r, response.TypeRecordBatch)
		}
		batches, err := request.ReadBody(w, r, nil, maxRestoreBytes) // the log keeps them
		if err != nil {
			return 0, err
		}
		return write(ctx, t, p, batches)
	}
}

// deleteRestore completes the restore of a partition, which then gets a leader.
func (s *Server) deleteRestore(w http.ResponseWriter, r *http.Request) error {
	return s.restore(w, r, "end", func(ctx context.Context, t string, p int32, end int64) (int64, error) {
		return partition.NoOffset, s.broker.EndRestorePartition(ctx, t, p, end)
	})
}

// restore runs one step of restoring a partition. param names the step's required query
// parameter, if it has one. The caller reads the other parameters.
func (s *Server) restore(w http.ResponseWriter, r *http.Request, param string, step restoreStep, others ...string) error {
	p, err := s.findPartition(r, append(strings.Fields(param), others...)...)
	if err != nil {
		return err
	}
	if param != "" && p.n < 0 {
		return problem.InvalidParameter(param, "is required")
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	next, err := step(ctx, p.topic, p.partition, p.n)
	if err != nil {
		return err
	}
	if next >= 0 {
		w.Header().Set("Log-Next-Offset", itoa(next))
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
