package server

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
)

// fetch is read with the options that Kafka's Fetch needs: ReadRequest.Stream and ListAborted.
func (b *Broker) fetch(ctx context.Context, e *entry, part *part, req ReadRequest) (ReadResult, error) {
	rep, err := b.replicaOf(e, part)
	if err != nil {
		return ReadResult{}, err
	}
	req.Stream = req.Stream && rep.FenceOffset() < req.Offset // the caller can't leave a fence record out of a stream
	if !req.ListAborted || req.Isolation != partition.ReadCommitted {
		return b.read(ctx, e, part, req)
	}
	res := ReadResult{TopicID: e.topic.ID}
	if req.Stream { // there is none if the log has aborted transactions
		if res.Stream, res.Offsets = rep.Stream(req.Offset, req.MaxBytes, req.Isolation); res.Stream != nil {
			b.o.Metrics.Read.Add(float64(res.Stream.Size()))
			return res, nil
		}
	}
	res.Batches, res.Aborted, res.Offsets, err = rep.ReadWithAborted(req.Offset, req.MaxBytes)
	if err = b.final(ctx, e, rep, err); err != nil {
		return ReadResult{}, b.explain(e, req.Partition, fmt.Errorf("read %s/%d: %w", req.Topic, req.Partition, err))
	}
	b.o.Metrics.Read.Add(float64(len(res.Batches)))
	return res, nil
}
