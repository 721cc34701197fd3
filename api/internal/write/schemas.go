package write

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

// Schemas holds what a request needs to encode and validate records, for all of its topics.
type Schemas struct {
	Finder *schema.Finder
	Limits recordjson.Limits
	// Default values can make a record far larger than its JSON. Encoding may produce MaxBytes,
	// plus Ratio for each byte of JSON. Only a streamed body, which is not held in memory, has a Ratio.
	MaxBytes, Ratio int64
	// Reserve counts bytes as in flight, if the node has room. It is nil if the caller counts them.
	Reserve func(n int64) bool

	used int64 // of MaxBytes
}

// topicSchemas are resolved on first use, so all records of a request get the same version.
type topicSchemas struct {
	key, value *schema.Encoder
	validator  *schema.Validator
}

// UsesSchemas reports whether records must pass ApplySchemas, which needs r.Schemas.
func (r *Request) UsesSchemas() bool { return r.Encoding.IsSet() || r.Limits.Validation.Enabled() }

// Revalidate makes further records subject to the current Limits.Validation and the current registry.
// They keep their version, unless it was deleted or the topic now has another subject.
func (r *Request) Revalidate() {
	r.Schemas.Finder.Refresh()
	r.resolved.validator = nil
	if e := r.resolved.key; e != nil && !e.Registered() {
		r.resolved.key = nil
	}
	if e := r.resolved.value; e != nil && (!e.Registered() || e.Subject() != r.valueSubject()) {
		r.resolved.value = nil
	}
}

func (r *Request) valueSubject() string {
	return cmp.Or(r.Limits.Validation.ValueSubject, r.Topic.Name+"-value")
}

func (r *Request) validator() *schema.Validator {
	if r.resolved.validator == nil {
		r.resolved.validator = r.Schemas.Finder.Validator(r.Topic.Name, r.Limits.Validation)
	}
	return r.resolved.validator
}

// ResolveEncoders fails if a schema of r.Encoding does not exist.
func (r *Request) ResolveEncoders() error {
	if err := r.resolveKeyEncoder(); err != nil {
		return err
	}
	return r.resolveValueEncoder()
}

func (r *Request) resolveKeyEncoder() (err error) {
	if r.Encoding.Key != 0 && r.resolved.key == nil {
		r.resolved.key, err = r.Schemas.Finder.Encoder(r.Topic.Name+"-key", r.Encoding.Key, "")
	}
	return err
}

func (r *Request) resolveValueEncoder() (err error) {
	if r.Encoding.Value != 0 && r.resolved.value == nil {
		r.resolved.value, err = r.Schemas.Finder.Encoder(r.valueSubject(), r.Encoding.Value, r.Encoding.Message)
	}
	if e := r.resolved.value; e != nil && r.Encoding.Message != "" && e.Type() != schema.Protobuf {
		return problem.InvalidParameter(MessageParam, "applies only to Protobuf, but subject %s has the type %s", e.Subject(), e.Type())
	}
	return err
}

// ApplySchemas encodes a record as the request asks, and validates it as the topic requires. It precedes Check.
func (r *Request) ApplySchemas(rec *recordjson.Record) (err error) {
	if r.Encoding.Key != 0 && rec.KeyJSON != nil {
		rec.Key = rec.KeyJSON
	}
	if r.IdempotencyKey != "" {
		delay := cmp.Or(rec.Delay, r.Delay)
		rec.Sent = &recordjson.Content{Key: rec.Key, Value: rec.SentValue(), Headers: r.Encoding.AsSent(r.TTL.AsSent(delay.AsSent(rec.Headers)))}
	}
	if r.Encoding.Key != 0 && rec.Key != nil {
		if rec.Key, err = r.EncodeKey(rec.Key); err != nil {
			return err
		}
		rec.Headers = withoutHeader(rec.Headers, schema.KeyHeader)
	}
	unchecked := rec.Value
	if r.Encoding.Value != 0 && rec.Value != nil {
		if err := r.resolveValueEncoder(); err != nil {
			return schemaProblem(err, "")
		}
		if rec.Value, err = r.Schemas.encode(r.resolved.value, rec.Value); err != nil {
			return schemaProblem(err, "value")
		}
		rec.Headers, rec.Decoded = withoutHeader(rec.Headers, schema.ValueHeader), false
		if unchecked = rec.Value; r.resolved.value.Subject() == r.Limits.Validation.ValueSubject {
			unchecked = nil // encoding has validated it
		}
	}
	if !r.Limits.Validation.Enabled() {
		return nil
	}
	return schemaProblem(r.validator().Check(rec.Key, unchecked, rec.Headers), "")
}

// EncodeKey returns the key that is stored for one that the client sent.
func (r *Request) EncodeKey(key []byte) ([]byte, error) {
	if r.Encoding.Key == 0 || key == nil {
		return key, nil
	}
	if err := r.resolveKeyEncoder(); err != nil {
		return nil, schemaProblem(err, "")
	}
	encoded, err := r.Schemas.encode(r.resolved.key, key)
	if invalid, ok := err.(*schema.RecordError); ok && !json.Valid(key) {
		invalid.Reason += `; with key_schema, the key is JSON, so a string needs double quotes (%22 in a URL)`
	}
	if err != nil {
		return nil, schemaProblem(err, "key")
	}
	return encoded, r.Schemas.Limits.Check(encoded, nil)
}

// withoutHeader removes a schema's GUID from a record that is encoded anew: consumers would prefer it to the id.
func withoutHeader(headers []record.HeaderKV, name string) []record.HeaderKV {
	named := func(h record.HeaderKV) bool { return h.Key == name }
	if !slices.ContainsFunc(headers, named) {
		return headers
	}
	return slices.DeleteFunc(slices.Clone(headers), named)
}

// encode encodes a document within the request's limits.
func (s *Schemas) encode(e *schema.Encoder, document []byte) ([]byte, error) {
	if s.used -= s.Ratio * int64(len(document)); s.used > s.MaxBytes {
		return nil, s.tooLarge()
	}
	encoded, err := e.Encode(document)
	s.used += int64(len(encoded))
	switch growth := int64(len(encoded) - len(document)); {
	case err != nil:
		return nil, err
	case s.used > s.MaxBytes:
		return nil, s.tooLarge()
	case growth > 0 && s.Reserve != nil && !s.Reserve(growth):
		return nil, &problem.Error{
			Code: problem.CodeTooManyBytes, RetryAfter: time.Second, Detail: "the node has no room for the encoded records; retry",
		}
	}
	return encoded, nil
}

// ResetUsage forgets the bytes that were encoded so far.
func (s *Schemas) ResetUsage() { s.used = 0 }

func (s *Schemas) tooLarge() error {
	limit := fmt.Sprintf("%d bytes", s.MaxBytes)
	if s.Ratio > 0 {
		limit += fmt.Sprintf(" plus %d times their JSON", s.Ratio)
	}
	return &problem.Error{
		Code: problem.CodeBodyTooLarge, Members: problem.Members{Limit: new(s.MaxBytes)},
		Detail: "the encoded records of this request exceed " + limit + "; send fewer records per request",
	}
}

// schemaProblem translates an error of package schema, so that callers can add the record's
// position to its field. part is key or value, if the error does not say which.
func schemaProblem(err error, part string) error {
	switch e := err.(type) { // never wrapped
	case nil:
		return nil
	case *schema.RecordError:
		err, part = problem.InField(&problem.Error{Code: problem.CodeInvalidSchema, Detail: e.Reason}, e.Path), cmp.Or(e.Part, part)
	case *schema.TimeLimitError: // retryable, because the node may be overloaded
		return &problem.Error{Code: problem.CodeTooManyBytes, RetryAfter: time.Second, Detail: e.Error()}
	case *problem.Error:
	default:
		err = problem.Translate(err)
	}
	return problem.InField(err, part)
}
