package restorepoint

import (
	"errors"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
)

// UploadKind selects the records that a leader uploads. It omits those behind an open transaction if they are few.
type UploadKind string

const (
	// FullObjects is the backlog, which is uploaded before the ends of a point are chosen.
	FullObjects UploadKind = "full"
	// Compacted is the whole log, as a new copy if that saves space.
	Compacted UploadKind = "compacted"
	// UpToBoundary is everything below Upload.Boundary.
	UpToBoundary UploadKind = "boundary"
)

// Upload is what a point needs from a partition's leader. Its JSON form is sent between nodes.
type Upload struct {
	Kind     UploadKind `json:"kind"`
	Boundary int64      `json:"boundary,omitempty"`
}

// Repair asks a leader to upload a part of a chain again. Its JSON form is sent between nodes.
type Repair struct {
	Part  logobject.Part `json:"part"`
	Bytes int64          `json:"bytes,omitempty"` // of the damaged object
	// Newest is set if the newest point needs the part, and Tiered if the remote range does.
	Newest bool `json:"newest,omitempty"`
	Tiered bool `json:"tiered,omitempty"`
}

// RepairResult is empty if the leader's log does not have the offsets.
type RepairResult string

const (
	// Repaired means that the part was uploaded again, as far as the log has its offsets.
	Repaired RepairResult = "repaired"
	// Differs means that the log does not have the same batches, or cannot prove that.
	Differs RepairResult = "differs"
)

// Erase asks a leader to rewrite the objects that end above After. They lose the records of the erasure markers in
// [From, To), and all batches below Start. Its JSON form is sent between nodes.
type Erase struct {
	From  int64 `json:"from"`
	To    int64 `json:"to"`
	Start int64 `json:"start"`
	After int64 `json:"after"`
}

// Erased is the result of an Erase, which stops after a few seconds.
type Erased struct {
	// Rest is the next request. Its To is lower if the markers did not fit in memory. Its After is 0 if all objects were visited.
	Rest     Erase           `json:"rest"`
	Epoch    int32           `json:"epoch"`              // of the record before Rest.To
	Replaced []logobject.Key `json:"replaced,omitempty"` // the objects to delete
	Failure  string          `json:"failure,omitempty"`  // of an object that was skipped
}

// Uploaded is the leader's response.
type Uploaded struct {
	logobject.Ref
	*logobject.Identity       // may be nil
	LeaderEpoch         int32 `json:"leader_epoch"`
	TieredEnd           int64 `json:"tiered_end,omitempty"` // as in Log
	// Lost names offsets of a tiered partition that neither the store nor the leader's disk has. Ref begins after them.
	Lost    string      `json:"lost,omitempty"`
	Retired *RetiredLog `json:"retired,omitempty"`
	InPacks bool        `json:"in_packs,omitempty"` // some of the partition's objects are
	// Packs is the only field of the response to a request for packs, and counts them.
	Packs int `json:"packs,omitempty"`
	// Repair is the only field of the response to a Repair.
	Repair RepairResult `json:"repair,omitempty"`
	// Erased is the only field of the response to an Erase.
	Erased *Erased `json:"erased,omitempty"`
}

// RetiredLog describes the log of a deleted topic.
type RetiredLog struct {
	Start int64  `json:"start"`
	End   int64  `json:"end"`
	State []byte `json:"state,omitempty"`
}

// PartitionError is the failure of one partition or its leader, which need not stop the backup of the others.
type PartitionError struct {
	Err    error
	Moving bool // it has a leader, which has just changed
}

func (e PartitionError) Error() string { return e.Err.Error() }
func (e PartitionError) Unwrap() error { return e.Err }

// LeaderChanged is the error for a partition that had an election during a point.
func LeaderChanged() error {
	return PartitionError{Err: errors.New("its leader changed"), Moving: true}
}
