package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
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
	e := b.cache.TopicByID(t.ID)
	if e == nil { // deleted meanwhile; the append will report that
		return 0, nil
	}
	return b.choosePartition(ctx, e, t.Partitions, key, k)
}

// choosePartition is ChoosePartition among the first count partitions of a topic.
func (b *Broker) choosePartition(ctx context.Context, e *hosted.TopicEntry, count int32, key []byte, k partition.Attempt) (int32, error) {
	switch {
	case count <= 1:
		return 0, nil
	case k.Key != "":
		return b.idempotentPartition(ctx, e, count, key, k)
	case key != nil:
		return e.Partitioner().Partition(key, count), nil
	}
	turn := e.Sticky.Turn(b.o.Now())
	if len(e.Led) > 0 {
		return e.Led[turn%uint32(len(e.Led))], nil
	}
	return int32(turn % uint32(len(e.Partitions))), nil
}

// formerLayoutTTL is how long after a layout change the former partitions of an
// Idempotency-Key are queried for it. It is a little longer than they keep the key.
const formerLayoutTTL = 25 * time.Hour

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
func (b *Broker) idempotentPartition(ctx context.Context, e *hosted.TopicEntry, count int32, key []byte, k partition.Attempt) (int32, error) {
	var buf [24]int32
	list := b.candidatePartitions(buf[:0], e, count, key, k.Key)
	current := list[len(list)-1]
	for _, p := range slices.Backward(list[:len(list)-1]) {
		known, err := b.remembers(ctx, e.Topic.Name, p, k)
		if err != nil {
			return 0, fmt.Errorf("look for the Idempotency-Key in %s/%d: %w", e.Topic.Name, p, err)
		}
		if known {
			return p, nil
		}
	}
	return current, nil
}

// candidatePartitions lists the partitions that may know a record's Idempotency-Key, the
// current one last. The slice is appended to dst, which must be empty.
func (b *Broker) candidatePartitions(dst []int32, e *hosted.TopicEntry, count int32, key []byte, idempotencyKey string) (list []int32) {
	if key != nil {
		list = topicmeta.KeyPartitions(dst, key, e.Former, e.Partitioner(), count)
	} else {
		list = jumpHashPartitions(dst, idempotencyKey, count)
		for len(list) > 1 && list[1] < e.InitialCount { // list[0] applies only to fewer partitions than the topic ever had
			list = list[1:]
		}
	}
	if b.o.Now().Sub(e.LayoutSince) > formerLayoutTTL {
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
	if r == nil {
		return false, err
	}
	return r.LookUpKey(key)
}

// RemembersFor implements forward.KeyScoper.
func (l *Local) RemembersFor(_ context.Context, id plog.ID, k partition.Attempt) (bool, error) {
	r, err := l.usedReplica(id)
	if r == nil {
		return false, err
	}
	return r.LookUpAttempt(k)
}

// usedReplica is the replica of a partition that this node leads. It is nil for one that
// was never used, which is not opened just to be queried.
func (l *Local) usedReplica(id plog.ID) (*replica.Replica, error) {
	e, p, err := l.b.cache.PartitionByID(id)
	if err != nil {
		return nil, err
	}
	if s := p.State(); s.Leader != l.b.o.Node {
		return nil, &partition.NotLeaderError{Leader: s.Leader, Epoch: s.LeaderEpoch}
	}
	if r := p.Replica(); r != nil {
		return r, nil
	}
	if _, used := l.b.store.Log(id); !used {
		return nil, nil
	}
	return l.b.replicas.Open(e, p)
}
