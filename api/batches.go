package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/partition"
)

var (
	batchParams = []string{"partition", "acks", "expect_offset", "fence"}
	// textParams are those of lines of text, which have a key in common.
	textParams = []string{"key", "partition", "acks", "expect_offset", "fence", request.HeaderParam}
)

// postBatches appends many records, in one of four forms.
func (s *Server) postBatches(w http.ResponseWriter, r *http.Request) {
	p := s.getProduce(r, batchParams, middleware.Identity(w))
	defer putProduce(p)
	if err := s.produceBatches(w, r, p); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) produceBatches(w http.ResponseWriter, r *http.Request, p *produce) error {
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	form, err := batchForm(r)
	if err != nil {
		return err
	}
	if p.text = form == response.Value; p.text {
		p.known = textParams
	}
	if err := request.ParseQuery(r.URL.RawQuery, p); err != nil {
		return err
	}
	for _, h := range [...]string{logKey, logHeader} {
		if r.Header[h] != nil && !p.text {
			return problem.InvalidParameter(h, "applies only to POST …/records and to batches of "+response.TypeText+"; in this format, "+ownKeys)
		}
	}
	if err := p.readHeaders(s, r); err != nil {
		return err
	}
	cond, err := p.conditions()
	if err != nil {
		return err
	}
	p.short = p.text || request.Prefers(r, preferMinimal)
	if directed(r) {
		if answered, err := s.directBatches(w, r, p, name); answered || err != nil {
			return err
		}
	}
	if form == response.NDJSON || p.text {
		if err := p.resolve(r.Context(), s, name); err != nil {
			return err
		}
		if p.partition != anyPartition {
			s.hint(w, r, p.topic.Name, p.partition)
		}
		return s.streamBatches(w, r, p, cond)
	}
	if form == response.RecordBatch {
		return s.storeBatches(w, r, p, name, cond)
	}
	return s.packBatch(w, r, p, name, cond)
}

// directBatches is direct for a body of records. Where they go is known before
// it is read only if the request names the partition; else each record that was
// forwarded to the wrong node is refused.
func (s *Server) directBatches(w http.ResponseWriter, r *http.Request, p *produce, name string) (bool, error) {
	p.hopped = r.Header[logHop] != nil
	if p.partition == anyPartition {
		return false, nil
	}
	if err := p.resolve(r.Context(), s, name); err != nil || p.isNew() {
		return false, err
	}
	return s.direct(w, r, p.topic.Name, p.partition)
}

// createForBatch creates the topic for records that were judged.
func (s *Server) createForBatch(w http.ResponseWriter, r *http.Request, p *produce, cond *partition.Conditions) (
	answered bool, err error,
) {
	if err := p.create(r, s, cond); err != nil || !directed(r) {
		return false, err
	}
	return s.directBatches(w, r, p, p.topic.Name)
}

var (
	// lineTypes are the names of NDJSON.
	lineTypes = []string{response.TypeNDJSON, "application/ndjson", "application/jsonl"}
	// streamTypes are all whose lines are appended while they come.
	streamTypes = []string{response.TypeText, response.TypeNDJSON, "application/ndjson", "application/jsonl"}
)

// batchForm tells the form of the body by its Content-Type.
func batchForm(r *http.Request) (response.Format, error) {
	switch t := request.BodyType(r); {
	case t == response.TypeJSON:
		return response.JSON, nil
	case slices.Contains(lineTypes, t):
		return response.NDJSON, nil
	case t == response.TypeText:
		return response.Value, nil
	case t == response.TypeRecordBatch:
		return response.RecordBatch, nil
	}
	return 0, request.UnsupportedType(r, response.TypeJSON+" (with curl, use --json)", response.TypeNDJSON,
		response.TypeText+" (one record per line: --data-binary @FILE -H 'Content-Type: "+response.TypeText+"')", response.TypeRecordBatch)
}

// ownKeys is why a request with many records has no key.
const ownKeys = "each record has its own key and headers"

// packBatch appends the records of a JSON body. All of them are judged before
// any is appended.
func (s *Server) packBatch(
	w http.ResponseWriter, r *http.Request, p *produce, name string, cond partition.Conditions,
) (err error) {
	if p.body, err = request.ReadBody(w, r, p.body, s.limits.MaxBatchBytes); err != nil {
		return err
	}
	records, err := recordjson.ParseBatch(p.body, s.limits.record())
	if err != nil {
		return err
	}
	if err := p.resolve(r.Context(), s, name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	k := s.newPacker(ctx, p, cond)
	for i := range records {
		if err := p.check(&records[i], k.sizeKey); err != nil {
			return problem.InField(err, "records["+itoa(int64(i))+"]")
		}
	}
	if p.isNew() {
		if answered, err := s.createForBatch(w, r, p, &cond); answered || err != nil {
			return err
		}
	}
	if traced(r) {
		k.traceWith(r.Context())
	}
	costs := p.account.ChargeRecords(len(records), func(i int) int { return recordCost(&records[i]) })
	k.begin()
	results := make([]result, len(records))
	for i := range records {
		results[i] = k.addLine(&records[i], int64(i))
	}
	k.flush()
	for i := range results {
		results[i].wait(ctx, s)
	}
	settleRecords(p.account, costs, results)
	return s.answerBatch(w, r, p, results)
}

// answerBatch answers with each record's result in the order of the request:
// 200 when all are written, 207 when some are; when none is, with the problem
// of the first, or of the first whose outcome is unknown.
func (s *Server) answerBatch(w http.ResponseWriter, r *http.Request, p *produce, results []result) error {
	if p.short {
		return s.answerShort(w, r, p, results)
	}
	failed := 0
	var worst worstError
	for i := range results {
		if results[i].err != nil {
			failed++
			worst.add(&results[i])
		}
	}
	s.hintBatch(w, r, p, results)
	if failed == len(results) {
		return worst.err
	}
	out := s.newResponse(w, response.JSON)
	defer out.Release()
	switch {
	case failed > 0:
		out.Status = http.StatusMultiStatus
	case p.acks == partition.AcksNone:
		out.Status = http.StatusAccepted
	}
	b := append(out.Buf.B, `{"results":[`...)
	for i := range results {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendResult(b, w, r, p, &results[i])
	}
	b = append(b, `],"failed":`...)
	b = strconv.AppendInt(b, int64(failed), 10)
	out.Buf.B = append(b, "}\n"...)
	out.Finish()
	return nil
}

func (s *Server) answerShort(w http.ResponseWriter, r *http.Request, p *produce, results []result) error {
	t := tally{w: w, r: r, p: p}
	for i := range results {
		t.add(&results[i], "index", int64(i))
	}
	s.hintBatch(w, r, p, results)
	if err := t.problem(); err != nil {
		return err
	}
	out := s.newResponse(w, response.JSON)
	defer out.Release()
	t.tell(out)
	return nil
}

// hintBatch names the leader in the answer if all records went to one
// partition.
func (s *Server) hintBatch(w http.ResponseWriter, r *http.Request, p *produce, results []result) {
	for i := range results {
		if results[i].partition != results[0].partition {
			return
		}
	}
	s.hint(w, r, p.topic.Name, results[0].partition)
}

// appendResult appends one result as schema BatchResultItem.
func appendResult(dst []byte, w http.ResponseWriter, r *http.Request, p *produce, res *result) []byte {
	if res.err != nil {
		dst = append(dst, `{"error":`...)
		dst = problem.AppendJSON(dst, w, r, inLine(res.err, res.line))
		if res.line > 0 {
			dst = append(dst, `,"line":`...)
			dst = strconv.AppendInt(dst, res.line, 10)
		}
		return append(dst, '}')
	}
	if p.acks == partition.AcksNone {
		return appendPartition(dst, res.partition)
	}
	a := res.at()
	dst = appendProduced(dst, res.partition, &a)
	if res.whole {
		dst = append(dst[:len(dst)-1], `,"last_offset":`...)
		dst = append(strconv.AppendInt(dst, a.LastOffset, 10), '}')
	}
	return dst
}
