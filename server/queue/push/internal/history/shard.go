package history

import (
	"context"
	"fmt"
	"sync"

	"github.com/chroniklog/chronik/server/queue/push/internal/attempts"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/record"
)

// maxShardBytes limits the attempts of one partition.
const maxShardBytes = 16 << 20

// tableShard holds the attempts of one partition of the topic, in one leader epoch.
type tableShard struct {
	log    *shard.Log
	replay attempts.Replay

	mu    sync.Mutex
	table attempts.Table
	// unwritten are the records of a change that the log has rejected, as it does while the disk is full.
	// They precede the next change, so the table need not be loaded again.
	unwritten []record.Record
	last      *replica.Pending // the latest append
}

func newTableShard(l *shard.Log) *tableShard {
	s := &tableShard{log: l}
	s.table = attempts.Table{MaxBytes: maxShardBytes, Journal: func(key, value []byte) {
		s.unwritten = append(s.unwritten, record.Record{Key: key, Value: value})
	}}
	return s
}

// Replay implements shard.State.
func (s *tableShard) Replay() shard.Replay { return s }

// Batch implements shard.Replay.
func (s *tableShard) Batch(_ []byte, h *record.Header, r *record.Reader) error {
	for rec := (record.Record{}); !h.Control() && r.Next(&rec); {
		if err := s.replay.Apply(rec.Key, rec.Value); err != nil {
			return fmt.Errorf("record at offset %d: %w", rec.Offset, err)
		}
	}
	return nil
}

// Finish implements shard.Replay.
func (s *tableShard) Finish() {
	s.replay.Fill(&s.table)
	s.replay = attempts.Replay{}
}

// Tick implements shard.State. Attempts do not expire.
func (s *tableShard) Tick() {}

// Settle implements shard.State.
func (s *tableShard) Settle() {
	s.mu.Lock()
	defer s.mu.Unlock()
}

func (s *tableShard) list(q *attempts.Query) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table.List(q)
}

func (s *tableShard) queues() [][16]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table.Queues()
}

// change changes the table, and waits until this change and all earlier ones are committed.
func (s *tableShard) change(ctx context.Context, apply func(*attempts.Table)) error {
	s.mu.Lock()
	err := s.write()
	if err == nil {
		apply(&s.table)
		err = s.write()
	}
	last := s.last
	s.mu.Unlock()
	if err != nil || last == nil {
		return err
	}
	if _, err := s.log.Wait(ctx, last.Done(), nil); err != nil {
		return err
	}
	if _, err = s.log.Await(last); err != nil {
		s.log.Drop()
	}
	return err
}

func (s *tableShard) write() error {
	if len(s.unwritten) == 0 {
		return nil
	}
	pending, err := s.log.Write(func(b *record.Builder, now int64) {
		for i := range s.unwritten {
			b.Append(now, s.unwritten[i].Key, s.unwritten[i].Value, nil)
		}
	})
	if err == nil {
		s.last, s.unwritten = pending, nil
	}
	return err
}
