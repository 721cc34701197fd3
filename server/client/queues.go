package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"
)

// Queue is a work queue with its settings and the counts of all its partitions.
type Queue struct {
	Name            string     `json:"name"`
	Topics          []string   `json:"topics"`
	From            string     `json:"from"`
	LockMs          int64      `json:"lock_ms"`
	TimeoutMs       int64      `json:"timeout_ms,omitempty"` // 0: no limit
	MaxAgeMs        int64      `json:"max_age_ms,omitempty"` // 0: no limit
	MaxDeliveries   int        `json:"max_deliveries"`
	MaxLocked       int        `json:"max_locked"`
	BackoffMs       []int64    `json:"backoff_ms"`
	DeadLetterTopic *string    `json:"dead_letter_topic"`           // nil: none, or the user may not describe it
	DeadLetterOwner string     `json:"dead_letter_owner,omitempty"` // whose permission and quota apply to dead letters
	Ordering        string     `json:"ordering"`                    // none or key
	Priority        string     `json:"priority,omitempty"`          // "topics" if Topics are ordered, most urgent first
	LatestPerKey    bool       `json:"latest_per_key,omitempty"`
	ResultTTLMs     int64      `json:"result_ttl_ms,omitempty"` // 0: the queue keeps no results
	Paused          bool       `json:"paused"`
	Where           string     `json:"where,omitempty"`        // only matching records are delivered
	FilterError     string     `json:"filter_error,omitempty"` // why Where fails on all recent records, or cannot be applied
	RateLimit       *RateLimit `json:"rate_limit,omitempty"`
	Push            *QueuePush `json:"push"`
	NeedsOwner      bool       `json:"needs_owner,omitempty"`       // an owner can no longer log in
	HasKafkaConfigs bool       `json:"has_kafka_configs,omitempty"` // it has settings that only Kafka clients see
	ChangedSecrets  []string   `json:"changed_secrets,omitempty"`   // only in the response to ValidateOnly
	Warnings        []string   `json:"warnings,omitempty"`          // in the response to a change: what it repeats, skips or discards
	CreatedAt       time.Time  `json:"created_at"`
	QueueCounts
	Incomplete bool             `json:"incomplete,omitempty"` // the counts omit partitions that are unavailable
	Partitions []QueuePartition `json:"partitions,omitempty"` // only from Client.Queue
}

// RateLimit limits the deliveries of a queue in the whole cluster.
type RateLimit struct {
	Deliveries int   `json:"deliveries"`
	PeriodMs   int64 `json:"period_ms,omitempty"` // 0: one second
}

// QueueCounts describe the records of a queue or of one partition.
type QueueCounts struct {
	Waiting  int64  `json:"waiting"`
	Locked   int64  `json:"locked"`
	Delayed  int64  `json:"delayed"`
	Dead     int64  `json:"dead"`
	Expired  int64  `json:"expired"`           // deleted from the topic before they were done
	OldestMs int64  `json:"oldest_ms"`         // age of the oldest unfinished record that is due
	Blocked  string `json:"blocked,omitempty"` // why no new records are delivered
}

// QueuePartition is one partition of a Queue.
type QueuePartition struct {
	TopicPartition
	QueueCounts
	Unavailable   bool      `json:"unavailable,omitempty"` // its leader did not respond, and the counts are zero
	LastFailure   string    `json:"last_failure,omitempty"`
	LastFailureAt time.Time `json:"last_failure_at,omitzero"`
}

// QueuePush describes the delivery of a Queue to an HTTP endpoint.
type QueuePush struct {
	URL              string    `json:"url"`
	Concurrency      int       `json:"concurrency"`
	TimeoutMs        int64     `json:"timeout_ms"`
	Value            string    `json:"value,omitempty"`
	ContentType      string    `json:"content_type,omitempty"` // empty means "record"
	HasAuthorization bool      `json:"has_authorization"`
	HeaderNames      *[]string `json:"header_names,omitempty"` // nil: no custom headers; a pointer keeps QueuePush comparable
	Owner            string    `json:"owner,omitempty"`
	Secret           string    `json:"secret,omitempty"` // only in the response that generated it
	Error            string    `json:"error,omitempty"`
	ErrorSince       time.Time `json:"error_since,omitzero"`
	Probing          bool      `json:"probing,omitempty"` // delivery has stopped until a probe succeeds
}

// QueueSpec holds the settings to send. A zero field has its default in a new queue, and is unchanged in an existing one.
type QueueSpec struct {
	Topics          []string   `json:"topics,omitempty"`
	From            string     `json:"from,omitempty"` // earliest, latest or a time
	LockMs          int64      `json:"lock_ms,omitempty"`
	TimeoutMs       int64      `json:"timeout_ms,omitempty"` // the time limit of each delivery to a worker
	MaxAgeMs        int64      `json:"max_age_ms,omitempty"` // a job is not delivered later than this after it became due
	MaxDeliveries   int        `json:"max_deliveries,omitempty"`
	MaxLocked       int        `json:"max_locked,omitempty"`
	BackoffMs       []int64    `json:"backoff_ms,omitzero"` // empty but not nil: no backoff
	DeadLetterTopic string     `json:"dead_letter_topic,omitempty"`
	Ordering        string     `json:"ordering,omitempty"`
	Priority        string     `json:"priority,omitempty"`       // "topics" delivers earlier Topics first, so set them too
	LatestPerKey    bool       `json:"latest_per_key,omitempty"` // a waiting or delayed job is skipped once its key has a later job
	ResultTTLMs     int64      `json:"result_ttl_ms,omitempty"`  // how long the results of jobs are kept
	Paused          *bool      `json:"paused,omitempty"`
	Where           string     `json:"where,omitempty"` // a search expression
	RateLimit       *RateLimit `json:"rate_limit,omitempty"`
	Push            *PushSpec  `json:"push,omitempty"`
	StateFrom       string     `json:"state_from,omitempty"`    // the queue whose state the added topics start with
	ValidateOnly    bool       `json:"validate_only,omitempty"` // check the request, and change nothing

	NoDeadLetters  bool `json:"-"` // overrides DeadLetterTopic
	NoPush         bool `json:"-"` // overrides Push
	NoWhere        bool `json:"-"` // overrides Where
	NoRateLimit    bool `json:"-"` // overrides RateLimit
	NoTimeout      bool `json:"-"` // overrides TimeoutMs
	NoMaxAge       bool `json:"-"` // overrides MaxAgeMs
	NoPriority     bool `json:"-"` // overrides Priority
	NoLatestPerKey bool `json:"-"` // overrides LatestPerKey
	NoResultTTL    bool `json:"-"` // overrides ResultTTLMs
}

// PushSpec is the part of a QueueSpec that configures push delivery.
type PushSpec struct {
	URL           string       `json:"url,omitempty"`
	Concurrency   int          `json:"concurrency,omitempty"`
	TimeoutMs     int64        `json:"timeout_ms,omitempty"`
	Authorization string       `json:"authorization,omitempty"` // the value of the Authorization header
	Value         string       `json:"value,omitempty"`         // ValueDecoded sends records as JSON
	ContentType   string       `json:"content_type,omitempty"`  // "auto", "record" or a media type
	RotateSecret  bool         `json:"rotate_secret,omitempty"`
	Secret        string       `json:"secret,omitempty"`  // "whsec_" and base64, instead of a generated signing secret
	Headers       *PushHeaders `json:"headers,omitempty"` // a pointer keeps PushSpec comparable

	NoAuthorization bool `json:"-"` // overrides Authorization
	NoDecoding      bool `json:"-"` // overrides Value
}

// PushHeaders are custom request headers by name. A nil value removes a header, and those that are not named stay.
type PushHeaders map[string]*string

// MarshalJSON writes null for the settings that are turned off.
func (s QueueSpec) MarshalJSON() ([]byte, error) {
	type fields QueueSpec
	return marshalWithNulls(fields(s), map[string]bool{
		"dead_letter_topic": s.NoDeadLetters, "push": s.NoPush, "where": s.NoWhere, "rate_limit": s.NoRateLimit,
		"timeout_ms": s.NoTimeout, "max_age_ms": s.NoMaxAge, "priority": s.NoPriority, "latest_per_key": s.NoLatestPerKey,
		"result_ttl_ms": s.NoResultTTL,
	})
}

// MarshalJSON writes null for the settings that are turned off.
func (s PushSpec) MarshalJSON() ([]byte, error) {
	type fields PushSpec
	return marshalWithNulls(fields(s), map[string]bool{"authorization": s.NoAuthorization, "value": s.NoDecoding})
}

func marshalWithNulls(object any, isNull map[string]bool) ([]byte, error) {
	text, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return nil, err
	}
	for name, null := range isNull {
		if null {
			fields[name] = json.RawMessage("null")
		}
	}
	return json.Marshal(fields)
}

// Queues calls each for every queue whose name begins with prefix, in order.
func (c *Client) Queues(ctx context.Context, prefix string, each func(Queue) error) error {
	return eachItem(ctx, c, "queues", prefix, url.Values{}, each)
}

// Queue describes a queue and its partitions.
func (c *Client) Queue(ctx context.Context, name string) (Queue, error) {
	return callFor[Queue](ctx, c, http.MethodGet, Path("queues", name), nil)
}

// QueueActivity has the workers of a queue and its recent throughput. A node that restarts loses its part of the history.
type QueueActivity struct {
	Workers    []QueueWorker `json:"workers"`
	History    []QueueMinute `json:"history"`              // the last hour, oldest first
	Incomplete bool          `json:"incomplete,omitempty"` // a node did not respond
}

// QueueWorker is a worker that holds jobs, or has recently asked for a job.
type QueueWorker struct {
	Name   string `json:"name"` // untrusted
	Locked int64  `json:"locked"`
}

// QueueMinute counts the jobs that were accepted, and the deliveries that failed, in the minute from Time.
type QueueMinute struct {
	Time      time.Time `json:"time"`
	Completed int64     `json:"completed"`
	Failed    int64     `json:"failed"`
}

// QueueActivity returns the workers of a queue and its recent throughput.
func (c *Client) QueueActivity(ctx context.Context, name string) (QueueActivity, error) {
	return callFor[QueueActivity](ctx, c, http.MethodGet, Path("queues", name, "activity"), nil)
}

// CreateQueue creates a queue. If it exists, nothing changes and the error is a [*Problem] with the code queue_exists.
func (c *Client) CreateQueue(ctx context.Context, name string, spec QueueSpec) (q Queue, err error) {
	header := http.Header{"Content-Type": {"application/json"}, "If-None-Match": {"*"}}
	err = c.callWithHeader(ctx, http.MethodPut, Path("queues", name), header, spec, &q)
	return q, err
}

// AlterQueue changes the settings that are set in spec.
func (c *Client) AlterQueue(ctx context.Context, name string, spec QueueSpec) (Queue, error) {
	return callFor[Queue](ctx, c, http.MethodPatch, Path("queues", name), spec)
}

// DeleteQueue deletes a queue and its delivery state. Its topics and dead letters remain.
func (c *Client) DeleteQueue(ctx context.Context, name string) error {
	return c.Call(ctx, http.MethodDelete, Path("queues", name), nil, nil)
}

// RedriveQueue delivers all dead records of a queue again, and returns their number.
func (c *Client) RedriveQueue(ctx context.Context, name string) (int64, error) {
	response, err := c.redrive(ctx, name, nil)
	return response.Redriven, err
}

// PurgeQueue cancels the waiting, delayed and locked jobs of a queue, and with includeDead the dead ones. It returns their
// number. A retry also cancels the records that were written in between.
func (c *Client) PurgeQueue(ctx context.Context, name string, includeDead bool) (int64, error) {
	body := map[string]bool{"include_dead": includeDead}
	response, err := callFor[struct{ Purged int64 }](ctx, c, http.MethodPost, Path("queues", name, "purge"), body)
	return response.Purged, err
}
