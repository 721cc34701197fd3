package model

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"time"
)

// storesAfterFailure is the mutation that lets an upload continue in a partition after a temporary failure.
const storesAfterFailure = "stores-after-failure"

// slowUploads sends files for two partitions so slowly that faults begin and end in between their lines, and
// retries them. Each partition, and so each key, must get its lines in order.
func slowUploads(w *worker) {
	for w.next(50) {
		var writes []*write
		var lines []string
		var slow []io.Reader
		var last [initialEventPartitions]string
		for range 10 + w.rng.IntN(40) {
			e := w.recordFor(partitionID{events, w.rng.Int32N(initialEventPartitions)})
			writes = append(writes, w.history.begin(&write{operation: w.operation, effects: []effect{e}, idempotent: true, follows: last[e.partition]}))
			line := toJSON(object{"partition": e.partition, "value": e.value}) + "\n"
			last[e.partition], lines = e.value, append(lines, line)
			slow = append(slow, strings.NewReader(line), delayedEOF(millis(w.rng, 0, 60)))
		}
		body := io.MultiReader(slow...)
		if w.rng.IntN(4) > 0 { // only an upload with a length continues after a failure
			body = io.LimitReader(body, int64(len(strings.Join(lines, ""))))
		}
		stored := w.attemptLines(writes, body)
		for retries := pick(w.rng, 0, 3, 20); !stored && retries > 0 && w.next(100); retries-- {
			stored = w.attemptLines(writes, strings.NewReader(strings.Join(lines, "")))
		}
	}
}

// delayedEOF is a pause in a request body.
type delayedEOF time.Duration

func (d delayedEOF) Read([]byte) (int, error) {
	time.Sleep(time.Duration(d))
	return 0, io.EOF
}

// attemptLines sends an upload with one line for each write, and reports whether all are stored.
func (w *worker) attemptLines(writes []*write, body io.Reader) (stored bool) {
	res := w.cluster.sendFrom(w.ctx, w.anyNode(), "POST /v1/topics/"+events+"/batches", body,
		"Content-Type: application/x-ndjson", "Idempotency-Key: "+writes[0].effects[0].value)
	results, stored := json.NewDecoder(bytes.NewReader(res.body)), true
	for _, wr := range writes {
		var line struct {
			Offset int64
			Error  *struct{ Code, Outcome string }
		}
		a := attempt{outcome: unknown, text: res.String()}
		switch {
		case !res.ok():
			a.outcome = res.outcome()
		case results.Decode(&line) != nil: // the upload ended early
		case line.Error == nil:
			a.outcome, a.offsets = acknowledged, []int64{line.Offset}
		case line.Error.Outcome == "not_applied":
			a.outcome = notApplied
		}
		if line.Error != nil {
			a.text += " " + line.Error.Code
		}
		w.record(wr, a)
		stored = stored && a.outcome == acknowledged
	}
	return stored
}

// checkOrder checks that a line of an upload is stored only behind the one before it.
func (c *checker) checkOrder(w *write) {
	before := c.byValue[w.follows]
	if before == nil || w.mayRepeat || before.mayRepeat || !c.seen[w] {
		return
	}
	e := w.effects[0]
	switch at, present := c.offsets[w.follows]; {
	case present && at > c.offsets[e.value]:
		c.violate([]*write{before, w}, "upload out of order: %v is stored before %s", e, w.follows)
	case !present && before.effects[0].floor >= c.state.ranges[e.partitionID].Start: // it was not trimmed
		c.violate([]*write{before, w}, "upload out of order: %v is stored without %s", e, w.follows)
	}
}
