package servertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/wait"
)

// await is expect for counts that work in the background has to reach.
func (q *ledQueue) await(want queue.Counts) (status queue.PartitionStatus) {
	q.t.Helper()
	wait.UntilState(q.t, fmt.Sprintf("the counts are %+v", want), func() (bool, any) {
		var err error
		status, err = q.leader().Status(q.t.Context(), q.id)
		want.Oldest = status.Oldest
		return err == nil && status.Counts == want, fmt.Sprint(status, err)
	})
	return status
}

func TestQueueFilterReportsFailuresOfExaminedRecords(t *testing.T) {
	parallel(t)
	q := newLedQueue(t, Start(t), nil)
	q.writeBatch(record.CodecNone, 5)
	q.expect(queue.Counts{Waiting: 5})
	q.configure(filteredBy(`json.totl > 1`))
	s := q.await(queue.Counts{})
	if totals := q.leader().Totals("q"); totals.Skipped != 5 || totals.FilterFailed != 5 ||
		!strings.HasPrefix(s.FilterError, "where fails for offset 0") || s.LastFailure != s.FilterError {
		t.Errorf("%+v, %+v", s, totals)
	}
}

func TestPausedQueueSkipsNothing(t *testing.T) {
	parallel(t)
	for _, examined := range []bool{false, true} {
		n := Start(t)
		q := newLedQueue(t, n, filteredBy(`json.total > 0`))
		if examined {
			produce(t, n, "jobs", `{"total":7}`)
			q.expect(queue.Counts{Waiting: 1})
		}
		q.configure(func(s *queue.Settings) { s.Where, s.Paused = `json.totl > 5`, true })
		if !examined {
			produce(t, n, "jobs", `{"total":7}`)
		}
		produce(t, n, "jobs", `{"total":1}`)
		produce(t, n, "jobs", `{"total":9}`)
		if s := q.expect(queue.Counts{Waiting: 3}); s.FilterError != "where fails for offset 0: json has no totl" {
			t.Errorf("examined %t: %+v", examined, s)
		}
		n.Restart()
		q.expect(queue.Counts{Waiting: 3})
		q.configure(filteredBy(`json.total > 5`))
		if s := q.expect(queue.Counts{Waiting: 3}); s.FilterError != "" {
			t.Errorf("examined %t, after the correction: %+v", examined, s)
		}
		q.configure(func(s *queue.Settings) { s.Paused = false })
		if got := q.drain(); !slices.Equal(got, []int64{0, 2}) {
			t.Errorf("examined %t: received %v", examined, got)
		}
	}
}

// A new leader has to examine the records up to the one that is accepted.
func TestPausedQueueSkipsNothingForALateAccept(t *testing.T) {
	parallel(t)
	n := Start(t, withoutStoredLocks)
	q := newLedQueue(t, n, nil)
	q.writeBatch(record.CodecNone, 3)
	held := q.receive(0, 1, 2)
	q.configure(func(s *queue.Settings) { s.Paused = true })
	n.Restart()
	q.configure(filteredBy(`json.typo`))
	q.must(q.ack(queue.Outcome{Action: queue.Accept}, held[2]))
	q.configure(func(s *queue.Settings) { s.Where, s.Paused = `offset > 0`, false })
	if got := q.drain(); !slices.Equal(got, []int64{1}) {
		t.Errorf("received %v", got)
	}
}

func TestQueueFilterMakesACostlyRecordDead(t *testing.T) {
	parallel(t)
	const where = `json.items.exists(i, i.p > 5)`
	for _, first := range []string{where, ""} { // without a filter, the records are examined before it is set
		n := Start(t)
		q := newLedQueue(t, n, filteredBy(first))
		for _, items := range []int{0, 3000, 1} {
			produce(t, n, "jobs", `{"items":[`+strings.Repeat(`{"p":1},`, items)+`{"p":9}]}`)
		}
		if first == "" {
			q.expect(queue.Counts{Waiting: 3})
			q.configure(filteredBy(where))
		}
		if got := q.drain(); !slices.Equal(got, []int64{0, 2}) {
			t.Errorf("received %v", got)
		}
		q.expect(queue.Counts{Dead: 1})
		const reason = "where fails for offset 1: the expression exceeded its cost limit on this record"
		if letters := q.letters(); len(letters) != 1 ||
			!slices.ContainsFunc(letters[0].Headers, func(h record.HeaderKV) bool { return string(h.Value) == reason }) {
			t.Fatalf("%d dead letters, or another reason", len(letters))
		}
		call(t, n, "POST /v1/queues/q/redrive", "").want(t, 200)
		q.receive(1)
	}
}

func TestQueueFilterMakesARecordDeadThatIsTooDeepToDecode(t *testing.T) {
	parallel(t)
	n := Start(t)
	q := newLedQueue(t, n, filteredBy(`json != null`))
	const list = `{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}`
	avro, json := addVersion(t, n, "a", schema.Avro, list), addVersion(t, n, "j", "JSON", `{}`)
	produce(t, n, "jobs", withSchemaID(avro, strings.Repeat("\x02", 200)+"\x00"))
	produce(t, n, "jobs", withSchemaID(json, strings.Repeat("[", 200)+strings.Repeat("]", 200)))
	produce(t, n, "jobs", withSchemaID(avro, "\x08")) // invalid, so it is skipped
	produce(t, n, "jobs", withSchemaID(avro, "\x00"))
	q.receive(3)
	q.await(queue.Counts{Locked: 1, Dead: 2})
}
