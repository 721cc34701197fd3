package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// oneRecord holds the parameters and the result of a read of a single record.
type oneRecord struct {
	known        []string
	form         recordForm
	topicID      *server.TopicID
	uncommitted  bool
	linearizable bool
	minWatermark int64 // from read.Engine.Confirm
	memory       *budget.Share

	found bool
	rec   record.Record
}

var recordGetParams = []string{"isolation", "format", "value", "topic_id", linearizable}

func (o *oneRecord) Names() []string { return o.known }

func (o *oneRecord) Set(name, v string) (err error) {
	switch name {
	case "isolation":
		var isolation partition.Isolation
		isolation, err = parseIsolation(v)
		o.uncommitted = isolation == partition.ReadUncommitted
	case linearizable:
		o.linearizable, err = request.ParseBool(name, v)
	case "topic_id":
		o.topicID, err = parseTopicID(name, v)
	default:
		return o.form.set(name, v)
	}
	return err
}

// recordForm selects a single record's raw value or its whole JSON. Accept is ignored,
// because many clients always accept JSON although they want the value.
type recordForm struct {
	whole bool
	value recordjson.ValueForm
}

func (f *recordForm) set(name, v string) error {
	var reason string
	if name == "value" {
		f.value, reason = recordjson.ParseValueForm(v)
	} else if f.whole = v == "json"; !f.whole {
		reason = "expected json, got " + problem.Quote(v)
	}
	if reason != "" {
		return problem.InvalidParameter(name, "%s; omit it to get the record's raw value", reason)
	}
	return nil
}

func (f recordForm) check() error {
	if f.value == recordjson.Embedded && !f.whole {
		return problem.InvalidParameter("value", "value=json requires format=json")
	}
	return nil
}

// Emit implements read.Sink. The record stays valid, because the reader decodes no other.
func (o *oneRecord) Emit(_ string, _ int32, rec *record.Record) (size int, more bool) {
	o.found, o.rec = true, *rec
	return 0, false
}

// readRecord responds with the record at an offset.
func (s *Server) readRecord(w http.ResponseWriter, r *http.Request) error {
	name, number, err := request.PathTopicPartition(r)
	if err != nil {
		return err
	}
	text, err := request.PathParam(r, "offset")
	if err != nil {
		return err
	}
	offset, err := request.ParseOffset("offset", text)
	if err != nil {
		return err
	}
	one := oneRecord{known: recordGetParams, memory: middleware.Memory(w)}
	if err := request.ParseQuery(r.URL.RawQuery, &one); err != nil {
		return err
	}
	if err := one.form.check(); err != nil {
		return err
	}
	t, err := s.pinnedTopic(name, one.topicID)
	if err != nil {
		return err
	}
	if responded, err := s.routeToLeader(w, r, t.Name, number); responded || err != nil {
		return err
	}
	if one.minWatermark, err = s.reads.Confirm(r.Context(), one.linearizable, t.Name, number); err != nil {
		return err
	}
	if err := s.checkAsOf(r.Context(), t.Name, number, offset+1); err != nil {
		return err
	}
	offsets, err := s.fetchRecord(r.Context(), t, number, offset, &one)
	if err = cmp.Or(middleware.Reauthorize(w, r), err); err != nil {
		return err
	}
	if !one.found {
		return s.hiddenRecord(r.Context(), t, number, offset, one, offsets)
	}
	tag := rangeTag(t.ID, number, s.offsetsTag(t, number, itoa(offset), offset), response.JSON)
	setReadHeaders(w.Header())
	s.allowCaching(w.Header(), t, one.topicID)
	s.writeRecord(w, r, t.Name, number, &one.rec, one.form, tag)
	return nil
}

// fetchRecord reads the record at an offset into one, if there is one.
func (s *Server) fetchRecord(ctx context.Context, t server.Topic, number int32, offset int64, one *oneRecord) (partition.Offsets, error) {
	if number >= t.Partitions {
		return partition.Offsets{}, problem.UnknownPartition(t.Name, number, t.Partitions)
	}
	isolation := partition.ReadCommitted
	if one.uncommitted {
		isolation = partition.ReadUncommitted
	}
	offsets, err := s.reads.ReadRecord(ctx, t, number, offset, one.minWatermark, isolation, one.memory, one)
	return offsets, s.recordProblem(t.Name, number, offset, err)
}

// recordProblem is readProblem for a read of one record.
func (s *Server) recordProblem(topic string, p int32, offset int64, err error) error {
	if beyond, ok := errors.AsType[*server.OffsetBeyondEndError](err); ok {
		return unknownRecord(topic, p, offset, beyond.HighWatermark)
	}
	return s.readProblem(err)
}

// hiddenRecord explains why a read has found no record: its transaction was aborted or
// is still open, or there is none.
func (s *Server) hiddenRecord(
	ctx context.Context, t server.Topic, number int32, offset int64, one oneRecord, o partition.Offsets,
) error {
	e := unknownRecord(t.Name, number, offset, o.HighWatermark)
	if one.uncommitted || offset >= o.HighWatermark {
		return e
	}
	if offset >= o.LastStable {
		e.Detail += " yet: the transaction that began at offset " + itoa(o.LastStable) +
			" is still open; use isolation=read_uncommitted to read uncommitted records"
		return e
	}
	one.uncommitted = true
	if _, err := s.fetchRecord(ctx, t, number, offset, &one); err != nil {
		return err
	}
	if one.found {
		return problem.Errorf(problem.CodeRecordAborted, "the transaction that wrote %s/%d, offset %d, was aborted; "+
			"use isolation=read_uncommitted to read the record anyway", t.Name, number, offset)
	}
	return e
}

// unknownRecord is the error for an offset that is unwritten, compacted or a control record.
func unknownRecord(topic string, p int32, offset, hw int64) *problem.Error {
	e := problem.Errorf(problem.CodeUnknownRecord, "%s/%d has no record at offset %d", topic, p, offset)
	e.Members.HighWatermark = &hw
	return e
}

// writeRecord responds with a record's value and its metadata in headers, with its JSON, or
// with 304. Both forms have the same ETag, so that either works in a conditional request.
func (s *Server) writeRecord(
	w http.ResponseWriter, r *http.Request, topic string, p int32, rec *record.Record, form recordForm, tag string,
) {
	h := w.Header()
	h["Etag"] = []string{tag}
	if request.MatchesETag(r.Header["If-None-Match"], tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	s.readAccountOf(r, middleware.Identity(w)).Charge(auth.ConsumerByteRate, quota.RecordBytes(rec.Key, rec.Value, rec.Headers))
	out := s.newResponse(w, response.JSON)
	defer out.Release()
	style := recordStyle{form: form.value}
	if form.value == recordjson.Decoded {
		style.decoder = s.decoderFor(r.Context(), out, form.value, s.newDecoder(r.Context(), middleware.Identity(w)))
		h["Cache-Control"] = []string{cacheNever} // the result changes with the registry and the caller's permissions
	}
	if form.whole {
		out.Buf.B = append(style.AppendRecord(out.Buf.B, topic, p, rec), '\n')
		out.Finish()
		return
	}
	setRecordHeaders(h, p, rec)
	body := rec.Value
	if style.decoder != nil {
		_, value := style.decoder.decode(topic, rec, false)
		if setDecodedHeaders(h, value); value.JSON != nil {
			body = value.JSON
		}
	}
	h["X-Content-Type-Options"] = []string{"nosniff"}
	h["Content-Security-Policy"] = []string{response.Sandbox}
	logheader.Set(h, rec, min(logheader.MaxBytes, response.HeaderRoom(r, h)))
	if rec.Value == nil {
		w.WriteHeader(http.StatusNoContent) // a tombstone is not an empty value
		return
	}
	h["Content-Length"] = []string{itoa(int64(len(body)))}
	out.Started = true
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		out.Send(body)
	}
}
