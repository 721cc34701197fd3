package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/client"
)

const countColumns = "WAITING LOCKED DELAYED DEAD EXPIRED OLDEST"

// countCells returns the values of countColumns.
func countCells(c client.QueueCounts) []any {
	oldest := "-"
	if c.OldestMs > 0 {
		oldest = milliseconds(c.OldestMs).duration().Round(time.Second).String()
	}
	return []any{c.Waiting, c.Locked, c.Delayed, c.Dead, c.Expired, oldest}
}

// queueStatus names the most important reason why a queue does not deliver.
func queueStatus(q *client.Queue) string {
	switch {
	case q.Paused:
		return "paused"
	case q.Push != nil && q.Push.Error != "":
		return "push failing"
	case q.FilterError != "":
		return "filter failing"
	case q.Incomplete:
		return "partly unavailable"
	}
	return blockedStatus(q.Blocked)
}

func blockedStatus(reason string) string {
	if reason != "" {
		return "blocked: " + reason
	}
	return "active"
}

// writeQueue prints the output of "queue describe".
func writeQueue(w io.Writer, q *client.Queue) error {
	field := func(name string, value any) { writeField(w, name, value) }
	delays := make([]string, len(q.BackoffMs))
	for i, ms := range q.BackoffMs {
		delays[i] = milliseconds(ms).duration().String()
	}
	field("queue", printable(q.Name))
	field("status", queueStatus(q))
	field("topics", orDash(strings.Join(q.Topics, ",")))
	field("from", q.From)
	field("lock", milliseconds(q.LockMs).duration())
	if q.TimeoutMs > 0 {
		field("timeout", milliseconds(q.TimeoutMs).duration())
	}
	if q.MaxAgeMs > 0 {
		field("max age", milliseconds(q.MaxAgeMs).duration())
	}
	field("max deliveries", q.MaxDeliveries)
	field("max locked", q.MaxLocked)
	field("backoff", cmp.Or(strings.Join(delays, ","), "none"))
	field("dead-letter topic", *cmp.Or(q.DeadLetterTopic, new("-")))
	field("dead-letter owner", printable(q.DeadLetterOwner))
	field("ordering", q.Ordering)
	field("priority", q.Priority)
	if q.LatestPerKey {
		field("latest per key", true)
	}
	if q.ResultTTLMs > 0 {
		field("result ttl", milliseconds(q.ResultTTLMs).duration())
	}
	field("where", printable(q.Where))
	field("filter error", printable(q.FilterError))
	if r := q.RateLimit; r != nil {
		field("rate limit", rateLimit(*r))
	}
	if p := q.Push; p != nil {
		field("push url", printable(p.URL))
		field("push concurrency", p.Concurrency)
		field("push timeout", milliseconds(p.TimeoutMs).duration())
		field("push authorization", p.HasAuthorization)
		if p.HeaderNames != nil {
			field("push headers", printable(strings.Join(*p.HeaderNames, ",")))
		}
		field("push decoded", p.Value == client.ValueDecoded)
		field("push content type", cmp.Or(printable(p.ContentType), "record"))
		field("push owner", orDash(printable(p.Owner)))
		if p.Error != "" {
			field("push error", printable(p.Error))
			field("push failing since", localTime(p.ErrorSince))
			field("push probing", p.Probing)
		}
	}
	fmt.Fprintln(w)

	var rows [][]any
	for i := range q.Partitions {
		p := &q.Partitions[i]
		cells, status, failure := countCells(p.QueueCounts), blockedStatus(p.Blocked), "-"
		if p.Unavailable {
			cells, status = slices.Repeat([]any{"-"}, len(cells)), "unavailable"
		}
		if p.LastFailure != "" {
			failure = localTime(p.LastFailureAt) + " " + printable(p.LastFailure)
		}
		rows = append(rows, slices.Concat([]any{p.Topic, p.Partition}, cells, []any{status, failure}))
	}
	if len(rows) > 1 {
		rows = append(rows, slices.Concat([]any{"total", "-"}, countCells(q.QueueCounts), []any{"-", "-"}))
	}
	return writeTable(w, "TOPIC PARTITION "+countColumns+" STATUS LAST-FAILURE", rows)
}

func writeWorkers(w io.Writer, workers []client.QueueWorker) error {
	if len(workers) == 0 {
		return nil
	}
	rows := make([][]any, len(workers))
	for i, worker := range workers {
		rows[i] = []any{printable(worker.Name), worker.Locked}
	}
	fmt.Fprintln(w)
	return writeTable(w, "WORKER LOCKED", rows)
}

// printable quotes text from other users if it could break a table or control the terminal.
func printable(text string) string {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// excerptLength is the number of characters that a table shows of a long text.
const excerptLength = 60

// excerpt returns the start of untrusted text for a table cell.
func excerpt(text string) string {
	if start := fmt.Sprintf("%.*s", excerptLength, text); len(start) < len(text) {
		return printable(start) + "..."
	}
	return orDash(printable(text))
}
