package schema

import (
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/jsonscan"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
	"github.com/chroniklog/chronik/storage/record"
)

// maxKeptDocument limits the buffers that a Decoder keeps between fetches.
const maxKeptDocument = 16 << 10

// LargeDocument is the size above which a Decoder keeps no reference to a result.
// Callers limit how many such documents they hold, because a small record can expand to one.
const LargeDocument = 1 << 20

var errNoSchema = errors.New("the value has no schema id and is not JSON")

// Decoded is the result of decoding a key or value. It is zero if there is nothing to decode.
type Decoded struct {
	JSON []byte // on one line if ID is set; otherwise the stored value
	ID   int32  // of the schema; 0 for plain JSON
	Err  error
}

// DecoderOptions configure a Decoder.
type DecoderOptions struct {
	// Topics supplies chronik.value.schema, which every reader of a topic may use.
	Topics interface {
		Topic(name string) (server.Topic, error)
		TopicLimits(server.Topic) server.TopicLimits
	}
	// May reports whether the reader has a permission on a topic name. It must not block.
	May     func(op auth.Operation, topic string) bool
	Backoff *SyncBackoff
	// Confirm makes Document ask the controller even if this node knows of no schema. It is for a reader that
	// cannot evaluate a record again.
	Confirm bool
}

// Decoder converts the records of one reader to JSON, with the schemas that the reader may read.
// It implements search.Decoder, and is not safe for concurrent use.
type Decoder struct {
	schemas    readableSchemas
	key, value []byte // the latest results
	used       bool
	denied     bool
}

// NewDecoder returns a decoder for the duration of ctx. A nil registry has no schemas.
func (r *Registry) NewDecoder(ctx context.Context, o DecoderOptions) *Decoder {
	return &Decoder{schemas: readableSchemas{ctx: ctx, registry: r, o: o}}
}

// Refresh makes the decoder look up schemas and permissions again. A long read calls it for each fetch.
func (d *Decoder) Refresh() { d.refresh(false) }

// Continue is Refresh for records that were already written at the last Refresh. Their schemas were registered
// by then too, so an unknown id needs no second request to the controller.
func (d *Decoder) Continue() { d.refresh(true) }

func (d *Decoder) refresh(keepSync bool) {
	d.schemas.forget(keepSync)
	if d.used = false; cap(d.key)+cap(d.value) > maxKeptDocument {
		d.key, d.value = nil, nil
	}
}

// Used reports whether a schema was applied to a record since Refresh.
func (d *Decoder) Used() bool { return d.used }

// Key decodes a record's key if that has a schema id. The result is valid until the next call.
func (d *Decoder) Key(topic string, rec *record.Record) Decoded {
	return d.decode(&d.key, topic, rec.Key, rec.Headers, KeyHeader)
}

// Value returns a record's value as JSON, or why it cannot. The result is valid until the next call of Value or Document.
func (d *Decoder) Value(topic string, rec *record.Record) Decoded {
	switch value := d.decode(&d.value, topic, rec.Value, rec.Headers, ValueHeader); {
	case value.ID != 0 || value.Err != nil || rec.Value == nil:
		return value
	case isJSONDocument(rec.Value):
		return Decoded{JSON: rec.Value}
	}
	return Decoded{Err: errNoSchema}
}

// Document is Value for a search. It returns nil and no error for a value without a schema id, or with
// a prefix that only looks like one, so that other binary formats are searched as they are stored.
func (d *Decoder) Document(topic string, rec *record.Record) ([]byte, error) {
	d.denied = false
	named := len(lastHeader(rec.Headers, ValueHeader)) > 0
	if !named && (!mayHavePrefix(rec.Value) || d.schemas.prefixes.excludes(rec.Value)) {
		return nil, nil
	}
	if d.schemas.unused() || !named && !d.schemas.mayBeNamedBy(rec.Value) {
		return nil, nil
	}
	value := d.decode(&d.value, topic, rec.Value, rec.Headers, ValueHeader)
	unknown, ok := value.Err.(unknownSchemaError)
	if d.denied = unknown.denied; ok && !named && unknown.ref.id == 0 && !unknown.stale {
		return nil, nil // a failure would reveal that the GUID is registered
	}
	return value.JSON, value.Err
}

// Denied reports whether the last call of Document needed a schema that exists, but that the reader may not read.
func (d *Decoder) Denied() bool { return d.denied }

// NamesSchema reports whether a record's value looks as if it was written with a schema, which need not be registered.
func (d *Decoder) NamesSchema(rec *record.Record) bool {
	ref, _, ok := parseFrame(rec.Value, lastHeader(rec.Headers, ValueHeader))
	return rec.Value != nil && ok && (ref.id > 0 || ref.guid != [16]byte{})
}

// Transient reports whether an error of Document may not recur: the schema could not be looked up or loaded.
func (d *Decoder) Transient(err error) bool {
	if unknown, ok := err.(unknownSchemaError); ok {
		return unknown.stale
	}
	_, failed := err.(lookupError)
	return failed
}

// OverLimit reports whether an error of Document means that the record is too large or too deep to be decoded.
func (d *Decoder) OverLimit(err error) bool {
	failure, ok := errors.AsType[*codec.FieldError](err)
	return ok && failure.Limit
}

func (d *Decoder) decode(buf *[]byte, topic string, data []byte, headers []record.HeaderKV, headerName string) Decoded {
	if data == nil {
		return Decoded{}
	}
	ref, payload, ok := parseFrame(data, lastHeader(headers, headerName))
	if !ok || ref.id <= 0 && ref.guid == [16]byte{} { // small big-endian integers look like id 0
		return Decoded{}
	}
	s := d.schemas.find(topic, ref)
	if s.err != nil { // a dead letter may have the chronik.value.schema of its original topic
		if origin := string(lastHeader(headers, queue.DeadTopicHeader)); origin != "" && d.schemas.o.May(auth.Read, origin) {
			s = d.schemas.find(origin, ref)
		}
	}
	if s.err != nil {
		return Decoded{Err: s.err}
	}
	d.used = true
	doc, err := s.codec.Decode((*buf)[:0], payload)
	if err != nil {
		return Decoded{Err: fmt.Errorf("cannot decode with schema %d: %w", s.id, err)}
	}
	if len(doc) <= LargeDocument {
		*buf = doc
	}
	return Decoded{JSON: doc, ID: s.id}
}

func mayHavePrefix(data []byte) bool { return len(data) > 0 && data[0] <= magicGUID }

func isJSONDocument(b []byte) bool {
	end := jsonscan.Value(b, jsonscan.Space(b, 0))
	return end >= 0 && jsonscan.Space(b, end) == len(b) && utf8.Valid(b)
}
