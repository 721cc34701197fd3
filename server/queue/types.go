package queue

import (
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/internal/result"
	"github.com/chroniklog/chronik/storage/record"
)

// Record headers. DeliverAtHeader delays a record until a time in Unix milliseconds. The
// others are added to dead letters. All values are text.
const (
	DeliverAtHeader      = "chronik-deliver-at"
	DeadQueueHeader      = "chronik-dead-queue"
	DeadTopicHeader      = "chronik-dead-topic"
	DeadPartitionHeader  = "chronik-dead-partition"
	DeadOffsetHeader     = "chronik-dead-offset"
	DeadDeliveriesHeader = "chronik-dead-deliveries"
	DeadReasonHeader     = "chronik-dead-reason"
	DeadTracebackHeader  = "chronik-dead-traceback"
)

// Partition names one partition of one queue.
type Partition struct {
	Queue   string
	TopicID server.TopicID
	Index   int32
}

// Lease identifies one lock of a record. It is never reused, even by another leader.
type Lease uint64

// AcquireRequest asks for records to be locked.
type AcquireRequest struct {
	// Member is the id of a Kafka share consumer. Other workers have none, and present a Lease.
	Member string
	// Worker is the name that the locked jobs show. It is optional, and may be truncated.
	Worker     string
	MaxRecords int
	MaxBytes   int           // the first record or batch may exceed it
	Lock       time.Duration // 0: the queue's
	// WholeBatches lets AcquireBatches exceed MaxRecords to finish a stored batch.
	WholeBatches bool
	// Probe makes an attempt that never counts as a delivery if it fails, and prefers the
	// record that was attempted least recently.
	Probe bool
	// Untried limits a Probe to a record that has had no attempt.
	Untried bool
	// ReturnOnExpiry makes an expired lock a Return instead of a Release.
	ReturnOnExpiry bool
	// HoldsRecords says that the caller has locked records in other partitions. The call then ends with
	// its context, even while a replica is slow to confirm the leadership.
	HoldsRecords bool
	// Isolate says that the worker handles Delivery.Alone.
	Isolate bool
}

// Delivery is a locked record. The record is read-only and stays valid.
type Delivery struct {
	record.Record
	Count int // of deliveries, including this one
	Lease Lease
	// Generation is that of the partition's Origin.
	Generation uint32
	// Redrives counts how often the record has returned from the dead letters.
	Redrives int
	// Alone means that the record may have crashed a worker. The delivery counts only from a Renew with Start, which the
	// worker sends once it runs no other record.
	Alone bool
}

// Run is a range of offsets, both included, that were locked with the same delivery count.
type Run struct {
	First, Last int64
	Count       int
}

// Batches are record batches, of which the records in Runs were locked. Data is read-only.
type Batches struct {
	Data []byte
	Runs []Run
}

// Action is what an acknowledgement does with a record.
type Action uint8

// The actions.
const (
	Accept  Action = iota + 1 // the record is done
	Release                   // it is delivered again after a delay, or is dead at the delivery limit
	Reject                    // it is dead
	Renew                     // its lock is extended
	Return                    // as Release, but the attempt does not count as a delivery
	Gap                       // a Kafka consumer found no record at the offset
)

// The limits of Outcome.Value.
const (
	MaxResultBytes   = result.MaxBytes
	MaxProgressBytes = 1024
)

// UseBackoff is the Delay of a release that follows the queue's backoff.
const UseBackoff time.Duration = -1

// Outcome is an action with its arguments.
type Outcome struct {
	Action    Action
	Delay     time.Duration // of Release and Return, or UseBackoff
	Lock      time.Duration // of Renew; 0: the queue's
	Reason    string        // of Reject, and of a Release that reaches the delivery limit
	Traceback string        // of Release and Reject
	Start     bool          // of Renew; see Delivery.Alone
	// Value is compact JSON: the result of an Accept, or the progress of a Renew. It may be empty.
	// An Accept with a Reason stores that in place of a result.
	Value string
}

// Ack acknowledges a range of offsets, both included.
type Ack struct {
	First, Last int64
	// Lease and Generation come from the Delivery. They are ignored for a Kafka member.
	Lease      Lease
	Generation uint32
	Outcome
}

// Counts describe the records of a partition or a queue.
type Counts struct {
	// Waiting are not delivered yet and not known to be delayed. For the part of the log that
	// the queue has not examined, it counts offsets.
	Waiting int64
	Locked  int64
	Delayed int64 // until their time of delivery or the end of a backoff
	Dead    int64 // and not redriven since
	Expired int64 // deleted from the log before they were done
	// Oldest is the time in Unix milliseconds since which the oldest unfinished record that is
	// due has been deliverable, or 0 if there is none.
	Oldest int64
}

// Blocked is the reason why a partition delivers no new records, or holds dead ones.
type Blocked string

// The reasons.
const (
	BlockedByLocked     Blocked = "max_locked"
	BlockedByDelayed    Blocked = "max_delayed"
	BlockedByDeadLetter Blocked = "dead_letter_failed"
	BlockedByFilter     Blocked = "filter_waiting"
	blockedByResult     Blocked = "result_failed"
)

// PartitionStatus is the state of one partition of a queue.
type PartitionStatus struct {
	Topic   string
	TopicID server.TopicID
	Index   int32
	// Unavailable means that the leader did not respond. The fields below are then zero.
	Unavailable bool
	Counts
	// Start is the first offset that is not finished, and End the first that is not readable.
	Start, End  int64
	LeaderEpoch int32
	Blocked     Blocked
	// LastFailure is the most recent reason of a release, a rejection or a failed dead letter
	// under the current leader, and LastFailureAt its time in Unix milliseconds.
	LastFailure   string
	LastFailureAt int64
	// FilterError is set while the filter fails on all recent records, or cannot be applied.
	FilterError string `json:",omitempty"`
}

// PushStatus describes a push endpoint that is failing. The zero value means that it is not.
type PushStatus struct {
	Error string
	Since int64 // Unix milliseconds
	// Probing means that delivery has stopped until a probe succeeds.
	Probing bool
}

// Status is the state of a queue.
type Status struct {
	Counts
	Partitions []PartitionStatus
	Push       PushStatus // of the node that has been failing longest
}

// Totals count events on this node since it started.
type Totals struct {
	Delivered, Accepted, Released, Rejected, LocksExpired, DeadLettered, Expired uint64
	// Skipped did not match the filter. For FilterFailed of them, its evaluation failed.
	Skipped, FilterFailed uint64
	// TooOld have exceeded Settings.MaxAge.
	TooOld     uint64
	superseded uint64 // by a later job, with Settings.LatestPerKey
}
