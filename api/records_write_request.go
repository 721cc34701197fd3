package api

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/logheader"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/signedurl"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/when"
	"github.com/chroniklog/chronik/storage/record"
)

// defaultForm is the Content-Type that curl -d sends by default. It says nothing about the body.
const defaultForm = "application/x-www-form-urlencoded"

// writeRequest holds the parsed query and headers of a write to a topic, and buffers that
// are reused from one request to the next.
type writeRequest struct {
	write.Request
	known     []string // query parameters
	who       *auth.Identity
	forKey    bool // it writes the value of a key, so a new topic is compacted
	mustExist bool // a missing topic is not created

	// The single record, or what all lines of a text body have in common.
	key        []byte
	headers    []record.HeaderKV
	timestamp  int64  // as it was sent, see recordjson.Record
	exact      bool   // the timestamp is stored as it is
	hashedTime int64  // see timeForHash
	keyField   string // of the events of format=value
	hash       [16]byte
	cost       int  // for the quota
	validated  bool // it has passed the topic's schema validation

	body, out []byte
	seq       partition.ProducerSeq // what Producer points to
}

// writeRequests is a pool, so that the body and the response of a small record need no allocation.
var writeRequests = sync.Pool{New: func() any {
	return &writeRequest{body: make([]byte, 0, bufpool.InitialSize), out: make([]byte, 0, 256)}
}}

func (s *Server) newWriteRequest(w http.ResponseWriter, r *http.Request, known []string) *writeRequest {
	p, _ := writeRequests.Get().(*writeRequest)
	p.who, p.Now, p.known, p.timestamp, p.hashedTime = middleware.Identity(w), s.now, known, -1, -1
	p.ClusterTime = s.clusterTime
	p.User, p.Account = userOf(p.who), s.accountOf(r, p.who)
	p.Partition, p.Acks, p.Cond = server.AnyPartition, partition.AcksAll, partition.NoConditions
	return p
}

func (p *writeRequest) release() {
	clear(p.headers)
	*p = writeRequest{headers: p.headers[:0], body: p.body[:0], out: p.out[:0]}
	if cap(p.body) <= bufpool.MaxSize {
		writeRequests.Put(p)
	}
}

// userOf is the principal that owns a caller's keys and ids, whichever credential was
// used. It is empty for an anonymous caller.
func userOf(who *auth.Identity) string {
	if who == nil || !who.Known() {
		return ""
	}
	return who.Principal
}

// resolve finds the topic and checks an explicit partition against it. A missing topic that
// may be created is described as it would be created, see NewTopic.
func (p *writeRequest) resolve(ctx context.Context, s *Server, name string) error {
	t, err := s.broker.ResolveSpec(ctx, p.spec(name, true), !p.mustExist)
	if err != nil {
		return err
	}
	p.Topic, p.Limits = t, s.broker.TopicLimits(t)
	if p.Partition >= p.Topic.Partitions {
		return problem.UnknownPartition(p.Topic.Name, p.Partition, p.Topic.Partitions)
	}
	if err := p.authorizeTTL(s); err != nil {
		return err
	}
	return s.writer.AllowEnd(ctx, &p.Request)
}

// authorizeTTL checks a ttl that erases a history.
func (p *writeRequest) authorizeTTL(s *Server) error {
	switch {
	case p.TTL == 0 || p.Limits.Compacted:
		return nil
	case p.forKey:
		return server.ErrNotCompacted
	}
	return s.authorizeExpiry(p.who, p.Topic.Name, p.Limits)
}

// authorizeExpiry checks that a caller may let the history of a key expire.
func (s *Server) authorizeExpiry(who *auth.Identity, topic string, limits server.TopicLimits) error {
	if limits.WritersExpire {
		return nil
	}
	if err := s.authz.Require(who, auth.Delete, authz.Topic(topic)); err != nil {
		denied, _ := problem.From(err)
		return &problem.Error{Code: denied.Code, Cause: err, Detail: denied.Detail +
			"; a ttl erases the key's history, so it needs that permission or the topic config chronik.key.ttl.writers=true"}
	}
	return nil
}

// create creates the topic. It is called after the first records are validated, so that a
// rejected write leaves no topic behind.
func (p *writeRequest) create(r *http.Request, s *Server) error {
	if err := p.Cond.CheckFirst(); err != nil {
		return write.ExplainKeyCondition(err, p.Cond.Key, p.Match)
	}
	if err := s.authz.RequireCreate(p.who, p.Topic.Name); err != nil {
		return err
	}
	spec, mutations := p.spec(p.Topic.Name, false), &quota.Mutations{Account: p.Account}
	if _, _, err := s.ensureTopic(server.IgnoreWrites(r.Context()), mutations, spec, p.Topic.Partitions); err != nil {
		return err
	}
	planned, limits := p.Topic, p.Limits
	if err := p.resolve(r.Context(), s, spec.Name); err != nil || p.Limits.Validation == limits.Validation {
		return err
	}
	p.Topic, p.Limits = planned, limits // so that the other lines of a stream fail too
	return problem.Errorf(problem.CodeConflict, "another request has just created topic %s with schema validation; retry", spec.Name)
}

// spec describes the topic that the request would create.
func (p *writeRequest) spec(name string, validateOnly bool) server.TopicSpec {
	spec := server.TopicSpec{Name: name, ValidateOnly: validateOnly}
	if p.forKey {
		spec.Configs = keyTopic
	}
	return spec
}

// keyTopic is the config of a topic that the write of a key creates.
var keyTopic = map[string]string{"cleanup.policy": "compact"}

// readRecord reads the body as the value of a single record, and hashes what the client sent.
// It then adds the Content-Type as a record header, so that a read of the record can return
// it. The type that curl -d sends by default is kept only with a signed URL, where it is
// more likely a real form. The broker adds the trace context.
func (p *writeRequest) readRecord(s *Server, w http.ResponseWriter, r *http.Request, topic string) (err error) {
	if p.body, err = request.ReadBody(w, r, p.body, s.limits.MaxRecordBytes); err != nil {
		return err
	}
	if p.Delay.IsSet() {
		if err := p.addDelay(r.Context(), s, topic); err != nil {
			return err
		}
	}
	if p.TTL != 0 { // its meaning depends on the topic
		if p.key == nil {
			return problem.InvalidParameter(recordjson.TTLName, "requires a key; add key=… to the query")
		}
		if err := p.resolve(r.Context(), s, topic); err != nil {
			return err
		}
	}
	if p.IdempotencyKey != "" {
		p.hash = write.BodyHash(p.key, p.body, p.Encoding.AsSent(p.TTL.AsSent(p.Delay.AsSent(p.headers))), p.hashedTime)
	}
	if p.who.Signed() { // after the hash, because a redelivered webhook can have another signature
		if err := p.addKeptHeaders(s, r); err != nil {
			return err
		}
	}
	p.cost = quota.RecordBytes(p.key, p.body, p.headers)
	if p.Encoding.Value != 0 {
		return nil // the stored value does not have the body's type
	}
	v := r.Header["Content-Type"]
	if len(v) > 0 && len(v[0]) > logheader.MaxMediaType && p.who.Signed() { // a multipart body is unreadable without its type
		return problem.InvalidParameter("Content-Type", "must not exceed %d bytes", logheader.MaxMediaType)
	}
	if len(v) > 0 && v[0] != "" && (v[0] != defaultForm || p.who.Signed()) && len(v[0]) <= logheader.MaxMediaType {
		if _, given := logheader.Find(p.headers, logheader.ContentType); !given {
			p.headers = append(p.headers, record.HeaderKV{Key: logheader.ContentType, Value: []byte(v[0])})
		}
	}
	return nil
}

func (p *writeRequest) addKeptHeaders(s *Server, r *http.Request) error {
	kept := signedurl.KeptHeaders(r)
	if len(kept) == 0 {
		return nil
	}
	p.headers = append(p.headers, kept...)
	return s.limits.record().Check(p.key, p.headers)
}

// addDelay adds the header of the request's delay to the single record.
func (p *writeRequest) addDelay(ctx context.Context, s *Server, topic string) error {
	if err := p.resolve(ctx, s, topic); err != nil {
		return err
	}
	rec := recordjson.Record{Headers: p.headers, Timestamp: p.timestamp, Exact: p.exact}
	err := p.ApplyDelay(&rec)
	p.headers = rec.Headers
	return err
}

// single describes the write of the record from readRecord. The caller sets its Partition.
func (p *writeRequest) single(topic string) write.Single {
	timestamp := write.SingleTimestamp(&recordjson.Record{Timestamp: p.timestamp, Exact: p.exact})
	single := write.Single{Topic: topic, Account: p.Account, Cost: p.cost, AsOf: p.AsOf, History: &p.Limits.Takeovers, RecordAppend: partition.RecordAppend{
		Key: p.key, Value: p.body, Headers: p.headers, Timestamp: timestamp, Acks: p.Acks, Cond: p.Cond,
		Producer: p.Producer, IdempotencyKey: p.IdempotencyKey, BodyHash: p.hash, Owner: p.Owner,
	}}
	if p.TTL != 0 || p.Close {
		p.AddEnd(&single.RecordAppend)
	}
	return single
}

func (p *writeRequest) Names() []string { return p.known }

func (p *writeRequest) Hint(name string) string {
	if name == "key" || name == request.HeaderParam && slices.Equal(p.known, batchParams) {
		return ownKeys
	}
	if name == formatParam || name == keyFieldParam {
		return "to store each line or array element of a JSON body as a record's value, use POST …/batches?format=value"
	}
	return ""
}

func (p *writeRequest) Set(name, v string) (err error) {
	switch name {
	case "key":
		p.key = []byte(v)
	case formatParam:
		if v != formatValue {
			return problem.InvalidParameter(name, "expected value, got %s; omit it for the formats that Content-Type selects", problem.Quote(v))
		}
	case keyFieldParam:
		if p.keyField = v; v == "" || len(v) > maxKeyField {
			return problem.InvalidParameter(name, "expected the name of a field, such as host or user.id, of 1 to %d bytes", maxKeyField)
		}
	case "partition":
		p.Partition, err = request.ParsePartition(v)
	case "timestamp":
		err = p.setTimestamp(name, v)
	case recordjson.DelayName, recordjson.DeliverAtName:
		err = p.Delay.Set(name, v)
	case write.SchemaParam, write.KeySchemaParam, write.MessageParam:
		err = p.Encoding.Set(name, v)
	case "acks":
		p.Acks, err = parseAcks(v)
	case "expect_offset":
		p.Cond.ExpectOffset, err = request.ParseOffset(name, v)
	case write.ExpectKeyParam:
		p.Cond.Key, err = parseKeyCondition(v)
	case recordjson.TTLName:
		p.TTL, err = recordjson.ParseTTL(v)
	case write.CloseParam:
		p.Close, err = request.ParseBool(name, v)
	case "fence":
		if len(v) > partition.MaxFenceToken {
			return problem.InvalidParameter(name, "a fence token must not exceed %d bytes", partition.MaxFenceToken)
		}
		p.Cond.Fence = &v
	}
	return err
}

// setTimestamp parses a number or a textual time, either of which may be before 1970.
func (p *writeRequest) setTimestamp(name, v string) error {
	now := p.Now().UTC()
	if n, err := strconv.ParseInt(v, 10, 64); err == nil && n != math.MinInt64 && v != "-0" { // -0 is now
		p.timestamp, p.exact = n, n < 0
	} else if at, err := when.Exact(v, now); err == nil {
		p.timestamp, p.exact = at.UnixMilli(), true
	} else {
		return problem.InvalidParameter(name,
			"expected Unix milliseconds, such as 1767225600000, or a time, got %s; %v", problem.Quote(v), err)
	}
	p.hashedTime = timeForHash(v, p.timestamp, now)
	return nil
}

// timeForHash returns the number that identifies a valid timestamp parameter in a retry. For all
// but plain numbers, 0.3.0 has stored hashes with the result of when.Parse.
func timeForHash(text string, parsed int64, now time.Time) int64 {
	if _, err := request.ParseOffset("timestamp", text); err == nil {
		return parsed
	}
	switch at, err := when.Parse(text, now); {
	case err != nil:
		return parsed
	case text[0] == '-' && parsed > 0: // relative to now, which differs between attempts
		return at.Sub(now).Milliseconds()
	default:
		return at.UnixMilli()
	}
}

func parseKeyCondition(v string) (partition.KeyCondition, error) {
	offset, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
	if err != nil || offset < partition.NoOffset || offset > server.MaxOffset {
		err = problem.InvalidParameter(write.ExpectKeyParam, "expected the offset of the key's last record, or -1 for none, got %s", problem.Quote(v))
	}
	return partition.KeyCondition{Check: partition.KeyLastAt, Offset: offset}, err
}

func parseAcks(v string) (partition.Acks, error) {
	switch v {
	case "all":
		return partition.AcksAll, nil
	case "leader":
		return partition.AcksLeader, nil
	case "none":
		return partition.AcksNone, nil
	}
	return 0, problem.InvalidParameter("acks", "expected all, leader or none, got %s", problem.Quote(v))
}

// readHeaders parses the request's headers, and checks them together with the query. It
// indexes the header map directly, which avoids the canonicalization in http.Header.Get.
func (p *writeRequest) readHeaders(s *Server, r *http.Request) error {
	h := r.Header
	if v := h[logheader.Key]; len(v) > 0 {
		if p.key != nil || len(v) > 1 {
			return problem.InvalidParameter(logheader.Key, "pass the key either as the query parameter key or as the Log-Key header, not both")
		}
		key, err := logheader.Decode(logheader.Key, v[0])
		if err != nil {
			return err
		}
		p.key = key
	}
	var err error
	if p.headers, err = logheader.AppendHeaders(p.headers, h[logheader.Header]); err != nil {
		return err
	}
	if v := h["Idempotency-Key"]; len(v) > 0 {
		if len(v) > 1 || v[0] == "" || len(v[0]) > partition.MaxIdempotencyKey {
			return problem.InvalidParameter("Idempotency-Key", "expected one value of 1 to %d bytes", partition.MaxIdempotencyKey)
		}
		p.IdempotencyKey = v[0]
		if s.ext.owners != nil {
			p.Owner = s.ext.owners.KeyOwner(p.User)
		}
	}
	if err := p.readProducer(s, r); err != nil {
		return err
	}
	if err := s.limits.record().Check(p.key, p.headers); err != nil {
		return err
	}
	switch { // a condition on a partition that the broker chooses would be meaningless
	case p.Partition != server.AnyPartition:
	case p.Cond.ExpectOffset != partition.NoOffset:
		return partitionRequired("expect_offset", "expect_offset is a condition on one partition")
	case p.Cond.Fence != nil:
		return partitionRequired("fence", "fence is a condition on one partition")
	}
	p.AsOf = asOfIn(r.Context()) // package write checks the conditions on keys
	if p.Cond.ExpectOffset != partition.NoOffset {
		name, _ := request.PathTopic(r) // the handler has checked it
		if err := s.checkAsOf(r.Context(), name, p.Partition, p.Cond.ExpectOffset); err != nil {
			return err
		}
	}
	return p.Encoding.Check()
}

// readMatch reads If-Match and If-None-Match of an append, which mean the same as for a PUT of its key.
func (p *writeRequest) readMatch(r *http.Request) error {
	defer p.ExpectOpen()
	match, err := write.ParseIfMatch(r.Header[request.IfMatch])
	if err != nil {
		return err
	}
	if absent, err := wantsAbsent(r); err != nil || match == nil && !absent {
		return err
	}
	if err := p.SetMatch(match); err != nil || !p.who.Signed() {
		return err
	}
	return problem.InvalidParameter(p.KeyCondition(), "a signed URL allows no condition, because its result would reveal other records; omit it")
}

func partitionRequired(parameter, reason string) error {
	return &problem.Error{
		Code: problem.CodePartitionRequired, Members: problem.Members{Parameter: parameter},
		Detail: reason + ": add partition=N to the query",
	}
}

// readProducer parses the Producer-* headers: all three or none.
func (p *writeRequest) readProducer(s *Server, r *http.Request) error {
	id, epoch, seq := r.Header["Producer-Id"], r.Header["Producer-Epoch"], r.Header["Producer-Seq"]
	if id == nil && epoch == nil && seq == nil {
		return nil
	}
	if len(id) != 1 || len(epoch) != 1 || len(seq) != 1 {
		return problem.Errorf(problem.CodeInvalidProducer, "send Producer-Id, Producer-Epoch and Producer-Seq together, once each")
	}
	if p.IdempotencyKey != "" {
		return problem.Errorf(problem.CodeInvalidProducer, "send Producer-* headers or an Idempotency-Key, not both")
	}
	e, err := request.ParseDigits("Producer-Epoch", epoch[0], math.MaxInt16)
	if err != nil {
		return err
	}
	n, err := request.ParseDigits("Producer-Seq", seq[0], math.MaxInt32)
	if err != nil {
		return err
	}
	if p.Partition == server.AnyPartition {
		return partitionRequired("Producer-Seq", "sequence numbers are per partition")
	}
	p.seq, p.Producer = partition.ProducerSeq{Epoch: int16(e), Seq: int32(n)}, &p.seq
	if s.ext.owners != nil {
		p.seq.ID, err = s.ext.owners.ProducerIDFor(r.Context(), p.User, id[0])
	} else {
		p.seq.ID, err = s.broker.ProducerID(r.Context(), id[0])
	}
	return err
}

// AddHeader implements request.HeaderParams.
func (p *writeRequest) AddHeader(v string) error {
	if v == "" {
		return problem.InvalidParameter(request.HeaderParam, "is empty: use header=name=value, or omit it")
	}
	kv, err := logheader.DecodeHeader(request.HeaderParam, v)
	p.headers = append(p.headers, kv)
	return err
}
