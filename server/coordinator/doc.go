// Package coordinator coordinates consumer groups. It runs the pure state machines of
// package group with a log, a clock and waiting requests.
//
//	c := coordinator.New(coordinator.Options{Topics: broker, Logs: broker.LedLogs(), …})
//	reply, err := c.Join(ctx, "billing", group.Join{…})
//	defer c.Close()
//
// # Finding the coordinator
//
// As in Kafka, a group's name hashes to a partition of __consumer_offsets, and the
// leader of that partition coordinates the group. The first group lookup creates
// the topic, which is replicated and compacted. A Front accepts requests on any node
// and routes them there with package route.
//
// # Failover
//
// The state of one such partition in one leader epoch is a shard. Package shard
// describes how it is loaded (ErrLoading) and dropped when the leader changes
// (ErrNotCoordinator), and why the next coordinator has every acknowledged change.
//
// # Mirrored offsets
//
// Front.Mirror stores offsets that were copied from another cluster. Their records
// are marked, which distinguishes them from clients' commits and keeps them from expiring.
//
// # Deleted topics
//
// An offset belongs to a topic id. The offsets of a deleted topic are never
// returned, even if a new topic has the same name, and their records are deleted
// soon afterwards.
package coordinator
