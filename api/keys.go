package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

var keyPutParams = []string{"acks", request.HeaderParam}

// keyTries bounds how often an operation on a key begins anew because another
// request changed the key meanwhile.
const keyTries = 5

// keyOf reads the topic and the key of the path. Keys may hold any bytes,
// percent-encoded.
func (s *Server) keyOf(r *http.Request) (name string, key []byte, err error) {
	if name, err = request.PathTopic(r); err != nil {
		return "", nil, err
	}
	text, err := request.PathParam(r, "key")
	if err != nil {
		return "", nil, err
	}
	if len(text) == 0 || len(text) > s.limits.MaxKeyBytes {
		return "", nil, problem.InvalidParameter("key", "expected 1 to %d bytes, got %d", s.limits.MaxKeyBytes, len(text))
	}
	return name, []byte(text), nil
}

// keyPartition is the partition of a key.
func (s *Server) keyPartition(ctx context.Context, t server.Topic, key []byte) (int32, error) {
	return s.broker.ChoosePartition(ctx, t, key, "")
}

// keyTag is the ETag of a key: the offset that it was last written at.
func keyTag(offset int64) string { return `"` + itoa(offset) + `"` }

// getKey answers with a key's latest value.
func (s *Server) getKey(w http.ResponseWriter, r *http.Request) {
	if err := s.readKey(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) readKey(w http.ResponseWriter, r *http.Request) error {
	name, key, err := s.keyOf(r)
	if err != nil {
		return err
	}
	var params keyGet
	if err := request.ParseQuery(r.URL.RawQuery, &params); err != nil {
		return err
	}
	if err := params.form.check(); err != nil {
		return err
	}
	t, err := s.broker.Topic(name)
	if err != nil {
		return err
	}
	p, err := s.keyPartition(r.Context(), t, key)
	if err != nil {
		return err
	}
	if answered, err := s.direct(w, r, t.Name, p); answered || err != nil {
		return err
	}
	if _, err := s.confirm(r.Context(), params.linearizable, t.Name, p); err != nil {
		return err
	}
	for range keyTries {
		offset, live, err := s.keyOffset(r.Context(), t.Name, p, key)
		if err != nil {
			return err
		}
		if !live && t.Partitions > 1 {
			return fmt.Errorf("%w in partition %d; if Kafka clients write this key to another partition, "+
				"set the topic config chronik.partitioner",
				server.ErrUnknownKey, p)
		} else if !live {
			return server.ErrUnknownKey
		}
		// The index names only committed records, also above the last stable offset.
		var one oneRecord
		one.uncommitted = true
		if _, err := s.fetchRecord(r.Context(), t, p, offset, &one); err != nil {
			return err
		}
		if one.found { // else it was overwritten and compacted between the two looks
			setReadHeaders(w.Header())
			w.Header()["Cache-Control"] = []string{"private, no-cache"}
			s.writeRecord(w, r, p, &one.rec, params.form, keyTag(offset))
			return nil
		}
	}
	return problem.New(problem.CodeConflict, "the key is being overwritten faster than it can be read; retry")
}

// keyOffset is the offset of a key's live value, NoOffset when it has none.
func (s *Server) keyOffset(ctx context.Context, topic string, p int32, key []byte) (
	offset int64, live bool, err error,
) {
	offset, live, err = s.broker.KeyOffset(ctx, topic, p, key)
	if errors.Is(err, server.ErrUnknownKey) {
		live, err = false, nil
	}
	if !live {
		offset = partition.NoOffset
	}
	return offset, live, err
}

// putKey writes a key's value, under the conditions of If-Match and
// If-None-Match.
func (s *Server) putKey(w http.ResponseWriter, r *http.Request) {
	p := s.getProduce(r, keyPutParams, middleware.Identity(w))
	defer putProduce(p)
	if err := s.writeKey(w, r, p); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) writeKey(w http.ResponseWriter, r *http.Request, p *produce) error {
	name, key, err := s.keyOf(r)
	if err != nil {
		return err
	}
	p.key = key
	if err := request.ParseQuery(r.URL.RawQuery, p); err != nil {
		return err
	}
	if r.Header[logKey] != nil {
		return problem.InvalidParameter(logKey, "the key is already given in the path; remove this one")
	}
	if err := p.readHeaders(s, r); err != nil {
		return err
	}
	match, err := parseIfMatch(r)
	if err != nil {
		return err
	}
	absent, err := wantsAbsent(r)
	if err != nil {
		return err
	}
	p.forKey, p.mustExist = true, match != nil // a new topic has no key that could match
	if directed(r) {
		if answered, err := s.directProduce(w, r, p, name); answered || err != nil {
			return err
		}
	}
	if p.body, err = request.ReadBody(w, r, p.body, s.limits.MaxRecordBytes); err != nil {
		return err
	}
	if err := p.resolve(r.Context(), s, name); err != nil {
		return err
	}
	p.complete(r)
	cond := partition.NoConditions
	cond.IfKeyAbsent = absent
	if p.isNew() {
		if answered, err := s.createFor(w, r, p, &cond); answered || err != nil {
			return err
		}
	}
	return s.storeKey(w, r, p, match, cond)
}

// storeKey appends, and answers 201 when the key had no value before. Without
// a condition that is what was seen just before the append.
func (s *Server) storeKey(
	w http.ResponseWriter, r *http.Request, p *produce, match *ifMatch, cond partition.Conditions,
) error {
	number, err := p.choosePartition(r.Context(), s, p.key, p.idemKey, p.hash)
	if err != nil {
		return err
	}
	existed, appended, err := s.changeKey(r.Context(), p, number, match, cond)
	s.hint(w, r, p.topic.Name, number)
	if err != nil {
		return err
	}
	if p.acks == partition.AcksNone {
		response.WriteSmall(w, http.StatusAccepted, "", append(appendPartition(nil, number), '\n'))
		return nil
	}
	w.Header()["Etag"] = []string{keyTag(appended.Offset)}
	status, where := http.StatusOK, ""
	if !existed && !appended.Duplicate {
		status, where = http.StatusCreated, location(p.topic.Name, number, appended.Offset)
	}
	p.out = append(appendProduced(p.out, number, &appended), '\n')
	response.WriteSmall(w, status, where, p.out)
	return nil
}

// changeKey appends p's record for its key, or a tombstone when the body is
// nil, and tells whether the key had a value.
func (s *Server) changeKey(
	ctx context.Context, p *produce, number int32, match *ifMatch, cond partition.Conditions,
) (existed bool, appended partition.Appended, err error) {
	for range keyTries {
		offset, live, err := s.broker.KeyOffset(ctx, p.topic.Name, number, p.key)
		if err != nil && !errors.Is(err, server.ErrUnknownKey) {
			return false, appended, err
		}
		if err != nil || !live {
			offset = partition.NoOffset
		}
		// The leader decides every rejection: only it knows of writes that readers do not
		// see yet, such as those of an open transaction.
		condition := match
		if match == nil && p.body == nil && !live {
			condition = &ifMatch{any: true}
		}
		cond.IfKeyOffset = partition.NoOffset
		if condition != nil {
			cond.IfKeyOffset = condition.pick(offset)
		}
		appended, err = s.appendKey(ctx, p, number, cond)
		var changed *partition.KeyPreconditionError
		if condition != nil && errors.As(err, &changed) {
			if condition.holds(changed.Current) {
				continue // what was written meanwhile matches, too
			}
			if match == nil {
				err = server.ErrUnknownKey
			}
		}
		return live || match != nil, appended, err
	}
	return false, appended, problem.New(problem.CodeConflict, "the key is being written concurrently; retry")
}

// appendKey appends a key's record, also through a change of the leader. The
// condition is on an offset, which stays what it was.
func (s *Server) appendKey(
	ctx context.Context, p *produce, number int32, cond partition.Conditions,
) (appended partition.Appended, err error) {
	a := partition.RecordAppend{
		Key: p.key, Value: p.body, Headers: p.headers, Timestamp: p.timestamp, Acks: p.acks, Cond: cond,
		IdempotencyKey: p.idemKey, BodyHash: p.hash, Owner: p.owner,
	}
	begin := func() (*replica.Pending, error) { return s.broker.BeginRecord(ctx, p.topic.Name, number, a) }
	p.account.Charge(auth.ProducerByteRate, p.cost)
	pending, err := begin()
	if err == nil {
		appended, err = s.await(ctx, pending)
	}
	if safe := a.IdempotencyKey != ""; repeatable(err, safe) {
		appended, err = s.repeat(ctx, safe, err, begin)
	}
	p.account.SettleWrite(p.cost, &appended, err)
	return appended, err
}

// deleteKey writes a tombstone.
func (s *Server) deleteKey(w http.ResponseWriter, r *http.Request) {
	if err := s.eraseKey(w, r); err != nil {
		problem.Write(w, r, err)
	}
}

func (s *Server) eraseKey(w http.ResponseWriter, r *http.Request) error {
	name, key, err := s.keyOf(r)
	if err != nil {
		return err
	}
	if err := request.ParseQuery(r.URL.RawQuery, request.NoParams{}); err != nil {
		return err
	}
	match, err := parseIfMatch(r)
	if err != nil {
		return err
	}
	t, err := s.broker.Topic(name)
	if err != nil {
		return err
	}
	p := s.getProduce(r, nil, middleware.Identity(w))
	defer putProduce(p)
	body := p.body
	p.topic, p.key, p.body, p.cost = t, key, nil, quota.RecordBytes(key, nil, nil)
	number, err := s.keyPartition(r.Context(), t, key)
	var appended partition.Appended
	answered := false
	if err == nil {
		answered, err = s.direct(w, r, t.Name, number)
	}
	if err == nil && !answered {
		_, appended, err = s.changeKey(r.Context(), p, number, match, partition.NoConditions)
	}
	p.body = body
	if err != nil || answered {
		return err
	}
	w.Header()["Log-Offset"] = []string{itoa(appended.Offset)}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// ifMatch is an If-Match condition on a key.
type ifMatch struct {
	any     bool // "*": the key has a value
	offsets []int64
}

// holds judges the condition by the offset of the live value, NoOffset when
// there is none.
func (m *ifMatch) holds(offset int64) bool {
	if offset == partition.NoOffset {
		return false
	}
	return m.any || m.pick(offset) == offset
}

// pick is the offset that the append must find: the current one when it is
// among those that match, else the first of them. "*" on a key without a value
// asks for an offset that no record has: only a repeat gets past that.
func (m *ifMatch) pick(offset int64) int64 {
	if m.any && offset == partition.NoOffset {
		return server.MaxOffset
	}
	if m.any {
		return offset
	}
	for _, o := range m.offsets {
		if o == offset {
			return o
		}
	}
	return m.offsets[0]
}

// parseIfMatch reads If-Match; nil when there is none. A tag that no key can
// have never matches, which is an offset that no record has; nor does a weak one
// (RFC 9110, 13.1.1).
func parseIfMatch(r *http.Request) (*ifMatch, error) {
	lines := r.Header["If-Match"]
	if len(lines) == 0 {
		return nil, nil
	}
	m := new(ifMatch)
	for _, line := range lines {
		for part := range strings.SplitSeq(line, ",") {
			part = strings.TrimSpace(part)
			if part == "*" {
				m.any = true
				continue
			}
			tag, weak := strings.CutPrefix(part, "W/")
			if len(tag) < 2 || tag[0] != '"' || tag[len(tag)-1] != '"' {
				return nil, problem.InvalidParameter("If-Match", `expected * or ETags such as "42", got %s`, problem.Quote(part))
			}
			offset, err := strconv.ParseInt(tag[1:len(tag)-1], 10, 64)
			if err != nil || offset < 0 || offset > server.MaxOffset || weak {
				offset = server.MaxOffset
			}
			m.offsets = append(m.offsets, offset)
		}
	}
	return m, nil
}

// wantsAbsent reads If-None-Match of a write, which knows only "*".
func wantsAbsent(r *http.Request) (bool, error) {
	lines := r.Header["If-None-Match"]
	if len(lines) == 0 {
		return false, nil
	}
	if len(lines) != 1 || strings.TrimSpace(lines[0]) != "*" {
		return false, problem.InvalidParameter("If-None-Match", "a write supports only *, which requires that the key has no value")
	}
	if r.Header["If-Match"] != nil {
		return false, problem.InvalidParameter("If-None-Match", "conflicts with If-Match; send only one of them")
	}
	return true, nil
}

// keyGet is the parameters of a read of a key.
type keyGet struct {
	form         recordForm
	linearizable bool
}

var keyGetParams = []string{"format", "value", linearizable}

func (*keyGet) Names() []string { return keyGetParams }

func (p *keyGet) Set(name, v string) (err error) {
	if name != linearizable {
		return p.form.set(name, v)
	}
	p.linearizable, err = request.ParseBool(name, v)
	return err
}
