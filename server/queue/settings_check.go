package queue

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/search"
)

// Limits of queues and their settings. The ranges include those of Kafka's share.* configs.
const (
	MaxQueues    = 10_000
	MaxNameBytes = 249
	MaxTopics    = 100 // of one queue

	MinLock = 100 * time.Millisecond
	MaxLock = 12 * time.Hour
	// MaxDelay limits each entry of Settings.Backoff, and the delay of a release.
	MaxDelay = 7 * 24 * time.Hour

	minMaxAge          = time.Second
	maxMaxAge          = 366 * 24 * time.Hour
	maxDeliveries      = 1000
	maxLockedLimit     = 100_000
	maxBackoffEntries  = 32
	maxPushConcurrency = 256
	minPushTimeout     = 100 * time.Millisecond
	maxPushTimeout     = 5 * time.Minute
	maxPushURLBytes    = 2048
	maxPushAuthBytes   = 8192
	maxRateDeliveries  = 1_000_000
	minRatePeriod      = time.Second
	maxRatePeriod      = 24 * time.Hour
)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalidSettings, fmt.Sprintf(format, args...))
}

// CheckName validates the name of a queue. The rule is that of consumer groups over HTTP.
func CheckName(name string) error {
	if name == "" || len(name) > MaxNameBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return invalid("the name %.64q is not valid: expected 1 to %d bytes of UTF-8 without control characters", name, MaxNameBytes)
	}
	return nil
}

func (s Settings) clone() Settings {
	s.Topics, s.Backoff, s.KafkaConfigs = slices.Clone(s.Topics), slices.Clone(s.Backoff), maps.Clone(s.KafkaConfigs)
	s.TopicOrder = slices.Clone(s.TopicOrder)
	if s.Push != nil {
		s.Push = new(*s.Push)
	}
	return s
}

// Check applies the rules that need no metadata. Errors use the field names of the HTTP API.
func (s *Settings) Check(name string) error {
	return cmp.Or(
		s.checkTopics(),
		s.From.check(),
		checkMillis("lock_ms", s.Lock, MinLock, MaxLock),
		checkMillis("timeout_ms", cmp.Or(s.Timeout, MaxDelay), MinLock, MaxDelay),
		checkMillis("max_age_ms", cmp.Or(s.MaxAge, maxMaxAge), minMaxAge, maxMaxAge),
		checkRange("max_deliveries", s.MaxDeliveries, 1, maxDeliveries),
		checkRange("max_locked", s.MaxLocked, 1, maxLockedLimit),
		s.checkBackoff(),
		s.checkDeadLetterTopic(name),
		s.checkResults(name),
		s.checkWhere(),
		s.RateLimit.check(),
		s.Push.check(),
	)
}

func checkRange[T int | int64](field string, value, low, high T) error {
	if value < low || value > high {
		return invalid("%s is %d: expected %d to %d", field, value, low, high)
	}
	return nil
}

func checkMillis(field string, value, low, high time.Duration) error {
	return checkRange(field, value.Milliseconds(), low.Milliseconds(), high.Milliseconds())
}

func checkLength(field string, length, limit int, unit string) error {
	if length > limit {
		return invalid("%s has %d %s: expected at most %d", field, length, unit, limit)
	}
	return nil
}

func (s *Settings) checkTopics() error {
	for _, topic := range s.Topics {
		if err := server.CheckTopicName(topic); err != nil {
			return invalid("topics: %v", err)
		}
	}
	return checkLength("topics", len(s.Topics), MaxTopics, "entries")
}

func (s Start) check() error {
	switch {
	case s.Time < 0 || s.Age < 0:
		return invalid("from is before 1970 or a negative duration: expected earliest, latest or a later time")
	case s.Latest && (s.Time != 0 || s.Age != 0) || s.Time != 0 && s.Age != 0:
		return invalid("from has several positions: expected one of earliest, latest, a time or a duration")
	}
	return nil
}

func (s *Settings) checkBackoff() error {
	for i, delay := range s.Backoff[:min(len(s.Backoff), maxBackoffEntries)] {
		if err := checkMillis(fmt.Sprintf("backoff_ms[%d]", i), delay, 0, MaxDelay); err != nil {
			return err
		}
	}
	return checkLength("backoff_ms", len(s.Backoff), maxBackoffEntries, "entries")
}

func (s *Settings) checkDeadLetterTopic(queue string) error {
	topic := s.DeadLetterTopic
	if topic == "" {
		return nil
	}
	switch err := server.CheckTopicName(topic); {
	case err != nil && topic == Defaults(queue).DeadLetterTopic:
		return invalid("the default dead_letter_topic cannot be derived from the queue's name (%v); "+
			"rename the queue, or set dead_letter_topic to a topic or to null", err)
	case err != nil:
		return invalid("dead_letter_topic: %v", err)
	case slices.Contains(s.Topics, topic):
		return invalid("dead_letter_topic: the queue reads %q, so its dead letters would return to it; "+
			"choose another topic, or null to turn dead letters off", topic)
	}
	return nil
}

func (s *Settings) checkResults(queue string) error {
	if s.ResultTTL == 0 {
		return nil
	}
	topic := ResultTopic(queue)
	if err := server.CheckTopicName(topic); err != nil {
		return invalid("result_ttl_ms: the topic for the results cannot be derived from the queue's name (%v); rename the queue", err)
	}
	if slices.Contains(s.Topics, topic) || s.DeadLetterTopic == topic {
		return invalid("result_ttl_ms: the queue stores its results in %q, so that cannot be one of its topics or its dead_letter_topic", topic)
	}
	return checkMillis("result_ttl_ms", s.ResultTTL, minMaxAge, maxMaxAge)
}

func (s *Settings) checkWhere() error {
	if s.Where == "" {
		return nil
	}
	if _, err := search.Compile(s.Where); err != nil {
		return invalid("where %.200q: %v", s.Where, err)
	}
	return nil
}

func (r *RateLimit) check() error {
	if r == nil {
		return nil
	}
	return cmp.Or(
		checkRange("rate_limit.deliveries", r.Deliveries, 1, maxRateDeliveries),
		checkMillis("rate_limit.period_ms", r.Period, minRatePeriod, maxRatePeriod),
	)
}

// newestSetting names the setting in use that needs the latest format, or returns "".
func (s *Settings) newestSetting() (name string, needs format.Feature) {
	switch {
	case s.ResultTTL != 0:
		return "result_ttl_ms", format.JobControls
	case s.ByPriority || len(s.TopicOrder) > 0:
		return "priority", format.JobControls
	case s.LatestPerKey:
		return "latest_per_key", format.JobControls
	case format.HasDeadLetterConfigs(s.KafkaConfigs):
		return "errors.deadletterqueue.*", format.GroupConfigs
	case s.Timeout != 0:
		return "timeout_ms", format.JobLimits
	case s.MaxAge != 0:
		return "max_age_ms", format.JobLimits
	case s.Push != nil && s.Push.ContentType != "":
		return "push.content_type", format.WebhookContentType
	case s.Where != "":
		return "where", format.DeliveryControls
	case s.RateLimit != nil:
		return "rate_limit", format.DeliveryControls
	case s.Push != nil && s.Push.Headers != nil:
		return "push.headers", format.DeliveryControls
	}
	return "", format.Queues
}

// check leaves the URL's syntax and destination to package push.
func (p *Push) check() error {
	if p == nil {
		return nil
	}
	if p.URL == "" {
		return invalid("push.url is empty: expected an http or https URL")
	}
	return cmp.Or(
		checkLength("push.url", len(p.URL), maxPushURLBytes, "bytes"),
		checkLength("push.authorization", len(p.Authorization), maxPushAuthBytes, "bytes"),
		checkRange("push.concurrency", p.Concurrency, 1, maxPushConcurrency),
		checkMillis("push.timeout_ms", p.Timeout, minPushTimeout, maxPushTimeout),
		p.checkHeaders(),
		p.checkContentType(),
	)
}
