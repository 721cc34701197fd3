// Package raft replicates the cluster's metadata in one raft group, whose log carries the commands of package meta.
//
//	node, err := raft.Open(ctx, raft.Options{Dir: dir, NodeID: 1, Fatal: fatal})
//	<-node.Ready()
//	result, err := node.Propose(ctx, &meta.CreateTopic{…})
//	node.View(func(m *meta.Image) { … })
//
// # Parts
//
// Core wraps etcd raft's state machine, and decides the order in which entries are written, sent and
// applied. It has no goroutine and no clock, so a simulator can drive it. Memory is the storage for such
// simulations. Disk is the storage of a real node: two Badger stores, and a "fence" file that records the
// last synced log position. Node runs a Core in a goroutine and ticks it. Messages and proposals that
// arrive during a disk write reach the Core as one batch. Transport carries messages between nodes.
//
// # Durability
//
// Badger silently drops synced transactions that follow a damaged byte. To detect such a loss, a node records
// each synced log position outside Badger, in the fence file. Only then does it send a vote or an acknowledgment.
// A leader sends its entries while it writes them. A command therefore waits for three syncs in series: the log,
// the fence file and the applied state.
//
// At startup, a log counts as corrupt if it is behind the fence file, has a gap or fails a checksum. If the
// other voters form a healthy majority, the node moves that log aside and rejoins as a learner with a new
// raft id. Otherwise the node fails to start, names the damaged file and deletes nothing.
//
// A failed write of the log, fence file or state is fatal, because the contents of the disk are then
// unknown. The error goes to Options.Fatal, which must exit the process.
//
// # Identity
//
// Besides its node id, a node has a random raft id, which is created with the log. A node that lost its log
// is therefore a new raft member, and cannot vote again in a term in which the old member voted.
//
// # Disk full
//
// Options.MinFree (default 32 MiB) is the disk space that must stay free, besides the preallocated log
// files. Below twice MinFree, proposals fail with ErrDiskFull and a follower ignores the leader's entries.
// Below MinFree, any write stops the node, because a write to a memory-mapped file could cause a SIGBUS
// (see storage/kv). To free enough space to start again, delete the placeholder file log/ballast (64 MiB).
package raft
