package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/chroniklog/chronik/server/client"
)

// maxUndecodedReports limits the records that "consume --decode" reports one by one.
const maxUndecodedReports = 10

// decodedPartition reads one partition as JSON, which stored batches cannot provide.
func (r *reader) decodedPartition(ctx context.Context, p part) error {
	single := *r
	single.cmd.Topics, single.cmd.Partition = []string{p.topic}, partitionID(p.number)
	return single.search(ctx, p.topicID)
}

// reportUndecoded warns about a record with a schema error. The caller holds s.mu.
func (s *sink) reportUndecoded(r *client.GroupRecord) {
	what, reason := "value", r.SchemaError
	if reason == "" && (s.format.json || s.format.keySeparator != "") {
		what, reason = "key", r.KeySchemaError
	}
	if reason == "" {
		return
	}
	if s.undecoded++; s.undecoded <= maxUndecodedReports {
		s.progress.clear()
		fmt.Fprintf(s.warnings, "chronik: %s/%d offset %d: cannot decode the %s: %s\n", r.Topic, r.Partition, r.Offset, what, printable(reason))
	}
}

func (s *sink) summarizeUndecoded() {
	if s.undecoded > 0 {
		fmt.Fprintf(s.warnings, "chronik: %d of %d records could not be decoded and were printed as stored\n", s.undecoded, s.records)
	}
}

// writeDecoded writes a record of a decoded read.
func writeDecoded(w io.Writer, r *client.GroupRecord, withTopic bool) error {
	return encodeJSON(w, recordFields(r, withTopic))
}

// writeDecodedRow is writeDecoded for CSV.
func (s *sink) writeDecodedRow(r *client.GroupRecord) error {
	var line bytes.Buffer
	if err := writeDecoded(&line, r, false); err != nil {
		return err
	}
	_, err := s.out.Write(s.format.columns.AppendRow(s.line[:0], r.Topic, line.Bytes()))
	return err
}

// recordFields returns a value whose JSON has the fields that the HTTP API gives a record.
func recordFields(r *client.GroupRecord, withTopic bool) any {
	line := struct {
		Topic string `json:"topic,omitempty"`
		*client.GroupRecord
		// These replace fields that GroupRecord always writes.
		KeyEncoding string          `json:"key_encoding,omitempty"`
		Value       json.RawMessage `json:"value,omitempty"`
		Encoding    string          `json:"encoding,omitempty"`
	}{GroupRecord: r, KeyEncoding: r.KeyEncoding, Encoding: r.Encoding}
	if withTopic {
		line.Topic = r.Topic
	}
	switch {
	case r.Value != nil:
		line.Value = client.AppendBytes(nil, []byte(*r.Value), "")
	case r.JSON == nil:
		line.Value = json.RawMessage("null")
	}
	return line
}
