package server

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// The calls in this file combine steps that would each take a round trip to a leader.

// A leader starts no further read of a list after reaching one of these limits.
const (
	maxListBytes = 8 << 20
	maxListKeys  = 16 << 10
	maxListTime  = time.Second
)

// RemoteReads are calls of Read whose results ReadRemote may fill in. They must not wait, and may differ
// only in their partition, offset and size.
type RemoteReads struct {
	Reads []RemoteRead
	// MaxBytes limits the results together. Each leader may exceed its part by one read.
	MaxBytes int
	// MaxKeys, unless 0, requests RemoteRead.Latest of each read that has at most this many keys with Prefix.
	MaxKeys int
	Prefix  []byte
}

// RemoteRead is an element of RemoteReads.
type RemoteRead struct {
	Request ReadRequest

	Known  bool // the fields below are valid
	Result ReadResult
	// Latest has the offsets of the records that are the current values of their keys, if HasLatest is set.
	// Result.Offsets are then from after that lookup, so they cover every record that has replaced a value.
	HasLatest bool
	Latest    []int64
}

// IsRemote reports whether Read would get the batches from another node, and ReadRemote can do that instead.
func (b *Broker) IsRemote(req ReadRequest) bool {
	e, part, err := b.cache.Partition(req.Topic, req.Partition)
	if err != nil {
		return false
	}
	leader, _ := b.remoteLeader(part)
	return leader != nil && b.followerFor(e, part, req) == nil && b.meta.Allows(format.CombinedReads)
}

// ReadRemote runs reads with one call to each leader, concurrently. It neither retries nor waits for an election or
// for tiered storage: for a read that is not Known afterward, Read does that and returns the error.
func (b *Broker) ReadRemote(ctx context.Context, list RemoteReads) {
	if !b.meta.Allows(format.CombinedReads) {
		return
	}
	byLeader, total := map[NodeID][]readTarget{}, 0
	var noted *hosted.TopicEntry
	for i := range list.Reads {
		out := &list.Reads[i]
		e, part, err := b.cache.Partition(out.Request.Topic, out.Request.Partition)
		if err != nil {
			continue
		}
		leader := part.State().Leader
		if client, _ := b.remoteLeader(part); client == nil || leader == 0 || len(byLeader[leader]) == forward.MaxListedReads {
			continue
		}
		if e != noted && list.MaxKeys > 0 {
			b.noteValueUse(ctx, e.Topic.Name, topicmeta.KeysListed)
		} else if e != noted && out.Request.ByKey && e.ReadsByIndex() {
			b.noteKeyUse(ctx, e, topicmeta.KeysRead)
		}
		noted, total = e, total+1
		byLeader[leader] = append(byLeader[leader], readTarget{e, out})
	}
	var wg sync.WaitGroup
	for leader, targets := range byLeader {
		first := &targets[0].out.Request
		q := forward.ReadList{
			MaxBytes: list.MaxBytes * len(targets) / total, Isolation: first.Isolation, ByKey: first.ByKey, Key: first.Key,
			MaxKeys: list.MaxKeys, Prefix: list.Prefix,
		}
		wg.Go(func() { b.readListAt(ctx, b.nodes.Peers.Leader(leader), q, targets) })
	}
	wg.Wait()
}

type readTarget struct {
	topic *hosted.TopicEntry
	out   *RemoteRead
}

func (b *Broker) readListAt(ctx context.Context, leader *forward.Client, q forward.ReadList, targets []readTarget) {
	for _, t := range targets {
		req := &t.out.Request
		q.Reads = append(q.Reads, forward.ListedRead{ID: domain.LogID(t.topic.Topic.ID, req.Partition), Offset: req.Offset, MaxBytes: req.MaxBytes})
	}
	ctx, end := telemetry.StartForward(ctx, b.o.Tracer, targets[0].topic.Topic.Name, targets[0].out.Request.Partition)
	results, err := leader.ReadList(ctx, q)
	if err != nil {
		return
	}
	size := 0
	for i, res := range results {
		t := targets[i]
		t.out.Known, t.out.HasLatest, t.out.Latest = res.Known, res.HasLatest, res.Latest
		// A copy keeps one result from holding the whole response in memory.
		t.out.Result = ReadResult{TopicID: t.topic.Topic.ID, Batches: bytes.Clone(res.Batches), Offsets: res.Offsets}
		size += len(res.Batches)
	}
	if size > 0 {
		end(nil)
	}
	b.countForwardedRead(size)
}

// ReadList implements forward.CombinedReader.
func (l *Local) ReadList(ctx context.Context, q forward.ReadList) (list []forward.ListedBatches) {
	bytesLeft, keysLeft, began := min(max(q.MaxBytes, 1), maxListBytes), maxListKeys, l.b.o.Now()
	for _, r := range q.Reads {
		// An isolated node would wait for a confirmation in each partition.
		if bytesLeft <= 0 || keysLeft <= 0 || l.b.o.Now().Sub(began) > maxListTime || ctx.Err() != nil || l.b.nodes.Isolated() {
			break
		}
		e, p, err := l.b.cache.PartitionByID(r.ID)
		if err != nil || q.ByKey && e.Values.Tiering.Enabled { // a read by key cannot avoid waiting for the object store
			list = append(list, forward.ListedBatches{})
			continue
		}
		res, err := l.serveRead(ctx, e, p, ReadRequest{
			Topic: e.Topic.Name, Partition: p.Number, Offset: r.Offset, MaxBytes: min(r.MaxBytes, maxListBytes), Isolation: q.Isolation,
			ByKey: q.ByKey && e.ReadsByIndex(), Key: q.Key, NonBlocking: e.Values.Tiering.Enabled,
		})
		if res.Downloading || len(list) > 0 && len(res.Batches) > maxListBytes {
			break
		}
		found := forward.ListedBatches{Known: err == nil, Found: forward.Found{Batches: res.Batches, Offsets: res.Offsets}}
		bytesLeft -= len(res.Batches)
		if q.MaxKeys > 0 && len(res.Batches) > 0 {
			keysLeft -= l.findLatest(ctx, e, r, q.Prefix, min(q.MaxKeys, keysLeft), &found)
		}
		list = append(list, found)
	}
	return list
}

// findLatest sets found.Latest, unless the batches have more than maxKeys keys or a step fails. It returns the
// number of keys that it has collected.
func (l *Local) findLatest(
	ctx context.Context, e *hosted.TopicEntry, r forward.ListedRead, prefix []byte, maxKeys int, found *forward.ListedBatches,
) int {
	var (
		keys   [][]byte
		seen   = map[string]bool{}
		size   int
		end    int64
		reader record.Reader
		rec    record.Record
	)
	for rest := found.Batches; len(rest) > 0; {
		h, err := reader.Reset(rest, e.Limits.MaxDecompressed)
		if err != nil {
			return len(keys)
		}
		for !h.Control() && reader.Next(&rec) {
			if rec.Offset < r.Offset || rec.Key == nil || rec.Value == nil || !bytes.HasPrefix(rec.Key, prefix) || seen[string(rec.Key)] {
				continue
			}
			size += len(rec.Key)
			if len(keys) == maxKeys || size > maxKeyLookupBytes {
				return len(keys)
			}
			keys, seen[string(rec.Key)] = append(keys, bytes.Clone(rec.Key)), true
		}
		if reader.Err() != nil {
			return len(keys)
		}
		rest, end = rest[h.Size():], h.NextOffset()
	}
	if len(keys) == 0 {
		return 0
	}
	states, err := l.KeyOffsets(ctx, r.ID, forward.Keys{From: r.Offset, Keys: keys})
	if err != nil {
		return len(keys)
	}
	after, err := l.Offsets(ctx, r.ID)
	if err != nil || after.LeaderEpoch != found.Offsets.LeaderEpoch {
		return len(keys)
	}
	found.HasLatest, found.Offsets = true, after
	for _, state := range states {
		if state.Live && r.Offset <= state.Offset && state.Offset < end {
			found.Latest = append(found.Latest, state.Offset)
		}
	}
	return len(keys)
}

// KeyBatch is KeyOffset. If another node is the leader, it also returns what an uncommitted read of one batch at that
// offset would. The result has no batches if the caller must still read the record.
func (b *Broker) KeyBatch(ctx context.Context, topic string, p int32, key []byte) (offset int64, live bool, res ReadResult, err error) {
	e, part, err := b.cache.Partition(topic, p)
	if err != nil {
		return 0, false, ReadResult{}, err
	}
	if part.State().Leader != b.o.Node && b.meta.Allows(format.CombinedReads) {
		b.noteValueUse(ctx, topic, topicmeta.KeysAddressed)
		var k forward.KeyBatch
		err = b.retryOnFailover(ctx, func() (err error) {
			k, err = callLeaderOf(ctx, b, e, part, "key in", &forward.FindKeyBatch, key)
			return err
		})
		if !errors.Is(err, forward.ErrMalformed) {
			b.countForwardedRead(len(k.Batches))
			return k.Offset, k.Live, ReadResult{TopicID: e.Topic.ID, Batches: k.Batches, Offsets: k.Offsets}, err
		}
	}
	offset, live, err = b.KeyOffset(ctx, topic, p, key)
	return offset, live, ReadResult{}, err
}

// KeyBatch implements forward.CombinedReader.
func (l *Local) KeyBatch(ctx context.Context, id plog.ID, key []byte) (k forward.KeyBatch, err error) {
	k.Offset, k.Live, err = l.KeyOffset(ctx, id, key)
	if err != nil || !k.Live {
		return k, err
	}
	// The caller repeats a failed read.
	k.Batches, k.Offsets, _ = l.Read(ctx, id, forward.Read{Offset: k.Offset, MaxBytes: 1, Isolation: partition.ReadUncommitted})
	return k, nil
}
