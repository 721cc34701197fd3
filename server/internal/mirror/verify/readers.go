package verify

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	readBytes = 2 << 20
	// sourceTimeout is how long a comparison waits for an unavailable source.
	sourceTimeout = 20 * time.Second
)

// errTrimmed means that one side has deleted records during the comparison.
var errTrimmed = errors.New("records were deleted during the comparison")

// reader iterates the committed records of one side. It returns an erasure marker as a record without a key.
type reader interface {
	// next returns the next record below end, or nil. It is valid until the following call.
	next(ctx context.Context, end int64) (*record.Record, error)
}

// timestampOf returns a timestamp as franz-go represents it, in nanoseconds that may have overflowed.
func timestampOf(millis int64) int64 { return millis * int64(time.Millisecond) }

type localReader struct {
	log     Log
	offset  int64
	batches []byte
	batch   record.Reader
	after   int64 // the end of batch
	rec     record.Record
	held    bool // rec is beyond an earlier end
	marker  bool // batch is an erasure marker
}

func (r *localReader) next(ctx context.Context, end int64) (*record.Record, error) {
	for {
		if r.held || r.batch.Next(&r.rec) {
			if r.held = r.rec.Offset >= end; r.held {
				return nil, nil
			} else if r.rec.Offset < r.offset {
				continue
			}
			r.rec.Timestamp = timestampOf(r.rec.Timestamp)
			if r.marker {
				r.rec.Key = nil
			}
			return &r.rec, nil
		}
		if r.offset = max(r.offset, r.after); r.batch.Err() != nil || r.offset >= end {
			return nil, r.batch.Err()
		}
		if err := r.nextBatch(ctx); err != nil {
			return nil, err
		}
	}
}

func (r *localReader) nextBatch(ctx context.Context) (err error) {
	if len(r.batches) == 0 {
		if r.batches, _, err = r.log.ReadContext(ctx, r.offset, readBytes, partition.ReadCommitted); errors.Is(err, partition.ErrOffsetTrimmed) {
			return errTrimmed
		} else if err != nil {
			return err
		}
	}
	var batch []byte
	if batch, r.batches, err = record.Split(r.batches); err != nil {
		return fmt.Errorf("read the local log at offset %d: %w", r.offset, err)
	}
	h, err := record.ParseHeader(batch)
	_, r.marker, _ = record.ParseErasure(batch)
	r.after = h.NextOffset()
	if err == nil && (!h.Control() || r.marker) {
		_, err = r.batch.Reset(batch, 0)
	}
	return err
}

// sourceReader decodes and filters with franz-go's consumer code, so it shares no mistake with package convert.
type sourceReader struct {
	client  *source.Client
	target  *Target
	topicID [16]byte
	leader  *source.Leader // nil: unknown
	offset  int64
	window  source.Window
	records []*kgo.Record
	rec     record.Record
	// markers, if set, makes the reader collect erasure markers, including those behind an open transaction.
	markers *record.Erasures
}

// retrying calls attempt with a known leader until it succeeds, or the source has been failing for too long.
func (r *sourceReader) retrying(ctx context.Context, attempt func() error) (err error) {
	try := func() (again bool) {
		if err = r.findLeader(ctx); err == nil {
			err = attempt()
		}
		if err != nil {
			r.leader, r.window = nil, source.Window{}
		}
		return err != nil && !errors.Is(err, errTrimmed) && !errors.Is(err, source.ErrReplaced) && !errors.Is(err, kerr.UnknownTopicOrPartition) &&
			!errors.Is(err, kerr.TopicAuthorizationFailed)
	}
	if try() {
		retry.Loop(ctx, sourceTimeout, func(ctx context.Context) bool { return retry.Sleep(ctx, 200*time.Millisecond) }, try)
	}
	return err
}

func (r *sourceReader) findLeader(ctx context.Context) error {
	if r.leader != nil {
		return nil
	}
	m, err := r.client.Describe(ctx, []string{r.target.Topic})
	if err != nil {
		return err
	}
	t, err := m.Find(r.target.Topic, r.target.Source)
	if err != nil {
		return err
	}
	leader, err := t.Leader(r.target.Partition)
	if err == nil && leader.Epoch >= 0 && leader.Epoch < r.target.MinEpoch {
		err = fmt.Errorf("the source's leader has epoch %d, but records were copied in epoch %d", leader.Epoch, r.target.MinEpoch)
	}
	r.leader, r.topicID = &leader, t.ID
	return err
}

func (r *sourceReader) offsets(ctx context.Context) (o source.Offsets, err error) {
	err = r.retrying(ctx, func() error {
		o = r.client.Offsets(ctx, map[source.Partition]source.Leader{r.target.Partition: *r.leader})[r.target.Partition]
		return o.Err
	})
	return o, err
}

func (r *sourceReader) next(ctx context.Context, end int64) (*record.Record, error) {
	for len(r.records) == 0 && r.offset < end {
		if err := r.retrying(ctx, func() error { return r.fetch(ctx) }); err != nil {
			return nil, err
		}
	}
	if len(r.records) == 0 || r.records[0].Offset >= end {
		return nil, nil
	}
	next := r.records[0]
	r.records = r.records[1:]
	r.rec = record.Record{Offset: next.Offset, Timestamp: next.Timestamp.UnixNano(), Key: next.Key, Value: next.Value, Headers: r.rec.Headers[:0]}
	if next.Timestamp.IsZero() { // format 0
		r.rec.Timestamp = timestampOf(record.NoTimestamp)
	}
	for _, h := range next.Headers {
		r.rec.Headers = append(r.rec.Headers, record.HeaderKV(h))
	}
	return &r.rec, nil
}

func (r *sourceReader) fetch(ctx context.Context) error {
	size := min(r.window.Size(), readBytes)
	for _, t := range r.target.Throttles {
		size = t.Limit(size)
	}
	req := source.NewFetch(int32(size), true)
	if r.markers != nil {
		req.IsolationLevel = 0
	}
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.target.Topic, TopicID: r.topicID, Partitions: []kmsg.FetchRequestTopicPartition{
		source.NewFetchPartition(r.target.Number, r.leader.Epoch, r.offset, int32(size)),
	}}}
	req.MaxWaitMillis = 500
	began := time.Now()
	resp, err := r.client.Fetch(ctx, r.leader.Broker, req)
	if err != nil {
		return err
	} else if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.Join(errors.New("the source's response omits the partition"), kerr.ErrorForCode(resp.ErrorCode))
	}
	p := &resp.Topics[0].Partitions[0]
	r.window.Observe(len(p.RecordBatches), time.Since(began))
	var wait time.Duration
	for _, t := range r.target.Throttles {
		wait = max(wait, t.Charge(len(p.RecordBatches)))
	}
	if wait > 0 && !retry.Sleep(ctx, wait) {
		return context.Cause(ctx)
	}
	fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: r.offset, IsolationLevel: kgo.ReadCommitted()},
		p, decompressor{kgo.DefaultDecompressor()}, nil)
	switch {
	case errors.Is(fetched.Err, kerr.OffsetOutOfRange):
		return errTrimmed
	case fetched.Err != nil && len(fetched.Records) == 0:
		return fmt.Errorf("read the source at offset %d: %w", r.offset, fetched.Err)
	case next <= r.offset:
		return fmt.Errorf("the source returns nothing at offset %d", r.offset)
	case fetched.Err != nil: // the next fetch reports it, if it is in the range
		next = fetched.Records[len(fetched.Records)-1].Offset + 1
	}
	applyWrapperTimes(p.RecordBatches, fetched.Records)
	r.records = fetched.Records
	r.addMarkers(p.RecordBatches, next)
	r.offset = next
	return nil
}

// addMarkers inserts the erasure markers below an offset, which a consumer skips, into the fetched records.
func (r *sourceReader) addMarkers(batches []byte, end int64) {
	fetched := len(r.records)
	for r.target.Chronik {
		batch, rest, err := record.Split(batches)
		if err != nil { // A response may end inside a batch.
			break
		}
		batches = rest
		e, ok, _ := record.ParseErasure(batch)
		h, _ := record.ParseHeader(batch)
		if !ok || h.BaseOffset < r.offset || h.BaseOffset >= end {
			continue
		}
		if r.markers != nil {
			r.markers.Add(h.BaseOffset, &e)
		}
		var reader record.Reader
		var control record.Record
		_, _ = reader.Reset(batch, 0) // It was just parsed.
		reader.Next(&control)
		r.records = append(r.records, &kgo.Record{Offset: h.BaseOffset, Timestamp: time.UnixMilli(e.Time), Value: control.Value})
	}
	if len(r.records) > fetched {
		slices.SortFunc(r.records, func(a, b *kgo.Record) int { return cmp.Compare(a.Offset, b.Offset) })
	}
}

// readMarkers continues to the end of the source's log. It reads nothing from another broker than Chronik.
func (r *sourceReader) readMarkers(ctx context.Context) error {
	if !r.target.Chronik {
		return nil
	}
	there, err := r.offsets(ctx)
	for err == nil && r.offset < there.End {
		err = r.retrying(ctx, func() error { return r.fetch(ctx) })
	}
	return err
}

// decompressor also reads LZ4 in message format 0, whose frame header has a wrong checksum (KIP-57).
type decompressor struct{ kgo.Decompressor }

func (d decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	plain, err := d.Decompressor.Decompress(src, codec)
	if err != nil && codec == kgo.CodecLz4 {
		return record.DecompressMessages(record.CodecLZ4, 0, src)
	}
	return plain, err
}

// applyWrapperTimes gives records of format 1 the LogAppendTime of their compressed wrapper, as Kafka's own consumer does.
func applyWrapperTimes(messages []byte, records []*kgo.Record) {
	const atLength, atMagic, appendTime = 8, 16, 0x08
	for len(messages) > atMagic && len(records) > 0 {
		size := int(int32(binary.BigEndian.Uint32(messages[atLength:]))) + record.LogOverhead
		if size <= atMagic || size > len(messages) {
			return
		}
		var m kmsg.MessageV1
		if messages[atMagic] == 1 && m.ReadFrom(messages[:size]) == nil {
			for ; len(records) > 0 && records[0].Offset <= m.Offset; records = records[1:] {
				if m.Attributes&appendTime != 0 && records[0].LeaderEpoch < 0 && !records[0].Timestamp.IsZero() {
					records[0].Timestamp = time.Unix(0, timestampOf(m.Timestamp))
				}
			}
		}
		messages = messages[size:]
	}
}
