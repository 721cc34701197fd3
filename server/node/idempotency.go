package node

import (
	"cmp"
	"path"

	"github.com/chroniklog/chronik/server/replica"
)

const idempotencyDir = "idempotency.tmp"

// openIdempotency returns the budget of the replicas' idempotency state. The data directory must be locked.
func (n *Node) openIdempotency() (*replica.Budget, error) {
	limit := cmp.Or(n.o.Tuning.IdempotencyBytes, int64(n.cfg.IdempotencyBytes))
	return replica.NewBudget(n.o.FS, path.Join(n.dir.path, idempotencyDir), limit, n.log)
}
