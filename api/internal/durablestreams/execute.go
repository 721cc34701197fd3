package durablestreams

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/http1"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// executeTries limits how often a write starts again at once because the key has a newer record.
const executeTries = 5

// execute applies a change after this node's earlier changes of the same stream.
func (a *Adapter) execute(ctx context.Context, t *target, c *change) (out outcome, err error) {
	release, waited := a.turns.take(ctx, t.id())
	defer release()
	if waited > 0 && ctx.Err() != nil || waited > a.Writer.Timeout {
		return out, problem.Errorf(problem.CodeThrottled, "timed out waiting for the stream's earlier writes; send more messages in each request")
	}
	if c.size > bufpool.MaxSize {
		http1.Leave(ctx)
		if err := a.Batches.Acquire(ctx, int64(c.size)); err != nil {
			return out, err
		}
		defer a.Batches.Release(int64(c.size))
	}
	s := a.cache.get(t, a.Broker.TopicLimits(t.topic).Takeovers.Latest())
	for range executeTries {
		if s == nil {
			s, err = a.load(ctx, t, false)
		}
		if s != nil && s.needsTable(c) {
			s, err = a.withTable(ctx, t, s)
		}
		if err != nil {
			return out, err
		}
		out, err = a.tryChange(ctx, t, s, c)
		if _, outdated := write.FailedKeyCondition(err); !outdated {
			return out, err
		}
		s = nil
	}
	return outcome{}, problem.Errorf(problem.CodeConflict, "another protocol or node is writing the stream's key; retry")
}

// tryChange applies a change to s. It fails with a partition.KeyPreconditionError if s is outdated.
func (a *Adapter) tryChange(ctx context.Context, t *target, s *stream, c *change) (outcome, error) {
	next, rejection := s.apply(t, c, a.ClusterTime().UnixMilli())
	single := write.Single{Topic: t.topic.Name, Partition: s.partition, RecordAppend: partition.RecordAppend{
		Key: []byte(t.name), Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
	}}
	if c.IdempotencyKey != "" && s.exists { // A later stream of this name has other keys.
		single.IdempotencyKey, single.Owner, single.BodyHash = c.IdempotencyKey+"@"+itoa(s.first), c.Owner, c.BodyHash
	}
	// A response without a write needs a probe, which confirms that s is current, and finds an earlier attempt.
	single.Cond.Key = partition.KeyCondition{Check: partition.KeyProbe, Offset: s.last}
	if next != nil {
		single.Cond.Key.Check = partition.KeyDecidedAt
		addRecords(&single.RecordAppend, next, &c.content)
	}
	var appended partition.Appended
	var err error
	if s.last == partition.NoOffset {
		appended, err = a.Writer.AppendToKey(ctx, &single, nil)
	} else { // The stream stays in its partition, even if another protocol has written the key to an added partition.
		appended, err = a.Writer.Send(ctx, &single)
	}
	if last, failed := write.FailedKeyCondition(err); failed && next == nil && last == s.last {
		return s.outcome(c), rejection
	} else if err != nil {
		return outcome{}, err
	}
	at := position{appended.Offset + int64(max(c.count, 1)) - 1, appended.Timestamp}
	if appended.Duplicate { // The leader has not checked the condition, so the stream may be gone.
		current, err := a.load(ctx, t, true)
		if err != nil {
			return outcome{}, fmt.Errorf("%w: %v", server.ErrOutcomeUnknown, err)
		} else if !s.continuesIn(current) {
			return outcome{}, &partition.KeyPreconditionError{Current: current.last}
		}
		return outcome{Stored: true, Tail: at, Closed: c.Close}, nil
	}
	next.resolve(at)
	next.last, next.stateAt = at.Offset, at.Offset
	a.cache.put(t, next)
	out := next.outcome(c)
	out.Stored = true
	return out, nil
}

// addRecords gives an append a record for each message, or else one record without a value. The last record has the state.
func addRecords(a *partition.RecordAppend, s *stream, c *content) {
	const lastHeaders = 3
	headers := append(make([]record.HeaderKV, 0, lastHeaders), record.HeaderKV{Key: logheader.ContentType, Value: []byte(s.ContentType)})
	a.Stream, a.Headers = true, headers[:1:1]
	a.Next = make([]partition.NextRecord, 0, max(c.count-1, 0))
	last, lastValue := &a.Headers, []byte(nil)
	for lastValue = range c.messages {
		if a.Value == nil {
			a.Value = lastValue
			continue
		}
		a.Next = append(a.Next, partition.NextRecord{Value: lastValue, Headers: a.Headers, Timestamp: -1})
		last = &a.Next[len(a.Next)-1].Headers
	}
	headers = append(headers, record.HeaderKV{Key: stateHeader, Value: s.encode()})
	if s.tableAt < 0 {
		headers = append(headers, record.HeaderKV{Key: producersHeader, Value: encodeTable(s.table)})
	}
	if s.expiry != partition.Never {
		headers = partition.WithExpiry(headers, a.Key, lastValue, s.expiry)
	}
	if s.closed {
		headers = partition.Closing(headers)
	}
	*last = headers
}

// turns lets the writes to each stream run one at a time, in the order of their arrival. The zero value is ready.
type turns struct {
	mu   sync.Mutex
	last map[streamID]chan struct{} // closed when the stream's latest write has ended
}

// take waits for the stream's earlier writes, each of which has a timeout.
func (t *turns) take(ctx context.Context, id streamID) (release func(), waited time.Duration) {
	own := make(chan struct{})
	t.mu.Lock()
	if t.last == nil {
		t.last = map[streamID]chan struct{}{}
	}
	earlier := t.last[id]
	t.last[id] = own
	t.mu.Unlock()
	if earlier != nil {
		http1.Leave(ctx)
		began := time.Now()
		<-earlier
		waited = time.Since(began)
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.last[id] == own {
			delete(t.last, id)
		}
		close(own)
	}, waited
}
