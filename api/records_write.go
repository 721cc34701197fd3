package api

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

var (
	recordParams = []string{"key", "partition", "timestamp", "acks", "expect_offset", "fence", request.HeaderParam}
	// partitionRecordParams are those of a path that names the partition.
	partitionRecordParams = []string{"key", "timestamp", "acks", "expect_offset", "fence", request.HeaderParam}
)

// postRecord appends one record whose value is the body, whatever its type.
// It is the path whose cost the write benchmark measures: beyond net/http it allocates the
// answer's header values and little else.
func (s *Server) postRecord(w http.ResponseWriter, r *http.Request) {
	p := s.getProduce(r, recordParams, middleware.Identity(w))
	defer putProduce(p)
	if err := s.produceRecord(w, r, p); err != nil {
		problem.Write(w, r, err)
	}
}

// postPartitionRecord is postRecord for a path that names the partition.
func (s *Server) postPartitionRecord(w http.ResponseWriter, r *http.Request) {
	p := s.getProduce(r, partitionRecordParams, middleware.Identity(w))
	defer putProduce(p)
	number, err := request.PathPartition(r)
	if err == nil {
		p.partition = number
		err = s.produceRecord(w, r, p)
	}
	if err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) produceRecord(w http.ResponseWriter, r *http.Request, p *produce) error {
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
	cond, err := p.conditions()
	if err != nil {
		return err
	}
	if directed(r) {
		if answered, err := s.directProduce(w, r, p, name); answered || err != nil {
			return err
		}
	}
	if p.body, err = request.ReadBody(w, r, p.body, s.limits.MaxRecordBytes); err != nil {
		return err
	}
	p.complete(r)
	return s.appendRecord(w, r, p, name, &cond)
}

// directProduce finds the record's partition before the body is read, so that a
// request that goes elsewhere need not send it.
func (s *Server) directProduce(w http.ResponseWriter, r *http.Request, p *produce, name string) (bool, error) {
	if err := p.resolve(r.Context(), s, name); err != nil || p.isNew() {
		return false, err
	}
	if p.partition != anyPartition {
		return s.direct(w, r, p.topic.Name, p.partition)
	}
	number, err := p.choosePartition(r.Context(), s, p.key, p.idemKey, p.hash)
	if err != nil {
		return false, err
	}
	if p.idemKey == "" { // else the append chooses again: an earlier attempt without an owner is known by its body
		p.partition = number
	}
	return s.direct(w, r, p.topic.Name, number)
}

// createFor creates the topic for the record that p holds, if it can be stored
// there. A topic that is there by now is left as it is.
func (s *Server) createFor(w http.ResponseWriter, r *http.Request, p *produce, cond *partition.Conditions) (
	answered bool, err error,
) {
	rec := recordjson.Record{Partition: anyPartition, Key: p.key, Value: p.body, Headers: p.headers, Timestamp: p.timestamp}
	if err := p.check(&rec, p.idemKey); err != nil {
		return false, err
	}
	if err := p.create(r, s, cond); err != nil || !directed(r) {
		return false, err
	}
	return s.directProduce(w, r, p, p.topic.Name)
}

// appendRecord appends the record that p holds, and answers. The broker is
// asked once; only where it knows no such place is the topic looked up, and
// made if it may be.
func (s *Server) appendRecord(
	w http.ResponseWriter, r *http.Request, p *produce, topic string, cond *partition.Conditions,
) error {
	ctx := r.Context()
	a := partition.RecordAppend{
		Key: p.key, Value: p.body, Headers: p.headers, Timestamp: p.time(), Acks: p.acks,
		Cond: *cond, Producer: p.producer, IdempotencyKey: p.idemKey, BodyHash: p.hash, Owner: p.owner,
	}
	at, pending, err := s.broker.Append(ctx, topic, p.partition, a)
	if errors.Is(err, server.ErrUnknownTopic) || errors.Is(err, server.ErrUnknownPartition) {
		if err := p.resolve(ctx, s, topic); err != nil {
			return err
		}
		if p.isNew() {
			if answered, err := s.createFor(w, r, p, cond); answered || err != nil {
				return err
			}
		}
		at, pending, err = s.broker.Append(ctx, topic, p.partition, a)
	}
	if at.Partition == anyPartition {
		return err
	}
	p.account.Charge(auth.ProducerByteRate, p.cost)
	var appended partition.Appended
	if err == nil {
		appended, err = s.await(ctx, pending)
	}
	if err == nil {
		s.name(w, r, &at.Leader)
	} else {
		if safe := a.IdempotencyKey != "" || a.Producer != nil; repeatable(err, safe) {
			appended, err = s.repeat(ctx, safe, err, func() (*replica.Pending, error) {
				return s.broker.BeginRecord(ctx, topic, at.Partition, a)
			})
		}
		s.hint(w, r, topic, at.Partition) // it may be led by another node now
	}
	p.account.SettleWrite(p.cost, &appended, err)
	if err != nil {
		return err
	}
	if a.Acks == partition.AcksNone {
		p.out = append(appendPartition(p.out, at.Partition), '\n')
		response.WriteSmall(w, http.StatusAccepted, "", p.out)
		return nil
	}
	p.out = append(appendProduced(p.out, at.Partition, &appended), '\n')
	status := http.StatusCreated
	if appended.Duplicate {
		status = http.StatusOK
	}
	response.WriteSmall(w, status, location(topic, at.Partition, appended.Offset), p.out)
	return nil
}

// bodyHash tells a repeat of an idempotent request from another request: it
// covers what the client chose of the record. Each part is preceded by its
// length, so that no two records have the same input; a null is told from an
// empty part. It is stored with the record: what it covers must stay.
func bodyHash(key, value []byte, headers []record.HeaderKV, timestamp int64) (sum [16]byte) {
	h := sha256.New()
	var n [8]byte
	part := func(b []byte) {
		size := uint64(len(b)) + 1
		if b == nil {
			size = 0
		}
		binary.LittleEndian.PutUint64(n[:], size)
		h.Write(n[:])
		h.Write(b)
	}
	part(key)
	part(value)
	for i := range headers {
		part([]byte(headers[i].Key))
		part(headers[i].Value)
	}
	if timestamp >= 0 {
		binary.LittleEndian.PutUint64(n[:], uint64(timestamp))
		h.Write(n[:])
	}
	copy(sum[:], h.Sum(nil))
	return sum
}
