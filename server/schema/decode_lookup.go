package schema

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/schema/internal/catalog"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

const (
	// Any binary value can look like an unknown schema id, so a read waits only decodeSyncTimeout for
	// the controller, and not at all for decodeSyncPause after a failure.
	decodeSyncTimeout = 500 * time.Millisecond
	decodeSyncPause   = 10 * time.Second
	// maxReaderSchemas limits the lookups that a Decoder remembers.
	maxReaderSchemas = 32
)

// SyncBackoff is shared by decoders, so that they do not each wait for a controller that is down.
// The zero value is ready to use.
type SyncBackoff struct{ failed atomic.Pointer[time.Time] }

// sync reports whether the registry is up to date.
func (b *SyncBackoff) sync(ctx context.Context, r *Registry) bool {
	if failed := b.failed.Load(); failed != nil && time.Since(*failed) < decodeSyncPause {
		return false
	}
	err := r.syncWithin(ctx, decodeSyncTimeout)
	if err != nil && ctx.Err() == nil {
		b.failed.Store(new(time.Now()))
	}
	return err == nil
}

// readableSchemas finds the schemas that one reader may use, and remembers them for one fetch.
type readableSchemas struct {
	ctx      context.Context
	registry *Registry
	o        DecoderOptions

	known    []readableSchema
	synced   bool          // an unknown id has caused the one sync for the records fetched so far
	stale    bool          // that sync has failed
	prefixes *prefixFilter // set once that sync has succeeded

	maxID    int32
	revision uint64 // of the registry, when maxID was read
}

// readableSchema is the result of a lookup: an id and a codec, or an error.
type readableSchema struct {
	topic string
	ref   schemaRef

	id    int32
	codec codec.Schema
	err   error
}

func (rs *readableSchemas) forget(keepSync bool) {
	clear(rs.known)
	if rs.known = rs.known[:0]; !keepSync || rs.stale {
		rs.synced, rs.stale, rs.prefixes = false, false, nil
	}
}

// find returns a result that is valid until the next call.
func (rs *readableSchemas) find(topic string, ref schemaRef) *readableSchema {
	for i := range rs.known {
		if s := &rs.known[i]; s.ref == ref && s.topic == topic {
			return s
		}
	}
	found, denied, err := rs.lookUp(topic, ref)
	if found == nil && err == nil && rs.syncOnce() {
		found, denied, err = rs.lookUp(topic, ref)
	}
	s := readableSchema{topic: topic, ref: ref}
	switch {
	case found != nil && !ref.fits(found.Type):
		s.err = fmt.Errorf("the header that names schema %d has extra bytes", found.ID)
	case found != nil:
		s.id = found.ID
		if s.codec, err = rs.registry.codec(found); err != nil {
			s.err = lookupError{fmt.Errorf("cannot load schema %d: %w", s.id, err)}
		}
	case err == nil:
		s.err = unknownSchemaError{ref, rs.stale, denied}
	default:
		s.err = lookupError{err}
	}
	rs.known = append(rs.known[:min(len(rs.known), maxReaderSchemas-1)], s)
	return &rs.known[len(rs.known)-1]
}

// syncOnce catches up with the controller. It returns false if it has already tried for these records.
func (rs *readableSchemas) syncOnce() bool {
	if rs.synced || rs.registry == nil {
		return false
	}
	rs.stale = !rs.o.Backoff.sync(rs.ctx, rs.registry)
	if rs.synced = true; !rs.stale {
		rs.prefixes = rs.registry.prefixes.current(rs.registry)
	}
	return true
}

// lookUp returns nil if the schema is unknown or the reader may not use it. denied tells the two apart.
func (rs *readableSchemas) lookUp(topic string, ref schemaRef) (found *Schema, denied bool, err error) {
	if rs.registry == nil || rs.synced && ref.id > rs.highestID() {
		return nil, false, nil
	}
	var topicSubject string
	if t, err := rs.o.Topics.Topic(topic); err == nil {
		topicSubject = rs.o.Topics.TopicLimits(t).Validation.ValueSubject
	}
	mayRead := func(subject string) bool {
		denied = subject != topicSubject && !rs.o.May(auth.Describe, TopicOf(subject))
		return !denied
	}
	err = rs.registry.View(func(c *Catalog) (err error) {
		ids := []int32{ref.id}
		if ref.id == 0 {
			ids = c.IDsOfGUID(ref.guid)
		}
		for _, id := range ids {
			if c.Readable(id, mayRead) {
				found, err = c.Schema(id)
				break
			}
		}
		return err
	})
	return found, denied, err
}

// unused reports whether no value can have a schema.
func (rs *readableSchemas) unused() bool {
	return rs.highestID() == 0 && (!rs.o.Confirm || rs.registry == nil)
}

// highestID returns 0 if no schema was ever registered.
func (rs *readableSchemas) highestID() int32 {
	if rs.registry == nil {
		return 0
	}
	if revision := rs.registry.Revision(); revision != rs.revision {
		rs.revision = revision
		_ = rs.registry.View(func(c *Catalog) error { rs.maxID = c.MaxID(); return nil }) // lookUp reports the error
	}
	return rs.maxID
}

// mayBeNamedBy reports whether a value's prefix may be that of a registered schema. Many binary formats begin like one.
func (rs *readableSchemas) mayBeNamedBy(value []byte) bool {
	ref, _, ok := cutSchemaRef(value)
	if !ok || ref.id <= 0 && ref.guid == [16]byte{} {
		return false
	}
	return rs.assigned(&ref) || rs.syncOnce() && rs.assigned(&ref) || rs.stale
}

func (rs *readableSchemas) assigned(ref *schemaRef) (found bool) {
	if ref.id > 0 {
		if highest := rs.highestID(); ref.id > highest || highest < catalog.LocalIDGap {
			return ref.id <= highest
		}
		// Most lower ids were skipped, and values such as binary timestamps begin like them.
		return !IsNotFound(rs.registry.View(func(c *Catalog) error { _, err := c.Schema(ref.id); return err }))
	}
	err := rs.registry.View(func(c *Catalog) error { found = len(c.IDsOfGUID(ref.guid)) > 0; return nil })
	return found || err != nil
}

// lookupError is a failure of the registry, which says nothing about the record.
type lookupError struct{ error }

func (e lookupError) Unwrap() error { return e.error }

// unknownSchemaError does not reveal whether a schema exists. It is formatted lazily, because a
// search may fail on millions of records and reports only the first.
type unknownSchemaError struct {
	ref           schemaRef
	stale, denied bool
}

func (e unknownSchemaError) Error() string {
	name := strconv.Itoa(int(e.ref.id))
	if e.ref.id == 0 {
		name = catalog.FormatGUID(e.ref.guid)
	}
	text := "schema " + name + " is not registered, or you may not read it"
	if e.stale {
		text += "; this node cannot confirm that it has the latest schemas"
	}
	return text
}
