package queue

import (
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	kafkaHeaderPrefix = "__dlq.errors."
	// deadOmittedHeader marks a letter without a copy of its record, which a redrive must not deliver as an empty job.
	deadOmittedHeader = deadHeaderPrefix + "record-omitted"
)

// hasKafkaLetters reports whether a Kafka client has turned dead letters on, whose readers then expect the form of KIP-1191.
func (s *Settings) hasKafkaLetters() bool { return s.KafkaConfigs[format.DeadLetterTopicConfig] != "" }

// omitsRecords reports whether dead letters only refer to their records, which is Kafka's default.
func (s *Settings) omitsRecords() bool {
	copies := s.KafkaConfigs[format.DeadLetterCopyConfig]
	return copies == "false" || copies == "" && s.hasKafkaLetters()
}

// omittedReason keeps only whether a job was rejected.
func omittedReason(reason string) string {
	if strings.HasPrefix(reason, "rejected by ") {
		return "rejected by the worker"
	}
	return "see the job's last_error"
}

// kafkaHeaders are the headers of KIP-1191. They have Kafka's messages, which programs compare.
func (p *ledPartition) kafkaHeaders(offset int64, letter delivery.Letter) []record.HeaderKV {
	message := strings.ToValidUTF8(letter.Reason, "\uFFFD")
	if strings.HasPrefix(message, "rejected by ") {
		message = "Offset rejected by client."
	} else if letter.Count >= p.queue.Settings.MaxDeliveries {
		message = "Offset delivery count exceeded the threshold."
	}
	return []record.HeaderKV{
		{Key: kafkaHeaderPrefix + "topic", Value: []byte(p.topic)},
		{Key: kafkaHeaderPrefix + "partition", Value: strconv.AppendInt(nil, int64(p.id.Index), 10)},
		{Key: kafkaHeaderPrefix + "offset", Value: strconv.AppendInt(nil, offset, 10)},
		{Key: kafkaHeaderPrefix + "group", Value: []byte(p.id.Queue)},
		{Key: kafkaHeaderPrefix + "delivery.count", Value: []byte(strconv.Itoa(letter.Count))},
		{Key: kafkaHeaderPrefix + "message", Value: []byte(message)},
	}
}
