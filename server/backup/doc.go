// Package backup writes a running cluster's topics, records and group offsets
// into a directory, checks such a directory, and restores it into an empty
// cluster. It is a client of the HTTP API of any node.
//
//	m, err := backup.Take(ctx, client, dir, backup.Options{…})
//	m, err := backup.Verify(ctx, dir, backup.Options{…})   // offline
//	m, err := backup.Restore(ctx, client, dir, backup.Options{…})
//
// # Consistency
//
// The cluster serves meanwhile. Each partition in a backup is a prefix of its log.
// Its point is a committed end together with the leader's state there. Points are
// taken in this order: the transaction log, the groups' log, all other partitions.
// So no committed offset is beyond the records, and a transaction that was
// complete at the first points has all its markers below the others. What was
// created later is not in the backup; what was deleted meanwhile is left out and named.
//
// Points are not simultaneous, so they can split other transactions. The backup
// then reads on in the transaction log, and after that in the partitions that it
// needs (their tails), and moves the ends forward to the smallest cut such that:
//
//   - a transaction is included if its decision or one of its commit markers is below the cut;
//   - the cut covers the decision, the records and the group offsets of an included transaction;
//   - it covers the records that such a transaction has consumed, and includes their transactions.
//
// Each rule adds only what happened earlier than something that is included. So the
// cut never passes the moment of the last point, however busy the cluster is, and the tails
// contain all of it (cut.go). Included transactions that lack a marker at the cut get a
// commit marker in the backup. A restore aborts all other open ones. Group offsets and
// the ids of HTTP transactions are derived from the two internal logs at the cut.
//
// The copies of a cluster without a majority can't be extended. There, a transaction
// of which a part is missing is aborted everywhere instead (losses.go).
//
// Compaction may remove a record before it is read, because a later one has its
// key. The end of a compacted partition is therefore taken after its records:
// from where reading has come to, up to an end that is asked for then, no offset
// may be missing; else it is asked for once more. So whatever was removed had
// its successor below the end. If a compacted tail lacks an offset, all points are taken again.
//
// # The directory
//
//	manifest.json                     what there is; see Manifest
//	logs/TOPICID-PARTITION.log        record batches as they are stored, one after the other
//	logs/TOPICID-PARTITION.state      what the leader remembered at the point: producers, idempotency keys, the fence
//	SHA256SUMS                        of all of them, as sha256sum writes it; last: without it the backup is unfinished
//
// A partition without batches, or without state, has no such file. Batches
// carry their own CRC; a gap between two stands for records that compaction
// removed. The state may be of an offset before the end; the batches after it
// are replayed. The last topic of the manifest may hold transaction ids: see idsTopic.
//
// # Restoring
//
// Everything is checked before anything is written. A topic is made with its id
// and without leaders; each partition's batches go to one of its replicas as
// they are, which then leads, in a leader epoch above theirs, and the other
// replicas copy it. Each step can be repeated: an interrupted restoration goes
// on when it is started again.
package backup
