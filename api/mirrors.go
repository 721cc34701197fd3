package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

// Mirrors copies topics from other clusters.
type Mirrors interface {
	// Put validates and normalizes the settings, tests the connection, and creates or replaces the mirror.
	Put(ctx context.Context, name string, s server.MirrorSettings, createOnly bool) (status server.MirrorStatus, created bool, err error)
	// List returns the mirrors whose names have the prefix. A cluster has too few to need paging.
	List(ctx context.Context, prefix string) ([]server.MirrorStatus, error)
	Describe(ctx context.Context, name string) (server.MirrorStatus, error)
	Delete(ctx context.Context, name string) error
	// Pause and Resume take names or patterns of topics. Without any, they apply to the whole mirror.
	Pause(ctx context.Context, name string, topics []string) (server.MirrorStatus, error)
	Resume(ctx context.Context, name string, topics []string, skipGap bool) (server.MirrorStatus, error)
	// Promote starts a promotion, or returns the one that is running. Describe reports its progress under the same ID.
	// A zero Timeout selects the default, and QuietFor is taken as given.
	Promote(ctx context.Context, name string, req server.MirrorPromote) (server.MirrorPromotion, error)
	// Verify may take hours. It calls emit sequentially, once for each partition.
	Verify(ctx context.Context, name string, topics []string, emit func(server.MirrorVerification) error) error
}

const (
	defaultQuietFor  = 10 * time.Second
	maxPromotionWait = 24 * time.Hour
)

// mirrorTopicsJSON is schema MirrorSelection.
type mirrorTopicsJSON struct {
	Topics []string `json:"topics"`
}

// mirrorResumeJSON is schema MirrorResume.
type mirrorResumeJSON struct {
	Topics  []string `json:"topics"`
	SkipGap bool     `json:"skip_gap"`
}

// mirrorPromoteJSON is schema MirrorPromote.
type mirrorPromoteJSON struct {
	Topics     []string `json:"topics"`
	Force      bool     `json:"force"`
	DryRun     bool     `json:"dry_run"`
	QuietForMs *int64   `json:"quiet_for_ms"`
	TimeoutMs  *int64   `json:"timeout_ms"`
}

// withMirrors adapts the handler of a mirror route. name is the {mirror} of the path.
func (s *Server) withMirrors(h namedHandler) http.HandlerFunc {
	return withName("mirror", s.mirrors != nil, h)
}

// listMirrors implements GET /v1/mirrors.
func (s *Server) listMirrors(w http.ResponseWriter, r *http.Request) (err error) {
	var list []server.MirrorStatus
	if s.mirrors != nil {
		if list, err = s.mirrors.List(r.Context(), r.URL.Query().Get("prefix")); err != nil {
			return err
		}
	}
	out := make([]server.MirrorStatus, len(list))
	for i := range list {
		out[i] = mirrorJSON(list[i])
	}
	return response.WriteJSON(w, map[string]any{"mirrors": out})
}

// describeMirror implements GET /v1/mirrors/{mirror}.
func (s *Server) describeMirror(w http.ResponseWriter, r *http.Request, name string) error {
	status, err := s.mirrors.Describe(r.Context(), name)
	if err != nil {
		return err
	}
	return response.WriteJSON(w, mirrorJSON(status))
}

// putMirror implements PUT /v1/mirrors/{mirror}.
func (s *Server) putMirror(w http.ResponseWriter, r *http.Request, name string) error {
	createOnly, err := onlyIfAbsent(r, "mirror")
	if err != nil {
		return err
	}
	var settings server.MirrorSettings
	if err := json.NewDecoder(r.Body).Decode(&settings); err != nil {
		return err
	}
	status, created, err := s.mirrors.Put(r.Context(), name, settings, createOnly)
	if err != nil { // the settings are not audited, because invalid ones may have a password in an address
		s.authz.RecordChange(r.Context(), middleware.Identity(w), fmt.Sprintf("create or alter mirror %q", name), err)
		return err
	}
	verb, code, location := "alter", http.StatusOK, ""
	if created {
		verb, code, location = "create", http.StatusCreated, mirrorPath(name)
	}
	detail := fmt.Sprintf("%s mirror %q: %s", verb, name, auditedMirror(&status.Settings, &settings))
	s.authz.RecordChange(r.Context(), middleware.Identity(w), detail, nil)
	return response.WriteJSONStatus(w, code, location, mirrorJSON(status))
}

// unfencer is not part of Mirrors, which is released and cannot grow.
type unfencer interface {
	Unfence(ctx context.Context) error
}

// unfenceCluster implements DELETE /v1/cluster/fence.
func (s *Server) unfenceCluster(w http.ResponseWriter, r *http.Request) (err error) {
	if mirrors, ok := s.mirrors.(unfencer); ok { // otherwise no standby can have set a fence
		err = mirrors.Unfence(r.Context())
	}
	return s.finishDeletion(w, r, "remove the fence of a standby", err)
}

// standbyForgetter is not part of Mirrors, which is released and cannot grow.
type standbyForgetter interface {
	ForgetStandby(ctx context.Context, cluster string) error
}

// forgetStandby implements DELETE /v1/cluster/standbys/{cluster}.
func (s *Server) forgetStandby(w http.ResponseWriter, r *http.Request) (err error) {
	cluster := r.PathValue("cluster")
	if mirrors, ok := s.mirrors.(standbyForgetter); ok { // otherwise no standby is known
		err = mirrors.ForgetStandby(r.Context(), cluster)
	}
	return s.finishDeletion(w, r, fmt.Sprintf("forget the standby %.64q", cluster), err)
}

// auditedMirror describes stored settings. Of the credentials, it names only those that were sent.
func auditedMirror(s, sent *server.MirrorSettings) string {
	text := fmt.Sprintf("source=%q topics=%q exclude_topics=%q groups=%q schemas=%q acls=%t adopt=%t "+
		"replication_factor=%d configs=%q throttle=%d source_tls=%t allow_plaintext=%t",
		s.Source, s.Topics, s.ExcludeTopics, s.Groups, s.Schemas, s.ACLs, s.Adopt,
		s.ReplicationFactor, s.Configs, s.Throttle, s.SourceTLS, s.AllowPlaintext)
	if s.Standby {
		text += " standby=true"
	}
	if s.SourceTokenURL != "" {
		text += fmt.Sprintf(" source_token_url=%q", s.SourceTokenURL)
	}
	for _, c := range [][2]string{
		{"source_password", sent.SourcePassword}, {"source_ca", sent.SourceCA}, {"source_key", sent.SourceKey},
		{"source_session_token", sent.SourceSessionToken}, {"source_token_ca", sent.SourceTokenCA},
		{"schemas_password", sent.SchemasPassword}, {"schemas_ca", sent.SchemasCA}, {"schemas_key", sent.SchemasKey},
	} {
		if c[1] != "" {
			text += " " + c[0] + "=(set)"
		}
	}
	return text
}

// deleteMirror implements DELETE /v1/mirrors/{mirror}.
func (s *Server) deleteMirror(w http.ResponseWriter, r *http.Request, name string) error {
	err := s.mirrors.Delete(r.Context(), name)
	return s.finishDeletion(w, r, fmt.Sprintf("delete mirror %q", name), err)
}

// pauseMirror implements POST /v1/mirrors/{mirror}/pause.
func (s *Server) pauseMirror(w http.ResponseWriter, r *http.Request, name string) error {
	var body mirrorTopicsJSON
	if err := readMirrorRequest(r, &body, &body.Topics); err != nil {
		return err
	}
	status, err := s.mirrors.Pause(r.Context(), name, body.Topics)
	s.authz.RecordChange(r.Context(), middleware.Identity(w), mirrorAction("pause", name, body.Topics), err)
	if err != nil {
		return err
	}
	return response.WriteJSON(w, mirrorJSON(status))
}

// resumeMirror implements POST /v1/mirrors/{mirror}/resume.
func (s *Server) resumeMirror(w http.ResponseWriter, r *http.Request, name string) error {
	var body mirrorResumeJSON
	if err := readMirrorRequest(r, &body, &body.Topics); err != nil {
		return err
	}
	status, err := s.mirrors.Resume(r.Context(), name, body.Topics, body.SkipGap)
	detail := fmt.Sprintf("%s skip_gap=%t", mirrorAction("resume", name, body.Topics), body.SkipGap)
	s.authz.RecordChange(r.Context(), middleware.Identity(w), detail, err)
	if err != nil {
		return err
	}
	return response.WriteJSON(w, mirrorJSON(status))
}

// promoteMirror implements POST /v1/mirrors/{mirror}/promote.
func (s *Server) promoteMirror(w http.ResponseWriter, r *http.Request, name string) error {
	var body mirrorPromoteJSON
	err := readMirrorRequest(r, &body, &body.Topics)
	if err != nil {
		return err
	}
	req := server.MirrorPromote{Topics: body.Topics, Force: body.Force, DryRun: body.DryRun}
	if req.QuietFor, err = promotionWait("quiet_for_ms", body.QuietForMs, 0, defaultQuietFor); err != nil {
		return err
	}
	if req.Timeout, err = promotionWait("timeout_ms", body.TimeoutMs, 1, 0); err != nil {
		return err
	}
	promotion, err := s.mirrors.Promote(r.Context(), name, req)
	code, location := http.StatusOK, ""
	if !req.DryRun {
		code, location = http.StatusAccepted, mirrorPath(name)
		detail := fmt.Sprintf("%s force=%t", mirrorAction("promote", name, req.Topics), req.Force)
		s.authz.RecordChange(r.Context(), middleware.Identity(w), detail, err)
	}
	if err != nil {
		return err
	}
	return response.WriteJSONStatus(w, code, location, promotionJSON(promotion))
}

func promotionWait(field string, ms *int64, least int64, absent time.Duration) (time.Duration, error) {
	if ms == nil {
		return absent, nil
	}
	if most := maxPromotionWait.Milliseconds(); *ms < least || *ms > most {
		return 0, problem.InvalidField(field, "expected %d to %d milliseconds, got %d", least, most, *ms)
	}
	return time.Duration(*ms) * time.Millisecond, nil
}

// readMirrorRequest decodes an optional body, of which topics is a field. It rejects an empty
// selection, so that a script whose filter matches nothing does not promote everything.
func readMirrorRequest(r *http.Request, body any, topics *[]string) error {
	if r.Body == http.NoBody {
		return nil
	}
	if err := json.NewDecoder(r.Body).Decode(body); err != nil {
		return err
	}
	blank := func(topic string) bool { return strings.TrimSpace(topic) == "" }
	if *topics != nil && len(*topics) == 0 || slices.ContainsFunc(*topics, blank) {
		return problem.InvalidField("topics", "expected names or patterns of topics; omit the field to select the whole mirror")
	}
	return nil
}

func mirrorPath(name string) string { return "/v1/mirrors/" + url.PathEscape(name) }

// mirrorAction is the audit log's text for a request that selects topics.
func mirrorAction(verb, name string, topics []string) string {
	if topics == nil {
		return fmt.Sprintf("%s mirror %q: topics=all", verb, name)
	}
	return fmt.Sprintf("%s mirror %q: topics=%q", verb, name, topics)
}

// mirrorJSON removes the secrets of a status, and makes sure that no list is null.
func mirrorJSON(m server.MirrorStatus) server.MirrorStatus {
	m.Settings, m.Sync, m.Topics = m.Settings.Redacted(), nonNil(m.Sync), slices.Clone(m.Topics)
	for i := range m.Topics {
		m.Topics[i].Partitions = nonNil(m.Topics[i].Partitions)
	}
	if m.Promotion != nil {
		m.Promotion = new(promotionJSON(*m.Promotion))
	}
	return m
}

func promotionJSON(p server.MirrorPromotion) server.MirrorPromotion {
	p.Topics = nonNil(p.Topics)
	return p
}
