package api

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/queue"
)

// acknowledgeInQueue implements POST /v1/queues/{queue}/ack.
func (s *Server) acknowledgeInQueue(w http.ResponseWriter, r *http.Request, name string) error {
	acks, err := parseWorkerBody(w, r, recordjson.ParseAcks)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	who := middleware.Identity(w)
	q, err := s.readableQueue(ctx, who, name, nil, acks)
	if err != nil {
		return err
	}
	admitResults(s.accountOf(r, who), q, acks)
	results := s.queues.Ack(ctx, q, acks)
	out := s.newAckResponse(w, acks, results)
	defer out.Release()
	out.Buf.B = append(appendAckResults(append(out.Buf.B, '{'), w, r, acks, results), "}\n"...)
	out.Finish()
	return nil
}

// admitResults charges the results of accepts to the worker's quota, which delays its next receive but never an
// acknowledgement. If the queue keeps no results, it rejects them.
func admitResults(account quota.Account, q *queue.Queue, acks []queue.ReceiptAck) {
	size := 0
	for i := range acks {
		switch a := &acks[i]; {
		case a.Action != queue.Accept || a.Value == "":
		case q.Settings.ResultTTL == 0 && a.Value == "null":
		case q.Settings.ResultTTL == 0:
			a.Value, a.Reason = "", "the queue keeps no results; set its result_ttl_ms"
		default:
			size += len(a.Value)
		}
	}
	if size > 0 {
		account.ChargeWrite(size)
	}
}

// lacksResult reports whether an accept has a reason in place of its result.
func lacksResult(a queue.ReceiptAck) bool { return a.Action == queue.Accept && a.Reason != "" }

// parseWorkerBody reads the JSON body of a receive or an ack. The result of parse must not alias the body.
func parseWorkerBody[T any](w http.ResponseWriter, r *http.Request, parse func([]byte) (T, error)) (parsed T, err error) {
	if err := request.ParseQuery(r.URL.RawQuery, bodyOnly{}); err != nil {
		return parsed, err
	}
	buf := bufpool.Get()
	defer bufpool.Put(buf)
	if buf.B, err = request.ReadBody(w, r, buf.B, math.MaxInt64); err != nil { // the route limits it
		return parsed, err
	}
	if len(buf.B) > 0 && request.BodyType(r) != response.TypeJSON {
		return parsed, request.UnsupportedType(r, response.TypeJSON+" (with curl, use --json)")
	}
	return parse(buf.B)
}

// bodyOnly is the query of an operation whose options are all in its body.
type bodyOnly struct{ request.KnownParams }

func (bodyOnly) Hint(string) string { return "this operation takes its options in the JSON body" }

// newAckResponse returns the writer of a response with these results of acknowledgements.
func (s *Server) newAckResponse(w http.ResponseWriter, acks []queue.ReceiptAck, results []error) *response.Writer {
	out := s.newResponse(w, response.JSON)
	if slices.ContainsFunc(results, func(err error) bool { return err != nil }) || len(results) > 0 && slices.ContainsFunc(acks, lacksResult) {
		out.Status = http.StatusMultiStatus
	}
	return out
}

// appendAckResults appends the fields "results" and "failed".
func appendAckResults(b []byte, w http.ResponseWriter, r *http.Request, acks []queue.ReceiptAck, results []error) []byte {
	var failed int64
	b = append(b, `"results":[`...)
	for i, err := range results {
		if i > 0 {
			b = append(b, ',')
		}
		if b = recordjson.AppendText(append(b, `{"receipt":`...), acks[i].Receipt); err == nil && !lacksResult(acks[i]) {
			b = append(b, `,"status":"ok"}`...)
			continue
		}
		failed++
		if err == nil {
			b = append(recordjson.AppendText(append(b, `,"status":"result_rejected","result_error":`...), acks[i].Reason), '}')
		} else if errors.Is(err, queue.ErrLockExpired) {
			b = append(b, `,"status":"expired"}`...)
		} else {
			b = append(problem.AppendJSON(append(b, `,"status":"error","error":`...), w, r, err), '}')
		}
	}
	return appendNumber(b, `],"failed":`, failed)
}
