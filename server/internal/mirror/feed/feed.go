// Package feed gives a standby what the Kafka protocol does not carry: its source's metadata, the changes of internal
// logs, and a way to make the source read-only (to fence it) for a planned promotion. Messages are JSON in a tagged
// field of DescribeCluster, so they need no other port or login, and other brokers ignore them.
package feed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
)

// ErrUnsupported means that the broker has ignored the request.
var ErrUnsupported = errors.New("the source is not Chronik 0.5.0 or later")

// Request is executed in the order of its fields, so the ends cover every record that the other parts refer to.
type Request struct {
	// Uses asks only for Response.Uses, which needs no administrator.
	Uses bool `json:"uses,omitempty"`
	// Cluster, if set, is the id that the source must have.
	Cluster string        `json:"cluster,omitempty"`
	Fence   *FenceRequest `json:"fence,omitempty"`
	// Standby reports what the sender has purged.
	Standby *Report `json:"standby,omitempty"`
	// Stable asks for the last stable offsets. Decisions asks that Logs include those of package txncut.
	Stable    bool `json:"stable,omitempty"`
	Decisions bool `json:"decisions,omitempty"`
	// Logs asks for the changes of all Logs. It has the positions of those that were read before.
	Logs     *[]Position `json:"logs,omitempty"`
	Metadata *Cursor     `json:"metadata,omitempty"`
	Ends     bool        `json:"ends,omitempty"`
	// Retained names the topic for Response.Retained.
	Retained string `json:"retained,omitempty"`
	// Tokens asks for the fence tokens of partitions that the receiving node leads.
	Tokens []LogID `json:"tokens,omitempty"`
}

// LogID identifies a partition.
type LogID struct {
	Topic     uuid.UUID `json:"topic"`
	Partition int32     `json:"partition"`
}

// MaxTokens keeps Request.Tokens within the size of a request.
const MaxTokens = 500

// Token is a partition's fence token, and the offset of the record that has set it, or -1.
type Token struct {
	Value  []byte `json:"value,omitempty"`
	Offset int64  `json:"offset"`
	Error  string `json:"error,omitempty"`
	// Producers are the last batches of the idempotent producers whose records are all deleted.
	Producers []LastBatch `json:"producers,omitempty"`
}

// LastBatch is what a partition needs to check a producer's next batch.
type LastBatch struct {
	Producer int64 `json:"producer"`
	Epoch    int16 `json:"epoch"`
	Sequence int32 `json:"sequence"` // of its first record
	Offset   int64 `json:"offset"`
	Count    int32 `json:"count"`
}

// Response has the parts that were requested.
type Response struct {
	Error  string `json:"error,omitempty"`
	Denied bool   `json:"denied,omitempty"`
	// Uses describes, by topic, the queues and schedules that use it.
	Uses map[string][]string `json:"uses,omitempty"`

	Cluster  Cluster   `json:"cluster,omitzero"`
	Busy     []string  `json:"busy,omitempty"` // what the fence waits for
	Logs     []Changes `json:"logs,omitempty"`
	Metadata *Metadata `json:"metadata,omitempty"` // nil if nothing has changed
	Ends     Ends      `json:"ends,omitempty"`
	// Reported is set if the source has stored Request.Standby, and still has the earlier reports.
	Reported bool `json:"reported,omitempty"`
	// Decisions is set if the source has honored Request.Decisions. Release 0.5.0 ignores it, and Request.Stable.
	Decisions bool `json:"decisions,omitempty"`
	Stable    Ends `json:"stable,omitempty"`
	// Final completes Ends, and Unsettled has the partitions whose ends may still move. Only a read-only source sets them.
	Final     map[uuid.UUID][]FinalOffsets `json:"final,omitempty"`
	Unsettled []string                     `json:"unsettled,omitempty"`
	// Retained has, by partition, the first offset that has not expired.
	Retained []int64 `json:"retained,omitempty"`
	Tokens   []Token `json:"tokens,omitempty"` // in the order of the request
}

// FinalOffsets are the leader epoch and the log start of a partition.
type FinalOffsets struct {
	Epoch int32 `json:"epoch"`
	Start int64 `json:"start"`
}

// Ends are high watermarks by topic and partition. An unknown one is -1.
type Ends map[uuid.UUID][]int64

// Below reports whether a partition has lost records since earlier ends, which its copy may then never reach.
func (e Ends) Below(earlier Ends) bool {
	for id, ends := range earlier {
		for p, end := range e[id][:min(len(e[id]), len(ends))] {
			if end >= 0 && end < ends[p] {
				return true
			}
		}
	}
	return false
}

// Cluster describes the source.
type Cluster struct {
	ID          string         `json:"id"`
	Index       uint64         `json:"index"` // of its metadata log
	Mark        uint64         `json:"mark"`  // see Cursor
	Format      byte           `json:"format"`
	Standby     bool           `json:"standby,omitempty"`
	Fence       readonly.Fence `json:"fence,omitzero"`
	Users       bool           `json:"users,omitempty"`
	Enforced    bool           `json:"enforced,omitempty"`
	Fingerprint []byte         `json:"fingerprint,omitempty"` // of its secret file
	// Mirrors are those that are not promoted, and true unless they are paused.
	Mirrors map[string]bool `json:"mirrors,omitempty"`
}

// Call sends a request to a broker of the source.
func Call(ctx context.Context, broker kmsg.Requestor, req Request) (res Response, err error) {
	payload, _ := json.Marshal(req) // none of the types can fail
	carrier := kmsg.NewPtrDescribeClusterRequest()
	carrier.UnknownTags.Set(server.StandbyTag, payload)
	reply, err := carrier.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(reply.ErrorCode)
	}
	if err != nil {
		return res, fmt.Errorf("read the source's state: %w", err)
	}
	err = ErrUnsupported
	reply.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == server.StandbyTag {
			err = json.Unmarshal(value, &res)
		}
	})
	if err == nil && res.Error != "" {
		err = fmt.Errorf("the source responds: %.500s", res.Error)
	}
	return res, err
}
