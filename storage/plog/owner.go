package plog

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"strconv"
	"time"
)

// ID identifies a log by its topic's UUID and its partition.
type ID struct {
	Topic     [16]byte
	Partition int32
}

// String is the topic's UUID as hex, a slash, and the partition.
func (id ID) String() string {
	return hex.EncodeToString(id.Topic[:]) + "/" + strconv.Itoa(int(id.Partition))
}

// Cycle describes one commit cycle (a group commit). All batches appended before its start are durable at its end.
type Cycle struct {
	ID        uint64
	Start     time.Time // when the cycle began to collect batches
	SyncStart time.Time
	End       time.Time // when the sync returned
	Bytes     int64
	Batches   int
	Journal   bool // at least one log's batches went through the journal, not directly to segments
	Ahead     int  // the number of earlier cycles that were still in flight at SyncStart
}

// Owner is the partition that appends to a log. Its methods are called from the commit
// goroutine, and must not block or call back into the Store.
type Owner interface {
	// Seal is called when a commit cycle starts. The owner must append its buffered batches now.
	Seal()
	// Flushed is called when all offsets below end are durable.
	Flushed(end int64, c *Cycle)
	// Failed is called when the log is deleted, or the store fails or closes. The owner must
	// fail all pending writes, whose outcome is unknown.
	Failed(err error)
}

func compareIDs(a, b ID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}
