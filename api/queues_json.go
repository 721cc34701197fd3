package api

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/queue"
)

// The values of the setting "ordering".
const (
	orderingNone = "none"
	orderingKey  = "key"
)

// The values of the setting "priority".
const (
	priorityNone   = "none"
	priorityTopics = "topics"
)

// queueListJSON is schema QueueList.
type queueListJSON struct {
	Queues        []queueJSON `json:"queues"`
	NextPageToken *string     `json:"next_page_token,omitempty"`
}

// queueJSON is schema Queue.
type queueJSON struct {
	Name          string   `json:"name"`
	Topics        []string `json:"topics"`
	From          string   `json:"from"`
	LockMs        int64    `json:"lock_ms"`
	TimeoutMs     int64    `json:"timeout_ms,omitempty"`
	MaxAgeMs      int64    `json:"max_age_ms,omitempty"`
	MaxDeliveries int      `json:"max_deliveries"`
	MaxLocked     int      `json:"max_locked"`
	BackoffMs     []int64  `json:"backoff_ms"`
	// DeadLetterTopic is nil if the topic is hidden, and points to nil if there is none.
	DeadLetterTopic **string       `json:"dead_letter_topic,omitempty"`
	DeadLetterOwner string         `json:"dead_letter_owner,omitempty"`
	Ordering        string         `json:"ordering"`
	Priority        string         `json:"priority,omitempty"`
	LatestPerKey    bool           `json:"latest_per_key,omitempty"`
	ResultTTLMs     int64          `json:"result_ttl_ms,omitempty"`
	Paused          bool           `json:"paused"`
	Where           string         `json:"where,omitempty"`
	RateLimit       *rateLimitJSON `json:"rate_limit,omitempty"`
	Push            *pushJSON      `json:"push"`
	NeedsOwner      bool           `json:"needs_owner,omitempty"`
	HasKafkaConfigs bool           `json:"has_kafka_configs,omitempty"`
	ChangedSecrets  []string       `json:"changed_secrets,omitempty"`
	Warnings        []string       `json:"warnings,omitempty"`
	CreatedAt       time.Time      `json:"created_at"`
	queueCountsJSON
	FilterError string               `json:"filter_error,omitempty"`
	Incomplete  bool                 `json:"incomplete,omitempty"`
	Partitions  []queuePartitionJSON `json:"partitions,omitzero"`
}

type queueCountsJSON = client.QueueCounts

// queuePartitionJSON is schema QueuePartition.
type queuePartitionJSON struct {
	Topic            string    `json:"topic"`
	Partition        int32     `json:"partition"`
	*queueCountsJSON           // nil if the partition is unavailable: zeros would look like an empty one
	Unavailable      bool      `json:"unavailable,omitempty"`
	LastFailure      string    `json:"last_failure,omitempty"`
	LastFailureAt    time.Time `json:"last_failure_at,omitzero"`
}

// pushJSON is schema QueuePush.
type pushJSON struct {
	URL              string    `json:"url"`
	Concurrency      int       `json:"concurrency"`
	TimeoutMs        int64     `json:"timeout_ms"`
	HasAuthorization bool      `json:"has_authorization"`
	HeaderNames      []string  `json:"header_names,omitempty"`
	Value            string    `json:"value,omitempty"`
	ContentType      string    `json:"content_type,omitempty"`
	Owner            string    `json:"owner,omitempty"`
	Secret           string    `json:"secret,omitempty"`
	Error            string    `json:"error,omitempty"`
	ErrorSince       time.Time `json:"error_since,omitzero"`
	Probing          bool      `json:"probing,omitempty"`
}

// queueJSON describes a queue without its secrets, and without the topics that the caller may not describe.
func (s *Server) queueJSON(who *auth.Identity, q *queue.Queue, status *queue.Status) queueJSON {
	set := &q.Settings
	hidden := func(topic string) bool { return !s.authz.MayDescribe(who, auth.Topic, topic) }
	out := queueJSON{
		Name: q.Name, Topics: slices.DeleteFunc(append([]string{}, listedTopics(set)...), hidden), From: startText(set.From),
		LockMs: set.Lock.Milliseconds(), MaxDeliveries: set.MaxDeliveries, MaxLocked: set.MaxLocked, BackoffMs: millisOf(set.Backoff),
		Ordering: orderingText(set.OrderByKey), Paused: set.Paused, CreatedAt: q.CreatedAt.UTC(), Partitions: []queuePartitionJSON{},
		Where: set.Where, TimeoutMs: set.Timeout.Milliseconds(), MaxAgeMs: set.MaxAge.Milliseconds(),
		Priority: priorityText(set), LatestPerKey: set.LatestPerKey, ResultTTLMs: set.ResultTTL.Milliseconds(),
		NeedsOwner:      s.isLockedOut(set.DeadLetterOwner) || s.isLockedOut(set.WhereOwner) || set.Push != nil && s.isLockedOut(set.Push.RunsAs()),
		HasKafkaConfigs: set.ReadUncommitted || len(set.KafkaConfigs) > 0,
	}
	if limit := set.RateLimit; limit != nil {
		out.RateLimit = &rateLimitJSON{new(limit.Deliveries), new(limit.Period.Milliseconds())}
	}
	if set.DeadLetterTopic == "" || !hidden(set.DeadLetterTopic) {
		out.DeadLetterTopic, out.DeadLetterOwner = new(optional(set.DeadLetterTopic)), deref(set.DeadLetterOwner).Principal
	}
	if p := set.Push; p != nil {
		out.Push = &pushJSON{
			URL: p.URL, Concurrency: p.Concurrency, TimeoutMs: p.Timeout.Milliseconds(), HasAuthorization: p.Authorization != "",
			Owner: p.Owner, Error: status.Push.Error, ErrorSince: deref(unixTime(status.Push.Since)), Probing: status.Push.Probing,
			Value: pushValue(p), ContentType: pushContentType(p, s.ext.contentTypes), HeaderNames: p.Headers.Names(),
		}
	}
	now := s.now().UnixMilli()
	for i := range status.Partitions {
		if p := status.Partitions[i]; slices.Contains(out.Topics, p.Topic) {
			p.LastFailure = visibleFailure(p.LastFailure, hidden)
			if p.LastFailure+p.FilterError != "" && !s.mayReadJobs(who, q.Name, p.Topic) {
				p.LastFailure, p.FilterError = withoutJobData(p.LastFailure), withoutJobData(p.FilterError)
			}
			out.addPartition(&p, now)
		}
	}
	return out
}

func (s *Server) mayReadJobs(who *auth.Identity, queue, topic string) bool {
	return s.authz.May(who, auth.Read, auth.Resource{Type: auth.Group, Name: queue}) && s.authz.May(who, auth.Read, authz.Topic(topic))
}

// failureKind matches the start of the failures that a node words itself, up to where they may quote a record.
// A handler's reason can start in the same way, so the pattern must not match any free text.
var failureKind = regexp.MustCompile(`^(where fails for offset \d+|where cannot be applied to offset \d+ yet|` +
	`cannot (read|write the dead letter of) offset \d+|the endpoint responded with \d{3}|the endpoint did not respond|` +
	`cannot store results|cannot connect to the endpoint|the lock expired|the consumer left|the job exceeded the queue's (timeout|max_age)_ms|` +
	`(released|rejected) by the worker|retention would delete the record before it is due|` +
	`nothing is delivered while the rate limit cannot be checked)`)

// withoutJobData reduces a failure to its kind, for a user who may not read the queue's jobs.
func withoutJobData(failure string) string {
	kind := failureKind.FindString(failure)
	if kind == failure {
		return failure
	}
	return cmp.Or(kind, "a job has failed") + "; for details, you need Read on the queue and its topic"
}

// visibleFailure removes the topic and the cause from the failure of a dead letter if that topic is
// hidden. It may be an earlier dead-letter topic of the queue, so its name is taken from the text.
func visibleFailure(text string, hidden func(topic string) bool) string {
	what, rest, _ := strings.Cut(text, " to ")
	if topic, _, _ := strings.Cut(rest, ":"); strings.HasPrefix(what, "cannot write the dead letter") && hidden(topic) {
		return what + "; to see why, you need Describe on the dead-letter topic"
	}
	return text
}

func (q *queueJSON) addPartition(p *queue.PartitionStatus, now int64) {
	out := queuePartitionJSON{
		Topic: p.Topic, Partition: p.Index, Unavailable: p.Unavailable, LastFailure: p.LastFailure, LastFailureAt: deref(unixTime(p.LastFailureAt)),
	}
	if p.Unavailable {
		q.Incomplete, q.Partitions = true, append(q.Partitions, out)
		return
	}
	out.queueCountsJSON = &queueCountsJSON{
		Waiting: p.Waiting, Locked: p.Locked, Delayed: p.Delayed, Dead: p.Dead, Expired: p.Expired, Blocked: string(p.Blocked),
	}
	if p.Oldest != 0 {
		out.OldestMs = max(now-p.Oldest, 0)
	}
	if q.FilterError == "" && p.FilterError != "" {
		q.FilterError = fmt.Sprintf("%s/%d: %s", p.Topic, p.Index, p.FilterError)
	}
	q.Waiting += p.Waiting
	q.Locked += p.Locked
	q.Delayed += p.Delayed
	q.Dead += p.Dead
	q.Expired += p.Expired
	q.OldestMs, q.Blocked = max(q.OldestMs, out.OldestMs), cmp.Or(q.Blocked, out.Blocked)
	q.Partitions = append(q.Partitions, out)
}

// startText is the inverse of parseStart.
func startText(start queue.Start) string {
	switch {
	case start.Latest:
		return fromLatest
	case start.Age > 0:
		return "-" + start.Age.String()
	case start.Time > 0:
		return time.UnixMilli(start.Time).UTC().Format(time.RFC3339Nano)
	}
	return fromEarliest
}

// listedTopics returns the topics in the order in which a client must send them to keep the settings.
func listedTopics(s *queue.Settings) []string {
	if len(s.TopicOrder) > 0 {
		return s.TopicOrder
	}
	return s.Topics
}

// priorityText is empty for the default, which an older node would reject if a client sent it back.
func priorityText(s *queue.Settings) string {
	if s.ByPriority {
		return priorityTopics
	}
	return ""
}

func orderingText(byKey bool) string {
	if byKey {
		return orderingKey
	}
	return orderingNone
}

func millisOf(list []time.Duration) []int64 {
	out := make([]int64, len(list))
	for i, d := range list {
		out[i] = d.Milliseconds()
	}
	return out
}

// pushContentType returns the setting in a form that PUT accepts on every node. Older nodes reject the
// field, and while there may be one, "record" is also what a queue gets without it.
func pushContentType(p *queue.Push, gate contentTypeGate) string {
	if p.ContentType == "" && gate != nil && gate.AllowsContentType() {
		return queue.ContentTypeRecord
	}
	return p.ContentType
}
