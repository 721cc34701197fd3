package queue

import (
	"slices"
	"time"
)

// Settings are what users configure for a queue. They are stored as JSON in the metadata log.
type Settings struct {
	Topics []string `json:"topics"`
	// From is where the queue starts in a topic when that topic is added to Topics.
	From Start         `json:"from"`
	Lock time.Duration `json:"lock"`
	// Timeout limits a delivery to a worker, and MaxAge how long after it first became due a record is delivered. 0: no limit.
	Timeout       time.Duration `json:"timeout,omitempty"`
	MaxAge        time.Duration `json:"max_age,omitempty"`
	MaxDeliveries int           `json:"max_deliveries"`
	// MaxLocked limits the locked records of each partition.
	MaxLocked int `json:"max_locked"`
	// Backoff is the delay after the first, second and later failures. The last entry
	// repeats, and an empty list means no delay.
	Backoff []time.Duration `json:"backoff,omitempty"`
	// DeadLetterTopic is empty if dead records are not copied anywhere.
	DeadLetterTopic string `json:"dead_letter_topic,omitempty"`
	// DeadLetterOwner is whose permission and quota apply to dead letters. It is nil if 0.3.0, which
	// ignores the field, was the last to change the queue, until recoverOwners finds it.
	DeadLetterOwner *Owner `json:"dead_letter_owner,omitempty"`
	OrderByKey      bool   `json:"order_by_key,omitempty"`
	Paused          bool   `json:"paused,omitempty"`
	ReadUncommitted bool   `json:"read_uncommitted,omitempty"`
	// Where is a search expression that records must match to be delivered. Empty: all are.
	Where string `json:"where,omitempty"`
	// WhereOwner has set Where, which may use the schemas that this user may read.
	WhereOwner *Owner     `json:"where_owner,omitempty"`
	RateLimit  *RateLimit `json:"rate_limit,omitempty"`
	Push       *Push      `json:"push,omitempty"`
	// ResultTTL is how long the results of jobs are kept. 0: none are.
	ResultTTL time.Duration `json:"result_ttl,omitempty"`
	// ByPriority delivers the topics in the order of TopicOrder, which is empty without it. Topics stays sorted.
	ByPriority bool     `json:"by_priority,omitempty"`
	TopicOrder []string `json:"topic_order,omitempty"`
	// LatestPerKey skips a record that waits for a delivery once its key has a later job.
	LatestPerKey bool `json:"latest_per_key,omitempty"`
	// KafkaConfigs are the configs of a share group that were set, as the client wrote them.
	KafkaConfigs map[string]string `json:"kafka_configs,omitempty"`
}

// Rank returns the place of a topic in the queue's priority, from 0. Without a priority, all topics have rank 0.
func (s *Settings) Rank(topic string) int { return max(slices.Index(s.TopicOrder, topic), 0) }

// lane returns the name under which a topic's partitions take turns: the topic with a priority, and otherwise "".
func (s *Settings) lane(topic string) string {
	if s.ByPriority {
		return topic
	}
	return ""
}

// orderTopics makes TopicOrder list exactly the topics. Those that it lacks, such as a Kafka client has added, come last.
func (s *Settings) orderTopics() {
	var order []string
	for _, topic := range slices.Concat(s.TopicOrder, s.Topics) {
		if s.ByPriority && slices.Contains(s.Topics, topic) && !slices.Contains(order, topic) {
			order = append(order, topic)
		}
	}
	s.TopicOrder = order
}

// ResultTopic returns the name of the topic that has the results of a queue.
func ResultTopic(queue string) string { return queue + ".results" }

// Start is a position in a topic. The zero value is its earliest record.
type Start struct {
	Latest bool `json:"latest,omitempty"`
	// Time, in Unix milliseconds, selects the first record at or after it.
	Time int64 `json:"time,omitempty"`
	// Age selects the first record that is at most this old (Kafka's by_duration).
	Age time.Duration `json:"age,omitempty"`
}

// RateLimit limits the deliveries of a queue in the whole cluster. It is immutable.
type RateLimit struct {
	Deliveries int           `json:"deliveries"`
	Period     time.Duration `json:"period"`
}

// PushHeaders are the custom headers of webhooks, by canonical name. They are immutable, and their values are secret.
type PushHeaders map[string]string

// Push configures delivery to an HTTP endpoint.
type Push struct {
	URL string `json:"url"`
	// Secret signs requests. PreviousSecret also does until PreviousExpires (Unix milliseconds).
	Secret          string       `json:"secret"`
	PreviousSecret  string       `json:"previous_secret,omitempty"`
	PreviousExpires int64        `json:"previous_expires,omitempty"`
	Authorization   string       `json:"authorization,omitempty"`
	Headers         *PushHeaders `json:"headers,omitempty"` // a pointer keeps Push comparable
	// Concurrency limits the requests in flight from each node.
	Concurrency int           `json:"concurrency"`
	Timeout     time.Duration `json:"timeout"`
	// Decoded sends values that have a schema as JSON.
	Decoded bool `json:"decoded,omitempty"`
	// ContentType is ContentTypeAuto, ContentTypeRecord or a media type. ContentTypeRecord is stored as "",
	// which is what queues of earlier releases have. When push is turned on, "" selects the default.
	ContentType string `json:"content_type,omitempty"`
	// Owner is the principal whose permissions and quota apply. It is empty without authentication.
	Owner string `json:"owner,omitempty"`
	Login *Login `json:"login,omitempty"` // of Owner; SetOwner sets both
	// GoneAt, in Unix milliseconds, is when a 410 response paused the queue. Resuming clears it.
	GoneAt int64 `json:"gone_at,omitempty"`
}

// Values of Push.ContentType.
const (
	// ContentTypeAuto sends JSON as application/json, unless its record has a more specific type.
	ContentTypeAuto = "auto"
	// ContentTypeRecord sends the record's content-type header, or application/octet-stream.
	ContentTypeRecord = "record"
)

// Defaults of Push.
const (
	DefaultPushConcurrency = 16
	DefaultPushTimeout     = 15 * time.Second
)

// Defaults returns the settings of a queue that is created over HTTP.
func Defaults(name string) Settings {
	s := KafkaDefaults()
	s.From, s.ReadUncommitted, s.DeadLetterTopic = Start{}, false, name+".dead"
	s.Backoff = []time.Duration{time.Second, 10 * time.Second, time.Minute, 10 * time.Minute}
	return s
}

// KafkaDefaults returns the settings of a queue that a Kafka client creates.
func KafkaDefaults() Settings {
	return Settings{From: Start{Latest: true}, Lock: 30 * time.Second, MaxDeliveries: 5, MaxLocked: 2000, ReadUncommitted: true}
}
