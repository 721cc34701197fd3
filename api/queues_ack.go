package api

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/problem"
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
	q, err := s.readableQueue(ctx, middleware.Identity(w), name, nil, acks)
	if err != nil {
		return err
	}
	results := s.queues.Ack(ctx, q, acks)
	out := s.newAckResponse(w, results)
	defer out.Release()
	out.Buf.B = append(appendAckResults(append(out.Buf.B, '{'), w, r, acks, results), "}\n"...)
	out.Finish()
	return nil
}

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
func (s *Server) newAckResponse(w http.ResponseWriter, results []error) *response.Writer {
	out := s.newResponse(w, response.JSON)
	if slices.ContainsFunc(results, func(err error) bool { return err != nil }) {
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
		if b = recordjson.AppendText(append(b, `{"receipt":`...), acks[i].Receipt); err == nil {
			b = append(b, `,"status":"ok"}`...)
			continue
		}
		if failed++; errors.Is(err, queue.ErrLockExpired) {
			b = append(b, `,"status":"expired"}`...)
		} else {
			b = append(problem.AppendJSON(append(b, `,"status":"error","error":`...), w, r, err), '}')
		}
	}
	return appendNumber(b, `],"failed":`, failed)
}
