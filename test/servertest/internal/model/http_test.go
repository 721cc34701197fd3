package model

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// request is an HTTP write.
type request struct {
	line, body  string
	header      []string
	transaction bool
	summary     bool // the response has only counts
}

// result is the body of an acknowledgment.
type result struct {
	Offset    *int64
	Duplicate bool
	Records   []struct{ Offset int64 }
	Results   []struct { // of an upload
		Offset    int64
		Duplicate bool
	}
}

// attemptOf tells what a response says about a write.
func attemptOf(res *response) attempt {
	a := attempt{outcome: res.outcome(), text: res.String()}
	if !res.ok() {
		return a
	}
	var body result
	_ = json.Unmarshal(res.body, &body) // some responses have no body
	for _, r := range body.Records {
		a.offsets = append(a.offsets, r.Offset)
	}
	for _, r := range body.Results {
		a.offsets = append(a.offsets, r.Offset)
	}
	if body.Offset != nil {
		a.offsets = []int64{*body.Offset}
	} else if offset, err := strconv.ParseInt(res.header.Get("Log-Offset"), 10, 64); err == nil {
		a.offsets = []int64{offset}
	}
	return a
}

// attempt sends a write to any node, once.
func (w *worker) attempt(wr *write, req *request) *response {
	res := w.cluster.send(w.ctx, w.anyNode(), req.line, req.body, req.header...)
	w.checkSigned(res.node, req.line, res.status)
	w.record(wr, attemptOf(res))
	return res
}

// attemptBriefly does not wait long for one node, so that the others get writes during its fault.
func (w *worker) attemptBriefly(wr *write, req *request) {
	ctx, cancel := context.WithTimeout(w.ctx, millis(w.rng, 50, 200))
	defer cancel()
	w.record(wr, attemptOf(w.cluster.send(ctx, w.anyNode(), req.line, req.body, req.header...)))
}

// sendIdempotent sends a write and retries it a few times, or not at all: a retry that
// succeeds would hide a wrong not_applied.
func (w *worker) sendIdempotent(req *request, effects ...effect) (*write, *response) {
	wr := w.history.begin(&write{operation: w.operation, effects: effects, idempotent: true, request: req})
	res := w.attempt(wr, req)
	for retries := pick(w.rng, 0, 3, 20); retries > 0 && (res.status == 0 || res.status >= 429) && w.next(100); retries-- {
		res = w.attempt(wr, req)
	}
	return wr, res
}

// retryRecent sometimes sends an earlier write again, perhaps to a new leader. It returns
// the recent writes, which are fewer than a partition remembers.
func (w *worker) retryRecent(recent []*write, latest *write) []*write {
	recent = append(recent, latest)
	recent = recent[max(0, len(recent)-fewIdempotencyKeys/4):]
	if old := pick(w.rng, recent...); w.chance(0.3) && old.outcome == acknowledged && !w.clock.jumped(old.began, time.Now()) {
		w.attempt(old, old.request)
	}
	return recent
}

func appendRequest(e effect, query string, header ...string) *request {
	line := fmt.Sprintf("POST /v1/topics/%s/partitions/%d/records%s", e.topic, e.partition, query)
	return &request{line: line, body: padded(e.value), header: header}
}

func plainAppends(w *worker) {
	for w.next(40) {
		e := w.logRecord()
		w.attempt(w.begin(e), appendRequest(e, ""))
	}
}

// appendTo sends a new record to a partition, once.
func (w *worker) appendTo(p partitionID) (*write, *response) {
	e := w.recordFor(p)
	wr := w.begin(e)
	return wr, w.attempt(wr, appendRequest(e, ""))
}

func idempotentAppends(w *worker) {
	var recent []*write
	for w.next(50) {
		e := w.logRecord()
		req := appendRequest(e, "", "Idempotency-Key: "+e.value)
		if w.values%3 == 0 {
			if path := w.sign("write", partitionID{e.topic, e.partition}); path != "" {
				req = appendRequest(e, "", deliveryHeader+": "+e.value)
				req.line = "POST " + path
			}
		}
		wr, _ := w.sendIdempotent(req, e)
		recent = w.retryRecent(recent, wr)
	}
}

// uploads sends a few lines for one partition. They are one batch, so they are applied together.
func uploads(w *worker) {
	var recent []*write
	for w.next(80) {
		effects := []effect{w.logRecord()}
		for range w.rng.IntN(4) {
			effects = append(effects, effect{partitionID: effects[0].partitionID, value: w.newValue(), offset: noOffset})
		}
		var records []object
		for _, e := range effects {
			records = append(records, object{"value": padded(e.value), "partition": e.partition})
		}
		wr, _ := w.sendIdempotent(&request{
			line: "POST /v1/topics/" + effects[0].topic + "/batches", body: toJSON(object{"records": records}),
			header: []string{jsonType, "Idempotency-Key: " + effects[0].value},
		}, effects...)
		recent = w.retryRecent(recent, wr)
	}
}

// eventUploads sends plain JSON events like a log shipper, which looks only at the status. A
// stream is not atomic, so each event is a write of its own.
func eventUploads(w *worker) {
	for w.next(80) {
		first, retries := w.logRecord(), 0
		req := &request{
			line:   fmt.Sprintf("POST /v1/topics/%s/batches?format=value&partition=%d", first.topic, first.partition),
			header: []string{pick(w.rng, jsonType, "Content-Type: application/x-ndjson")}, summary: true,
		}
		idempotent := w.chance(0.5)
		if idempotent {
			req.header, retries = append(req.header, "Idempotency-Key: "+first.value), pick(w.rng, 0, 3, 20)
		}
		var writes []*write
		var texts []string
		for range 1 + w.rng.IntN(4) {
			e := effect{partitionID: first.partitionID, value: w.newValue(), offset: noOffset}
			wr := &write{operation: w.operation, effects: []effect{e}, idempotent: idempotent}
			if idempotent {
				wr.request = req
			}
			writes, texts = append(writes, wr), append(texts, eventStart+padded(e.value)+eventEnd)
		}
		truncated := w.chance(0.3)
		switch {
		case truncated:
			req.body = strings.Join(slices.Insert(texts, w.rng.IntN(len(texts)), `{"id":`), "\n")
		case w.chance(0.5):
			req.body = "[" + strings.Join(texts, ",") + "]"
		default:
			req.body = strings.Join(texts, pick(w.rng, "\n", "\r\n", ""))
		}
		for _, wr := range writes {
			w.history.begin(wr)
		}
		for again := true; again; retries-- {
			res := w.cluster.send(w.ctx, w.anyNode(), req.line, req.body, req.header...)
			a := attempt{outcome: res.outcome(), text: res.String()}
			if truncated && res.ok() {
				w.violate("false response: %s (%v) has an invalid line", res.request, res)
			} else if truncated && res.problem.Code == "invalid_json" {
				a.outcome = acknowledged // nobody retries it, so the other events must be stored
			}
			for _, wr := range writes {
				w.record(wr, a)
			}
			again = retries > 0 && (res.status == 0 || res.status >= 429) && w.next(100)
		}
	}
}

// conditionalAppends expect the end of the log as the last response told it. The record
// must be at that offset or nowhere.
func conditionalAppends(w *worker) {
	for w.next(60) {
		e := w.logRecord()
		e.offset = w.history.end(e.partitionID)
		for range 2 {
			wr := w.begin(e)
			res := w.attempt(wr, appendRequest(e, fmt.Sprint("?expect_offset=", e.offset)))
			var conflict struct {
				Current int64 `json:"current_offset"`
			}
			if res.status != 412 || json.Unmarshal(res.body, &conflict) != nil {
				break
			}
			if floor := wr.effects[0].floor; conflict.Current < floor || conflict.Current == e.offset {
				w.violate("false response: %s (%v) says that the log ends at %d, but %d offsets were acknowledged before",
					res.request, res, conflict.Current, floor)
			}
			e.value, e.offset = w.newValue(), conflict.Current
		}
	}
}

func httpTransactions(w *worker) {
	var recent []*write
	for w.next(120) {
		effects := w.transactionRecords()
		var records []object
		for _, e := range effects {
			record := object{"topic": e.topic, "partition": e.partition, "value": nil}
			if e.key != "" {
				record["key"] = e.key
			}
			if e.value != "" {
				record["value"] = padded(e.value)
			}
			records = append(records, record)
		}
		body := object{"produce": records}
		if w.chance(0.5) {
			effects = append(slices.Clip(effects), w.groupOffset())
			body["commit"] = object{"group": w.name, "offsets": []object{{"topic": input, "partition": 0, "offset": w.committed}}}
		}
		req := &request{line: "POST /v1/transactions", header: []string{jsonType}, transaction: true}
		if w.chance(0.3) {
			req.line += "?wait_visible=false"
		}
		if w.chance(0.4) {
			req.body = toJSON(body)
			w.attempt(w.begin(effects...), req)
			continue
		}
		body["id"] = effects[0].value
		req.body = toJSON(body)
		wr, _ := w.sendIdempotent(req, effects...)
		recent = w.retryRecent(recent, wr)
	}
}

func groupCommits(w *worker) {
	for w.next(100) {
		wr := w.begin(w.groupOffset())
		w.attempt(wr, w.commitRequest())
	}
}

// commitRequest commits the worker's latest group offset.
func (w *worker) commitRequest() *request {
	body := toJSON(object{"topic": input, "to": "offset", "offset": w.committed})
	return &request{line: "PUT /v1/groups/" + w.name + "/offsets", body: body, header: []string{jsonType}}
}
