package queue

import (
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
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

func TestDeadLetterConfigsNeedTheirFormat(t *testing.T) {
	for _, name := range []string{format.DeadLetterTopicConfig, format.DeadLetterCopyConfig} {
		s := Settings{KafkaConfigs: map[string]string{name: "false"}}
		needs := spaces.Needs([]spaces.Entry{{Space: spaces.Queues, Value: encodeQueue(&Queue{Settings: s})}})
		restore := slices.ContainsFunc(needs, func(n spaces.Need) bool { return n.Format == format.GroupConfigs })
		if _, change := s.newestSetting(); change != format.GroupConfigs || !restore {
			t.Errorf("%s: a change needs version %d, and a restore %v", name, change, needs)
		}
	}
}

func TestOmittingRecordsDoesNotDependOnTheTopicName(t *testing.T) {
	s := Settings{DeadLetterTopic: "renamed", KafkaConfigs: map[string]string{format.DeadLetterTopicConfig: "first"}}
	if !s.omitsRecords() || !s.hasKafkaLetters() {
		t.Error("a new topic has changed the form of the letters")
	}
}
