package read

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// ExtendedBroker is a Broker with its optional methods. A field is nil if its methods are missing.
type ExtendedBroker struct {
	Broker
	watcher     watcher          // if nil, each signal counts as a change of all partitions
	matches     matchWatcher     // if nil, every record wakes a waiting search
	leaders     leaderChecker    // if nil, a wait continues at a node that is cut off
	cursors     cursorVersions   // if nil, every node is assumed to accept cursors of version 2
	keys        keysFinder       // if nil, keys are looked up one at a time
	offsets     offsetsLister    // if nil, offsets take one call per partition, not one per leader
	recordTimes recordTimeFinder // if nil, a lookup by time may find a control or aborted record
	remoteTimes timeLister       // if nil, lookups by time take calls per partition, not one per leader
	layouts     keyPlacer        // if nil, only a key's current partition is searched first
	remoteReads remoteReader     // if nil, each fetch from another node takes a round trip
	keyBatches  keyBatchFinder   // if nil, a key and its record take a call each
	streams     streamFinder     // if nil, reads by key ignore erasures, closed streams and offline partitions
}

type watcher interface {
	Watch(topic string, p int32, changed func()) (cancel func(), err error)
	ReadWatched(context.Context, server.ReadRequest) (res server.ReadResult, outdated bool, err error)
	TopicsVersion() uint64
}

type matchWatcher interface {
	WatchMatches(server.MatchRequest) *server.MatchWatch
}

type leaderChecker interface {
	CutOff() bool
	CheckLeader(ctx context.Context, topic string, p int32) error
}

type cursorVersions interface{ ExtendedCursors() bool }

type keysFinder interface {
	KeyOffsets(ctx context.Context, topic string, p int32, from int64, keys [][]byte) ([]partition.KeyState, error)
}

type keyPlacer interface {
	PlaceKey(topic string, key []byte) (server.KeyPlacement, error)
}

type streamFinder interface {
	keyPlacer
	KeyStream(ctx context.Context, topic string, p int32, key []byte, from int64) (partition.KeyStream, error)
	OfflinePartitions(topic string) []int32
}

type offsetsLister interface {
	ListOffsets(ctx context.Context, list []server.PartitionOffsets, confirm bool)
}

type recordTimeFinder interface {
	RecordForTime(ctx context.Context, topic string, p int32, q server.TimeQuery) (offset, timestamp int64, ok bool, err error)
}

type timeLister interface {
	ListRemoteTimes(ctx context.Context, list []server.TimeLookup)
}

type remoteReader interface {
	IsRemote(server.ReadRequest) bool
	ReadRemote(context.Context, server.RemoteReads)
}

type keyBatchFinder interface {
	KeyBatch(ctx context.Context, topic string, p int32, key []byte) (offset int64, live bool, res server.ReadResult, err error)
}

// This compiles only if *server.Broker has the methods of every field.
func _(b *server.Broker) ExtendedBroker { return ExtendedBroker{b, b, b, b, b, b, b, b, b, b, b, b, b} }

// Extend looks up the optional methods of b.
func Extend(b Broker) ExtendedBroker {
	e := ExtendedBroker{Broker: b}
	e.watcher, _ = b.(watcher)
	e.matches, _ = b.(matchWatcher)
	e.leaders, _ = b.(leaderChecker)
	e.cursors, _ = b.(cursorVersions)
	e.keys, _ = b.(keysFinder)
	e.offsets, _ = b.(offsetsLister)
	e.recordTimes, _ = b.(recordTimeFinder)
	e.remoteTimes, _ = b.(timeLister)
	e.layouts, _ = b.(keyPlacer)
	e.remoteReads, _ = b.(remoteReader)
	e.keyBatches, _ = b.(keyBatchFinder)
	e.streams, _ = b.(streamFinder)
	return e
}
