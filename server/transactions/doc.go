// Package transactions coordinates transactions. It runs the pure state
// machine of package txn with a log, a clock and connections to the other nodes.
//
//	c := transactions.New(transactions.Options{Topics: broker, Logs: broker.LedLogs(), …})
//	p, err := c.InitProducer(ctx, "billing-1", txn.Init{…})
//	f := transactions.NewFront(c, broker) // reaches the coordinator from any node
//	number, err := f.Admit(ctx, txn.Admission{…})
//
// # Finding the coordinator
//
// As in Kafka, a transactional id hashes to a partition of __transaction_state, and
// the leader of that partition is its coordinator. A decision applies to the next
// request immediately, but is acknowledged and acted on only after its record is
// committed. A response that needs no write is sent after the other replicas confirm
// that this node is still the leader.
//
// # Commit and abort
//
// One record commits or aborts a transaction. The coordinator then sends markers to
// the leaders of its partitions, and retries until each partition has committed one
// (markers.go). A new coordinator sends them again, and partitions recognize a
// duplicate marker by its number.
//
// # HTTP transactions
//
// An HTTP request that writes many records atomically is also a transaction. It is
// identified by the id that the client gives it, and is applied once, whichever nodes
// handle its retries (requests.go). A small one is written by its coordinator
// (delegate.go).
package transactions
