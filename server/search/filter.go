package search

import (
	"bytes"
	"errors"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/chroniklog/chronik/storage/record"
)

// Query selects records. Its zero value matches every record.
type Query struct {
	HasKey bool
	Key    []byte      // with HasKey: exactly these bytes; a record without a key never matches
	Where  *Expression // nil: any
	// Decoder lets Where see records with a schema as JSON. It may be nil.
	Decoder Decoder
}

// Filter applies a Query to the records of one read. Keep it for the whole read: it starts
// to prefilter once the expression has proved to be valid for the data.
type Filter struct {
	// Exhaustive suspends the prefilter, which hides the failures of the records that it excludes.
	Exhaustive bool

	query     Query
	vars      activation
	at        batchRange
	decoded   record.Record // the current record, with its value as JSON
	evaluated int           // bytes of the values that were evaluated
	succeeded bool          // at least one evaluation did not fail

	lenient  cel.Program // see checkTypes; nil until it is needed
	mismatch error
}

// prefilterAfter is how many bytes are evaluated in full before a missing substring is enough
// to exclude a record.
const prefilterAfter = 1 << 20

// Filter returns a filter for use by one goroutine. topic is the value of the variable topic.
func (q *Query) Filter(topic string) *Filter {
	return &Filter{query: *q, vars: activation{topic: types.String(topic)}}
}

var errNoBoolean = errors.New("the expression did not return true or false")

// Match reports whether r matches. An error means that the expression failed on this record,
// which the caller skips and counts. Neither result refers to the memory of r.
func (f *Filter) Match(partition int32, r *record.Record) (bool, error) {
	f.mismatch = nil
	if f.query.HasKey && (r.Key == nil || !bytes.Equal(r.Key, f.query.Key)) {
		return false, nil
	}
	where := f.query.Where
	if where == nil {
		return true, nil
	}
	var undecodable error
	if where.readsValue && f.query.Decoder != nil {
		if r, undecodable = f.decode(r); r == &f.decoded && len(r.Value) > maxKeptDocument {
			defer f.dropDocument()
		}
	}
	if f.prefiltering() && undecodable == nil { // the bytes of an undecodable record do not show whether it could match
		f.at = batchRange{string(f.vars.topic), partition, r.Offset, r.Offset, r.Timestamp, r.Timestamp}
		for i := range where.required {
			if !where.required[i].inRecord(&f.at, r) {
				return false, nil
			}
		}
	}
	if f.vars.reset(partition, r); undecodable != nil {
		f.vars.opened, f.vars.noJSON = true, undecodable
	}
	f.evaluated += len(r.Value)
	if where.fast != nil {
		switch got := where.fast(&f.vars); got {
		case yes, no:
			f.succeeded = true
			if f.vars.nearMiss {
				f.checkTypes(got == yes)
			}
			return got == yes, nil
		case failed:
			return false, f.vars.err
		}
	}
	result, _, err := where.program.Eval(&f.vars)
	if err != nil {
		return false, &evalError{where, err}
	}
	matched, ok := result.(types.Bool)
	if !ok {
		return false, errNoBoolean
	}
	// Without a sign of a near miss, the second evaluation would double the time of a long search.
	f.succeeded = true
	if f.vars.nearMiss || !f.prefiltering() {
		f.checkTypes(bool(matched))
	}
	return bool(matched), nil
}

// prefiltering reports whether a record that misses a requirement is excluded without evaluation.
func (f *Filter) prefiltering() bool {
	return !f.Exhaustive && f.succeeded && f.evaluated >= prefilterAfter
}

// Skip reports, from the header and raw bytes of a batch, that Match would return false and no
// error for all of its records. stored is the whole batch as it is on disk, possibly compressed.
func (f *Filter) Skip(partition int32, stored []byte, h *record.Header) bool {
	var records []byte
	if h.Codec() == record.CodecNone && len(stored) > record.HeaderLen {
		records = stored[record.HeaderLen:]
	}
	if f.query.HasKey && records != nil && !bytes.Contains(records, f.query.Key) {
		return true
	}
	if f.query.Where == nil {
		return false
	}
	f.at = rangeOf(string(f.vars.topic), partition, h)
	for i := range f.query.Where.required {
		n := &f.query.Where.required[i]
		if !n.infallible && !f.prefiltering() || n.inBatch(&f.at, records) {
			continue
		}
		if f.query.Decoder == nil || !n.readsValue() || !f.query.Decoder.MayDecode(stored) {
			return true
		}
	}
	return false
}
