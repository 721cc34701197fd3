package servertest

import (
	"encoding/binary"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	saleAvro  = `{"type":"record","name":"Sale","namespace":"shop","fields":[{"name":"id","type":"long"}]}`
	saleJSON  = `{"type":"object","properties":{"id":{"type":"integer"}},"required":["id"]}`
	saleProto = `syntax = "proto3"; package shop; message Sale { int64 id = 1; } message Refund { string why = 1; }`

	sendsNDJSON  = "Content-Type: application/x-ndjson"
	sendsPatch   = "Content-Type: application/merge-patch+json"
	sendsText    = "Content-Type: text/plain"
	sendsBatches = "Content-Type: application/vnd.kafka.recordbatch.v2"
)

func addVersion(t testing.TB, n *Node, subject string, kind schema.Type, text string) *schema.Schema {
	t.Helper()
	r, err := n.Node().Schemas().Register(t.Context(), schema.Request{Subject: subject, Definition: schema.Definition{Type: kind, Text: text}})
	if err != nil {
		t.Fatal(err)
	}
	return r.Schema
}

func withSchemaID(s *schema.Schema, payload string) string {
	return string(binary.BigEndian.AppendUint32([]byte{0}, uint32(s.ID))) + payload
}

func batchOfValues(codec record.Codec, values ...string) []byte {
	b := record.NewBuilder(codec)
	for _, v := range values {
		b.Append(record.NoTimestamp, []byte("k"), []byte(v), nil)
	}
	return b.Build(nil)
}

// recordsInLogs returns the records of all partitions of a topic, aborted ones included.
func recordsInLogs(t testing.TB, n *Node, name string) (list []record.Record) {
	t.Helper()
	topic, err := n.Broker.Topic(name)
	if err != nil {
		t.Fatal(err)
	}
	for p := range topic.Partitions {
		for next, end := int64(0), int64(1); next < end; {
			res, err := n.Broker.Read(t.Context(), server.ReadRequest{Topic: name, Partition: p, Offset: next, MaxBytes: 1})
			if err != nil {
				t.Fatal(err)
			}
			var reader record.Reader
			h, _ := reader.Reset(res.Batches, 0) // fails in an empty log
			for rec := (record.Record{}); !h.Control() && reader.Next(&rec); {
				list = append(list, rec.Clone())
			}
			next, end = h.NextOffset(), res.Offsets.HighWatermark
		}
	}
	return list
}

func wantValuesInLogs(t testing.TB, n *Node, topic string, want ...string) {
	t.Helper()
	var got []string
	for _, r := range recordsInLogs(t, n, topic) {
		if r.Value == nil {
			r.Value = []byte("tombstone")
		}
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has %.40q, want %.40q", topic, got, want)
	}
}

// wantInvalidSchema checks a rejection's field and a part of its detail.
func (a answer) wantInvalidSchema(t testing.TB, field, detail string) {
	t.Helper()
	var p struct{ Code, Field, Detail string }
	a.want(t, http.StatusUnprocessableEntity).decode(t, &p)
	if p.Code != "invalid_schema" || p.Field != field || !strings.Contains(p.Detail, detail) {
		t.Errorf("%s: got %s, want field %q and %q", a.Request.URL, a.body, field, detail)
	}
}
