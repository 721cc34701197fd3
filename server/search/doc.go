// Package search says which records of a read match key= and where=. It is
// pure: no I/O, no clock, no goroutine, no randomness.
//
// # What an expression sees
//
// where= is CEL, over the record as a read shows it: topic, partition, offset,
// timestamp (Unix milliseconds), key and value (text, or null if the bytes are
// none), json (the value's document), headers (of several with one name the
// last), and text (key, value and headers, each on a line). A whole number in a
// document is an int, however it is written, any other a double; they compare
// and calculate across types, and a division of a document's number is not
// truncated. What encoding/json takes for a document is one; of
// members with the same name the last counts.
//
// Texts also have lowerAscii(), upperAscii() and trim(). The pattern of
// matches() stands in quotes.
//
// # What can't be judged
//
// A member that isn't there, a value that is no JSON, or an operation that the
// types don't allow makes the expression fail for that record, unless the
// other side of || or && decides, or has() asks first. So does one that takes
// too long. Match returns why; the caller leaves the record out, and counts it.
//
// That count is for people who mistyped a name: then all records fail, and all
// are counted. In a long read whose expression fits, only those are that might
// be meant: after the first megabyte, a record that lacks a text that every
// match has, such as x for json.id == "x", is no match, whatever else is wrong
// with it. Most batches are skipped by that, without reading their records.
package search
