package schema

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/schema/internal/catalog"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/record"
)

// maxInvalidRecords limits the records of a BatchError.
const maxInvalidRecords = 100

// Validator checks the records of one request against the configs of a topic.
type Validator struct{ key, value partValidator }

// partValidator checks either keys or values.
type partValidator struct {
	*Finder
	topic, part, header string

	strategy topicconfig.Strategy // empty if no schema id is required
	subject  string               // of the content, or empty; it takes precedence over strategy
	latest   codec.Schema         // of subject, for plain JSON

	// Consecutive records nearly always have the same schema, so only the last is remembered.
	last usedSchema
	// validPrefix is not zero if data that begins with it needs no further check.
	validPrefix [prefixBytes]byte
}

// usedSchema is a schema that a record has named.
type usedSchema struct {
	ref      schemaRef
	schema   *Schema
	parsed   codec.Schema // nil if the id alone is checked
	accepted bool         // it is registered under the subject for name
	name     string       // of the record type, if the subject depends on it
}

// Validator returns the validator for a topic.
func (f *Finder) Validator(topic string, v topicconfig.Validation) *Validator {
	return &Validator{
		key:   partValidator{Finder: f, topic: topic, part: "key", header: KeyHeader, strategy: v.KeyID},
		value: partValidator{Finder: f, topic: topic, part: "value", header: ValueHeader, strategy: v.ValueID, subject: v.ValueSubject},
	}
}

// Check returns a *RecordError for an invalid record. A null key or value is valid. Other errors
// mean that the record could not be checked.
func (v *Validator) Check(key, value []byte, headers []record.HeaderKV) error {
	if key != nil && v.key.strategy != "" {
		if err := v.key.check(key, headers); err != nil {
			return err
		}
	}
	if value != nil && (v.value.strategy != "" || v.value.subject != "") {
		return v.value.check(value, headers)
	}
	return nil
}

// CheckBatch is Check for the records of a batch; see record.ValidateWith. It returns a *BatchError for invalid records.
func (v *Validator) CheckBatch(reader *record.Reader) error {
	var invalid []InvalidRecord
	var rec record.Record
	for i := int32(0); len(invalid) < maxInvalidRecords && reader.Next(&rec); i++ {
		if err := v.Check(rec.Key, rec.Value, rec.Headers); err != nil {
			e, ok := errors.AsType[*RecordError](err)
			if !ok {
				return err
			}
			invalid = append(invalid, InvalidRecord{i, e})
		}
	}
	if invalid != nil {
		return &BatchError{invalid}
	}
	return reader.Err()
}

func (p *partValidator) check(data []byte, headers []record.HeaderKV) error {
	header := lastHeader(headers, p.header)
	if header == nil && len(data) >= prefixBytes && [prefixBytes]byte(data) == p.validPrefix && p.validPrefix != [prefixBytes]byte{} {
		return nil
	}
	return p.checkFrame(data, header)
}

func (p *partValidator) checkFrame(data, header []byte) (err error) {
	ref, payload, ok := parseFrame(data, header)
	switch {
	case ok:
	case len(header) > 0:
		return p.malformedHeader()
	case p.strategy != "":
		return p.missingID()
	default:
		return p.checkPlain(data)
	}
	if p.last.schema == nil || p.last.ref != ref {
		if p.last, err = p.load(ref); err != nil {
			return err
		}
	}
	if !p.last.accepted || p.byRecordName() {
		if err := p.checkSubject(payload); err != nil {
			return err
		}
	}
	if p.subject != "" {
		return p.checkContent(p.last.parsed, payload)
	}
	if header == nil && data[0] == magicID && !p.byRecordName() {
		p.validPrefix = [prefixBytes]byte(data)
	}
	return nil
}

func (p *partValidator) byRecordName() bool {
	return p.subject == "" && p.strategy != topicconfig.TopicName
}

func (p *partValidator) load(ref schemaRef) (usedSchema, error) {
	u := usedSchema{ref: ref}
	if p.subject != "" {
		if _, err := p.latestVersion(); err != nil {
			return u, err
		}
	}
	err := p.find(func(c *Catalog) (err error) {
		u.schema, err = ref.find(c)
		return err
	})
	switch {
	case IsNotFound(err) && ref.guid != [16]byte{}:
		err = p.reject(reasonUnknownID, "schema GUID %s is not in this cluster's registry", catalog.FormatGUID(ref.guid))
	case IsNotFound(err):
		err = p.reject(reasonUnknownID, "schema id %d is not in this cluster's registry", ref.id)
	case err == nil && !ref.fits(u.schema.Type):
		err = p.malformedHeader()
	case err == nil && (p.subject != "" || p.byRecordName()):
		u.parsed, err = p.codec(u.schema)
	}
	if err != nil {
		return usedSchema{}, err
	}
	return u, nil
}

// checkSubject checks that the last schema is registered under the subject for a payload.
func (p *partValidator) checkSubject(payload []byte) (err error) {
	u, name := &p.last, ""
	if p.byRecordName() {
		if name, err = u.parsed.RecordName(payload); err != nil {
			return p.reject(reasonWrongSubject, "%s needs the name of the record type: %v", p.strategy, err)
		}
	}
	if u.accepted && u.name == name {
		return nil
	}
	subject := p.subjectFor(name)
	err = p.find(func(c *Catalog) error {
		registered := func(id int32) bool { return c.Registered(id, subject) }
		if registered(u.schema.ID) || slices.ContainsFunc(c.IDsOfGUID(u.ref.guid), registered) {
			return nil
		}
		return &Error{Code: VersionNotFound}
	})
	if u.accepted, u.name = err == nil, name; !IsNotFound(err) {
		return err
	}
	if p.byRecordName() { // the name is part of a schema that the producer may not be allowed to read
		return p.reject(reasonWrongSubject, "schema id %d is not a version of the subject that %s selects; use that strategy in the serializer",
			u.schema.ID, p.strategy)
	}
	return p.reject(reasonWrongSubject, "schema id %d is not a version of subject %q; register it there", u.schema.ID, subject)
}

func (p *partValidator) subjectFor(recordName string) string {
	switch {
	case p.subject != "":
		return p.subject
	case p.strategy == topicconfig.RecordName:
		return recordName
	case p.strategy == topicconfig.TopicRecordName:
		return p.topic + "-" + recordName
	}
	return p.topic + "-" + p.part
}

// checkPlain checks a value without a schema id, which only a JSON Schema subject accepts.
func (p *partValidator) checkPlain(data []byte) error {
	if p.latest == nil {
		s, err := p.latestVersion()
		if err != nil {
			return err
		}
		if s.Type != JSON {
			return p.missingID()
		}
		if p.latest, err = p.codec(s); err != nil {
			return err
		}
	}
	if bytes.HasPrefix(data, []byte(byteOrderMark)) { // it would be stored, and most JSON parsers reject it
		return p.reject(reasonInvalidContent, "begins with a byte order mark (BOM), which is not valid JSON; remove it")
	}
	return p.checkContent(p.latest, data)
}

func (p *partValidator) latestVersion() (*Schema, error) {
	s, err := p.version(p.subject, Latest)
	if IsNotFound(err) {
		err = p.reject(reasonUnknownSubject, "topic %s has %s=%s, but that subject does not exist; register a schema or change the config",
			p.topic, topicconfig.ValueSchema, p.subject)
	}
	return s, err
}

func (p *partValidator) checkContent(s codec.Schema, payload []byte) error {
	if err := p.checkTime(); err != nil {
		return err
	}
	return p.invalidContent(p.part, s.Validate(payload))
}

func (p *partValidator) malformedHeader() error {
	return p.reject(reasonMissingID, "the header %s must have the byte 1 followed by the 16 bytes of a schema's GUID", p.header)
}

func (p *partValidator) missingID() error {
	parameter := "schema"
	if p.header == KeyHeader {
		parameter = "key_schema"
	}
	return p.reject(reasonMissingID, "has no schema id, which topic %s requires; use a schema registry serializer, or %s=latest over HTTP",
		p.topic, parameter)
}

func (p *partValidator) reject(reason, format string, args ...any) error {
	p.count(reason)
	return &RecordError{Part: p.part, Reason: fmt.Sprintf(format, args...)}
}
