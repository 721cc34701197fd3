// Package statelog stores the delivery state of queues in a compacted internal topic.
//
// The state of one queue and partition is a set of numbered pages, whose contents are opaque
// here. A write replaces some pages atomically, so it costs the same however large the state is.
//
// A key hashes to a partition of the topic, whose leader keeps its states in memory (shard.go).
// The leader of the queue's partition may be another node. It opens a session, which fences all
// earlier ones, and numbers its writes (session.go). Every write stores the session and the number
// in the same batch as its pages, so the next leader of the topic also rejects a delayed write.
package statelog

import (
	"context"
	"errors"
	"hash/crc32"
	"log/slog"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/shard"
)

// MaxWriteBytes limits the pages of one write.
const MaxWriteBytes = 512 << 10

// ErrFenced means that the state has been opened in a later session, or by a later leader.
var ErrFenced = errors.New("the queue's state has a newer owner")

// Key names the state of one queue and partition.
type Key struct {
	Queue      [16]byte
	Topic      server.TopicID
	Partition  int32
	Generation uint32
}

func (k Key) stored() staterecord.Key {
	return staterecord.Key{Queue: k.Queue, Topic: k.Topic, Partition: k.Partition, Generation: k.Generation}
}

// Page is a part of a state. In a write, nil Data deletes the page. Numbers may be negative only once the
// cluster has agreed on format.JobOutcomes.
type Page struct {
	Number int64
	Data   []byte
}

// Options configure a Store.
type Options struct {
	Cluster Cluster
	Logs    shard.Logs
	Node    server.NodeID
	Now     func() time.Time
	Logger  *slog.Logger
	Peers   route.Peers
	// Obsolete returns those of the keys that no queue will use again. Their state is deleted.
	Obsolete func(ctx context.Context, keys []Key) ([]Key, error)
}

// Cluster is what a Store needs from the broker.
type Cluster interface {
	route.Metadata
	route.Cluster
}

// Store reaches the state of any key, and keeps the states whose log this node leads.
type Store struct {
	o      Options
	router route.Router[struct{}, struct{}] // only for its retries: messages are binary
	shards *shard.Set[*stateShard]
}

// New returns a Store that has loaded nothing. The first Open creates the topic.
func New(o Options) *Store {
	c := o.Cluster
	topic := route.Topic{Metadata: c, Spec: topicSpec(), PartitionOf: partitionOf}
	s := &Store{o: o, router: route.Router[struct{}, struct{}]{Topic: topic, Now: o.Now, Cluster: c, Find: topic.Find}}
	s.shards = shard.New(shard.Options{
		Topic: staterecord.Topic, What: "queue states", Topics: c, Logs: o.Logs, Node: o.Node, Logger: o.Logger,
		Clock: shard.NewClock(o.Now, nil), Pinned: true,
	}, newStateShard)
	if o.Obsolete != nil {
		s.shards.Go(s.sweepPeriodically)
	}
	return s
}

// topicSpec returns the settings of the topic. Every acknowledgement writes to it, and a new
// leader replays all that compaction has not reached, so its segments are small.
func topicSpec() server.TopicSpec {
	spec := route.CompactedSpec(staterecord.Topic, 12) // spreads evenly over 1, 2, 3, 4 or 6 nodes
	spec.Configs["segment.bytes"] = "8388608"
	spec.Configs["delete.retention.ms"] = "3600000"
	return spec
}

// partitionOf is part of the stored format. It gets an encoded key.
func partitionOf(key string, partitions int32) int32 {
	return int32(crc32.ChecksumIEEE([]byte(key)) % uint32(partitions))
}

// Close waits for the Store's goroutines.
func (s *Store) Close() { s.shards.Close() }
