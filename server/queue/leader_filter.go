package queue

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/wireerr"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/search"
	"github.com/chroniklog/chronik/server/shard"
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
	ownerGone error         // why a schema was denied for the current record
	undecided error         // why the current record cannot be decoded yet
	undecoded bool          // the current record names a schema that is missing or denied, so the result may differ at another time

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

// may allows the schemas of the queue's topics, which whoever changes the queue can read, and those that the
// filter's owner may read.
func (f *recordFilter) may(op auth.Operation, topic string) bool {
	s, settings := f.p.l.o.Security, &f.p.queue.Settings
	if s == nil || slices.Contains(settings.Topics, topic) {
		return true
	}
	owner := settings.WhereOwner
	if owner == nil {
		owner = &Owner{}
	}
	on := auth.Resource{Type: auth.Topic, Name: topic}
	who, err := owner.Identity(s)
	if err != nil {
		f.ownerGone = fmt.Errorf("%w; set where again as a user who may read the record's schema", err)
		who = s.Anonymous(netip.Addr{}) // as after a restore without the users
	}
	return who != nil && s.AllowedQuietly(who, op, on)
}

// Document implements search.Decoder.
func (f *recordFilter) Document(topic string, r *record.Record) ([]byte, error) {
	f.ownerGone = nil
	doc, err := f.schemas.Document(topic, r)
	f.undecoded = doc == nil && f.schemas.NamesSchema(r)
	if err != nil && f.schemas.Transient(err) {
		f.undecided = err
	} else if doc == nil && f.mirrored && f.awaitsSchema(r) {
		f.undecided, f.fetched = errors.New("the mirror has not copied the record's schema"), 0
	} else if doc == nil {
		f.undecided = f.ownerGone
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

// excludes reports whether the stored bytes of a batch show that none of its records matches.
func (f *recordFilter) excludes(b *storedBatch) bool {
	return f.invalid == nil && f.filter.Skip(f.p.id.Index, b.raw(), &b.header)
}

// evaluate reports whether a record matches. failure is why the expression does not apply to it, which
// counts as no match. err means that it cannot be decided now.
func (f *recordFilter) evaluate(r *record.Record) (matches bool, failure, err error) {
	if f.undecided, f.undecoded = f.invalid, false; f.invalid == nil {
		matches, failure = f.filter.Match(f.p.id.Index, r)
	}
	if f.undecided != nil {
		return false, nil, wireerr.New("the filter cannot be applied yet: "+f.undecided.Error(), shard.ErrUnavailable)
	}
	return matches, failure, nil
}

// filterID is delivery.Config.Filter, which is 0 without a filter.
func (s *Settings) filterID() uint64 {
	if s.Where == "" {
		return 0
	}
	return delivery.HashKey([]byte(s.Where))
}

// matches reports whether the queue's filter selects a record. An error means that this cannot be decided now.
func (p *ledPartition) matches(r located) (bool, error) {
	if p.filter == nil {
		return true, nil
	}
	rec, err := p.decode(r)
	if err != nil {
		return false, err
	}
	p.filter.prepare(rec.Offset + 1)
	matches, _, err := p.filter.evaluate(&rec)
	return matches, err
}
