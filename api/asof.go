package api

import (
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// An offset alone does not say whether it was read before or after a rewind. In a request, the header logAsOf has the
// time at which the client got its offsets. In a response, it has the time of the latest rewind, which serves as well.
const logAsOf = "Log-As-Of"

// parseAsOf returns the time in a request's header logAsOf, which is at least 1, or read.Unset.
func (s *Server) parseAsOf(r *http.Request) (int64, error) {
	lines := r.Header[logAsOf]
	if lines == nil {
		return read.Unset, nil
	}
	at, err := request.ParseMillis(logAsOf, lines[0], s.now)
	return max(at, 1), err
}

func setAsOf(h http.Header, id int64) {
	if id != 0 {
		h[logAsOf] = []string{itoa(id)}
	}
}

// readAsOf reads the header logAsOf of a write, and checks expect_offset. Package write checks the conditions on keys.
func (p *writeRequest) readAsOf(s *Server, r *http.Request) (err error) {
	p.AsOf, err = s.parseAsOf(r)
	if err != nil || p.AsOf <= 0 || p.Cond.ExpectOffset == partition.NoOffset {
		return err
	}
	name, _ := request.PathTopic(r) // the handler has checked it
	t, err := s.broker.Topic(name)
	if err != nil {
		return nil // a new topic has no rewinds
	}
	if end := s.broker.TopicLimits(t).Takeovers.Resume(p.AsOf, p.Partition, p.Cond.ExpectOffset); end != p.Cond.ExpectOffset {
		return problem.Errorf(problem.CodeOffsetConflict,
			"expect_offset follows records that were lost when the partition was rewound to offset %d; read it again from there", end)
	}
	return nil
}

// offsetsTag names the offsets of an ETag. last is the highest of them, whose record a rewind may have replaced.
func (s *Server) offsetsTag(t server.Topic, p int32, offsets string, last int64) string {
	if id := s.broker.TopicLimits(t).Takeovers.Before(p, last); id != 0 {
		return offsets + "@" + itoa(id)
	}
	return offsets
}
