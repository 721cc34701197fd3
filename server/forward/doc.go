// Package forward sends requests for a partition to its leader in one hop, so that
// any node can serve any request.
//
// The front node keeps everything that belongs to the client's connection (parsing,
// encoding, long polls, stream state) and requests only partition data. A stream
// therefore survives a failover: its next read goes to the new leader at the same
// offset. Single records that many clients send to a front node travel together
// (package peer), and the leader batches them like local ones.
//
// Partitions are identified by topic id, so a deleted and re-created topic is a
// different topic. A forwarded request is never forwarded again: the receiver
// returns ErrNotLeader, and the front node decides what to do.
//
// An error is sent as a code from a table that package server provides (see package
// wireerr), its text and up to two numeric details. The decoded error matches the
// same sentinel and has the same details.
package forward

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// Appends, which are staged in the order in which they come. For the others see
// Method.
const (
	methodRecord peer.Method = 1
	methodBatch  peer.Method = 2
)

// Read asks for whole batches from Offset on, waiting up to Wait for some.
type Read struct {
	Offset    int64
	MaxBytes  int
	Isolation partition.Isolation
	Wait      time.Duration
	ByKey     bool // the result may omit the records whose key is not Key
	Key       string
}

// Groups coordinates consumer groups; requests and answers are its own to
// write and to read. Its errors match the sentinels of the table.
type Groups interface {
	Serve(ctx context.Context, request []byte) (answer []byte, err error)
}

// Transactions is a Groups that coordinates transactions, too.
//
// Deprecated: Use [Services].
type Transactions interface {
	ServeTransactions(ctx context.Context, request []byte) (answer []byte, err error)
}

// Local is this node's own partitions: what it leads. Its errors match the
// sentinels of the table.
type Local interface {
	Leadership
	Backups
	BeginRecord(ctx context.Context, id plog.ID, r partition.RecordAppend) (*replica.Pending, error)
	BeginBatch(ctx context.Context, id plog.ID, r partition.BatchAppend) (*replica.Pending, error)
	Read(ctx context.Context, id plog.ID, r Read) ([]byte, partition.Offsets, error)
	Offsets(ctx context.Context, id plog.ID) (partition.Offsets, error)
	OffsetForTime(ctx context.Context, id plog.ID, ts int64) (offset, timestamp int64, ok bool, err error)
	Trim(ctx context.Context, id plog.ID, before int64) (logStart int64, err error)
	SetFence(ctx context.Context, id plog.ID, token string, expect *string) (offset int64, err error)
	KeyOffset(ctx context.Context, id plog.ID, key []byte) (offset int64, live bool, err error)
	// Await returns when the partition's offsets differ from known.
	Await(ctx context.Context, id plog.ID, known partition.Offsets) (partition.Offsets, error)
	// Visible returns when this node shows the metadata up to index.
	Visible(ctx context.Context, index uint64) error
	// Confirm is nil if this node knows of no later leader epoch of the
	// partition than epoch.
	Confirm(ctx context.Context, id plog.ID, epoch int32) error
}

// Backups is what backups and restorations ask of a node.
type Backups interface {
	// Point is where the log of a partition that is led here ends, committed.
	Point(ctx context.Context, id plog.ID) (replica.Point, error)
	// BeginRestore prepares the log of a partition that is being restored here.
	BeginRestore(ctx context.Context, id plog.ID, start int64, state []byte) (end int64, err error)
	// Restore appends batches to it.
	Restore(ctx context.Context, id plog.ID, batches []byte) (end int64, err error)
}

// Trimmer is a Local that follows trims.
type Trimmer interface {
	// Trimmed deletes what is below start, which the leader has deleted, from
	// this node's copy too.
	Trimmed(ctx context.Context, id plog.ID, start int64) error
}

// KeyFinder is a Local that finds many keys at once.
type KeyFinder interface {
	KeyOffsets(ctx context.Context, id plog.ID, k Keys) ([]partition.KeyState, error)
}

// Mover is a Local that tells how far reassignments have come.
type Mover interface {
	// Moving is about how many bytes of the partitions that this node leads
	// are still to be copied before the given node gives its replicas up.
	Moving(ctx context.Context, leaving int32) (bytes int64)
}

// Loader is a Local that tells how much its node has done.
type Loader interface {
	Load() telemetry.Load
}
