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

// ChoosePartition picks the partition of a record that names none: by the key
// with the topic's partitioner, else by the Idempotency-Key, so that
// a retry through any node meets the first attempt, even where partitions were
// added between the two; else one that this node leads, the same for a while.
// An error, of a partition that had to be asked for the Idempotency-Key, is one
// of a leader that is not there: nothing was applied.
func (b *Broker) ChoosePartition(ctx context.Context, t Topic, key []byte, idempotencyKey string) (int32, error) {
	return b.ChoosePartitionFor(ctx, t, key, partition.Attempt{ScopedKey: partition.ScopedKey{Key: idempotencyKey}})
}

// ChoosePartitionFor is ChoosePartition for an Idempotency-Key that has an owner.
func (b *Broker) ChoosePartitionFor(ctx context.Context, t Topic, key []byte, k partition.Attempt) (int32, error) {
	e := b.dir.id(t.ID)
	if e == nil { // deleted since: the append will say so
		return 0, nil
	}
	return b.choose(ctx, e, t.Partitions, key, k)
}

// choose is ChoosePartition among the first count partitions of a topic.
func (b *Broker) choose(ctx context.Context, e *entry, count int32, key []byte, k partition.Attempt) (int32, error) {
	switch {
	case count <= 1:
		return 0, nil
	case k.Key != "":
		return b.homeOf(ctx, e, count, key, k)
	case key != nil:
		return e.partitioner().Partition(key, count), nil
	}
	turn := e.sticky.turn(b.o.Now())
	if len(e.led) > 0 {
		return e.led[turn%uint32(len(e.led))], nil
	}
	return int32(turn % uint32(len(e.parts))), nil
}

// Records without a key go to one partition until the next one's turn comes:
// enough of them to be packed into few batches, few enough to spread.
const (
	stickiness = 64                     // records
	stickyTime = 100 * time.Millisecond // of few records, each consumer gets some, too
)

// sticky is whose turn it is.
type sticky struct {
	records atomic.Uint32
	since   atomic.Int64 // when the clock last ended a turn, in ns
}

// turn is the next record's.
func (s *sticky) turn(now time.Time) uint32 {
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
	// askFormerHomes is how long after a topic grew its partitions are asked for
	// what came before: a little longer than they remember it.
	askFormerHomes = 25 * time.Hour
	// countsSpace of the metadata's entries says how many partitions a topic had
	// before it grew, by its id: numbers, the latest last, with commas. The names of
	// its former partitioners are in the same list; older releases skip them.
	countsSpace = "partitions"
	// maxCounts bounds them; who grows a topic more often in a day loses the oldest.
	maxCounts = 16
)

// layouts are the partition counts and partitioners that a topic had before its present ones.
type layouts struct {
	counts       []int32
	partitioners []record.Partitioner
}

// homesOfKey lists the partitions that a record's key may have had before the topic had n
// partitions and the partitioner hash. Each appears once, the present one last. The slice
// is appended to dst.
func homesOfKey(dst []int32, key []byte, former layouts, hash record.Partitioner, n int32) []int32 {
	home := hash.Partition(key, n)
	add := func(hash record.Partitioner, count int32) {
		if p := hash.Partition(key, count); p != home && !slices.Contains(dst, p) {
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
	return append(dst, home)
}

// formerLayouts reads what noteLayout has stored. The partition count that a topic was
// created with is always known.
func (b *Broker) formerLayouts(t *meta.Topic) (former layouts) {
	n := int32(len(t.Partitions))
	grown := t.Born > 0 && t.Born < n
	if grown {
		former.counts = append(former.counts, t.Born)
	}
	b.meta.View(func(img *meta.Image) {
		e, _ := img.Entry(countsSpace, hex.EncodeToString(t.ID[:]))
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

// noteLayout stores a topic's partition count or partitioner, before it changes.
func (b *Broker) noteLayout(ctx context.Context, id TopicID, word string) error {
	cmd := &meta.SetEntry{Space: countsSpace, Key: hex.EncodeToString(id[:]), Check: true}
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
	cmd.Value = []byte(strings.Join(words[max(len(words)-maxCounts, 0):], ","))
	_, err := b.propose(ctx, cmd)
	return err
}

// forgetCounts forgets them when the topic is deleted. What stays behind of a
// failure is a few bytes.
func (b *Broker) forgetCounts(ctx context.Context, e *entry) {
	if len(e.former.counts)+len(e.former.partitioners) == 0 {
		return
	}
	cmd := &meta.SetEntry{Space: countsSpace, Key: hex.EncodeToString(e.topic.ID[:]), Delete: true}
	if _, err := b.propose(ctx, cmd); err != nil {
		b.o.Logger.Warn("partition counts of a deleted topic are left in the metadata", "topic", e.topic.Name, "error", err)
	}
}

// homes lists the partitions that an Idempotency-Key would have had while its
// topic grew from one partition to n, the present one last. They are the
// values that jump consistent hashing (Lamping and Veach, 2014) passes on its
// way: a key moves only to partitions that are new, so there are about ln n of
// them, and no history has to be kept. The slice is appended to dst.
func homes(dst []int32, key string, n int32) []int32 {
	x := uint64(14695981039346656037) // FNV-1a, 64 bits
	for i := 0; i < len(key); i++ {
		x = (x ^ uint64(key[i])) * 1099511628211
	}
	for next := int64(0); next < int64(n); {
		home := next
		dst = append(dst, int32(home))
		x = x*2862933555777941757 + 1
		next = int64(float64(home+1) * (float64(1<<31) / float64(x>>33+1)))
	}
	return dst
}

// homeOf is the partition that a record with an Idempotency-Key belongs to: the
// one where the key's first use is remembered, even if partitions were added
// since, else the present one, by the record's key or, without one, by the
// Idempotency-Key. Partitions that were its home before are asked first,
// wherever they are led, for as long as they may remember; a topic that never
// grew has none. Errors are those of a partition that could not be asked:
// nothing was applied.
func (b *Broker) homeOf(ctx context.Context, e *entry, count int32, key []byte, k partition.Attempt) (int32, error) {
	var room [24]int32
	list := b.recentHomes(room[:0], e, count, key, k.Key)
	home := list[len(list)-1]
	for _, p := range slices.Backward(list[:len(list)-1]) {
		known, err := b.remembers(ctx, e.topic.Name, p, k)
		if err != nil {
			return 0, fmt.Errorf("look for the Idempotency-Key in %s/%d: %w", e.topic.Name, p, err)
		}
		if known {
			return p, nil
		}
	}
	return home, nil
}

// recentHomes lists the partitions that may remember a record's Idempotency-Key, its present
// home last. The slice is appended to dst, which must be empty.
func (b *Broker) recentHomes(dst []int32, e *entry, count int32, key []byte, idempotencyKey string) (list []int32) {
	if key != nil {
		list = homesOfKey(dst, key, e.former, e.partitioner(), count)
	} else {
		list = homes(dst, idempotencyKey, count)
		for len(list) > 1 && list[1] < e.born { // from there on it was home only before the topic was created
			list = list[1:]
		}
	}
	if b.o.Now().Sub(e.since) > askFormerHomes {
		return list[len(list)-1:]
	}
	return list
}

// remembers asks a partition's leader for an Idempotency-Key, and waits through a failover.
func (b *Broker) remembers(ctx context.Context, topic string, p int32, k partition.Attempt) (bool, error) {
	if k.Owner.Unknown() { // the leader may be of an older release
		return askAgain(ctx, b, topic, p, "ask", &forward.Remembers, k.Key)
	}
	return askAgain(ctx, b, topic, p, "ask", &forward.RemembersFor, k)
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
	e, p, err := l.part(id)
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
