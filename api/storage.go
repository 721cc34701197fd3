package api

import (
	"context"
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server"
)

// StoreCheck is the result of testing the object store from one node.
type StoreCheck struct {
	Node         server.NodeID
	Store        string // its URL without parameters; empty if the node has none or did not respond
	Unconfigured bool   // the node has no store
	Duration     time.Duration
	Error        string // empty if the check passed
}

type storageCheckJSON struct {
	OK    bool                   `json:"ok"`
	Nodes []nodeStorageCheckJSON `json:"nodes"`
}

type nodeStorageCheckJSON struct {
	ID         server.NodeID `json:"id"`
	OK         bool          `json:"ok"`
	Store      string        `json:"store,omitempty"`
	DurationMs int64         `json:"duration_ms"`
	Error      string        `json:"error,omitempty"`
}

// checkStorage implements POST /v1/storage/check.
func (s *Server) checkStorage(w http.ResponseWriter, r *http.Request) error {
	var results []StoreCheck
	if s.checkStore != nil {
		results = s.checkStore(r.Context())
	}
	if !slices.ContainsFunc(results, func(c StoreCheck) bool { return !c.Unconfigured }) {
		return problem.Errorf(problem.CodeObjectStoreNotConfigured, "no node has an object store; start the nodes with --object-store URL")
	}
	out := storageCheckJSON{OK: true}
	for _, c := range results {
		out.OK = out.OK && c.Error == ""
		out.Nodes = append(out.Nodes, nodeStorageCheckJSON{
			ID: c.Node, OK: c.Error == "", Store: c.Store, DurationMs: c.Duration.Milliseconds(), Error: c.Error,
		})
	}
	return response.WriteJSON(w, out)
}

// ContinuousBackup is the cluster's backup in its object store.
type ContinuousBackup interface {
	Status(context.Context) server.StorageStatus
	CreatePoint(context.Context) (server.RequestedPoint, error)
	// Points lists the points with a number below before, the newest first. topic may be empty.
	Points(ctx context.Context, topic string, before int64, limit int) ([]server.RestorePoint, error)
	RestoreTopic(context.Context, server.TopicRestoreRequest) (server.TopicRestore, error)
	TopicRestore(ctx context.Context, topic string) (server.TopicRestore, error)
	// Attach calls begin, which starts the restore of the cluster, and then takes over the point's directory.
	Attach(ctx context.Context, req server.AttachRequest, begin func() error) error
	AttachPartition(ctx context.Context, topic string, p int32, remote []byte) error
}

// verifiedBackup has the methods that were added after ContinuousBackup was released.
type verifiedBackup interface {
	Verify(context.Context) (server.RequestedPass, error)
	Confirm(context.Context, server.StorageChange) error
}

// verifyStorage implements POST /v1/storage/verify.
func (s *Server) verifyStorage(w http.ResponseWriter, r *http.Request) error {
	backup, ok := s.backup.(verifiedBackup)
	if !ok {
		return server.ErrNoObjectStore
	}
	pass, err := backup.Verify(r.Context())
	if err != nil {
		return err
	}
	return response.WriteJSONStatus(w, http.StatusAccepted, "", pass)
}

type storageConfirmationJSON struct {
	Change string `json:"change"`
}

// confirmStorageChange implements POST /v1/storage/confirm.
func (s *Server) confirmStorageChange(w http.ResponseWriter, r *http.Request) error {
	var body storageConfirmationJSON
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return err
	}
	change := server.StorageChange(strings.ToLower(strings.TrimSpace(body.Change)))
	if !change.Valid() {
		return problem.InvalidField("change", "got %s; expected settings, loss or owner", problem.Quote(body.Change))
	}
	backup, ok := s.backup.(verifiedBackup)
	if !ok {
		return server.ErrNoObjectStore
	}
	if err := backup.Confirm(r.Context(), change); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// describeStorage implements GET /v1/storage.
func (s *Server) describeStorage(w http.ResponseWriter, r *http.Request) error {
	status := server.StorageStatus{Nodes: []server.StorageNode{}}
	if s.backup != nil {
		status = s.backup.Status(r.Context())
	}
	if !s.authz.MayAdminister(identityOf(r.Context())) { // errors name topics
		redact := func(text *string) {
			if *text != "" {
				*text = "the backup has a problem; an administrator can see its cause"
			}
		}
		redact(&status.Error)
		status.TopicRestores = nil
		for i := range status.Nodes {
			redact(&status.Nodes[i].Error)
		}
		if status.Newest != nil {
			status.Newest.Stale, status.Newest.TopicNames, status.Newest.Deleted, status.Newest.Nodes = nil, nil, nil, nil
			redact(&status.Newest.Damage)
		}
		if v := status.Verification; v != nil {
			v.Damage = nil
			redact(&v.Error)
		}
	}
	return response.WriteJSON(w, status)
}

// createRestorePoint implements POST /v1/storage/points.
func (s *Server) createRestorePoint(w http.ResponseWriter, r *http.Request) error {
	if s.backup == nil {
		return server.ErrNoObjectStore
	}
	result, err := s.backup.CreatePoint(r.Context())
	if err != nil {
		return err
	}
	if result.Point == nil {
		return response.WriteJSONStatus(w, http.StatusAccepted, "", result)
	}
	return response.WriteJSONStatus(w, http.StatusCreated, "", result)
}

type restorePointsJSON struct {
	Points        []server.RestorePoint `json:"points"`
	NextPageToken string                `json:"next_page_token,omitempty"`
}

// listRestorePoints implements GET /v1/storage/points.
func (s *Server) listRestorePoints(w http.ResponseWriter, r *http.Request) (err error) {
	query := r.URL.Query()
	limit, before := defaultPage, int64(math.MaxInt64)
	if query.Has("limit") {
		if limit, err = strconv.Atoi(query.Get("limit")); err != nil || limit < 1 || limit > s.limits.MaxPage {
			return problem.InvalidParameter("limit", "expected an integer from 1 to %d", s.limits.MaxPage)
		}
	}
	if token := query.Get("page_token"); token != "" {
		if before, err = strconv.ParseInt(token, 10, 64); err != nil {
			return problem.InvalidParameter("page_token", "expected the next_page_token of the previous page")
		}
	}
	if s.backup == nil {
		return server.ErrNoObjectStore
	}
	var out restorePointsJSON
	if out.Points, err = s.backup.Points(r.Context(), strings.TrimSpace(query.Get("topic")), before, limit+1); err != nil {
		return err
	}
	if len(out.Points) > limit {
		out.Points, out.NextPageToken = out.Points[:limit], itoa(out.Points[limit-1].Number)
	}
	return response.WriteJSON(w, out)
}
