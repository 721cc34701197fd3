package api

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/when"
	"github.com/chroniklog/chronik/storage/record"
)

// anyPartition is the absence of an explicit partition.
const anyPartition = server.AnyPartition

// produce is a request to append: what its query and headers ask for, and the
// memory that is reused from one request to the next.
type produce struct {
	known     []string
	who       *auth.Identity // that sends it
	account   quota.Account
	cost      int // of the single record, for the quota
	topic     server.Topic
	limits    server.TopicLimits
	partition int32 // anyPartition: to be chosen
	key       []byte
	timestamp int64 // as it was sent, see when.Millis; negative: the broker's clock
	exact     bool  // the timestamp is in milliseconds
	now       func() time.Time
	acks      partition.Acks
	expect    int64
	fence     *string
	producer  *partition.ProducerSeq
	idemKey   string
	owner     partition.Owner // of idemKey
	hash      [16]byte
	headers   []record.HeaderKV
	hopped    bool // it was forwarded, and is not again
	forKey    bool // it writes the value of a key: a new topic is compacted
	mustExist bool // the topic is not created
	text      bool // each line of the body is a value, under the request's key and headers
	short     bool // of many records, only the errors are told

	body []byte
	out  []byte
	seq  partition.ProducerSeq // what producer points to
}

// produces keeps the requests; the body and the answer of a 100-byte record
// then cost no allocation.
var produces = sync.Pool{New: func() any {
	return &produce{body: make([]byte, 0, bufpool.InitialSize), out: make([]byte, 0, 256)}
}}

func (s *Server) getProduce(r *http.Request, known []string, who *auth.Identity) *produce {
	p, _ := produces.Get().(*produce)
	p.who, p.account, p.now = who, s.accountOf(r, who), s.now
	p.known, p.partition, p.timestamp = known, anyPartition, -1
	p.acks, p.expect = partition.AcksAll, partition.NoOffset
	return p
}

func putProduce(p *produce) {
	clear(p.headers)
	*p = produce{headers: p.headers[:0], body: p.body[:0], out: p.out[:0]}
	if cap(p.body) <= bufpool.MaxSize {
		produces.Put(p)
	}
}

// resolve finds the topic and holds an explicit partition against it. Where
// there is none, but may be, it is new: as it would be created.
func (p *produce) resolve(ctx context.Context, s *Server, name string) error {
	t, err := s.broker.ResolveSpec(ctx, p.spec(name, true), !p.mustExist)
	if err != nil {
		return err
	}
	p.topic = t
	p.limits = s.broker.TopicLimits(p.topic)
	if p.partition >= p.topic.Partitions {
		return problem.UnknownPartition(p.topic.Name, p.partition, p.topic.Partitions)
	}
	return nil
}

// isNew tells that the topic is still to be created, see create.
func (p *produce) isNew() bool { return p.topic.ID == server.TopicID{} }

// create creates the topic when all that can be judged of the first records has
// been, so that a refused write leaves none behind.
func (p *produce) create(r *http.Request, s *Server, cond *partition.Conditions) error {
	if err := cond.CheckFirst(); err != nil {
		return err
	}
	if err := s.needCreate(p.who, p.topic.Name); err != nil {
		return err
	}
	spec := p.spec(p.topic.Name, false)
	if _, _, err := s.ensureTopic(server.IgnoreWrites(r.Context()), &quota.Mutations{Account: p.account}, spec, p.topic.Partitions); err != nil {
		return err
	}
	return p.resolve(r.Context(), s, spec.Name)
}

// spec describes the topic that the request would create.
func (p *produce) spec(name string, validateOnly bool) server.TopicSpec {
	spec := server.TopicSpec{Name: name, ValidateOnly: validateOnly}
	if p.forKey {
		spec.Configs = keyTopic
	}
	return spec
}

// keyTopic is what the values of keys need of their topic.
var keyTopic = map[string]string{"cleanup.policy": "compact"}

// complete hashes what the client sent, and then adds the header that the
// request gives the record. The broker adds the trace context of its span.
func (p *produce) complete(r *http.Request) {
	p.cost = quota.RecordBytes(p.key, p.body, p.headers)
	if p.idemKey != "" {
		p.hash = bodyHash(p.key, p.body, p.headers, p.timestamp)
	}
	p.keepContentType(r)
}

// keepContentType adds the request's Content-Type to the record's headers, so
// that a read of the single record can answer with it. What curl -d sends on
// its own says nothing about the bytes.
func (p *produce) keepContentType(r *http.Request) {
	v := r.Header["Content-Type"]
	if len(v) == 0 || v[0] == "" || v[0] == defaultForm || len(v[0]) > maxMediaType {
		return
	}
	if _, given := recordHeader(p.headers, contentType); given {
		return
	}
	p.headers = append(p.headers, record.HeaderKV{Key: contentType, Value: []byte(v[0])})
}

// traced tells whether the request brought a trace context or is sampled; a
// trace that nobody keeps is not worth the bytes in a record.
func traced(r *http.Request) bool {
	return r.Header["Traceparent"] != nil || trace.SpanContextFromContext(r.Context()).IsSampled()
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

// appendProduced appends where a record went, as schema Produced.
func appendProduced(dst []byte, p int32, a *partition.Appended) []byte {
	dst = append(dst, `{"partition":`...)
	dst = strconv.AppendInt(dst, int64(p), 10)
	dst = append(dst, `,"offset":`...)
	dst = strconv.AppendInt(dst, a.Offset, 10)
	dst = append(dst, `,"timestamp":`...)
	dst = strconv.AppendInt(dst, a.Timestamp, 10)
	if a.Duplicate {
		return append(dst, `,"duplicate":true}`...)
	}
	return append(dst, `,"duplicate":false}`...)
}

// appendPartition appends schema Accepted: acks=none tells no offset.
func appendPartition(dst []byte, p int32) []byte {
	dst = append(dst, `{"partition":`...)
	dst = strconv.AppendInt(dst, int64(p), 10)
	return append(dst, '}')
}

// time is the record's timestamp in milliseconds; negative: the broker's clock.
func (p *produce) time() int64 {
	if p.exact {
		return p.timestamp
	}
	return when.Millis(p.timestamp)
}

func (p *produce) Names() []string { return p.known }

func (p *produce) Hint(name string) string {
	if name == "key" || name == request.HeaderParam && slices.Equal(p.known, batchParams) {
		return ownKeys
	}
	return ""
}

func (p *produce) Set(name, v string) (err error) {
	switch name {
	case "key":
		p.key = []byte(v)
	case "partition":
		p.partition, err = request.ParsePartition(v)
	case "timestamp":
		p.timestamp, p.exact, err = request.ParseTime(name, v, p.now)
	case "acks":
		p.acks, err = parseAcks(v)
	case "expect_offset":
		p.expect, err = request.ParseOffset(name, v)
	case "fence":
		if len(v) > partition.MaxFenceToken {
			return problem.InvalidParameter(name, "a fence token must not exceed %d bytes", partition.MaxFenceToken)
		}
		p.fence = &v
	}
	return err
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

// readHeaders takes what the request's headers say. Header names are looked up
// in their canonical form, without http.Header.Get's canonicalization.
func (p *produce) readHeaders(s *Server, r *http.Request) error {
	h := r.Header
	if v := h[logKey]; len(v) > 0 {
		if p.key != nil || len(v) > 1 {
			return problem.InvalidParameter(logKey, "pass the key either as the query parameter key or as the Log-Key header, not both")
		}
		key, err := decodeBytes(logKey, v[0])
		if err != nil {
			return err
		}
		p.key = key
	}
	var err error
	if p.headers, err = appendLogHeaders(p.headers, h[logHeader]); err != nil {
		return err
	}
	if v := h["Idempotency-Key"]; len(v) > 0 {
		if len(v) > 1 || v[0] == "" || len(v[0]) > partition.MaxIdempotencyKey {
			return problem.InvalidParameter("Idempotency-Key", "expected one value of 1 to %d bytes", partition.MaxIdempotencyKey)
		}
		p.setIdempotencyKey(s, v[0])
	}
	if err := p.readProducer(s, r); err != nil {
		return err
	}
	return s.limits.record().Check("", p.key, p.headers)
}

// readProducer takes the Producer-* headers: all three or none.
func (p *produce) readProducer(s *Server, r *http.Request) error {
	id, epoch, seq := r.Header["Producer-Id"], r.Header["Producer-Epoch"], r.Header["Producer-Seq"]
	if id == nil && epoch == nil && seq == nil {
		return nil
	}
	if len(id) != 1 || len(epoch) != 1 || len(seq) != 1 {
		return problem.New(problem.CodeInvalidProducer, "send Producer-Id, Producer-Epoch and Producer-Seq together, once each")
	}
	if p.idemKey != "" {
		return problem.New(problem.CodeInvalidProducer, "send Producer-* headers or an Idempotency-Key, not both")
	}
	e, err := request.ParseDigits("Producer-Epoch", epoch[0], math.MaxInt16)
	if err != nil {
		return err
	}
	n, err := request.ParseDigits("Producer-Seq", seq[0], math.MaxInt32)
	if err != nil {
		return err
	}
	if p.partition == anyPartition {
		return &problem.Error{
			Code: problem.CodePartitionRequired, Members: problem.Members{Parameter: "Producer-Seq"},
			Detail: "sequence numbers are per partition: add partition=N to the query",
		}
	}
	pid, err := p.producerID(r.Context(), s, id[0])
	if err != nil {
		return err
	}
	p.seq = partition.ProducerSeq{ID: pid, Epoch: int16(e), Seq: int32(n)}
	p.producer = &p.seq
	return nil
}

// conditions are the request's, which need an explicit partition: the next
// offset of a partition that the broker chooses means nothing.
func (p *produce) conditions() (partition.Conditions, error) {
	cond := partition.NoConditions
	if p.expect == partition.NoOffset && p.fence == nil {
		return cond, nil
	}
	if p.partition == anyPartition {
		name := "expect_offset"
		if p.expect == partition.NoOffset {
			name = "fence"
		}
		return cond, &problem.Error{
			Code: problem.CodePartitionRequired, Members: problem.Members{Parameter: name},
			Detail: name + " is a condition on one partition: add partition=N to the query",
		}
	}
	cond.ExpectOffset, cond.Fence = p.expect, p.fence
	return cond, nil
}
