package durablestreams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// errChanged is temporary: the log has changed between two steps of a request.
var errChanged = fmt.Errorf("%w: the stream has changed while it was read", partition.ErrOffsetNotAvailable)

// load returns the committed state of a stream. If it is linearizable, it reflects every acknowledged write.
func (a *Adapter) load(ctx context.Context, t *target, linearizable bool) (*stream, error) {
	http1.Leave(ctx)
	rewind := a.Broker.TopicLimits(t.topic).Takeovers.Latest()
	placed, err := a.Broker.PlaceKey(t.topic.Name, []byte(t.name))
	if err != nil {
		return nil, err
	}
	candidates := placed.Partitions
	for p := int32(0); placed.Copied && p < placed.Layout.Partitions; p++ {
		if !slices.Contains(placed.Partitions, p) {
			candidates = append(candidates, p)
		}
	}
	for _, p := range candidates {
		var confirmed partition.Offsets
		if linearizable {
			confirmed, err = a.Broker.Confirmed(ctx, t.topic.Name, p)
			if err != nil {
				return nil, err
			}
		}
		switch key, err := a.Broker.KeyStream(ctx, t.topic.Name, p, []byte(t.name), server.MaxOffset); {
		case err != nil:
			return nil, err
		case key.HighWatermark < confirmed.HighWatermark:
			return nil, errChanged
		case key.Last != partition.NoOffset:
			return a.loadState(ctx, t, &stream{partition: p, last: key.Last, closed: key.Closed, expiry: partition.Never, rewind: rewind})
		}
	}
	return &stream{partition: placed.Partitions[len(placed.Partitions)-1], last: partition.NoOffset, rewind: rewind}, nil
}

// loadState completes a stream whose last record is known.
func (a *Adapter) loadState(ctx context.Context, t *target, s *stream) (*stream, error) {
	known := a.cache.get(t, s.rewind)
	if known != nil && (known.partition != s.partition || known.last > s.last) {
		known = nil
	}
	if known != nil && known.last == s.last {
		return known, nil
	}
	var last position
	found := false
	logStart, err := a.scan(ctx, t, s, s.last, s.last+1, func(marked bool, rec *record.Record) error {
		last, found = position{rec.Offset, rec.Timestamp}, true
		if marked {
			s.expiry = partition.ExpiryOf(rec)
		}
		return s.takeState(marked, rec)
	})
	if err == nil && !found {
		err = errChanged
	}
	if err == nil && !s.exists {
		err = a.searchState(ctx, t, s, known, logStart)
		s.tail = last
	}
	if _, trimmed := errors.AsType[*server.OffsetTrimmedError](err); trimmed {
		return nil, errChanged
	} else if err != nil {
		return nil, err
	}
	a.cache.put(t, s)
	return s, nil
}

// takeState adopts the state of a record, if it has one. Only the node can mark a batch, so no client can forge a state.
func (s *stream) takeState(marked bool, rec *record.Record) error {
	if !marked {
		return nil
	}
	state, found, err := decodeState(rec)
	if found {
		s.state, s.exists, s.stateAt = state, true, rec.Offset
	}
	return err
}

// searchState reads backward through the records that other protocols have appended, but not through those that
// known has covered. known may be nil.
func (a *Adapter) searchState(ctx context.Context, t *target, s, known *stream, logStart int64) error {
	key, err := a.Broker.KeyStream(ctx, t.topic.Name, s.partition, []byte(t.name), logStart)
	if err != nil {
		return err
	}
	floor, first := max(logStart, key.Start), s.last
	covered := known != nil && (known.exists && known.stateAt >= floor || known.first >= floor)
	if covered {
		floor = known.last + 1
	}
	for to, width := s.last, int64(64); to > floor && !s.exists; to, width = to-width, 4*width {
		_, err := a.scan(ctx, t, s, max(to-width, floor), to, func(marked bool, rec *record.Record) error {
			first = min(first, rec.Offset)
			return s.takeState(marked, rec)
		})
		if err != nil {
			return err
		}
	}
	switch {
	case s.exists:
	case covered:
		s.state, s.exists, s.stateAt = known.state, known.exists, known.stateAt
	default:
		s.first = first
	}
	return nil
}

// withTable returns a stream with its table of producers. The table is empty if retention has removed it.
func (a *Adapter) withTable(ctx context.Context, t *target, s *stream) (*stream, error) {
	with := *s
	with.table = []producer{}
	_, err := a.scan(ctx, t, s, s.tableAt, s.tableAt+1, func(_ bool, rec *record.Record) (err error) {
		with.table, err = decodeTable(rec)
		return err
	})
	if _, trimmed := errors.AsType[*server.OffsetTrimmedError](err); trimmed {
		return &with, nil
	}
	return &with, err
}

// scan visits the stream's records from one offset up to another, and returns the start of the log. marked is set for a
// record in a batch with record.MarkStream. It does not wait for transactions, because they never have a state.
func (a *Adapter) scan(ctx context.Context, t *target, s *stream, from, to int64, visit func(marked bool, rec *record.Record) error,
) (logStart int64, err error) {
	http1.Leave(ctx)
	req := server.ReadRequest{Topic: t.topic.Name, Partition: s.partition, Isolation: partition.ReadUncommitted, AtLeast: to, ByKey: true, Key: t.name}
	var reader record.Reader
	for req.Offset = from; req.Offset < to; {
		req.MaxBytes = int(min((to-req.Offset-1)*1024, read.FetchBytes))
		res, err := a.Broker.Read(ctx, req)
		if err != nil {
			return 0, err
		}
		if len(res.Batches) == 0 || res.TopicID != t.topic.ID {
			return 0, errChanged
		}
		logStart = res.Offsets.LogStart
		for rest := res.Batches; len(rest) > 0 && req.Offset < to; {
			var batch []byte
			batch, rest, err = record.Split(rest)
			h, invalid := reader.Reset(batch, 0)
			for rec := new(record.Record); err == nil && invalid == nil && !h.Control() && reader.Next(rec); {
				if rec.Offset < req.Offset || rec.Offset >= to || string(rec.Key) != t.name {
					continue
				}
				if err := visit(h.Attributes&record.MarkStream != 0, rec); err != nil {
					return 0, err
				}
			}
			if err := cmp.Or(err, invalid, reader.Err()); err != nil {
				return 0, problem.CorruptLog(err)
			}
			req.Offset = max(req.Offset, h.NextOffset())
		}
	}
	return logStart, nil
}

// maxCacheBytes limits the memory of a node's cache.
const maxCacheBytes = 16 << 20

// cache holds the streams that were used most recently. An entry may be outdated, so it is valid only for a key whose
// last record still has its offset. The zero value is empty.
type cache struct {
	mu sync.Mutex
	// current replaces previous when it has half of maxCacheBytes.
	current, previous map[streamID]*stream
	bytes             int // in current
}

type streamID struct {
	topic server.TopicID
	name  string
}

func (t *target) id() streamID { return streamID{t.topic.ID, t.name} }

// get returns nil unless the entry was read after the given rewind, which may have replaced the record at its offset.
func (c *cache) get(t *target, rewind int64) *stream {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.current[t.id()]
	if s == nil && c.previous[t.id()] != nil {
		s = c.previous[t.id()]
		c.add(t, s)
	}
	if s == nil || s.rewind != rewind {
		return nil
	}
	return s
}

func (c *cache) put(t *target, s *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(t, s)
}

func (c *cache) add(t *target, s *stream) {
	if old := c.current[t.id()]; old != nil {
		c.bytes -= old.size(t)
	}
	if c.current == nil || c.bytes+s.size(t) > maxCacheBytes/2 {
		c.previous, c.current, c.bytes = c.current, map[streamID]*stream{}, 0
	}
	c.current[t.id()] = s
	c.bytes += s.size(t)
}

// size estimates the memory of a cache entry.
func (s *stream) size(t *target) int {
	const entryBytes, producerBytes = 320, 24
	return entryBytes + len(t.name) + len(s.ContentType) + len(s.seq) + producerBytes*(cap(s.recent)+cap(s.table))
}
