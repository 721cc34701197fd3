package api

import (
	"cmp"
	"hash/crc32"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/upload"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

var (
	batchParams = []string{
		"partition", "acks", "expect_offset", "fence", "delay", "deliver_at",
		"schema", "key_schema", "schema_message", write.ExpectKeyParam, recordjson.TTLName, write.CloseParam,
	}
	// textParams are those of a text body, whose lines share a key and headers.
	textParams = []string{
		"key", "partition", "acks", "expect_offset", "fence", request.HeaderParam, "delay", "deliver_at",
		"schema", "key_schema", "schema_message", write.ExpectKeyParam, recordjson.TTLName, write.CloseParam,
	}
	valueParams = []string{
		formatParam, keyFieldParam, "key", "partition", "acks", "expect_offset", "fence", request.HeaderParam, "delay", "deliver_at",
		"schema", "key_schema", "schema_message", write.ExpectKeyParam, recordjson.TTLName, write.CloseParam,
	}
)

const (
	// With format=value, the body has the values of the records, and no record objects.
	formatParam, formatValue = "format", "value"
	keyFieldParam            = "key_field"
	maxKeyField              = 256

	preferMinimal = "return=minimal"
	// preferAfterBody asks for no response before the whole request body is read.
	preferAfterBody = "respond-after-body"
	// logHalfDuplex means the same, for a proxy that cannot add to the client's Prefer lines.
	logHalfDuplex = "Log-Half-Duplex"
)

// postBatches appends many records, in the format that Content-Type and format=value select.
func (s *Server) postBatches(w http.ResponseWriter, r *http.Request) error {
	p := s.newWriteRequest(w, r, batchParams)
	defer p.release()
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	format, err := batchFormat(r)
	if err != nil {
		return err
	}
	var query request.Params = p
	var csv *csvQuery
	if request.BodyType(r) == typeCSV {
		if err := checkCSVHeader(r); err != nil {
			return err
		}
		csv = &csvQuery{writeRequest: p}
		query = csv
	}
	values := csv != nil || hasFormatParam(r)
	text := values || format == response.Value
	if values {
		p.known = valueParams
	} else if text {
		p.known = textParams
	}
	if err := request.ParseQuery(r.URL.RawQuery, query); err != nil {
		return err
	}
	for _, h := range [...]string{logheader.Key, logheader.Header} {
		if r.Header[h] != nil && !text {
			return problem.InvalidParameter(h, "applies only to POST …/records and to batches of text/plain or format=value; in this format, "+ownKeys)
		}
	}
	if err := p.readHeaders(s, r); err != nil {
		return err
	}
	if err := p.readMatch(r); err != nil {
		return err
	}
	var events *upload.Events
	if values {
		if events, err = p.events(format, csv); err != nil {
			return err
		}
	}
	p.Forwarded = r.Header[logHop] != nil
	// A trace that the client did not start and that is not sampled is not worth the bytes in a record.
	p.Traced = r.Header["Traceparent"] != nil || trace.SpanContextFromContext(r.Context()).IsSampled()
	if responded, err := s.routeBatchToLeader(w, r, p, name); responded || err != nil {
		return err
	}
	u := &upload.Upload{W: w, R: r, Request: &p.Request, Minimal: text || request.Prefers(r, preferMinimal), NewResponse: s.newResponse}
	switch {
	case values:
		accepted, _ := response.Negotiate(r.Header["Accept"]) // the summary, if nothing is acceptable
		u.Strict, u.Minimal = true, accepted != response.NDJSON || request.Prefers(r, preferMinimal)
	case format == response.JSON:
		return s.appendJSONBatch(u, p, name)
	case format == response.RecordBatch:
		return s.appendRawBatches(u, p, name)
	}
	return s.appendLines(u, p, name, text, events)
}

// hasFormatParam reports whether the query has format, whose only valid value is formatValue.
func hasFormatParam(r *http.Request) bool {
	return r.URL.RawQuery != "" && r.URL.Query().Has(formatParam)
}

// events describes the body of a request with format=value. It returns nil for lines of text.
// csv is nil unless the body is CSV.
func (p *writeRequest) events(format response.Format, csv *csvQuery) (*upload.Events, error) {
	switch {
	case format == response.RecordBatch:
		return nil, problem.InvalidParameter(formatParam, "does not apply to record batches; omit it")
	case p.keyField != "" && p.key != nil:
		return nil, problem.InvalidParameter(keyFieldParam, "cannot be combined with key or Log-Key; send one of them")
	case format == response.Value && p.keyField != "":
		return nil, problem.InvalidParameter(keyFieldParam, "requires JSON; send Content-Type %s or %s", response.TypeNDJSON, response.TypeJSON)
	case format == response.Value:
		return nil, nil
	}
	p.Variant = crc32.ChecksumIEEE([]byte(formatValue + "," + p.keyField)) // stored digests depend on this form
	if csv != nil {
		return &upload.Events{KeyField: p.keyField, CSV: true, Delimiter: csv.delimiter}, nil
	}
	return &upload.Events{KeyField: p.keyField, Lines: format == response.NDJSON}, nil
}

// routeBatchToLeader is routeToLeader for many records. Their partition is known before the body is read
// only if the query names it. Otherwise each record that was forwarded to the wrong node is rejected.
func (s *Server) routeBatchToLeader(w http.ResponseWriter, r *http.Request, p *writeRequest, name string) (responded bool, err error) {
	if !hasRoutingHeaders(r) || p.Partition == server.AnyPartition {
		return false, nil
	}
	if err := p.resolve(r.Context(), s, name); err != nil || p.NewTopic() {
		return false, err
	}
	return s.routeToLeader(w, r, p.Topic.Name, p.Partition)
}

// streamTypes are the types of a body whose lines are appended while it arrives: text, the names
// of NDJSON, and CSV, which is converted to NDJSON.
var streamTypes = []string{response.TypeText, response.TypeNDJSON, "application/ndjson", "application/jsonl", typeCSV}

// isStreamedBatch reports whether the records of a body are appended while it arrives.
func isStreamedBatch(r *http.Request) bool {
	t := request.BodyType(r)
	return slices.Contains(streamTypes, t) || t == response.TypeJSON && hasFormatParam(r)
}

// batchFormat returns the format that the body's Content-Type names.
func batchFormat(r *http.Request) (response.Format, error) {
	switch t := request.BodyType(r); {
	case t == response.TypeJSON:
		return response.JSON, nil
	case t == response.TypeText:
		return response.Value, nil
	case slices.Contains(streamTypes, t):
		return response.NDJSON, nil
	case t == response.TypeRecordBatch:
		return response.RecordBatch, nil
	}
	return 0, request.UnsupportedType(r, response.TypeJSON+" (with curl, use --json)", response.TypeNDJSON, typeCSV,
		response.TypeText+" (one record per line: --data-binary @FILE -H 'Content-Type: "+response.TypeText+"')", response.TypeRecordBatch)
}

// ownKeys is why a request with many records has no key.
const ownKeys = "each record has its own key and headers"

// appendJSONBatch appends the records of a JSON body. All are validated before any is appended.
func (s *Server) appendJSONBatch(u *upload.Upload, p *writeRequest, name string) (err error) {
	if p.body, err = request.ReadBody(u.W, u.R, p.body, s.limits.MaxBatchBytes); err != nil {
		return err
	}
	records, err := recordjson.ParseBatch(p.body, s.limits.record())
	if err != nil {
		return recordjson.SuggestValueForBatch(err, p.body)
	}
	ctx := u.R.Context()
	if err := p.resolve(ctx, s, name); err != nil {
		return err
	}
	schemas := s.openSchemas(u.W, u.R, &p.Request)
	if p.ExpectsKey() {
		batch := p.NewKeyBatch()
		if err := batch.AddAll(records); err != nil {
			return err
		}
		return s.appendValidated(u, p, func() []write.Result { return s.writer.AppendKeyBatch(ctx, batch) })
	}
	if schemas {
		lines, err := s.writer.PrepareRecords(ctx, &p.Request, records)
		if err != nil {
			return err
		}
		return s.appendValidated(u, p, func() []write.Result { return s.writer.AppendLines(ctx, &p.Request, lines) })
	}
	if err := p.CheckRecords(records); err != nil {
		return err
	}
	return s.appendValidated(u, p, func() []write.Result { return s.writer.AppendRecords(ctx, &p.Request, records) })
}

// appendRawBatches appends record batches as they are. All are validated before any is appended.
func (s *Server) appendRawBatches(u *upload.Upload, p *writeRequest, name string) error {
	switch {
	case p.Partition == server.AnyPartition:
		return partitionRequired("partition", "record batches are written to one partition")
	case p.Producer != nil || p.IdempotencyKey != "":
		return problem.Errorf(problem.CodeInvalidProducer, "a record batch carries its own producer id; omit this header")
	case p.ExpectsKey():
		return problem.InvalidParameter(p.KeyCondition(), "does not apply to record batches; send the records as JSON")
	case p.TTL != 0:
		return problem.InvalidParameter(recordjson.TTLName, "does not apply to record batches; send the records as JSON")
	case p.Delay.IsSet():
		return p.Delay.Errorf("record batches are stored as they are; set the header %s in their records instead", queue.DeliverAtHeader)
	}
	body, err := request.ReadBody(u.W, u.R, nil, s.limits.MaxBatchBytes) // not pooled: the partition owns the bytes
	if err != nil {
		return err
	}
	if err := p.resolve(u.R.Context(), s, name); err != nil {
		return err
	}
	s.openSchemas(u.W, u.R, &p.Request)
	batches, err := p.SplitBatches(body)
	if err != nil {
		return err
	}
	return s.appendValidated(u, p, func() []write.Result { return s.writer.AppendBatches(u.R.Context(), &p.Request, batches) })
}

// appendValidated creates the topic if it is new, calls send, and responds. Log-Leader is
// set if all records went to one partition.
func (s *Server) appendValidated(u *upload.Upload, p *writeRequest, send func() []write.Result) error {
	if p.NewTopic() {
		if err := p.create(u.R, s); err != nil {
			return err
		}
		if responded, err := s.routeBatchToLeader(u.W, u.R, p, p.Topic.Name); responded || err != nil {
			return err
		}
	}
	results := send()
	if first := results[0].Partition(); !slices.ContainsFunc(results, func(r write.Result) bool { return r.Partition() != first }) {
		s.setLeader(u.W, u.R, p.Topic.Name, first)
	}
	return u.Respond(results)
}

// appendLines appends a body of record objects, lines of text or events while it arrives.
func (s *Server) appendLines(u *upload.Upload, p *writeRequest, name string, text bool, events *upload.Events) error {
	r := u.R
	if err := p.resolve(r.Context(), s, name); err != nil {
		return err
	}
	if p.Partition != server.AnyPartition {
		s.setLeader(u.W, r, p.Topic.Name, p.Partition)
	}
	if s.openSchemas(u.W, r, &p.Request) {
		if err := p.ResolveEncoders(); err != nil {
			return err
		}
	}
	permission := &authz.Lease{Who: p.who, Op: auth.Write, On: authz.Topic(p.Topic.Name)}
	o := upload.StreamOptions{
		Writer: &s.writer, RecordLimits: s.limits.record(), MaxRecordBytes: s.limits.MaxRecordBytes,
		MaxPendingBytes: s.limits.MaxBatchBytes, MaxInFlightBytes: s.limits.MaxInFlightBytes, BatchWait: s.limits.BatchWait,
		ReadTimeout: s.limits.LinesTimeout, WriteTimeout: writeTimeout * s.limits.Heartbeat, Draining: s.broker.Draining(),
		HalfDuplex:  !r.ProtoAtLeast(1, 1) || request.Prefers(r, preferAfterBody) || strings.EqualFold(r.Header.Get(logHalfDuplex), "true"),
		Events:      events,
		Authorize:   func() error { return cmp.Or(permission.Check(s.authz), p.authorizeTTL(s)) },
		Pause:       func(d time.Duration) error { return s.pause(r.Context(), permission, d, nil) },
		Refresh:     func() { s.refreshSchemas(u.W, r, &p.Request) },
		CreateTopic: func() error { return p.create(r, s) },
	}
	if text {
		o.Text = &recordjson.Record{Key: p.key, Headers: p.headers, Timestamp: -1, Partition: server.AnyPartition}
	}
	return u.Stream(o)
}
