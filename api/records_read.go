package api

import (
	"encoding/hex"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

const (
	cacheNever   = "no-store"
	cacheMinute  = "private, max-age=60"
	cacheForever = "private, max-age=31536000, immutable"
)

// readPartition reads one partition.
func (s *Server) readPartition(w http.ResponseWriter, r *http.Request) error {
	name, number, err := request.PathTopicPartition(r)
	if err != nil {
		return err
	}
	p, err := s.parseRead(r, read.OnePartition, partitionParamNames)
	if err != nil {
		return err
	}
	t, err := s.pinnedTopic(name, p.topicID)
	if err != nil {
		writeError(w, r, err) // see writeSignedStreamError
		return nil
	}
	if p.Partition = number; number >= t.Partitions {
		writeError(w, r, problem.UnknownPartition(t.Name, number, t.Partitions))
		return nil
	}
	if responded, err := s.routeToLeader(w, r, t.Name, number); responded || err != nil {
		return err
	}
	return s.serveRead(w, r, p, t)
}

// readTopic reads all partitions of a topic.
func (s *Server) readTopic(w http.ResponseWriter, r *http.Request) error {
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	p, err := s.parseRead(r, read.WholeTopic, topicParamNames)
	if err != nil {
		return err
	}
	if p.format == response.RecordBatch {
		return problem.Errorf(problem.CodeNotAcceptable,
			"record batches do not carry their partition: read /v1/topics/%s/partitions/N/records", problem.Clip(name))
	}
	t, err := s.pinnedTopic(name, p.topicID)
	if err != nil {
		writeError(w, r, err) // see writeSignedStreamError
		return nil
	}
	if err := s.requireTopicLeader(r, t); err != nil {
		return err
	}
	return s.serveRead(w, r, p, t)
}

// readTopics reads several topics as one. They are named in the query, so the route's guard
// has checked neither their permissions nor the byte quota.
func (s *Server) readTopics(w http.ResponseWriter, r *http.Request) error {
	p, err := s.parseRead(r, read.SeveralTopics, topicsParamNames)
	if err != nil {
		return err
	}
	if len(p.topics) == 0 {
		return problem.InvalidParameter("topics", "is required, as in topics=orders,payments; GET /v1/topics lists the topics")
	}
	if p.format == response.RecordBatch {
		return problem.Errorf(problem.CodeNotAcceptable,
			"record batches do not carry their topic: read /v1/topics/{topic}/partitions/{partition}/records")
	}
	who := middleware.Identity(w)
	if err := s.readAccountOf(r, who).Admit(auth.ConsumerByteRate); err != nil {
		return err
	}
	topics := make([]server.Topic, len(p.topics))
	for i, name := range p.topics {
		if err := s.authz.Require(who, auth.Read, authz.Topic(name)); err != nil {
			return err
		}
		if topics[i], err = s.broker.Topic(name); err != nil {
			return err
		}
		if err := s.requireTopicLeader(r, topics[i]); err != nil {
			return err
		}
	}
	return s.serveRead(w, r, p, topics...)
}

// pinnedTopic finds a topic, which must have the given id unless that is nil. Reads never create one.
func (s *Server) pinnedTopic(name string, id *server.TopicID) (server.Topic, error) {
	t, err := s.broker.Topic(name)
	if err == nil && id != nil && *id != t.ID {
		err = topicIDMismatch(t.Name)
	}
	return t, err
}

// serveRead opens a reader and writes the response in the requested format.
func (s *Server) serveRead(w http.ResponseWriter, r *http.Request, p *readParams, topics ...server.Topic) error {
	if p.encoding.IsSet() { // only reads of one topic have the parameter
		to := write.Request{Topic: topics[0], Encoding: p.encoding, Schemas: s.newSchemas(r.Context(), w)}
		key, err := to.EncodeKey(p.Query.Key)
		if err != nil {
			return s.failRead(w, r, p, err)
		}
		p.Query.Key = key
	}
	who := middleware.Identity(w)
	p.client = readClient{s: s, who: who, account: s.readAccountOf(r, who)}
	p.Memory = middleware.Memory(w)
	p.client.attach(&p.Options)
	p.client.attachDecoder(r.Context(), &p.Options, p.value)
	// Under a quota, a stream is paused and a page is kept small. A closed range keeps its
	// size, because it has an ETag.
	if page := p.format == response.JSON || p.format == response.RecordBatch && p.MaxBytes != read.NoLimit && !p.closedRange(); !page {
		p.PauseBytes = p.client.account.ChunkSize(auth.ConsumerByteRate)
	} else if !p.closedRange() {
		p.MaxBytes = p.client.account.PageSize(p.MaxBytes)
	}
	reader, err := s.reads.Open(r.Context(), p.Options, topics...)
	if err != nil {
		return s.failRead(w, r, p, p.cursorProblem(err))
	}
	defer reader.Close()
	setReadHeaders(w.Header())
	s.setAsOf(w.Header(), reader.AsOf())
	if reader.MayBeTruncated() {
		w.Header()[logMayBeTruncated] = []string{"true"}
	}
	if warning := skippedWarning(reader); warning != "" {
		w.Header()[response.WarningHeader] = []string{warning}
	}
	// A decoded range changes with the registry and the caller's permissions.
	if p.closedRange() && !p.Searches() && p.Decoder == nil && p.Order == read.RoundRobin && !reader.Rewound() {
		if notModified, err := s.cacheRange(w, r, p, reader, topics[0]); notModified || err != nil {
			return err
		}
	}
	if p.Reconnect && (reader.Full() || reader.Done() || reader.Closed()) {
		w.WriteHeader(http.StatusNoContent) // stops EventSource from reconnecting
		return nil
	}
	switch err := reader.Start(r.Context()); {
	case err != nil:
		return s.failRead(w, r, p, err)
	case p.format == response.JSON:
		return s.readProblem(s.writePage(w, r, p, reader))
	case p.format == response.RecordBatch:
		return s.readProblem(s.writeBatches(w, r, p, reader))
	}
	return s.writeStream(w, r, p, reader)
}

// failRead handles an error that precedes the first record. In an event stream a retryable
// one is an event of a 200 response, because EventSource never reconnects after another status.
func (s *Server) failRead(w http.ResponseWriter, r *http.Request, p *readParams, err error) error {
	if !p.format.IsEventStream() || !s.retryable(err) {
		return s.readProblem(err)
	}
	st := s.newStream(w, r, p, nil)
	defer st.Release()
	st.fail(err)
	return nil
}

func setReadHeaders(h http.Header) {
	h["Cache-Control"] = []string{cacheNever}
	h["Vary"] = []string{"Accept, Accept-Encoding, Authorization"}
}

// cacheRange sets the ETag of a range that can never change, and responds with 304 if the client
// has it. The ranges of a compacted topic do change: they get no ETag, and are cached for a minute.
func (s *Server) cacheRange(w http.ResponseWriter, r *http.Request, p *readParams, reader *read.Reader, t server.Topic) (
	notModified bool, err error,
) {
	if _, err := reader.Refresh(r.Context()); err != nil {
		return false, err
	}
	if o := reader.Position(0).Offsets; p.Offset < o.LogStart || p.End > o.LastStable {
		return false, nil
	}
	if compacted := s.allowCaching(w.Header(), t, p.topicID); compacted {
		return false, nil
	}
	tag := rangeTag(t.ID, p.Partition, s.offsetsTag(t, p.Partition, itoa(p.Offset)+"-"+itoa(p.End), p.End-1), p.format)
	w.Header()["Etag"] = []string{tag}
	if notModified = request.MatchesETag(r.Header["If-None-Match"], tag); notModified {
		w.WriteHeader(http.StatusNotModified)
	}
	return notModified, nil
}

// allowCaching lets the client cache existing records if the URL has the topic's id.
func (s *Server) allowCaching(h http.Header, t server.Topic, id *server.TopicID) (compacted bool) {
	if compacted = s.broker.TopicLimits(t).EverCompacted(); id != nil && compacted {
		h["Cache-Control"] = []string{cacheMinute}
	} else if id != nil {
		h["Cache-Control"] = []string{cacheForever}
	}
	return compacted
}

// rangeTag is the ETag of a partition's records in a range, or at an offset.
func rangeTag(id server.TopicID, p int32, offsets string, f response.Format) string {
	return `"` + hex.EncodeToString(id[:]) + "." + itoa(int64(p)) + "." + offsets + f.ETagSuffix() + `"`
}
