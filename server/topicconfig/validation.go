package topicconfig

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// The configs that validate records against the schema registry.
const (
	KeyValidation   = "confluent.key.schema.validation"
	KeyStrategy     = "confluent.key.subject.name.strategy"
	ValueValidation = "confluent.value.schema.validation"
	ValueStrategy   = "confluent.value.subject.name.strategy"
	ValueSchema     = "chronik.value.schema"
)

// validationVersion gates these configs, because an older node would accept any record.
const validationVersion = 6

// Strategy is a subject name strategy: it selects the subject that a record's schema must be registered under.
type Strategy string

// The strategies of Confluent's serializers.
const (
	TopicName       Strategy = "TopicNameStrategy"       // TOPIC-key or TOPIC-value
	RecordName      Strategy = "RecordNameStrategy"      // the full name of the record type
	TopicRecordName Strategy = "TopicRecordNameStrategy" // TOPIC-, followed by that name
)

// strategyPackage may precede a Strategy.
const strategyPackage = "io.confluent.kafka.serializers.subject."

var strategies = []string{string(TopicName), string(RecordName), string(TopicRecordName)}

// Validation is what a topic requires of its records. The zero value accepts all.
type Validation struct {
	// KeyID and ValueID are empty unless a registered schema id is required.
	KeyID, ValueID Strategy
	// ValueSubject is chronik.value.schema.
	ValueSubject string
}

// Enabled reports whether any record can be rejected.
func (v *Validation) Enabled() bool { return len(v.KeyID)|len(v.ValueID)|len(v.ValueSubject) != 0 }

func (p *parser) validation() Validation {
	strategy := func(enable, name string) Strategy {
		if p.text(enable) != "true" {
			return ""
		}
		return Strategy(strings.TrimPrefix(p.text(name), strategyPackage))
	}
	return Validation{
		KeyID: strategy(KeyValidation, KeyStrategy), ValueID: strategy(ValueValidation, ValueStrategy), ValueSubject: p.text(ValueSchema),
	}
}

// maxSubjectBytes is schema.MaxSubjectBytes.
const maxSubjectBytes = 512

func validateSubject(v string) string {
	if len(v) > maxSubjectBytes || !utf8.ValidString(v) || strings.ContainsFunc(v, unicode.IsControl) ||
		v != strings.TrimSpace(v) || strings.HasPrefix(v, "{") || strings.HasPrefix(v, ":.") {
		return "the name of a subject in the schema registry, such as orders-value, without surrounding spaces or a context"
	}
	return ""
}
