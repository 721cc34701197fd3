package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

var topicsReadParamNames = []string{
	"topics", "cursor", "from", "timestamp", "tail", "until", "key", "where", "order", "limit", "max_bytes", "min_bytes", "wait",
	"isolation", "clamp", "format", "follow", "value", "strict", linearizable,
}

// getRecords reads several topics as one.
func (s *Server) getRecords(w http.ResponseWriter, r *http.Request) {
	if err := s.readTopics(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) readTopics(w http.ResponseWriter, r *http.Request) error {
	p, err := s.readReadParams(r, topicsReadParamNames)
	if err != nil {
		return err
	}
	if len(p.topics) == 0 {
		return problem.InvalidParameter("topics", "is required, as in topics=orders,payments; GET /v1/topics lists the topics")
	}
	if p.format == response.RecordBatch {
		return problem.New(problem.CodeNotAcceptable,
			"record batches do not carry their topic: read /v1/topics/{topic}/partitions/{partition}/records")
	}
	who := middleware.Identity(w)
	if err := s.readAccountOf(r, who).Admit(auth.ConsumerByteRate); err != nil {
		return err
	}
	topics := make([]server.Topic, len(p.topics))
	for i, name := range p.topics {
		if err := s.need(who, auth.Read, aTopic(name)); err != nil {
			return err
		}
		if topics[i], err = s.broker.Topic(name); err != nil {
			return err
		}
		if err := s.directTopic(r, topics[i]); err != nil {
			return err
		}
	}
	f, err := s.topicsFeed(r.Context(), p, topics)
	if err != nil {
		return s.failRead(w, r, p, err)
	}
	defer f.close()
	setReadHeaders(w.Header())
	return s.answerRead(w, r, p, f)
}

// parseTopics reads names with commas between them, and sorts them: a cursor fits
// them in any order.
func parseTopics(name, v string) ([]string, error) {
	list := strings.Split(v, ",")
	for i := range list {
		if list[i] = strings.TrimSpace(list[i]); list[i] == "" {
			return nil, problem.InvalidParameter(name, "expected comma-separated topic names, got %s", problem.Quote(v))
		}
	}
	slices.Sort(list)
	if list = slices.Compact(list); len(list) > maxTopics {
		return nil, problem.InvalidParameter(name, "expected 1 to %d names, got %d", maxTopics, len(list))
	}
	return list, nil
}
