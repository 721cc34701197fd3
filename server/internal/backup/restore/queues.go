package restore

import (
	"context"
	"encoding/json"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// checkRestoredQueueControls rejects queues with settings that some node would ignore.
func (rs *Restorer) checkRestoredQueueControls(ctx context.Context, entries []domain.Entry) error {
	hasControls := false
	for _, e := range entries {
		var q struct {
			Settings struct {
				Where     string
				RateLimit any `json:"rate_limit"`
				Push      struct {
					Headers     any
					ContentType string `json:"content_type"`
				}
			}
		}
		if e.Space != metalog.QueueSpace || json.Unmarshal(e.Value, &q) != nil {
			continue
		}
		s := &q.Settings
		if s.Push.ContentType != "" {
			return rs.checkRestoreAllowed(ctx, format.WebhookContentType, "queues with push.content_type")
		}
		hasControls = hasControls || s.Where != "" || s.RateLimit != nil || s.Push.Headers != nil
	}
	if hasControls {
		return rs.checkRestoreAllowed(ctx, format.DeliveryControls, "queues with a filter, a rate limit or custom headers")
	}
	return nil
}
