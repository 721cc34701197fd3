// Package raft replicates the cluster's metadata in one raft group, whose log
// carries the commands of package meta.
//
//	node, err := raft.Open(ctx, raft.Options{Dir: dir, NodeID: 1, Fatal: fatal})
//	<-node.Ready()
//	result, err := node.Propose(ctx, &meta.CreateTopic{…})
//	node.View(func(m *meta.Image) { … })
//
// # Parts
//
// Core wraps etcd raft's state machine, and decides the order in which entries are written, sent and
// applied. It has no goroutine and no clock, so a simulator can drive it with the in-memory storage,
// Memory. Disk is the storage of a real node: two Badger stores, and a "fence" file that records the last
// synced log position. Node runs a Core in a goroutine: it ticks the Core, collects the messages and
// proposals that arrive during a disk write, and passes them on as a batch. Transport carries messages
// between nodes.
//
// # Durability
//
// A node sends a vote or an acknowledgment only after the log transaction that it
// depends on is synced and recorded in the fence file. That file is outside
// Badger, which silently drops synced transactions that follow a damaged byte.
//
// At startup, a log that is behind the fence file, has a gap or fails a checksum
// is not used. If the node is the only voter, or the cluster has no healthy
// majority without it, the node fails to start, names the file and deletes
// nothing. Otherwise it moves the log aside and rejoins as a learner with a new
// raft id.
//
// A failed write of the log, fence file or state is fatal, because the contents of
// the disk are then unknown. The error goes to Options.Fatal, which must exit the
// process.
//
// # Identity
//
// The node id identifies the node. The raft id is random and is created with the
// log. A node that lost its log is therefore a new raft member, and cannot vote
// again in a term in which the old member voted.
//
// # Disk full
//
// While less than twice Options.MinFree (default 32 MiB) is free beyond the preallocated log files,
// proposals fail with ErrDiskFull and entries from the leader are ignored. Below MinFree, any write stops
// the node, because a write to a memory-mapped file could cause a SIGBUS (see storage/kv). Deleting the
// placeholder file log/ballast (64 MiB) frees enough space to start.
package raft
