package queue

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// scanLog passes the records from req.Offset on to visit, until that returns false, and the keys of erasure markers to
// erased, which may be nil. It stops at end, or if that is negative at the high watermark of its first read.
func scanLog(ctx context.Context, cluster Cluster, req server.ReadRequest, end int64,
	visit func(*record.Record) (more bool), erased func(record.KeyDigest),
) error {
	var reader record.Reader
	for end < 0 || req.Offset < end {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, stateTimeout)
		res, err := cluster.Read(limited, req)
		cancel()
		if trimmed, ok := errors.AsType[*server.OffsetTrimmedError](err); ok {
			req.Offset = trimmed.LogStart
			continue
		} else if err != nil {
			return err
		}
		if end < 0 {
			end = res.Offsets.HighWatermark
		}
		if len(res.Batches) == 0 && req.Offset < end {
			return errNotReadable
		}
		for rest := res.Batches; len(rest) > 0; {
			h, err := reader.Reset(rest, 0)
			if err != nil {
				return err
			}
			if marker, _, _ := record.ParseErasure(rest[:h.Size()]); erased != nil {
				for _, key := range marker.Keys {
					erased(key)
				}
			}
			for r := (record.Record{}); !h.Control() && reader.Next(&r); {
				partition.HideIdempotency(&h, &r)
				if r.Offset >= req.Offset && !visit(&r) {
					return nil
				}
			}
			req.Offset, rest = h.NextOffset(), rest[h.Size():]
		}
		req.MaxBytes = max(req.MaxBytes, examineReadBytes)
	}
	return nil
}
