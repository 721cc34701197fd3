package api

import (
	"errors"
	"net/http"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
)

var (
	recordParams = []string{
		"key", "partition", "timestamp", "acks", "expect_offset", "fence", request.HeaderParam, "delay", "deliver_at",
		"schema", "key_schema", "schema_message", write.ExpectKeyParam, recordjson.TTLName, write.CloseParam,
	}
	// partitionRecordParams are those of a path that names the partition.
	partitionRecordParams = []string{
		"key", "timestamp", "acks", "expect_offset", "fence", request.HeaderParam, "delay", "deliver_at",
		"schema", "key_schema", "schema_message", write.ExpectKeyParam, recordjson.TTLName, write.CloseParam,
	}
)

// postRecord appends one record whose value is the body, whatever its type. This is the
// hottest path of the node: it allocates the response's header values and little else.
func (s *Server) postRecord(w http.ResponseWriter, r *http.Request) error {
	return s.produceRecord(w, r, recordParams, server.AnyPartition)
}

// postPartitionRecord is postRecord for a path that names the partition.
func (s *Server) postPartitionRecord(w http.ResponseWriter, r *http.Request) error {
	number, err := request.PathPartition(r)
	if err != nil {
		return err
	}
	return s.produceRecord(w, r, partitionRecordParams, number)
}

func (s *Server) produceRecord(w http.ResponseWriter, r *http.Request, params []string, number int32) error {
	p := s.newWriteRequest(w, r, params)
	defer p.release()
	p.Partition = number
	name, err := request.PathTopic(r)
	if err != nil {
		return err
	}
	if err := request.ParseQuery(r.URL.RawQuery, p); err != nil {
		return err
	}
	if err := p.readHeaders(s, r); err != nil {
		return err
	}
	if err := p.readMatch(r); err != nil {
		return err
	}
	if responded, err := s.routeRecordToLeader(w, r, p, name); responded || err != nil {
		return err
	}
	if err := p.readRecord(s, w, r, name); err != nil {
		return err
	}
	if p.Encoding.IsSet() {
		if err := s.applySchemas(w, r, p, name); err != nil {
			return err
		}
	}
	if p.ExpectsKey() {
		return s.appendToKey(w, r, p, name)
	}
	return s.appendRecord(w, r, p, name)
}

// appendToKey is appendRecord with a condition on the key's last record.
func (s *Server) appendToKey(w http.ResponseWriter, r *http.Request, p *writeRequest, topic string) error {
	if p.key == nil {
		return problem.InvalidParameter(p.KeyCondition(), "requires a key; add key=… to the query")
	}
	if responded, err := s.resolveForRecord(w, r, p, topic); responded || err != nil {
		return err
	}
	if p.UsesSchemas() && !p.validated {
		if err := s.applySchemas(w, r, p, topic); err != nil {
			return err
		}
	}
	if !p.ExpectsKey() { // applySchemas has found an earlier attempt
		return s.appendRecord(w, r, p, topic)
	}
	if err := p.CheckEnd(p.key, p.Partition); err != nil {
		return err
	}
	single := p.single(topic)
	single.Partition = p.Partition
	appended, err := s.writer.AppendToKey(r.Context(), &single, p.Match)
	s.setLeader(w, r, topic, single.Partition)
	if err == nil {
		p.respond(w, topic, single.Partition, &appended)
	}
	return err
}

// routeRecordToLeader is routeToLeader for a single record. It finds the partition before the body is
// read, so that a client that is redirected need not send the body.
func (s *Server) routeRecordToLeader(w http.ResponseWriter, r *http.Request, p *writeRequest, name string) (responded bool, err error) {
	if !hasRoutingHeaders(r) {
		return false, nil
	}
	if err := p.resolve(r.Context(), s, name); err != nil || p.NewTopic() {
		return false, err
	}
	number := p.Partition
	if number == server.AnyPartition {
		s.openSchemas(w, r, &p.Request)
		key, invalid := p.EncodeKey(p.key)
		if invalid != nil {
			return false, nil // applySchemas reports it, unless the record is a duplicate
		}
		if number, err = s.writer.ChoosePartition(r.Context(), &p.Request, key, p.IdempotencyKey, p.hash); err != nil {
			return false, err
		}
	}
	// The append chooses again if it must find the key's records, or by its body an earlier attempt without an owner.
	if p.IdempotencyKey == "" && !p.ExpectsKey() {
		p.Partition = number
	}
	return s.routeToLeader(w, r, p.Topic.Name, number)
}

// resolveForRecord finds the topic, or creates it if the record is valid for it.
func (s *Server) resolveForRecord(w http.ResponseWriter, r *http.Request, p *writeRequest, name string) (responded bool, err error) {
	if err := p.resolve(r.Context(), s, name); err != nil || !p.NewTopic() {
		return false, err
	}
	rec := recordjson.Record{
		Partition: server.AnyPartition, Key: p.key, Value: p.body, Headers: p.headers, Timestamp: p.timestamp, Exact: p.exact,
	}
	if err := p.Check(&rec, p.IdempotencyKey); err != nil {
		return false, err
	}
	if err := p.create(r, s); err != nil {
		return false, err
	}
	return s.routeRecordToLeader(w, r, p, p.Topic.Name)
}

// appendRecord appends the record and responds. It normally calls the broker once, and looks
// the topic up only if the broker does not know the topic or the partition, or requires validation.
func (s *Server) appendRecord(w http.ResponseWriter, r *http.Request, p *writeRequest, topic string) error {
	if err := p.CheckEnd(p.key, p.Partition); err != nil {
		return err
	}
	ctx, single := r.Context(), p.single(topic)
	if p.validated {
		ctx = server.SkipValidation(ctx)
	}
	at, pending, err := s.broker.Append(ctx, topic, p.Partition, single.RecordAppend)
	if errors.Is(err, server.ErrUnknownTopic) || errors.Is(err, server.ErrUnknownPartition) {
		if responded, err := s.resolveForRecord(w, r, p, topic); responded || err != nil {
			return err
		}
		at, pending, err = s.broker.Append(ctx, topic, p.Partition, single.RecordAppend)
	}
	if at.Partition == server.AnyPartition {
		if !errors.Is(err, server.ErrNeedsValidation) {
			return err
		}
		if err := s.applySchemas(w, r, p, topic); err != nil {
			return err
		}
		return s.appendRecord(w, r, p, topic)
	}
	p.Account.Charge(auth.ProducerByteRate, p.cost)
	single.Partition = at.Partition
	appended, retried, err := s.writer.Wait(ctx, &single, pending, err)
	if err == nil && !retried {
		s.setKnownLeader(w, r, &at.Leader)
	} else {
		s.setLeader(w, r, topic, at.Partition) // it may have changed
	}
	if err == nil {
		p.respond(w, topic, at.Partition, &appended)
	}
	return err
}

// respond sends the result of a single record.
func (p *writeRequest) respond(w http.ResponseWriter, topic string, number int32, appended *partition.Appended) {
	status, where := http.StatusAccepted, ""
	if p.Acks != partition.AcksNone {
		status, where = http.StatusCreated, location(topic, number, appended.Offset)
		if appended.Duplicate {
			status = http.StatusOK
		}
	}
	p.out = write.AppendJSON(p.out, p.Acks, number, appended)
	if warning := p.HistoryWarning(); warning != "" && p.Acks != partition.AcksNone {
		p.out = append(recordjson.AppendText(append(p.out[:len(p.out)-1], `,"warnings":[`...), warning), "]}"...)
	}
	p.out = append(p.out, '\n')
	response.WriteSmall(w, status, where, p.out)
}

// location is the path of a record.
func location(topic string, p int32, offset int64) string {
	var room [server.MaxTopicName + 64]byte // fits: no allocation but the string's
	b := append(room[:0], "/v1/topics/"...)
	b = append(b, topic...)
	b = append(b, "/partitions/"...)
	b = strconv.AppendInt(b, int64(p), 10)
	b = append(b, "/records/"...)
	return string(strconv.AppendInt(b, offset, 10))
}
