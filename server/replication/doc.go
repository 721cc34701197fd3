// Package replication carries record batches from partition leaders to their
// followers. All partitions share one connection per pair of nodes and direction.
//
// # Protocol
//
// The follower opens the connection, which is also its session. It sends a partition's position whenever that
// changes. A position says where the follower's log ends in memory (Offset) and on disk (Flushed). It either
// requests batches or only reports progress. A request stays open: the leader sends batches as soon as it has them,
// even unsynced ones, and does not wait for the follower in between. A rejection or a snapshot ends the request, and a
// follower that cannot append withdraws it. While the cluster has nodes of 0.4.0, each request gets one response.
//
// The follower appends the batches in memory. After the sync, it reports the new Flushed, which lets the leader
// advance the high watermark. A new high watermark or log start travels with the next batches, or alone at most
// every 2 ms. While the follower has more uncommitted batches, a high watermark waits up to 10 ms for the next batches.
//
// On a busy connection a record thus costs one message in each direction, which it shares with
// other records. An idle partition costs no messages. A follower that has too many unsynced bytes stops
// reading, and TCP then stops the leader.
//
// Appends with sampled traces are listed next to their batches (Data.Traced), so
// followers can create spans without parsing records.
//
// # Catch-up
//
// A partition in which the follower lacks committed records is catching up. No write waits for it, so all other
// responses go first. Lagging partitions take turns, and a second goroutine reads their batches.
//
// Nothing can overtake bytes in a socket buffer, a router or a running sync, so two windows keep those queues short:
// one for the bytes that the follower has not received, and one for those that it has not synced. Both adapt to the
// measured latency. One batch can exceed the first window, so messages travel in fragments, which the follower
// confirms with receipts. A follower of an older release gets whole messages, and only the second window applies.
// A receipt also reports how long the follower's live writes take, from any leader. The windows then keep to that latency.
//
// # Safety
//
// Every position carries the follower's broker epoch and leader epoch, and every response carries a leader
// epoch. Each side drops messages from other epochs.
//
// Logs are compared by epoch only (KIP-101, KIP-279). If they diverge, the leader responds with CodeDiverging
// and the end of the last epoch that both may share. The follower then truncates and fetches again. A batch
// appended to a diverged log would hide the divergence permanently. So the leader sends no batches until it has
// accepted a position, and a follower ignores batches that it did not request, or that continue ones it has dropped.
// Package partition makes these decisions; this package moves the bytes.
//
// If the leader's log was trimmed or compacted, a follower cannot derive all producers, idempotency keys and
// the fence from it. The leader then first sends a snapshot of them (CodeState), once per session. The follower
// continues when that snapshot is durable, and cannot join the ISR before. A follower that missed a tombstone or
// transaction marker that the leader has since removed gets CodeBelowStart, and copies the log again.
package replication
