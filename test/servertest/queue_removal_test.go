package servertest

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

func (q *ledQueue) alterJobs(name, value string) {
	q.t.Helper()
	_, err := q.n.Broker.AlterConfigs(q.t.Context(), "jobs", map[string]*string{name: &value})
	q.must(err)
}

func (q *ledQueue) awaitCounts(what string, ok func(queue.Counts) bool) {
	q.t.Helper()
	wait.UntilState(q.t, what, func() (bool, any) {
		status, err := q.leader().Status(q.t.Context(), q.id)
		return err == nil && ok(status.Counts), status
	})
}

func dueIn(d time.Duration) []record.HeaderKV {
	return []record.HeaderKV{{Key: queue.DeliverAtHeader, Value: strconv.AppendInt(nil, time.Now().Add(d).UnixMilli(), 10)}}
}

func TestQueueDelaysDoNotOutlastRetention(t *testing.T) {
	parallel(t)
	// delayFour delays records by backoff, by Retry-After and by two headers, and then lowers the retention.
	delayFour := func(t *testing.T, deadLetterTopic string) *ledQueue {
		clock, advance := ledClock()
		n := Start(t, clock, NoSync(), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = time.Hour }))
		q := newLedQueue(t, n, func(s *queue.Settings) {
			s.Backoff, s.DeadLetterTopic = []time.Duration{48 * time.Hour}, deadLetterTopic
		})
		q.writeBatch(record.CodecNone, 2)
		q.write(partition.RecordAppend{Headers: dueIn(48 * time.Hour)})
		q.write(partition.RecordAppend{Headers: dueIn(24*time.Hour - time.Minute)})
		held := q.receive(0, 1)
		q.must(q.ack(queue.Outcome{Action: queue.Release, Delay: queue.UseBackoff}, held[0]))
		q.must(q.ack(queue.Outcome{Action: queue.Return, Delay: 48 * time.Hour}, held[1]))
		q.alterJobs("retention.ms", "86400000")
		q.expect(queue.Counts{Delayed: 4})
		advance(24*time.Hour - 9*time.Minute)
		return q
	}
	t.Run("they become dead letters", func(t *testing.T) {
		parallel(t)
		q := delayFour(t, "q.dead")
		q.awaitCounts("three dead letters", func(c queue.Counts) bool { return c.Dead == 3 && c.Delayed == 1 })
		if got := ledHeaders(q.letters()[0]); !strings.Contains(got, "retention.ms") {
			t.Errorf("the headers are %s", got)
		}
	})
	t.Run("without dead letters, retries are early", func(t *testing.T) {
		parallel(t)
		q := delayFour(t, "")
		q.awaitCounts("two records are due", func(c queue.Counts) bool { return c.Waiting == 2 })
		q.receive(0, 1)
	})
}

func TestQueueCompactedRecordsDoNotBlockTheirKeys(t *testing.T) {
	parallel(t)
	clock, advance := ledClock()
	n := Start(t, clock, NoSync(), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = 50 * time.Millisecond }))
	q := newLedQueue(t, n, func(s *queue.Settings) {
		s.OrderByKey, s.Lock, s.Backoff = true, queue.MaxLock, []time.Duration{queue.MaxDelay}
	})
	write := func(key string, headers []record.HeaderKV) {
		q.write(partition.RecordAppend{Key: []byte(key), Value: []byte("v"), Headers: headers})
	}
	write("released", nil)
	write("locked", nil)
	write("delayed", dueIn(queue.MaxDelay))
	for _, key := range []string{"released", "locked", "delayed"} {
		write(key, nil)
	}
	held, release := q.receive(0, 1), queue.Outcome{Action: queue.Release, Delay: queue.UseBackoff}
	q.must(q.ack(release, held[0]))
	q.expect(queue.Counts{Waiting: 3, Locked: 1, Delayed: 2})

	q.alterJobs("segment.ms", "1000")
	q.alterJobs("min.cleanable.dirty.ratio", "0")
	q.alterJobs("max.compaction.lag.ms", "1000")
	q.alterJobs("cleanup.policy", "compact")
	q.awaitCounts("the delayed records are removed", func(c queue.Counts) bool {
		advance(time.Second)
		return c.Delayed == 0
	})
	q.must(q.ack(release, held[1]))
	q.awaitCounts("the record that was locked is removed", func(c queue.Counts) bool { return c.Delayed == 0 })
	received := 0
	wait.Until(t, "the later record of each key", func() bool {
		list, err := q.leader().Acquire(t.Context(), q.id, queue.AcquireRequest{MaxRecords: 10})
		q.must(err)
		received += len(list)
		return received == 3
	})
	q.expect(queue.Counts{Locked: 3})
}
