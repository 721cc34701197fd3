package domain

import "time"

// Erasure is a request that has erased a key. Its markers are all the state that its progress needs.
type Erasure struct {
	Time    time.Time
	Purge   bool            // the records leave the files at once
	Markers map[int32]int64 // the offset of the marker in each partition that has one
}

// HolderKind is the kind of a place that can hold erased records.
type HolderKind string

// The kinds of holders, as the HTTP API names them.
const (
	HolderReplica       HolderKind = "replica"
	HolderTieredStorage HolderKind = "tiered_storage"
	HolderBackup        HolderKind = "backup"
	HolderRestorePoints HolderKind = "restore_points"
	HolderStandby       HolderKind = "standby"
	HolderQueue         HolderKind = "queue"
)

// Holder is a place that may still have the records of an Erasure.
type Holder struct {
	Kind      HolderKind `json:"kind"`
	Partition *int32     `json:"partition,omitempty"`
	Node      NodeID     `json:"node,omitempty"`
	Name      string     `json:"name,omitempty"` // of a standby or a queue
	Until     time.Time  `json:"until,omitzero"` // when it lets go of them, if that is known
	Detail    string     `json:"detail"`
}
