package node

import (
	"cmp"
	"path"

	"github.com/chroniklog/chronik/server/replica"
)

const idempotencyDir = "idempotency.tmp"

// producerTables is the multiple of --client-state-bytes for producer sequences. They need more than a table of names,
// because a producer has an entry in every partition that it writes to.
const producerTables = 4

// openIdempotency returns the budget of the replicas' idempotency state. The data directory must be locked.
func (n *Node) openIdempotency() (*replica.Budget, error) {
	limit := cmp.Or(n.o.Tuning.IdempotencyBytes, int64(n.cfg.IdempotencyBytes))
	budget, err := replica.NewBudget(n.o.FS, path.Join(n.dir.path, idempotencyDir), limit, n.log)
	if err != nil {
		return nil, err
	}
	budget.LimitProducers(producerTables * int64(n.cfg.ClientStateBytes))
	n.registerClientTable("producer_sequences", budget.ProducerRatio)
	return budget, nil
}
