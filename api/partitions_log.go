package api

import (
	"context"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/server/partition"
)

// partitionRequest is the path and query of an operation on one partition.
type partitionRequest struct {
	topic        string
	partition    int32
	n            int64 // the offset or timestamp that some operations take; -1 if absent
	linearizable bool

	known []string
	now   func() time.Time
}

func (p *partitionRequest) Names() []string { return p.known }

func (p *partitionRequest) Set(name, v string) (err error) {
	if name == linearizable {
		p.linearizable, err = request.ParseBool(name, v)
		return err
	}
	if name == "topic_id" { // uploadPartition reads it
		return nil
	}
	if name == "timestamp" {
		p.n, err = request.ParseMillis(name, v, p.now)
	} else {
		p.n, err = request.ParseOffset(name, v)
	}
	return err
}

// parsePartitionRequest reads the path and the query, which may have the known parameters.
func (s *Server) parsePartitionRequest(r *http.Request, known ...string) (p *partitionRequest, err error) {
	p = &partitionRequest{known: known, n: partition.NoOffset, now: s.now}
	if p.topic, p.partition, err = request.PathTopicPartition(r); err != nil {
		return nil, err
	}
	return p, request.ParseQuery(r.URL.RawQuery, p)
}

// findPartition is parsePartitionRequest for a partition that must exist.
func (s *Server) findPartition(r *http.Request, known ...string) (*partitionRequest, error) {
	p, err := s.parsePartitionRequest(r, known...)
	if err != nil {
		return nil, err
	}
	t, err := s.broker.Topic(p.topic)
	if err == nil && p.partition >= t.Partitions {
		err = problem.UnknownPartition(p.topic, p.partition, t.Partitions)
	}
	return p, err
}

// offsetsJSON is the body of GET …/offsets.
type offsetsJSON struct {
	Partition        int32  `json:"partition"`
	LogStartOffset   int64  `json:"log_start_offset"`
	HighWatermark    int64  `json:"high_watermark"`
	LastStableOffset int64  `json:"last_stable_offset"`
	LeaderEpoch      int32  `json:"leader_epoch"`
	Offset           *int64 `json:"offset,omitempty"`
	Timestamp        *int64 `json:"timestamp,omitempty"`
}

// getOffsets returns a partition's offsets and, for a timestamp, the offset of the first
// record that is not older.
func (s *Server) getOffsets(w http.ResponseWriter, r *http.Request) error {
	p, err := s.findPartition(r, "timestamp", linearizable)
	if err != nil {
		return err
	}
	if redirected, err := s.routeToLeader(w, r, p.topic, p.partition); err != nil || redirected {
		return err
	}
	find := s.broker.Offsets
	if p.linearizable {
		find = s.broker.Confirmed
	}
	o, err := find(r.Context(), p.topic, p.partition)
	if err != nil {
		return err
	}
	out := offsetsJSON{
		Partition: p.partition, LogStartOffset: o.LogStart, HighWatermark: o.HighWatermark, LastStableOffset: o.LastStable,
		LeaderEpoch: o.LeaderEpoch,
	}
	if p.n >= 0 {
		offset, at, ok, err := s.reads.CommittedSince(r.Context(), p.topic, p.partition, p.n)
		if err != nil {
			return err
		}
		out.Offset = &o.HighWatermark
		if ok {
			out.Offset, out.Timestamp = &offset, &at
		}
	}
	w.Header().Set("Cache-Control", cacheNever)
	return response.WriteJSON(w, &out)
}

// deleteRecords deletes the records below an offset.
func (s *Server) deleteRecords(w http.ResponseWriter, r *http.Request) error {
	p, err := s.findPartition(r, "before")
	if err != nil {
		return err
	}
	if p.n < 0 {
		return problem.InvalidParameter("before", "is required: pass the new log start offset")
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	if redirected, err := s.routeToLeader(w, r, p.topic, p.partition); err != nil || redirected {
		return err
	}
	start, err := s.broker.Trim(ctx, p.topic, p.partition, p.n)
	if err != nil {
		return err
	}
	w.Header().Set("Log-Start-Offset", itoa(start))
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// fenceBody is the body of PUT …/fence.
type fenceBody struct {
	Token  *string `json:"token"`
	Expect *string `json:"expect"`
}

// putFence sets a partition's fence token.
func (s *Server) putFence(w http.ResponseWriter, r *http.Request) error {
	p, err := s.findPartition(r)
	if err != nil {
		return err
	}
	if redirected, err := s.routeToLeader(w, r, p.topic, p.partition); err != nil || redirected {
		return err
	}
	if media := request.BodyType(r); media != response.TypeJSON {
		return request.UnsupportedType(r, response.TypeJSON)
	}
	data, err := request.ReadBody(w, r, nil, s.limits.MaxControlBytes)
	if err != nil {
		return err
	}
	var body fenceBody
	if _, err := recordjson.Decode(data, &body); err != nil {
		return err
	}
	switch {
	case body.Token == nil:
		return problem.InvalidField("token", "is required; an empty string removes the fence")
	case len(*body.Token) > partition.MaxFenceToken:
		return problem.InvalidField("token", "has %d bytes, at most %d are allowed", len(*body.Token), partition.MaxFenceToken)
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.limits.AppendTimeout)
	defer cancel()
	offset, err := s.broker.SetFence(ctx, p.topic, p.partition, *body.Token, body.Expect)
	if err != nil {
		return err
	}
	w.Header().Set("Log-Offset", itoa(offset))
	w.WriteHeader(http.StatusNoContent)
	return nil
}
