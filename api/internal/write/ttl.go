package write

import (
	"context"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
)

// AllowTTL checks a request's TTL, if it has one, against its topic. Call it again after creating the topic.
func (w *Writer) AllowTTL(ctx context.Context, r *Request) error {
	switch retention := r.Limits.Retention.Milliseconds(); {
	case r.TTL == 0:
		return nil
	case !r.Limits.Compacted:
		return &problem.Error{
			Code: problem.CodeNotCompacted, Members: problem.Members{Parameter: recordjson.TTLName},
			Detail: "ttl requires a compacted topic; create one with cleanup.policy=compact, or let retention.ms delete the records",
		}
	case r.Limits.Deletes && r.Limits.Retention >= 0 && int64(r.TTL) > retention:
		return problem.InvalidParameter(recordjson.TTLName,
			"retention.ms of topic %s is %d, so the value may be deleted earlier; use a shorter ttl, or raise retention.ms", r.Topic.Name, retention)
	case w.Broker.keys == nil:
		return server.ErrKeysNotUpgraded
	}
	return w.Broker.keys.AllowExpiry(ctx, r.Topic.ID)
}
