// Package sim is a deterministic simulator of a Chronik cluster.
//
// It uses one thread, one seeded random source and one virtual clock, and runs the
// production code: etcd raft in raft.Core, the image of raft/meta, the controller's
// Core, replica.Replica with partition.State, both sides of the replication protocol
// in its wire format, and plog with its journal, segments, checkpoints and recovery
// over vfs.Mem. The simulator supplies the network, disks that lose and tear writes,
// clocks, the order of events, and clients. It does not run the broker and the node,
// which wrap those parts in goroutines; node.go and roles.go are minimal stand-ins.
// What only the broker does is left to the model test in test/servertest: the default of
// min.insync.replicas, the comparison of logs after a restart, the confirmation of
// leadership before a rejection, and the coordinators of groups and transactions.
//
//	report, err := sim.Run(sim.Options{Seed: 42})
//
// # A run
//
// A run has one or more rounds, and each starts with faults. Messages are lost, delayed,
// duplicated and reordered. Links and nodes are cut off, in one direction or both.
// Nodes pause, or crash at any write, also during recovery and several times in a row,
// with their unsynced bytes kept, lost or torn. Disks stall or fill up, writes of the
// metadata store fail, and replicas that are out of sync start from older disks. Wall
// clocks jump, and metadata reaches partitions late. Meanwhile operators move
// partitions, with or without a throttle, change their replica count, delete records
// and accept data loss, and compaction and retention run. Clients read, delete keys,
// and write with idempotency keys, producer sequences and conditions. Some write
// transactions, whose coordinator never fails. Each run enables a random subset of all
// this, and draws its own settings and workload (profile.go).
//
// Some checks run during the faults. Every recovery keeps the records that were synced.
// A replica that joins the ISR has no deleted key. Duplicates and failed conditions
// agree with the committed log. A stream learns of every commit at its leader.
//
// Then all faults heal, except that one node stays down in every round but the last.
// Within Options.Heal of virtual time, and without intervention, the cluster must
// recover (liveness): there is one controller, every partition has a leader (the
// preferred one if it is alive), all live replicas are in sync with the same log and
// high watermark, and all waiting clients have a response. The logs are then compared
// with what clients saw and what was acknowledged (safety).
//
// With Options.Slow, disks and links also become slow. Such a run ends by checking that a
// slow node is evicted, and returns to the ISRs that need it when another node dies (slow.go).
//
// # Replay
//
// Equal options give equal traces, which Report.Hash shows. Rerun a failing seed with
// Options.Trace. etcd raft draws its election timeouts from the global
// crypto/rand.Reader, so the caller of Run must replace that with Chance, once.
package sim
