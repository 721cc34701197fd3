package restore

import (
	"context"

	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/storage/record"
)

// checkRestoredQueueState rejects pages of delivery state that some node could not load. server/queue/FORMAT.md has
// their layout. The replica rejects malformed batches.
func (rs *Restorer) checkRestoredQueueState(ctx context.Context, topic string, batches []byte) error {
	const pageKind = 2
	if topic != queueStateTopic || rs.meta.Allows(format.JobOutcomes) {
		return nil
	}
	var reader record.Reader
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err == nil {
			_, err = reader.Reset(batch, 0)
		}
		if err != nil {
			break
		}
		for r := (record.Record{}); reader.Next(&r); {
			if len(r.Key) > 0 && r.Key[0] == pageKind && len(r.Value) > 0 && r.Value[0] > 1 {
				return rs.checkRestoreAllowed(ctx, format.JobOutcomes, "queues that keep the outcomes of their jobs")
			}
		}
		batches = rest
	}
	return nil
}
