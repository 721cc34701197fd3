// Package replication carries record batches from partition leaders to their
// followers. All partitions share one connection per pair of nodes and direction.
//
// # Protocol
//
// The follower opens the connection, which is also its session. It sends Fetch
// messages with the positions that changed: where its log ends in memory (Offset)
// and on disk (Flushed). The leader keeps the last position of each partition. When
// there are batches from that offset on, including staged ones, it sends them once
// per position that requests data; other positions only report progress. The
// follower appends the batches in memory and sends its next position before its
// disk has synced, so the leader's disk, the network and the follower's disk work
// in parallel. After the sync, another position reports the new Flushed, which the
// leader's high watermark uses. A new high watermark is sent with the next batches,
// or alone, at most every 2 ms (watermarkInterval).
//
// On a busy connection a record thus costs two messages to the leader and one to
// the follower, each shared with other records. An idle partition costs no messages.
// Flow control comes from one response per position, the size limit of a response,
// and TCP.
//
// Appends with sampled traces are listed next to their batches (Data.Traced), so
// followers can create spans without parsing records.
//
// # Safety
//
// Every position carries the follower's broker epoch and leader epoch, and every
// response carries the leader's leader epoch. Each side drops messages from other
// epochs. Logs are compared by epoch only (KIP-101, KIP-279): the leader responds
// with CodeDiverging and the end of the last epoch that both may share, and the
// follower truncates and fetches again. The leader sends nothing until it has
// accepted a position, and a follower ignores batches that it did not request,
// because a batch appended after a divergence would hide it permanently. Package
// partition makes these decisions; this package moves the bytes.
//
// If the leader's log was trimmed or compacted, a follower cannot derive all
// producers, idempotency keys and the fence from it. The leader then first sends its
// saved state (CodeState), once per session, and the follower continues when that is
// durable. A follower that missed a tombstone or transaction marker that the leader
// has since removed gets CodeBelowStart, and copies the log again.
package replication
