package api

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/replay"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

var keyPutParams = []string{"acks", request.HeaderParam, "delay", "deliver_at", "schema", "key_schema", "schema_message", recordjson.TTLName}

// keyReadTries limits how often a read starts again because another request has changed the key.
const keyReadTries = 5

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

// keyTag is the ETag of a key: the offset that it was last written at.
func keyTag(offset int64) string { return `"` + itoa(offset) + `"` }

// getKey responds with a key's latest value.
func (s *Server) getKey(w http.ResponseWriter, r *http.Request) error {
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
	if params.encoding.IsSet() {
		to := write.Request{Topic: t, Encoding: params.encoding, Schemas: s.newSchemas(r.Context(), w)}
		if key, err = to.EncodeKey(key); err != nil {
			return err
		}
	}
	p, err := s.broker.ChoosePartition(r.Context(), t, key, "")
	if err != nil {
		return err
	}
	if responded, err := s.routeToLeader(w, r, t.Name, p); responded || err != nil {
		return err
	}
	if _, err := s.reads.Confirm(r.Context(), params.linearizable, t.Name, p); err != nil {
		return err
	}
	s.setAsOf(w.Header(), s.broker.TopicLimits(t).Takeovers.Latest())
	for range keyReadTries {
		at, err := s.reads.FindKey(r.Context(), t.Name, p, key)
		if denied := middleware.Reauthorize(w, r); denied != nil {
			return denied
		}
		if errors.Is(err, server.ErrUnknownKey) {
			at.Offset, at.Live = -1, false
		} else if err != nil {
			return err
		}
		if err := s.checkKeyLosses(r.Context(), w.Header(), t, p, key, at.Offset); err != nil {
			return err
		}
		if !at.Live {
			return s.unknownKey(t, p, key)
		}
		var one oneRecord
		if err := s.reads.ReadKeyRecord(r.Context(), t, p, at, middleware.Memory(w), &one); err != nil {
			return s.recordProblem(t.Name, p, at.Offset, err)
		}
		if one.found { // otherwise it was overwritten and compacted since the lookup
			setReadHeaders(w.Header())
			w.Header()["Cache-Control"] = []string{"private, no-cache"}
			if tags := r.Header.Get(request.IfNoneMatch); tags != "" && tags != "*" && s.mayBeReplaced(r.Context(), t, p, at.Offset) { // the ETag is only an offset
				r = r.Clone(r.Context())
				delete(r.Header, request.IfNoneMatch)
			}
			s.writeRecord(w, r, t.Name, p, &one.rec, params.form, keyTag(at.Offset))
			return nil
		}
	}
	return problem.Errorf(problem.CodeConflict, "the key is being overwritten faster than it can be read; retry")
}

// unknownKey is the error for a key without a value in its partition p. Its former partitions are only
// named: a deleted key would return from them once its tombstone is compacted, and their ETags are not comparable.
func (s *Server) unknownKey(t server.Topic, p int32, key []byte) error {
	if t.Partitions == 1 {
		return server.ErrUnknownKey
	}
	if s.ext.keys != nil {
		if placed, err := s.ext.keys.PlaceKey(t.Name, key); err == nil && len(placed.Partitions) > 1 {
			former := placed.Partitions[len(placed.Partitions)-2]
			return fmt.Errorf("%w in partition %d; the partition count or the partitioner has changed, so it may be in "+
				"a former partition such as %d; to find its records, use GET %s/records?key=KEY", server.ErrUnknownKey, p, former, topicPath(t.Name))
		}
	}
	return fmt.Errorf("%w in partition %d; if Kafka clients write this key to another partition, "+
		"set the topic config chronik.partitioner", server.ErrUnknownKey, p)
}

// putKey writes a key's value under the conditions of If-Match and If-None-Match. It responds
// with 201 if the key had no value.
func (s *Server) putKey(w http.ResponseWriter, r *http.Request) error {
	p := s.newWriteRequest(w, r, keyPutParams)
	defer p.release()
	name, key, err := s.keyOf(r)
	if err != nil {
		return err
	}
	p.key = key
	if err := request.ParseQuery(r.URL.RawQuery, p); err != nil {
		return err
	}
	if r.Header[logheader.Key] != nil {
		return problem.InvalidParameter(logheader.Key, "the key is already given in the path; remove this one")
	}
	if err := p.readHeaders(s, r); err != nil {
		return err
	}
	match, err := write.ParseIfMatch(r.Header["If-Match"])
	if err != nil {
		return err
	}
	if p.Cond.IfKeyAbsent, err = wantsAbsent(r); err != nil {
		return err
	}
	p.forKey, p.mustExist = true, match != nil // a new topic has no key that could match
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
	if responded, err := s.resolveForRecord(w, r, p, name); responded || err != nil {
		return err
	}
	if p.UsesSchemas() && !p.validated {
		if err := s.applySchemas(w, r, p, name); err != nil {
			return err
		}
	}
	single := p.single(p.Topic.Name)
	if single.Partition, err = s.writer.ChoosePartition(r.Context(), &p.Request, p.key, p.IdempotencyKey, p.hash); err != nil {
		return err
	}
	existed, appended, err := s.writer.PutKey(r.Context(), &single, match)
	s.setLeader(w, r, single.Topic, single.Partition)
	if err != nil {
		return err
	}
	status, where := http.StatusAccepted, ""
	if p.Acks != partition.AcksNone {
		w.Header()["Etag"] = []string{keyTag(appended.Offset)}
		if status = http.StatusOK; !existed && !appended.Duplicate {
			status, where = http.StatusCreated, location(single.Topic, single.Partition, appended.Offset)
		}
	}
	p.out = append(write.AppendJSON(p.out, p.Acks, single.Partition, &appended), '\n')
	response.WriteSmall(w, status, where, p.out)
	return nil
}

// deleteKey writes a tombstone.
func (s *Server) deleteKey(w http.ResponseWriter, r *http.Request) error {
	name, key, err := s.keyOf(r)
	if err != nil {
		return err
	}
	query, err := parseWriteQuery(r)
	if err != nil {
		return err
	}
	match, err := write.ParseIfMatch(r.Header["If-Match"])
	if err != nil {
		return err
	}
	t, err := s.broker.Topic(name)
	if err == nil && s.replayer.Knows(w, r) {
		err = server.ErrUnknownTopic // as for the first attempt
	}
	if errors.Is(err, server.ErrUnknownTopic) { // there is no partition to remember the Idempotency-Key
		s.replayer.Wrap(handle(func(http.ResponseWriter, *http.Request) error { return err }), nil).ServeHTTP(w, r)
		return nil
	}
	if err != nil {
		return err
	}
	tombstone := recordjson.Record{Partition: server.AnyPartition, Key: key, Timestamp: -1, Delay: query.delay}
	to := write.Request{Topic: t, Limits: s.broker.TopicLimits(t), Partition: server.AnyPartition, Now: s.now, Encoding: query.encoding}
	to.IdempotencyKey = replay.Key(r, r.Method, string(key))
	if to.IdempotencyKey != "" && s.ext.owners != nil {
		to.Owner = s.ext.owners.KeyOwner(userOf(middleware.Identity(w)))
	}
	if s.openSchemas(w, r, &to) {
		rejection := to.ApplySchemas(&tombstone)
		stored, found, err := s.writer.FindRecord(r.Context(), &to, &tombstone, [16]byte{}, rejection)
		if err != nil {
			return err
		}
		key = tombstone.Key
		if found {
			key = stored
		}
	}
	if tombstone.Delay.IsSet() {
		if err := to.ApplyDelay(&tombstone); err != nil {
			return err
		}
	}
	number, err := s.writer.ChoosePartition(r.Context(), &to, key, to.IdempotencyKey, [16]byte{})
	if err != nil {
		return err
	}
	if responded, err := s.routeToLeader(w, r, t.Name, number); responded || err != nil {
		return err
	}
	appended, err := s.writer.DeleteKey(r.Context(), &write.Single{
		Topic: t.Name, Partition: number, Account: s.accountOf(r, middleware.Identity(w)), Cost: quota.RecordBytes(key, nil, tombstone.Headers),
		AsOf: asOfIn(r.Context()), History: &to.Limits.Takeovers, RecordAppend: partition.RecordAppend{
			Key: key, Headers: tombstone.Headers, Timestamp: -1, Acks: partition.AcksAll, Cond: partition.NoConditions,
			IdempotencyKey: to.IdempotencyKey, Owner: to.Owner,
		},
	}, match)
	if err != nil {
		return err
	}
	w.Header()["Log-Offset"] = []string{itoa(appended.Offset)}
	w.WriteHeader(http.StatusNoContent)
	return nil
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
	encoding     write.Encoding
}

var keyGetParams = []string{"format", "value", linearizable, write.KeySchemaParam}

func (*keyGet) Names() []string { return keyGetParams }

func (p *keyGet) Set(name, v string) (err error) {
	if name == write.KeySchemaParam {
		return p.encoding.Set(name, v)
	}
	if name != linearizable {
		return p.form.set(name, v)
	}
	p.linearizable, err = request.ParseBool(name, v)
	return err
}
