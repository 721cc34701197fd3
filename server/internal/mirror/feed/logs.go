package feed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/mirror/txncut"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// responseBytes is the size from which a response leaves further partitions to the next one.
	responseBytes = 16 << 20
	readBytes     = 1 << 20
)

// Logs returns the internal topics that a standby copies, if a cluster has them.
func Logs(cache *hosted.Cache) (topics []*hosted.TopicEntry) {
	for _, name := range []string{staterecord.Topic, transactions.Topic} {
		if e, err := cache.Topic(name); err == nil {
			topics = append(topics, e)
		}
	}
	return topics
}

// Position is how far a partition of an internal topic was read.
type Position struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Next      int64  `json:"next"`
	Epoch     int32  `json:"epoch"` // of the last batch
	// Written is when the last batch was written, in Unix milliseconds. No later tombstone is older.
	Written int64 `json:"written"`
	// Erased is the offset after the last erasure marker.
	Erased int64 `json:"erased,omitempty"`
	// Decisions is set if the records of Kafka's transactions are read too, as the decisions of package txncut.
	Decisions bool `json:"decisions,omitempty"`
}

// Changes has the latest record of each key that was written after a Position, up to the end of the log. An
// earlier end would not be consistent, because compaction removes a page for the sake of a later one.
type Changes struct {
	Position
	Spec    server.TopicSpec `json:"spec"`
	All     bool             `json:"all,omitempty"` // no other key exists
	Records []Record         `json:"records,omitempty"`
	Error   string           `json:"error,omitempty"`
	// Commits has, by topic and partition, the number of the last committed transaction that wrote there.
	Commits map[string]map[int32]int64 `json:"commits,omitempty"`
	// Compacted is an offset after the last record that compaction has removed. Commits may lack transactions up to that number.
	Compacted int64 `json:"compacted,omitempty"`
}

// Record deletes its key if it has no value.
type Record struct {
	Key     []byte            `json:"k"`
	Value   []byte            `json:"v"`
	Headers []record.HeaderKV `json:"h,omitempty"`
	offset  int64
}

// logs omits the partitions without changes.
func (s *Server) logs(ctx context.Context, positions []Position, decisions bool) (list []Changes) {
	topics, size := Logs(s.Cache), 0
	for i, partitions := range Offsets(ctx, s.Broker, topics) {
		t := topics[i]
		for _, p := range partitions {
			c := Changes{Position: Position{Topic: p.Topic, Partition: p.Partition, Decisions: decisions}}
			known := slices.IndexFunc(positions, func(at Position) bool {
				return at.Topic == p.Topic && at.Partition == p.Partition && at.Decisions == decisions
			})
			if known >= 0 {
				c.Position = positions[known]
			}
			var err error
			switch {
			case !p.Known:
				err = server.ErrNoLeader
			case known >= 0 && p.Offsets.HighWatermark == c.Next:
				continue
			case size > responseBytes:
				err = errors.New("other partitions are copied first")
			default:
				c, err = ReadChanges(ctx, s.Broker, c.Position, t.Values.DeleteRetention)
			}
			c.Spec = server.TopicSpec{Name: p.Topic, Partitions: t.Topic.Partitions, Configs: t.Topic.Configs}
			if err != nil {
				c.Error = err.Error()
			}
			for _, r := range c.Records {
				size += len(r.Key) + len(r.Value)
			}
			list = append(list, c)
		}
	}
	return list
}

// Reader reads a log on any node; *server.Broker implements it.
type Reader interface {
	Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error)
}

// Scan visits a log's batches from req.Offset on. It stops at an offset, or when a read has reached the last stable offset.
func Scan(ctx context.Context, log Reader, req server.ReadRequest, to int64, visit func(batch []byte, h record.Header) error) error {
	req.MaxBytes = readBytes
	for req.Offset < to {
		res, err := log.Read(ctx, req)
		if err != nil {
			return err
		} else if len(res.Batches) == 0 && req.Offset < res.Offsets.LastStable {
			return fmt.Errorf("%s/%d returns no batch at offset %d", req.Topic, req.Partition, req.Offset)
		}
		for rest := res.Batches; len(rest) > 0 && req.Offset < to; {
			var batch []byte
			if batch, rest, err = record.Split(rest); err != nil {
				return err
			}
			h, err := record.ParseHeader(batch)
			if err == nil {
				err = visit(batch, h)
			}
			if err != nil {
				return err
			}
			req.Offset = h.NextOffset()
		}
		if req.Offset >= res.Offsets.LastStable {
			break
		}
	}
	return nil
}

var errStartOver = errors.New("the log no longer continues the position")

// ReadChanges returns all keys if the log has lost records below the position, or may have lost tombstones above it.
func ReadChanges(ctx context.Context, log Reader, from Position, tombstonesLast time.Duration) (Changes, error) {
	c, latest := Changes{Position: from, All: from.Next == 0}, map[string]*Record{}
	old := !c.All && time.Since(time.UnixMilli(from.Written)) > tombstonesLast/2
	var reader record.Reader
	continues := c.All
	req := server.ReadRequest{Topic: from.Topic, Partition: from.Partition, Offset: max(from.Next-1, 0)}
	err := Scan(ctx, log, req, math.MaxInt64, func(batch []byte, h record.Header) error {
		continues = true
		switch compacted := h.BaseOffset > c.Next || h.Count <= h.LastOffsetDelta; {
		case h.BaseOffset < from.Next && h.Count > 0 && h.LeaderEpoch != from.Epoch:
			return errStartOver
		case h.NextOffset() <= from.Next:
			return nil
		case compacted && old:
			return errStartOver
		case compacted && from.Decisions && from.Topic == transactions.Topic:
			c.Compacted = h.NextOffset()
		}
		c.Next, c.Epoch, c.Written = h.NextOffset(), h.LeaderEpoch, h.MaxTimestamp
		if _, erases, _ := record.ParseErasure(batch); erases {
			c.Erased = c.Next
		}
		if _, err := reader.Reset(batch, 0); err != nil || h.Control() {
			return err
		}
		return c.collect(&reader, latest)
	})
	if !c.All && (err == nil && !continues || errors.Is(err, errStartOver) || errors.Is(err, server.ErrOffsetBeyondEnd)) {
		return ReadChanges(ctx, log, Position{Topic: from.Topic, Partition: from.Partition, Decisions: from.Decisions}, tombstonesLast)
	} else if err != nil {
		return c, err
	}
	for _, r := range latest {
		c.Records = append(c.Records, *r)
	}
	slices.SortFunc(c.Records, func(a, b Record) int { return cmp.Compare(a.offset, b.offset) })
	return c, nil
}

// collect keeps of the transaction log what a backup does: the committed HTTP transactions that have an id. It also
// keeps the decisions. Those are either derived from the transactions, or were stored by a standby.
func (c *Changes) collect(reader *record.Reader, latest map[string]*Record) error {
	for rec := (record.Record{}); reader.Next(&rec); {
		if c.Topic != transactions.Topic || txncut.IsKey(rec.Key) && !c.Decisions {
			c.keep(&rec, latest)
			continue
		}
		e, known, err := txn.Parse(rec.Key, rec.Value)
		switch q := e.Request; {
		case err != nil:
			return err
		case e.OfRequest && (q == nil || !q.Unnamed && q.Committed):
			c.keep(&rec, latest)
		case known && !e.OfRequest && c.Decisions:
			c.keepDecision(&e, rec.Offset, latest)
		}
	}
	return reader.Err()
}

func (c *Changes) keep(rec *record.Record, latest map[string]*Record) {
	if c.All && rec.Value == nil {
		delete(latest, string(rec.Key))
		return
	}
	r := latest[string(rec.Key)]
	if r == nil {
		r = &Record{Key: bytes.Clone(rec.Key)}
		latest[string(rec.Key)] = r
	}
	r.Value, r.Headers, r.offset = bytes.Clone(rec.Value), nil, rec.Offset
	for _, h := range rec.Headers {
		r.Headers = append(r.Headers, record.HeaderKV{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
}

func (c *Changes) keepDecision(e *txn.Entry, offset int64, latest map[string]*Record) {
	if e.Txn == nil {
		for _, key := range txncut.Keys(e.ID) {
			c.keep(&record.Record{Key: key, Offset: offset}, latest)
		}
		return
	}
	key, value := txncut.Encode(e.Txn, offset)
	c.keep(&record.Record{Key: key, Value: value, Offset: offset}, latest)
	if e.Txn.State != txn.PrepareCommit {
		return
	}
	if c.Commits == nil {
		c.Commits = map[string]map[int32]int64{}
	}
	for _, p := range e.Txn.Partitions {
		if c.Commits[p.Topic] == nil {
			c.Commits[p.Topic] = map[int32]int64{}
		}
		c.Commits[p.Topic][p.Partition] = offset + 1
	}
}
