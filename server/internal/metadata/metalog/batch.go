package metalog

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// parallelProposals is how many log entries ProposeEach has in flight.
const parallelProposals = 16

// ProposeEach passes independent commands to propose, concurrently and in as few log entries as the cluster's
// version allows. It returns each command's error.
func (l *Log) ProposeEach(ctx context.Context, cmds []meta.PartitionCommand,
	propose func(context.Context, meta.Command) (meta.Result, error),
) []error {
	size := 1
	if l.AgreedOn(format.CommandBatches) {
		size = meta.MaxBatch
	}
	errs := make([]error, len(cmds))
	var g errgroup.Group
	g.SetLimit(parallelProposals)
	for from := 0; from < len(cmds); from += size {
		chunk := cmds[from:min(from+size, len(cmds))]
		g.Go(func() error {
			if len(chunk) == 1 {
				_, errs[from] = propose(ctx, chunk[0])
				return nil
			}
			res, err := propose(ctx, &meta.Batch{Commands: chunk})
			for i := range chunk {
				errs[from+i] = err
				if err == nil {
					errs[from+i] = Translate(res.Of(i))
				}
			}
			return nil
		})
	}
	_ = g.Wait()
	return errs
}
