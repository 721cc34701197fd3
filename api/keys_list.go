package api

import (
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
)

var keysParamNames = []string{"prefix", "where", "cursor", "limit", "max_bytes", "format", "value", "strict", columnsParam, bomParam, linearizable}

// listKeys lists the keys of a compacted topic, each with its latest record.
func (s *Server) listKeys(w http.ResponseWriter, r *http.Request) error {
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	p, err := s.parseRead(r, read.WholeTopic, keysParamNames)
	if err != nil {
		return err
	}
	if p.format != response.JSON && p.format != response.NDJSON && p.format != response.Records && p.format != response.CSV {
		return problem.Errorf(problem.CodeNotAcceptable, "keys are listed as %s, %s or %s, not %s",
			response.TypeJSON, response.TypeNDJSON, response.TypeCSV, p.format)
	}
	t, err := s.pinnedTopic(name, p.topicID)
	if err != nil {
		return err
	}
	if err := s.requireTopicLeader(r, t); err != nil {
		return err
	}
	if !s.broker.TopicLimits(t).Compacted {
		return problem.Errorf(problem.CodeNotCompacted,
			"topic %s is not compacted, so it has no key index; search by key with /v1/topics/%s/records?key=…", t.Name, t.Name)
	}
	return s.serveRead(w, r, p, t)
}
