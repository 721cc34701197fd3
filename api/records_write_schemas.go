package api

import (
	"context"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
)

// writeQuery is the query of a write that has no other parameters.
type writeQuery struct {
	delay    recordjson.Delay
	encoding write.Encoding
}

func parseWriteQuery(r *http.Request) (q writeQuery, err error) {
	if err := request.ParseQuery(r.URL.RawQuery, &q); err != nil {
		return q, err
	}
	return q, q.encoding.Check()
}

func (*writeQuery) Names() []string {
	return []string{recordjson.DelayName, recordjson.DeliverAtName, write.SchemaParam, write.KeySchemaParam, write.MessageParam}
}

func (q *writeQuery) Set(name, v string) error {
	if name == recordjson.DelayName || name == recordjson.DeliverAtName {
		return q.delay.Set(name, v)
	}
	return q.encoding.Set(name, v)
}

// newSchemas returns the Schemas of a request that holds all of its records in memory.
func (s *Server) newSchemas(ctx context.Context, w http.ResponseWriter) *write.Schemas {
	return &write.Schemas{
		Finder: s.schemas.NewFinder(ctx), Limits: s.limits.record(),
		MaxBytes: max(s.limits.MaxBatchBytes, s.limits.MaxRecordBytes+int64(s.limits.MaxKeyBytes)),
		Reserve:  func(n int64) bool { return middleware.Charge(w, n, false) },
	}
}

// openSchemas reports whether a request with a resolved topic uses schemas, and sets it up for them.
func (s *Server) openSchemas(w http.ResponseWriter, r *http.Request, req *write.Request) bool {
	if !req.UsesSchemas() {
		return false
	}
	if req.Schemas == nil {
		req.Schemas = s.newSchemas(r.Context(), w)
	}
	return true
}

// refreshSchemas applies the topic's current validation to a streamed body, which may stay open for days.
func (s *Server) refreshSchemas(w http.ResponseWriter, r *http.Request, req *write.Request) {
	if t, err := s.broker.Topic(req.Topic.Name); err == nil {
		req.Limits.Validation = s.broker.TopicLimits(t).Validation
	}
	if s.openSchemas(w, r, req) {
		req.Schemas.Ratio, req.Schemas.Reserve = s.limits.MaxRatio, nil
		req.Revalidate()
	}
}

// applySchemas encodes and validates the record from readRecord. It clears p.Encoding, so another
// call only validates: the topic may have been created in between.
func (s *Server) applySchemas(w http.ResponseWriter, r *http.Request, p *writeRequest, topic string) error {
	if err := p.resolve(r.Context(), s, topic); err != nil || !s.openSchemas(w, r, &p.Request) {
		return err
	}
	rec := recordjson.Record{Partition: server.AnyPartition, Key: p.key, Value: p.body, Headers: p.headers}
	err := p.ApplySchemas(&rec)
	if limit := int(s.limits.MaxRecordBytes); err == nil && len(rec.Value) > limit {
		err = problem.RecordTooLarge("value", "the encoded value has %d bytes, but --max-record-bytes is %d", len(rec.Value), limit)
	}
	switch key, stored, err := s.writer.FindRecord(r.Context(), &p.Request, &rec, p.hash, err); {
	case err != nil:
		return err
	case stored: // the append only fetches the first result
		p.key, p.body, p.Cond = key, p.body[:0], write.ProbeConditions()
	default:
		p.key, p.body, p.headers = rec.Key, append(p.body[:0], rec.Value...), rec.Headers
	}
	p.cost = quota.RecordBytes(p.key, p.body, p.headers)
	p.Encoding, p.validated = write.Encoding{}, p.Limits.Validation.Enabled()
	return nil
}
