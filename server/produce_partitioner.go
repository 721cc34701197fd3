package server

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// ChoosePartition picks the partition for a record that names none. A record with a key goes
// where the topic's partitioner maps the key. Otherwise the Idempotency-Key decides, so that a
// retry through any node reaches the same partition, even if partitions were added meanwhile.
// Other records go to a partition that this node leads, and stick to it for a while.
//
// An error means that a leader could not be queried for the Idempotency-Key. Nothing was applied.
func (b *Broker) ChoosePartition(ctx context.Context, t Topic, key []byte, idempotencyKey string) (int32, error) {
	return b.ChoosePartitionFor(ctx, t, key, partition.Attempt{ScopedKey: partition.ScopedKey{Key: idempotencyKey}})
}

// ChoosePartitionFor is ChoosePartition for an Idempotency-Key that has an owner.
func (b *Broker) ChoosePartitionFor(ctx context.Context, t Topic, key []byte, k partition.Attempt) (int32, error) {
	e := b.cache.topicByID(t.ID)
	if e == nil { // deleted meanwhile; the append will report that
		return 0, nil
	}
	return b.choosePartition(ctx, e, t.Partitions, key, k)
}

// choosePartition is ChoosePartition among the first count partitions of a topic.
func (b *Broker) choosePartition(ctx context.Context, e *topicEntry, count int32, key []byte, k partition.Attempt) (int32, error) {
	switch {
	case count <= 1:
		return 0, nil
	case k.Key != "":
		return b.idempotentPartition(ctx, e, count, key, k)
	case key != nil:
		return e.partitioner().Partition(key, count), nil
	}
	turn := e.sticky.turn(b.o.Now())
	if len(e.led) > 0 {
		return e.led[turn%uint32(len(e.led))], nil
	}
	return int32(turn % uint32(len(e.partitions))), nil
}

// Records without a key stick to one partition for this many records or this long. That fills
// batches and still spreads the load.
const (
	stickiness = 64                     // records
	stickyTime = 100 * time.Millisecond // at a low rate, every partition still gets records
)

// stickyCounter counts a topic's records without a key. Each run of stickiness records is a
// turn, and goes to one partition.
type stickyCounter struct {
	records atomic.Uint32
	since   atomic.Int64 // when stickyTime last ended a turn, in Unix nanoseconds
}

// turn returns the number of the next record's turn.
func (s *stickyCounter) turn(now time.Time) uint32 {
	if at, since := now.UnixNano(), s.since.Load(); at-since > int64(stickyTime) && s.since.CompareAndSwap(since, at) {
		for {
			n := s.records.Load()
			if s.records.CompareAndSwap(n, n-n%stickiness+stickiness) {
				break
			}
		}
	}
	return (s.records.Add(1) - 1) / stickiness
}

const (
	// formerLayoutTTL is how long after a layout change the former partitions of an
	// Idempotency-Key are queried for it. It is a little longer than they keep the key.
	formerLayoutTTL = 25 * time.Hour
	// layoutsSpace has a metadata entry for each topic id with the topic's former partition
	// counts, separated by commas, the latest last. The names of its former partitioners are in
	// the same list; older releases skip them.
	layoutsSpace = "partitions"
	// maxLayouts limits that list. The oldest items are dropped.
	maxLayouts = 16
)

// layouts are the partition counts and partitioners that a topic had before its present ones.
type layouts struct {
	counts       []int32
	partitioners []record.Partitioner
}

// keyPartitions appends to dst the distinct partitions that a record key mapped to under the
// former layouts. The last one is the current one, for the partitioner hash and n partitions.
func keyPartitions(dst []int32, key []byte, former layouts, hash record.Partitioner, n int32) []int32 {
	current := hash.Partition(key, n)
	add := func(hash record.Partitioner, count int32) {
		if p := hash.Partition(key, count); p != current && !slices.Contains(dst, p) {
			dst = append(dst, p)
		}
	}
	for _, count := range former.counts {
		add(hash, count)
	}
	for _, old := range former.partitioners {
		for _, count := range former.counts {
			add(old, count)
		}
		add(old, n)
	}
	return append(dst, current)
}

// formerLayouts reads what storeLayout has stored. The partition count that a topic was
// created with is always known.
func (b *Broker) formerLayouts(t *meta.Topic) (former layouts) {
	n := int32(len(t.Partitions))
	grown := t.Born > 0 && t.Born < n
	if grown {
		former.counts = append(former.counts, t.Born)
	}
	b.meta.View(func(img *meta.Image) {
		e, _ := img.Entry(layoutsSpace, hex.EncodeToString(t.ID[:]))
		for word := range strings.SplitSeq(string(e.Value), ",") {
			switch count, err := strconv.ParseInt(word, 10, 32); {
			case err != nil && word != "":
				former.partitioners = append(former.partitioners, record.Partitioner(word))
			case grown && t.Born < int32(count) && int32(count) < n:
				former.counts = append(former.counts, int32(count))
			}
		}
	})
	return former
}

// storeLayout stores a topic's partition count or partitioner, before it changes.
func (b *Broker) storeLayout(ctx context.Context, id TopicID, word string) error {
	cmd := &meta.SetEntry{Space: layoutsSpace, Key: hex.EncodeToString(id[:]), Check: true}
	var words []string
	b.meta.View(func(img *meta.Image) {
		if e, ok := img.Entry(cmd.Space, cmd.Key); ok {
			words, cmd.IfVersion = strings.Split(string(e.Value), ","), e.Version
		}
	})
	if slices.Contains(words, word) {
		return nil
	}
	words = append(words, word)
	cmd.Value = []byte(strings.Join(words[max(len(words)-maxLayouts, 0):], ","))
	_, err := b.propose(ctx, cmd)
	return err
}

// deleteLayouts removes the former layouts of a deleted topic. A failure only leaves a few
// bytes behind.
func (b *Broker) deleteLayouts(ctx context.Context, e *topicEntry) {
	if len(e.former.counts)+len(e.former.partitioners) == 0 {
		return
	}
	cmd := &meta.SetEntry{Space: layoutsSpace, Key: hex.EncodeToString(e.topic.ID[:]), Delete: true}
	if _, err := b.propose(ctx, cmd); err != nil {
		b.o.Logger.Warn("partition counts of a deleted topic are left in the metadata", "topic", e.topic.Name, "error", err)
	}
}

// jumpHashPartitions appends to dst the partitions that an Idempotency-Key maps to as a topic
// grows from one partition to n, the current one last. They are the intermediate values of
// jump consistent hashing (Lamping and Veach, 2014). A key moves only to new partitions, so
// there are about ln n of them, and no history has to be stored.
func jumpHashPartitions(dst []int32, key string, n int32) []int32 {
	x := uint64(14695981039346656037) // FNV-1a, 64 bits
	for i := 0; i < len(key); i++ {
		x = (x ^ uint64(key[i])) * 1099511628211
	}
	for next := int64(0); next < int64(n); {
		current := next
		dst = append(dst, int32(current))
		x = x*2862933555777941757 + 1
		next = int64(float64(current+1) * (float64(1<<31) / float64(x>>33+1)))
	}
	return dst
}

// idempotentPartition returns the partition for a record with an Idempotency-Key. It first
// queries the leaders of the partitions that the record mapped to under recent layouts, and
// returns the one that knows the Idempotency-Key. Otherwise the current layout decides, by the
// record's key or else by the Idempotency-Key. A topic whose layout never changed needs no
// query. If a query fails, nothing was applied.
func (b *Broker) idempotentPartition(ctx context.Context, e *topicEntry, count int32, key []byte, k partition.Attempt) (int32, error) {
	var buf [24]int32
	list := b.candidatePartitions(buf[:0], e, count, key, k.Key)
	current := list[len(list)-1]
	for _, p := range slices.Backward(list[:len(list)-1]) {
		known, err := b.remembers(ctx, e.topic.Name, p, k)
		if err != nil {
			return 0, fmt.Errorf("look for the Idempotency-Key in %s/%d: %w", e.topic.Name, p, err)
		}
		if known {
			return p, nil
		}
	}
	return current, nil
}

// candidatePartitions lists the partitions that may know a record's Idempotency-Key, the
// current one last. The slice is appended to dst, which must be empty.
func (b *Broker) candidatePartitions(dst []int32, e *topicEntry, count int32, key []byte, idempotencyKey string) (list []int32) {
	if key != nil {
		list = keyPartitions(dst, key, e.former, e.partitioner(), count)
	} else {
		list = jumpHashPartitions(dst, idempotencyKey, count)
		for len(list) > 1 && list[1] < e.initialCount { // list[0] applies only to fewer partitions than the topic ever had
			list = list[1:]
		}
	}
	if b.o.Now().Sub(e.layoutSince) > formerLayoutTTL {
		return list[len(list)-1:]
	}
	return list
}

// remembers queries a partition's leader for an Idempotency-Key, and waits through a failover.
func (b *Broker) remembers(ctx context.Context, topic string, p int32, k partition.Attempt) (bool, error) {
	if k.Owner.Unknown() { // the leader may be of an older release
		return callLeaderWithRetry(ctx, b, topic, p, "ask", &forward.Remembers, k.Key)
	}
	return callLeaderWithRetry(ctx, b, topic, p, "ask", &forward.RemembersFor, k)
}

// Remembers implements forward.Local.
func (l *Local) Remembers(_ context.Context, id plog.ID, key string) (bool, error) {
	r, err := l.usedReplica(id)
	return r != nil && r.Remembers(key), err
}

// RemembersFor implements forward.KeyScoper.
func (l *Local) RemembersFor(_ context.Context, id plog.ID, k partition.Attempt) (bool, error) {
	r, err := l.usedReplica(id)
	return r != nil && r.RemembersFor(k), err
}

// usedReplica is the replica of a partition that this node leads. It is nil for one that
// was never used, which is not opened just to be queried.
func (l *Local) usedReplica(id plog.ID) (*replica.Replica, error) {
	e, p, err := l.partition(id)
	if err != nil {
		return nil, err
	}
	if s := p.state.Load(); s.Leader != l.b.o.Node {
		return nil, &partition.NotLeaderError{Leader: s.Leader, Epoch: s.LeaderEpoch}
	}
	if r := p.replica.Load(); r != nil {
		return r, nil
	}
	if _, used := l.b.store.Log(id); !used {
		return nil, nil
	}
	return l.b.replicaOf(e, p)
}
