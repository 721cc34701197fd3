package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/record"
)

// mirroredSchemaWait is how long a mirrored record waits for its schema, which the mirror copies separately.
const mirroredSchemaWait = time.Minute

// FilterDecoder lets a filter see values with a schema as JSON; *schema.Decoder implements it.
type FilterDecoder interface {
	search.Decoder
	// Refresh precedes records that were written after its last call, and Continue the others.
	Refresh()
	Continue()
	// Transient reports whether Document may succeed later for the record that caused an error.
	Transient(err error) bool
	// OverLimit reports whether the record that caused an error may be valid, but exceeds a limit of decoding.
	OverLimit(err error) bool
	// Denied reports whether the last record of Document has a schema that may not be read.
	Denied() bool
	NamesSchema(r *record.Record) bool
	MayNameSchema(batch []byte) bool
}

// compiledWhere compiles a queue's expression once for all of its partitions.
type compiledWhere struct {
	mu         sync.Mutex
	text       string
	expression *search.Expression
	err        error
}

func (c *compiledWhere) get(text string) (*search.Expression, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.text != text {
		c.text = text
		c.expression, c.err = search.Compile(text)
	}
	return c.expression, c.err
}

// recordFilter evaluates a queue's expression in one partition. The partition's mutex guards it.
type recordFilter struct {
	p       *ledPartition
	filter  *search.Filter
	invalid error // of an expression that a later release has stored

	schemas   FilterDecoder // nil: values are matched as stored
	fetched   int64         // the records below it were written before the last Refresh
	undecided error         // why the current record cannot be decoded yet
	overLimit error         // the limit of decoding that it exceeds
	undecoded bool          // it names a schema that was not applied, so the result may differ at another time

	mirrored bool
	// The mirrored records below awaitedEnd wait for their schemas until awaitedUntil.
	awaitedEnd, awaitedUntil int64
}

func (p *ledPartition) newRecordFilter(ctx context.Context) *recordFilter {
	f := &recordFilter{p: p}
	var query search.Query
	query.Where, f.invalid = p.shared.where.get(p.queue.Settings.Where)
	if newDecoder := p.l.o.FilterDecoder; newDecoder != nil {
		f.schemas, query.Decoder = newDecoder(ctx, f.may), f
	}
	f.filter = query.Filter(p.topic)
	return f
}

// may allows the schemas of the queue's topics, which any user who changes the queue can read, and those that the
// filter's owner may read.
func (f *recordFilter) may(op auth.Operation, topic string) bool {
	s, settings := f.p.l.o.Security, &f.p.queue.Settings
	if s == nil || slices.Contains(settings.Topics, topic) {
		return true
	}
	who, err := f.owner().Identity(s)
	if err != nil {
		who = s.Anonymous(netip.Addr{}) // as after a restore without the users
	}
	return who != nil && s.AllowedQuietly(who, op, auth.Resource{Type: auth.Topic, Name: topic})
}

func (f *recordFilter) owner() *Owner { return cmp.Or(f.p.queue.Settings.WhereOwner, &Owner{}) }

// denial explains why may has refused a schema. It names no subject, because others see the queue's status.
func (f *recordFilter) denial() error {
	const advice = "set where again with PATCH, as a user who may read the record's schema"
	owner := f.owner()
	if _, err := owner.Identity(f.p.l.o.Security); err != nil {
		return fmt.Errorf("%w; %s", err, advice)
	}
	return fmt.Errorf("%s, who set it, may not read the schema; grant Describe on the topic of its subject, or %s",
		cmp.Or(owner.Principal, "an anonymous user"), advice)
}

// Document implements search.Decoder.
func (f *recordFilter) Document(topic string, r *record.Record) ([]byte, error) {
	doc, err := f.schemas.Document(topic, r)
	f.undecoded = doc == nil && f.schemas.NamesSchema(r)
	switch {
	case doc != nil:
	case err != nil && f.schemas.Transient(err):
		f.undecided = err
	case err != nil && f.schemas.OverLimit(err):
		f.overLimit = err
	case f.schemas.Denied():
		f.undecided = f.denial()
	case f.mirrored && f.awaitsSchema(r):
		f.undecided, f.fetched = errors.New("the mirror has not copied the record's schema"), 0
	}
	return doc, err
}

// awaitsSchema gives all records that have arrived one deadline, because other binary values can look as if they had a schema.
func (f *recordFilter) awaitsSchema(r *record.Record) bool {
	if r.Offset < f.p.state.Next() || !f.schemas.NamesSchema(r) {
		return false
	}
	if r.Offset >= f.awaitedEnd {
		f.awaitedEnd, f.awaitedUntil = max(f.p.end, r.Offset+1), f.p.now+int64(mirroredSchemaWait)
	}
	return f.p.now < f.awaitedUntil
}

// MayDecode implements search.Decoder. Records whose schema is not registered must reach Document too.
func (f *recordFilter) MayDecode(batch []byte) bool {
	return f.mirrored || f.schemas.MayNameSchema(batch)
}

// prepare precedes the evaluation of records below end, which have been read.
func (f *recordFilter) prepare(end int64) {
	topic, _ := f.p.l.o.Cluster.TopicByID(f.p.id.TopicID) // the partition stops if it is gone
	f.mirrored = topic.Configs[topicconfig.Mirror] != ""
	switch {
	case f.schemas == nil:
	case end > f.fetched:
		f.fetched = max(end, f.p.end)
		f.schemas.Refresh()
	default:
		f.schemas.Continue()
	}
}

// nearEnd reports whether a record is evaluated in full, so that the filter's health is exact for the latest records.
func (f *recordFilter) nearEnd(offset int64) bool { return offset >= f.p.end-exhaustiveOffsets }

// excludes reports whether the stored bytes of a batch show that none of its records matches.
func (f *recordFilter) excludes(b *storedBatch) bool {
	f.filter.Exhaustive = f.nearEnd(b.header.NextOffset() - 1)
	return f.invalid == nil && f.filter.Skip(f.p.id.Index, b.raw(), &b.header)
}

// filterResult is what a filter does with a record.
type filterResult uint8

const (
	deliverRecord filterResult = iota
	skipRecord                 // the expression is false, or fails because of the record's content
	failRecord                 // the evaluation has exceeded a limit, so the record becomes dead
	awaitRecord                // it cannot be decided now
)

// evaluation is the result of a filter for the record at an offset.
type evaluation struct {
	result   filterResult
	offset   int64
	cause    error // nil if the expression is true or false
	mismatch error // see search.Filter.Mismatch
}

// reason describes an evaluation that has a cause.
func (v evaluation) reason() string {
	if v.result == awaitRecord {
		return fmt.Sprintf("where cannot be applied to offset %d yet: %v", v.offset, v.cause)
	}
	return fmt.Sprintf("where fails for offset %d: %v", v.offset, v.cause)
}

func (f *recordFilter) evaluate(r *record.Record) evaluation {
	if f.undecided, f.overLimit, f.undecoded = nil, nil, false; f.invalid != nil {
		return evaluation{awaitRecord, r.Offset, f.invalid, nil}
	}
	f.filter.Exhaustive = f.nearEnd(r.Offset)
	switch matches, failure := f.filter.Match(f.p.id.Index, r); {
	case f.undecided != nil:
		return evaluation{awaitRecord, r.Offset, f.undecided, nil}
	case matches:
		return evaluation{deliverRecord, r.Offset, nil, f.filter.Mismatch()}
	case f.overLimit != nil:
		return evaluation{failRecord, r.Offset, f.overLimit, nil}
	case failure != nil && search.OverLimit(failure):
		return evaluation{failRecord, r.Offset, failure, nil}
	default:
		return evaluation{skipRecord, r.Offset, failure, f.filter.Mismatch()}
	}
}

// filterID is delivery.Config.Filter, which is 0 without a filter.
func (s *Settings) filterID() uint64 {
	if s.Where == "" {
		return 0
	}
	return delivery.HashKey([]byte(s.Where))
}

// evaluateFilter applies the queue's filter to one record, and changes nothing.
func (p *ledPartition) evaluateFilter(r located) (evaluation, error) {
	if p.filter == nil {
		return evaluation{result: deliverRecord}, nil
	}
	rec, err := p.decode(r)
	if err != nil {
		return evaluation{}, err
	}
	p.filter.prepare(rec.Offset + 1)
	return p.filter.evaluate(&rec), nil
}
