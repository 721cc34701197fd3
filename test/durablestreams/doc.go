// Package durablestreams runs the conformance suite and the official clients of the Durable Streams protocol against
// three node processes. It contains only tests, which "make durable-streams" runs.
//
// The script install puts the pinned packages and the programs of testdata into a cache directory.
package durablestreams
