package read

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// streamMaxAge is how long a read that is catching up may deliver records without looking for a new erasure.
const streamMaxAge = time.Second

// markerSpread exceeds the time between the markers of one erasure in different partitions.
const markerSpread = time.Minute

// keyStream is what a leader has reported about the key of a read, for the offsets from a position on.
type keyStream struct {
	partition.KeyStream
	from int64
	at   time.Time
}

// placeKey finds the key's own partitions, and skips the offline ones that are unlikely to have it.
func (r *Reader) placeKey(ctx context.Context) error {
	b, key := r.engine.Broker.streams, r.opts.Query.Key
	if b == nil || !r.opts.Query.HasKey || r.group != nil {
		return nil
	}
	for _, ts := range r.topics {
		placed, err := b.PlaceKey(ts.topic.Name, key)
		if err != nil {
			return err
		}
		ts.homes = placed.Partitions
		offline := b.OfflinePartitions(ts.topic.Name)
		if offline == nil || r.opts.Scope == OnePartition || r.timePos != nil || slices.ContainsFunc(offline, ts.isHome) {
			continue
		}
		atHome := slices.ContainsFunc(ts.homes, func(p int32) bool {
			s, err := b.KeyStream(ctx, ts.topic.Name, p, key, NoLimit)
			return err == nil && s.Last != partition.NoOffset
		})
		for i := range r.parts {
			if ps := &r.parts[i]; ps.topicState == ts && slices.Contains(offline, ps.partition) {
				ps.skipped = atHome || !placed.Copied && !ps.mayGet(key)
			}
		}
	}
	return nil
}

func (ts *topicState) isHome(p int32) bool { return slices.Contains(ts.homes, p) }

// mayGet reports whether the default partitioner of a Kafka client maps a key to the partition.
func (ps *partitionState) mayGet(key []byte) bool {
	return slices.ContainsFunc([]record.Partitioner{"murmur2", "crc32", "fnv1a"}, func(p record.Partitioner) bool {
		return p.Partition(key, ps.topic.Partitions) == ps.partition
	})
}

// mayHaveBeenSkipped reports whether offset 0 in a cursor can stand for an unknown start.
func (ps *partitionState) mayHaveBeenSkipped() bool {
	return ps.homes != nil && !ps.isHome(ps.partition)
}

// Skipped returns the offline partitions that the read does not search.
func (r *Reader) Skipped() (numbers []int32) {
	for i := range r.parts {
		if r.parts[i].skipped {
			numbers = append(numbers, r.parts[i].partition)
		}
	}
	return numbers
}

// resumeSkipped lets a live stream read the partitions that have a leader again.
func (r *Reader) resumeSkipped(ctx context.Context) {
	for i := range r.parts {
		if ps := &r.parts[i]; ps.skipped && !r.engine.Leaderless(ps.topic.Name, ps.partition) {
			ps.skipped = r.opts.Cursor == "" && r.seekStart(ctx, ps) != nil
			r.changes.mark(i)
		}
	}
}

// findStreams asks for the state of the key in its own partitions, which a read without records reports too.
func (r *Reader) findStreams(ctx context.Context) error {
	for i := range r.parts {
		ps := &r.parts[i]
		ps.checkedTo = ps.next
		if ps.limits.Erases && (ps.isHome(ps.partition) || ps.homes != nil && r.opts.Scope == OnePartition) {
			from := &ps.next
			if ps.reverse {
				from = &ps.floor
			}
			if err := r.findStream(ctx, ps, *from); err != nil {
				return err
			}
			// No cursor is left before a known marker. So a marker after a cursor has erased the earlier pages.
			start := ps.streams[ps.partition].Start
			r.cut = r.cut || r.opts.Cursor != "" && !r.opts.Live && r.timePos == nil && start > ps.next && !ps.done()
			*from, ps.checkedTo = max(*from, min(start, ps.end)), ps.streams[ps.partition].HighWatermark
		}
	}
	return nil
}

func (r *Reader) findStream(ctx context.Context, ps *partitionState, from int64) error {
	s, err := r.engine.Broker.streams.KeyStream(ctx, ps.topic.Name, ps.partition, r.opts.Query.Key, from)
	if err != nil {
		return err
	}
	if ps.streams == nil {
		ps.streams = map[int32]*keyStream{}
	}
	if known := ps.streams[ps.partition]; known != nil {
		s.Start, s.ErasedAt = max(s.Start, known.Start), max(s.ErasedAt, known.ErasedAt)
	}
	ps.streams[ps.partition] = &keyStream{s, from, r.engine.Now()}
	return nil
}

// checkStream updates the state of the key if fetched batches may have been erased, or may close the stream.
func (r *Reader) checkStream(ctx context.Context, ps *partitionState, batches []byte) error {
	if ps.homes == nil || len(batches) == 0 || !r.engine.Broker.TopicLimits(ps.topic).Erases {
		return nil
	}
	known := ps.streams[ps.partition]
	fresh := known != nil && known.from <= ps.next && r.engine.Now().Sub(known.at) < streamMaxAge
	if fresh && r.follow == nil && ps.offsets.HighWatermark <= known.HighWatermark { // no batch is newer than the state
		return nil
	}
	var hasRecords, changes bool
	var end int64
	for len(batches) > 0 {
		batch, h, err := cutBatch(&batches)
		if err != nil {
			break // decoding reports it
		}
		opaque := h.Codec() != record.CodecNone
		mayHaveKey := h.Count > 0 && !h.Control() && (opaque || bytes.Contains(batch, r.opts.Query.Key))
		mayClose := mayHaveKey && h.Attributes&record.MarkStream != 0 && (opaque || bytes.Contains(batch, []byte(partition.ClosedHeader)))
		hasRecords, changes, end = hasRecords || mayHaveKey, changes || mayClose || h.Control(), h.NextOffset()
	}
	current := fresh && end <= known.HighWatermark
	// A follower that is at the end has all later markers in its batches.
	following := r.follow != nil && !r.follow.outdated && !changes && end >= ps.offsets.HighWatermark
	if !hasRecords || current || following {
		return nil
	}
	return r.findStream(ctx, ps, ps.next)
}

// findPassedErasures ends a page. A long poll skips markers, and the next page could not see those.
func (r *Reader) findPassedErasures(ctx context.Context) error {
	for i := range r.parts {
		ps := &r.parts[i]
		if ps.reverse || ps.next <= ps.checkedTo || !ps.isHome(ps.partition) || !r.engine.Broker.TopicLimits(ps.topic).Erases {
			continue
		}
		if err := r.findStream(ctx, ps, ps.checkedTo); err != nil {
			r.cut = true // a page with records is sent despite an error
			return err
		}
		r.cut = r.cut || r.opts.Cursor != "" && ps.erased(ps.checkedTo)
	}
	return nil
}

func (ps *partitionState) erased(offset int64) bool {
	s := ps.streams[ps.partition]
	return s != nil && offset < s.Start
}

// Closed reports whether a read by key of one topic has passed the record that closes the stream.
func (r *Reader) Closed() bool {
	if len(r.topics) != 1 || r.topics[0].streams == nil {
		return false
	}
	closed, rank := false, -1
	for i := range r.parts { // the newest of the key's partitions decides
		ps := &r.parts[i]
		if s, n := ps.streams[ps.partition], slices.Index(ps.homes, ps.partition); s != nil && s.Last != partition.NoOffset && n >= rank {
			closed, rank = s.Closed && (ps.reverse || ps.next > s.Last), n
		}
	}
	return closed
}

// MayBeTruncated reports whether a read of a key's whole history may lack the first records.
func (r *Reader) MayBeTruncated() bool {
	o := &r.opts
	if !o.Live && slices.ContainsFunc(r.parts, func(ps partitionState) bool { return ps.delivered && ps.erased(ps.lowest) }) {
		return true
	}
	if !o.Query.HasKey || o.Cursor != "" && o.Order != NewestFirst || o.Offset >= 0 || o.Time >= 0 || o.startsAtTail() {
		return r.cut
	}
	return r.cut || slices.ContainsFunc(r.parts, func(ps partitionState) bool {
		restarted := ps.erased(ps.offsets.LogStart) // an erasure has ended what came before
		return (ps.delivered || ps.isHome(ps.partition)) && (ps.limits.Compacted || ps.limits.WasCompacted || ps.offsets.LogStart > 0 && !restarted) ||
			ps.outlivesAnotherPart()
	})
}

// outlivesAnotherPart reports whether the partition has delivered records from before the key expired in another partition.
func (ps *partitionState) outlivesAnotherPart() bool {
	own := ps.streams[ps.partition]
	if !ps.delivered || !ps.limits.Ends || own == nil {
		return false
	}
	for _, other := range ps.streams {
		if ps.oldest < other.ErasedAt && own.ErasedAt < other.ErasedAt-markerSpread.Milliseconds() {
			return true
		}
	}
	return false
}

// seekKeyTail moves the partitions to the first of the key's last Options.Tail records.
func (r *Reader) seekKeyTail(ctx context.Context) error {
	if r.timePos != nil {
		return r.lengthenTail(ctx)
	}
	starts, err := r.findKeyTail(ctx, r.opts.Scope, r.opts.Partition)
	for i := range r.parts {
		ps := &r.parts[i]
		ps.next = starts[partitionName{ps.topic.Name, ps.partition}]
	}
	return err
}

// lengthenTail is seekKeyTail for a wide topic. Its cursor has room for one length only, and a read of all its
// partitions from their ends would be a scan. So the key's own partitions decide the length.
func (r *Reader) lengthenTail(ctx context.Context) error {
	length := r.opts.Tail
	for _, home := range r.topics[0].homes {
		starts, err := r.findKeyTail(ctx, OnePartition, home)
		if err != nil {
			return err
		}
		if int(home) < len(r.parts) {
			length = max(length, r.visibleEnd(&r.parts[home])-starts[partitionName{r.topics[0].topic.Name, home}])
		}
	}
	r.opts.Tail = length
	for i := range r.parts {
		r.parts[i].next = max(r.parts[i].offsets.LogStart, r.visibleEnd(&r.parts[i])-length)
	}
	return nil
}

// findKeyTail reads the key's last records, and updates the offsets of their partitions.
func (r *Reader) findKeyTail(ctx context.Context, scope Scope, number int32) (tailStarts, error) {
	o, topics := DefaultOptions(), make([]server.Topic, len(r.topics))
	o.Scope, o.Partition, o.Order, o.MaxRecords = scope, number, NewestFirst, r.opts.Tail
	o.Isolation, o.Linearizable, o.Memory = r.opts.Isolation, r.opts.Linearizable, r.opts.Memory
	o.Query.HasKey, o.Query.Key = true, r.opts.Query.Key
	for i, ts := range r.topics {
		topics[i] = ts.topic
	}
	back, err := r.engine.Open(ctx, o, topics...)
	if err != nil {
		return nil, err
	}
	defer back.Close()
	defer back.Release()
	starts := tailStarts{}
	for i := range back.parts {
		if ps := &back.parts[i]; !ps.skipped {
			starts[partitionName{ps.topic.Name, ps.partition}] = ps.next
			if scope == r.opts.Scope {
				r.parts[i].offsets = ps.offsets
			}
		}
	}
	err = back.Start(ctx)
	for n, more := 0, true; err == nil && more && !back.Full(); more = n > 0 || back.Progressed() {
		_, n, err = back.Next(ctx, starts)
		err = cmp.Or(err, context.Cause(ctx))
	}
	r.cut = r.cut || !back.Full() && back.MayBeTruncated()
	return starts, err
}

type partitionName struct {
	topic  string
	number int32
}

// tailStarts is the Sink that notes the lowest offset of each partition.
type tailStarts map[partitionName]int64

func (t tailStarts) Emit(topic string, p int32, rec *record.Record) (size int, more bool) {
	t[partitionName{topic, p}] = min(t[partitionName{topic, p}], rec.Offset)
	return 0, true
}
