package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// The settings and status of mirrors. openapi.yaml documents the fields.
type (
	MirrorSettings          = mirrorspec.Settings          // the definition of a mirror
	Mirror                  = mirrorspec.Status            // its state and lag
	MirrorSync              = mirrorspec.SyncStatus        // the synchronization of one kind of metadata
	MirrorTopic             = mirrorspec.TopicStatus       // one of its topics
	MirrorPartition         = mirrorspec.PartitionStatus   // one partition of that topic
	MirrorPosition          = mirrorspec.Position          // the high watermarks of both sides
	MirrorRange             = mirrorspec.Range             // a range of offsets
	MirrorPromotion         = mirrorspec.Promotion         // the progress or report of a promotion
	MirrorPromotedPartition = mirrorspec.PromotedPartition // one partition in that report
	MirrorVerification      = mirrorspec.Verification      // the comparison of one partition with its source
)

// MirrorPromoteOptions are the options of a promotion. The zero value requests a planned promotion of the whole mirror.
type MirrorPromoteOptions struct {
	Topics     []string `json:"topics,omitzero"`
	Force      bool     `json:"force,omitempty"`
	DryRun     bool     `json:"dry_run,omitempty"`
	QuietForMs *int64   `json:"quiet_for_ms,omitempty"` // nil: 10 seconds
	TimeoutMs  int64    `json:"timeout_ms,omitempty"`   // 0: 5 minutes
}

// MirrorVerifySummary counts the results of a verification.
type MirrorVerifySummary struct {
	Partitions int `json:"partitions"`
	Equal      int `json:"equal"`
	Different  int `json:"different"`
	Failed     int `json:"failed"`
}

type mirrorSelection struct {
	Topics  []string `json:"topics,omitzero"` // the node rejects an empty list
	SkipGap bool     `json:"skip_gap,omitempty"`
}

// Mirrors lists the mirrors whose names begin with prefix, without their topics.
func (c *Client) Mirrors(ctx context.Context, prefix string) ([]Mirror, error) {
	list, err := callFor[struct{ Mirrors []Mirror }](ctx, c, http.MethodGet, Path("mirrors")+"?prefix="+url.QueryEscape(prefix), nil)
	return list.Mirrors, err
}

// Mirror describes a mirror and its topics.
func (c *Client) Mirror(ctx context.Context, name string) (Mirror, error) {
	return callFor[Mirror](ctx, c, http.MethodGet, Path("mirrors", name), nil)
}

// CreateMirror creates a mirror. If it exists, nothing changes and the error is a [*Problem] with the code mirror_exists.
func (c *Client) CreateMirror(ctx context.Context, name string, s MirrorSettings) (m Mirror, err error) {
	header := http.Header{"Content-Type": {"application/json"}, "If-None-Match": {"*"}}
	err = c.callWithHeader(ctx, http.MethodPut, Path("mirrors", name), header, s, &m)
	return m, err
}

// PutMirror creates a mirror or replaces its settings.
func (c *Client) PutMirror(ctx context.Context, name string, s MirrorSettings) (Mirror, error) {
	return callFor[Mirror](ctx, c, http.MethodPut, Path("mirrors", name), s)
}

// DeleteMirror deletes a mirror whose topics are promoted. The topics remain.
func (c *Client) DeleteMirror(ctx context.Context, name string) error {
	return c.Call(ctx, http.MethodDelete, Path("mirrors", name), nil, nil)
}

// PauseMirror stops copying the topics that match the patterns. nil selects the whole mirror.
func (c *Client) PauseMirror(ctx context.Context, name string, topics []string) (Mirror, error) {
	return callFor[Mirror](ctx, c, http.MethodPost, Path("mirrors", name, "pause"), mirrorSelection{Topics: topics})
}

// ResumeMirror reverses [Client.PauseMirror]. With skipGap, partitions continue after records that the source has deleted.
func (c *Client) ResumeMirror(ctx context.Context, name string, topics []string, skipGap bool) (Mirror, error) {
	return callFor[Mirror](ctx, c, http.MethodPost, Path("mirrors", name, "resume"), mirrorSelection{topics, skipGap})
}

// PromoteMirror starts a promotion. [Client.Mirror] reports its progress under the same ID.
func (c *Client) PromoteMirror(ctx context.Context, name string, o MirrorPromoteOptions) (MirrorPromotion, error) {
	return callFor[MirrorPromotion](ctx, c, http.MethodPost, Path("mirrors", name, "promote"), o)
}

// VerifyMirror compares topics with their source, and calls each for every partition. nil selects the whole mirror.
// A difference is not an error: check the summary. If the response is cut off, the error is io.ErrUnexpectedEOF.
func (c *Client) VerifyMirror(ctx context.Context, name string, topics []string, each func(MirrorVerification) error,
) (none MirrorVerifySummary, err error) {
	body, _ := json.Marshal(mirrorSelection{Topics: topics}) // strings cannot fail
	req, err := c.request(ctx, http.MethodPost, Path("mirrors", name, "verify"), nil, bytes.NewReader(body))
	if err != nil {
		return none, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.do(req)
	if err != nil {
		return none, err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxAnswerBytes)
	for lines.Scan() {
		var line struct {
			MirrorVerification
			End   *MirrorVerifySummary `json:"end"`
			Error *Problem             `json:"error"`
		}
		switch err := json.Unmarshal(lines.Bytes(), &line); {
		case err != nil && lines.Scan():
			return none, fmt.Errorf("verify mirror %s: this version cannot parse a line of the response: %w", name, err)
		case line.Error != nil:
			return none, line.Error
		case err != nil: // the last line is cut off
		case line.End != nil:
			return *line.End, nil
		case line.Result != "":
			if err := each(line.MirrorVerification); err != nil {
				return none, err
			}
		}
	}
	return none, cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
}

// ForgetStandby stops erasures from waiting for the standby with a cluster id, until it copies this cluster again.
func (c *Client) ForgetStandby(ctx context.Context, cluster string) error {
	return c.Call(ctx, http.MethodDelete, Path("cluster", "standbys", cluster), nil, nil)
}

// Unfence makes the cluster writable after a standby's planned promotion.
func (c *Client) Unfence(ctx context.Context) error {
	return c.Call(ctx, http.MethodDelete, Path("cluster", "fence"), nil, nil)
}
