package mirrorspec

import (
	"strconv"

	"github.com/google/uuid"
)

// SourcePartition names a partition of the source.
type SourcePartition struct {
	Topic  string
	Number int32
}

func (p SourcePartition) String() string { return p.Topic + "/" + strconv.Itoa(int(p.Number)) }

// Identity is the source topic that a local topic copies.
type Identity struct {
	ClusterID string    `json:"cluster_id"`
	TopicID   uuid.UUID `json:"topic_id"`
}

// Epoch says that the offsets from Start on are from a leader epoch of the source. -1 is unknown.
type Epoch struct {
	Epoch int32 `json:"epoch"`
	Start int64 `json:"start"`
}
