package api

import (
	"context"
	"encoding/hex"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

const (
	cacheNever   = "no-store"
	cacheMinute  = "private, max-age=60"
	cacheForever = "private, max-age=31536000, immutable"
)

// getPartitionRecords reads one partition, in the form that the client asks
// for.
func (s *Server) getPartitionRecords(w http.ResponseWriter, r *http.Request) {
	if err := s.readPartition(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) readPartition(w http.ResponseWriter, r *http.Request) error {
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	number, err := request.PathPartition(r)
	if err != nil {
		return err
	}
	p, err := s.readReadParams(r, readParamNames)
	if err != nil {
		return err
	}
	t, err := p.topic(s, name)
	if err != nil {
		return err
	}
	if number < t.Partitions {
		if answered, err := s.direct(w, r, t.Name, number); answered || err != nil {
			return err
		}
	}
	f, err := s.partitionFeed(r.Context(), p, t, number)
	if err != nil {
		return s.failRead(w, r, p, err)
	}
	defer f.close()
	setReadHeaders(w.Header())
	if p.closed() && !p.searches() && p.order == orderTurns {
		current, err := s.closedRange(w, r, p, f)
		if err != nil || current {
			return err
		}
	}
	return s.answerRead(w, r, p, f)
}

// answerRead writes what f reads.
func (s *Server) answerRead(w http.ResponseWriter, r *http.Request, p *readParams, f *feed) error {
	for _, src := range f.sources {
		src.license = license{who: middleware.Identity(w), op: auth.Read, on: aTopic(src.topic.Name)}
	}
	// Under a quota, a page is kept small and a stream is paused. A closed range keeps its
	// size, because it has an ETag.
	f.payer = s.readAccountOf(r, middleware.Identity(w))
	if pages := p.format == response.JSON || p.format == response.RecordBatch && p.maxBytes >= 0 && !p.closed(); !pages {
		f.piece = f.payer.ChunkSize(auth.ConsumerByteRate)
	} else if size := f.payer.PageSize(p.byteBudget()); size < p.byteBudget() && !p.closed() {
		p.maxBytes = size
	}
	if f.over() {
		w.WriteHeader(http.StatusNoContent) // EventSource stays away for it
		return nil
	}
	if p.searches() {
		if err := f.search(r.Context(), p); err != nil {
			return s.failRead(w, r, p, err)
		}
	}
	switch {
	case p.format == response.JSON:
		return s.writePage(w, r, p, f)
	case p.format == response.RecordBatch:
		return s.writeBatches(w, r, p, f)
	}
	return s.writeStream(w, r, p, f)
}

// setReadHeaders sets what all reads have in common.
func setReadHeaders(h http.Header) {
	h["Cache-Control"] = []string{cacheNever}
	h["Vary"] = []string{"Accept, Accept-Encoding, Authorization"}
}

// closed tells whether both ends of the range are explicit.
func (p *readParams) closed() bool {
	return p.offset >= 0 && p.end >= 0 && !p.live() && p.cursor == ""
}

// closedRange gives a range that can never change its ETag, and answers 304
// when the client has it (current). A compacted topic's ranges do change: they
// may be kept for a minute only, without an ETag.
func (s *Server) closedRange(w http.ResponseWriter, r *http.Request, p *readParams, f *feed) (current bool, err error) {
	sp := &f.spans[0]
	o, err := s.broker.Offsets(r.Context(), sp.topic.Name, sp.partition)
	if err != nil {
		return false, err
	}
	sp.offsets = o
	if p.offset < o.LogStart || p.end > o.LastStable {
		return false, nil
	}
	h := w.Header()
	if sp.limits.Compacted {
		if p.topicID != nil {
			h["Cache-Control"] = []string{cacheMinute}
		}
		return false, nil
	}
	tag := rangeTag(sp.topic.ID, sp.partition, itoa(p.offset)+"-"+itoa(p.end), p.format)
	h["Etag"] = []string{tag}
	if p.topicID != nil {
		h["Cache-Control"] = []string{cacheForever}
	}
	if request.MatchesETag(r.Header["If-None-Match"], tag) {
		w.WriteHeader(http.StatusNotModified)
		return true, nil
	}
	return false, nil
}

// rangeTag is the ETag of what a partition holds in a range, or at an offset.
func rangeTag(id server.TopicID, p int32, what string, f response.Format) string {
	b := make([]byte, 0, 96)
	b = append(b, '"')
	b = hex.AppendEncode(b, id[:])
	b = append(b, '.')
	b = append(b, itoa(int64(p))...)
	b = append(b, '.')
	b = append(b, what...)
	b = append(b, f.ETagSuffix()...)
	return string(append(b, '"'))
}

// failRead answers an error that came before the first record. An event
// stream's retryable ones are events of a 200: EventSource gives up for ever on
// any other status.
func (s *Server) failRead(w http.ResponseWriter, r *http.Request, p *readParams, err error) error {
	if !p.format.IsEventStream() {
		return err
	}
	prob, _ := problem.From(err)
	if !prob.Retryable {
		return err
	}
	st := s.newStream(w, r, p, nil)
	defer st.Release()
	st.fail(err)
	return nil
}

// getTopicRecords reads all partitions of a topic, in turns, each in the order
// of its offsets.
func (s *Server) getTopicRecords(w http.ResponseWriter, r *http.Request) {
	if err := s.readTopic(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) readTopic(w http.ResponseWriter, r *http.Request) error {
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	p, err := s.readReadParams(r, topicReadParamNames)
	if err != nil {
		return err
	}
	if p.format == response.RecordBatch {
		return problem.New(problem.CodeNotAcceptable,
			"record batches do not carry their partition: read /v1/topics/%s/partitions/N/records", problem.Clip(name))
	}
	t, err := p.topic(s, name)
	if err != nil {
		return err
	}
	if err := s.directTopic(r, t); err != nil {
		return err
	}
	f, err := s.topicFeed(r.Context(), p, t)
	if err != nil {
		return s.failRead(w, r, p, err)
	}
	defer f.close()
	setReadHeaders(w.Header())
	return s.answerRead(w, r, p, f)
}

// linearizable is the parameter of reads that must see whatever was
// acknowledged before they were sent: the leader makes sure that it still is
// one before it answers.
const linearizable = "linearizable"

// confirm has a partition's leader make sure that it is one, where a read wants
// that, and returns the high watermark that its answer must know of.
func (s *Server) confirm(ctx context.Context, wanted bool, topic string, p int32) (atLeast int64, err error) {
	if !wanted {
		return 0, nil
	}
	o, err := s.broker.Confirmed(ctx, topic, p)
	return o.HighWatermark, err
}
