// Package search evaluates the query parameters key and where, which filter the records of a read. It is pure: no I/O,
// clock, goroutine or randomness.
//
// # Variables
//
// where= is a CEL expression over these variables: topic, partition, offset,
// timestamp (Unix milliseconds), key and value (strings, or null if the bytes are
// not text), json (the parsed value), headers (the last value of each name), and text
// (key, value and headers, one per line). A whole number in JSON is an int however it
// is written, and any other number is a double. Comparison and arithmetic work
// across both types, and dividing a JSON number does not truncate. A value is JSON
// if encoding/json accepts it. If a field name occurs twice, the last one counts.
//
// With a Decoder, a value that was written with a schema is replaced by its JSON in
// json, value and text. If it cannot be decoded, json fails with the reason.
//
// Strings also have lowerAscii(), upperAscii() and trim(). The pattern of matches()
// must be a string literal.
//
// # Evaluation errors
//
// A missing field, a value that is not JSON or a type error makes the expression
// fail for that record, unless the other operand of || or && decides the result or
// has() guards it. An evaluation that takes too long also fails. Match returns the
// reason, and the caller skips and counts the record.
//
// The count helps users notice a mistyped field name, which makes all records fail.
// In a long read with a valid expression, only records that could match are counted.
// After the first megabyte, a record that lacks a substring which every match must
// contain, such as x for json.id == "x", is a non-match without evaluation. This
// skips most batches without reading their records.
//
// # Mismatched types
//
// A string never equals a number or a boolean. Filter.Mismatch (mismatch.go) reports a record
// whose result depends on that, as {"id":"2"} does for json.id == 2.
//
// # Stages
//
// Filter tries three stages, the cheapest first. The prefilter (prefilter.go) looks for
// required substrings in raw bytes. The fast path (fastpath.go) evaluates comparisons of
// fields with literals. cel-go evaluates everything else, and defines the result.
//
// Term and Probe (term.go) find the queries that a record may match without trying each one.
package search
