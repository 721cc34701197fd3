package queue

import (
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

func TestOnlyALetterWithACopyRestoresItsRecord(t *testing.T) {
	own, added := record.HeaderKV{Key: kafkaHeaderPrefix + "topic", Value: []byte("earlier")}, record.HeaderKV{Key: kafkaHeaderPrefix + "topic"}
	r, copied := restoreLetter(record.Record{Headers: []record.HeaderKV{own, {Key: DeadQueueHeader}, added}}, 7, true)
	if !copied || len(r.Headers) != 1 || string(r.Headers[0].Value) != "earlier" {
		t.Errorf("got %+v, %v", r, copied)
	}
	if _, copied := restoreLetter(record.Record{Headers: []record.HeaderKV{{Key: DeadQueueHeader}, {Key: deadOmittedHeader}, added}}, 7, true); copied {
		t.Error("a letter without a copy would be redriven as an empty job")
	}
}
