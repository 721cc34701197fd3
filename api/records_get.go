package api

import (
	"context"
	"net/http"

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

// sandbox keeps a record that a browser opens from being a page of this
// origin, which is the console's: no scripts, no origin.
const sandbox = "default-src 'none'; style-src 'unsafe-inline'; sandbox"

// oneRecord is the emitter and the params of a read of a single record.
type oneRecord struct {
	known       []string
	form        recordForm
	topicID     *server.TopicID
	uncommitted bool
	// linearizable and atLeast: see confirm.
	linearizable bool
	atLeast      int64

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

// recordForm is how a single record is given: as its value's bytes, or, whole, as
// JSON. Only the query chooses: many clients accept JSON always, and want the
// bytes.
type recordForm struct{ whole, embed bool }

func (f *recordForm) set(name, v string) error {
	if v != "json" {
		return problem.InvalidParameter(name, "expected json, got %s; omit it to get the record's raw value", problem.Quote(v))
	}
	if name == "value" {
		f.embed = true
	} else {
		f.whole = true
	}
	return nil
}

func (f recordForm) check() error {
	if f.embed && !f.whole {
		return problem.InvalidParameter("value", "value=json requires format=json")
	}
	return nil
}

// emit implements emitter. The record aliases the batch and the feed's buffer,
// which nobody touches before the answer is written.
func (o *oneRecord) emit(_ *span, r *record.Record) bool {
	o.found, o.rec = true, *r
	return false
}

// getRecord answers with one record's exact bytes.
func (s *Server) getRecord(w http.ResponseWriter, r *http.Request) {
	if err := s.readRecord(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) readRecord(w http.ResponseWriter, r *http.Request) error {
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	number, err := request.PathPartition(r)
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
	one := oneRecord{known: recordGetParams}
	if err := request.ParseQuery(r.URL.RawQuery, &one); err != nil {
		return err
	}
	if err := one.form.check(); err != nil {
		return err
	}
	t, err := s.broker.Topic(name)
	if err != nil {
		return err
	}
	if err := pinned(one.topicID, &t); err != nil {
		return err
	}
	if answered, err := s.direct(w, r, t.Name, number); answered || err != nil {
		return err
	}
	if one.atLeast, err = s.confirm(r.Context(), one.linearizable, t.Name, number); err != nil {
		return err
	}
	f, err := s.fetchRecord(r.Context(), t, number, offset, &one)
	if err != nil {
		return err
	}
	if !one.found {
		return s.hiddenRecord(r.Context(), t, number, offset, one, f.spans[0].offsets)
	}
	tag := rangeTag(t.ID, number, itoa(offset), response.JSON)
	setReadHeaders(w.Header())
	if one.topicID != nil {
		cache := cacheForever
		if f.spans[0].limits.Compacted {
			cache = cacheMinute
		}
		w.Header()["Cache-Control"] = []string{cache}
	}
	s.writeRecord(w, r, number, &one.rec, one.form, tag)
	return nil
}

// fetchRecord looks for the record at an offset.
func (s *Server) fetchRecord(
	ctx context.Context, t server.Topic, number int32, offset int64, one *oneRecord,
) (*feed, error) {
	if number >= t.Partitions {
		return nil, problem.UnknownPartition(t.Name, number, t.Partitions)
	}
	isolation := partition.ReadCommitted
	if one.uncommitted {
		isolation = partition.ReadUncommitted
	}
	f := s.newFeed(&readParams{isolation: isolation}, t)
	f.spans = []span{{source: f.sources[0], partition: number, next: offset, end: offset + 1, atLeast: one.atLeast}}
	if _, err := f.pull(ctx, &f.spans[0], 1, one); err != nil {
		if hw, beyond := beyondEnd(err); beyond {
			return nil, unknownRecord(t.Name, number, offset, hw)
		}
		return nil, err
	}
	return f, nil
}

// hiddenRecord says why a read has found no record below the high watermark: its
// transaction was aborted, or has yet to end, or there is none.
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
		return problem.New(problem.CodeRecordAborted, "the transaction that wrote %s/%d, offset %d, was aborted; "+
			"use isolation=read_uncommitted to read the record anyway", t.Name, number, offset)
	}
	return e
}

// unknownRecord: nothing was written there yet, or what was is of no consumer's
// concern, or compacted away.
func unknownRecord(topic string, p int32, offset, hw int64) *problem.Error {
	e := problem.New(problem.CodeUnknownRecord, "%s/%d has no record at offset %d", topic, p, offset)
	e.Members.HighWatermark = &hw
	return e
}

// writeRecord answers with a record's value, its metadata in headers, or with all
// of it as JSON, or with 304 when the client has it already. Both forms have one
// tag, so that either is good for a condition.
func (s *Server) writeRecord(
	w http.ResponseWriter, r *http.Request, p int32, rec *record.Record, form recordForm, tag string,
) {
	h := w.Header()
	h["Etag"] = []string{tag}
	if request.MatchesETag(r.Header["If-None-Match"], tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	s.readAccountOf(r, middleware.Identity(w)).Charge(auth.ConsumerByteRate, quota.RecordBytes(rec.Key, rec.Value, rec.Headers))
	if form.whole {
		out := s.newResponse(w, response.JSON)
		defer out.Release()
		out.Buf.B = append(recordjson.AppendRecord(out.Buf.B, p, rec, form.embed), '\n')
		out.Finish()
		return
	}
	h["Log-Partition"] = []string{itoa(int64(p))}
	h["Log-Offset"] = []string{itoa(rec.Offset)}
	h["Log-Timestamp"] = []string{itoa(rec.Timestamp)}
	h["X-Content-Type-Options"] = []string{"nosniff"}
	h["Content-Security-Policy"] = []string{sandbox}
	if rec.Value != nil {
		h["Content-Type"] = []string{mediaTypeOf(rec.Headers)}
	}
	setLogHeaders(h, rec, min(maxLogBytes, response.HeaderRoom(r, h)))
	if rec.Value == nil {
		w.WriteHeader(http.StatusNoContent) // a tombstone is not an empty value
		return
	}
	h["Content-Length"] = []string{itoa(int64(len(rec.Value)))}
	out := s.newResponse(w, response.Value)
	defer out.Release()
	out.Started = true
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		out.Send(rec.Value)
	}
}
