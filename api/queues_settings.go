package api

import (
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/queue/push"
	"github.com/chroniklog/chronik/server/when"
)

const (
	// secretOverlap is how long webhooks are also signed with the secret that a rotation replaced.
	secretOverlap = 24 * time.Hour
	// maxAuthorization is the usual limit of a header in HTTP servers.
	maxAuthorization = 8 << 10
)

// queueSettingsJSON is schema QueueSettings.
type queueSettingsJSON struct {
	Topics          []string          `json:"topics"`
	From            *string           `json:"from"`
	LockMs          *int64            `json:"lock_ms"`
	TimeoutMs       *int64            `json:"timeout_ms"`
	MaxAgeMs        *int64            `json:"max_age_ms"`
	MaxDeliveries   *int              `json:"max_deliveries"`
	MaxLocked       *int              `json:"max_locked"`
	BackoffMs       []*int64          `json:"backoff_ms"`
	DeadLetterTopic *string           `json:"dead_letter_topic"`
	Ordering        *string           `json:"ordering"`
	Priority        *string           `json:"priority"`
	LatestPerKey    *bool             `json:"latest_per_key"`
	ResultTTLMs     *int64            `json:"result_ttl_ms"`
	Paused          *bool             `json:"paused"`
	Where           *string           `json:"where"`
	RateLimit       *rateLimitJSON    `json:"rate_limit"`
	Push            *pushSettingsJSON `json:"push"`
	StateFrom       *string           `json:"state_from"`
	ValidateOnly    bool              `json:"validate_only"`
	queueReadOnlyJSON
}

// queueReadOnlyJSON has the other fields of queueJSON. They are ignored, so that a client can send back what it got.
type queueReadOnlyJSON struct {
	Name            string   `json:"name"`
	DeadLetterOwner string   `json:"dead_letter_owner"`
	NeedsOwner      bool     `json:"needs_owner"`
	HasKafkaConfigs bool     `json:"has_kafka_configs"`
	ChangedSecrets  []string `json:"changed_secrets"`
	Warnings        []string `json:"warnings"`
	CreatedAt       any      `json:"created_at"`
	queueCountsJSON
	FilterError string            `json:"filter_error"`
	Incomplete  bool              `json:"incomplete"`
	Partitions  []json.RawMessage `json:"partitions"`
}

// rateLimitJSON is schema QueueRateLimit.
type rateLimitJSON struct {
	Deliveries *int   `json:"deliveries"`
	PeriodMs   *int64 `json:"period_ms"`
}

// pushSettingsJSON is schema QueuePushSettings.
type pushSettingsJSON struct {
	URL           *string            `json:"url"`
	Concurrency   *int               `json:"concurrency"`
	TimeoutMs     *int64             `json:"timeout_ms"`
	Authorization *string            `json:"authorization"`
	Value         *string            `json:"value"`
	ContentType   *string            `json:"content_type"`
	Headers       map[string]*string `json:"headers"`
	Secret        *string            `json:"secret"`
	RotateSecret  bool               `json:"rotate_secret"`
	pushReadOnlyJSON
}

// pushReadOnlyJSON is queueReadOnlyJSON for pushJSON.
type pushReadOnlyJSON struct {
	// HasAuthorization stands for the stored header, which responses omit. It keeps PUT from removing it.
	HasAuthorization bool `json:"has_authorization"`
	// HeaderNames does the same for the custom headers.
	HeaderNames []string `json:"header_names"`
	Owner       string   `json:"owner"`
	Error       string   `json:"error"`
	ErrorSince  any      `json:"error_since"`
	Probing     bool     `json:"probing"`
}

// settingsChange is what a request does to the settings of a queue. apply depends only on these
// fields, because it runs again after a concurrent change.
type settingsChange struct {
	queueSettingsJSON
	name     string
	replace  bool            // omitted settings get their defaults
	nulls    map[string]bool // the fields that are null, such as "push.authorization"
	owner    *auth.Identity
	accounts *auth.Accounts          // nil without authentication
	hidden   func(topic string) bool // the caller may not describe it
	now      time.Time
	secret   string // the signing secret, if a new one is needed
}

// readSettingsChange decodes a body that checkInput has validated.
func readSettingsChange(r *http.Request, c *settingsChange) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, &c.queueSettingsJSON); err != nil {
		return err
	}
	if c.Push != nil {
		c.secret = push.NewSecret()
	}
	c.nulls = map[string]bool{}
	return findNulls(c.nulls, "", body)
}

// findNulls adds the paths of an object's null fields. They are in lower case, because encoding/json ignores case.
func findNulls(nulls map[string]bool, prefix string, object []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(object, &fields); err != nil {
		return err
	}
	for name, value := range fields {
		switch path := prefix + strings.ToLower(name); value[0] {
		case 'n':
			nulls[path] = true
		case '{':
			if err := findNulls(nulls, path+".", value); err != nil {
				return err
			}
		}
	}
	return nil
}

// resets reports whether a setting gets its default unless the request has a value for it.
func (c *settingsChange) resets(field string) bool { return c.replace || c.nulls[field] }

// merge sets one setting to the request's value, resets it, or leaves it as it is.
func merge[T any](setting, value *T, reset bool, defaultValue T) {
	if value != nil {
		*setting = *value
	} else if reset {
		*setting = defaultValue
	}
}

// apply returns the changed settings. current is nil for a new queue, and is not modified. The
// catalog checks the ranges.
func (c *settingsChange) apply(current *queue.Settings) (s queue.Settings, err error) {
	defaults := queue.Defaults(c.name)
	if s = defaults; current != nil {
		s = *current
	}
	if c.Topics != nil || c.resets("topics") {
		staysEmpty := c.Topics != nil && current != nil && len(s.Topics) == 0 // a Kafka client has created the queue
		if len(c.Topics) == 0 && !staysEmpty || len(c.Topics) > queue.MaxTopics {
			return s, problem.InvalidField("topics", "expected 1 to %d topic names, got %d", queue.MaxTopics, len(c.Topics))
		}
		s.Topics = slices.Compact(slices.Sorted(slices.Values(c.Topics)))
	}
	from, err := parseStart(c.From, c.now)
	if err != nil {
		return s, err
	}
	byKey, err := parseChoice("ordering", orderingNone, orderingKey, c.Ordering)
	if err != nil {
		return s, err
	}
	if slices.Contains(c.BackoffMs, nil) { // JavaScript sends NaN and Infinity as null
		return s, problem.InvalidField("backoff_ms", "expected a list of milliseconds, but an entry is null")
	}
	if c.DeadLetterTopic != nil && *c.DeadLetterTopic == "" {
		return s, problem.InvalidField("dead_letter_topic", "is empty: use a topic name, or null to turn dead letters off")
	}
	if c.StateFrom != nil && strings.TrimSpace(*c.StateFrom) == "" {
		return s, problem.InvalidField("state_from", "is empty: use the name of another queue, or omit the field")
	}
	if c.Where != nil && strings.TrimSpace(*c.Where) == "" {
		return s, problem.InvalidField("where", `is empty: use a condition such as json.type == "paid", or null to deliver all records`)
	}
	if err := cmp.Or(rejectZeroLimit("timeout_ms", c.TimeoutMs), rejectZeroLimit("max_age_ms", c.MaxAgeMs)); err != nil {
		return s, err
	}
	if c.ResultTTLMs != nil && *c.ResultTTLMs == 0 {
		return s, problem.InvalidField("result_ttl_ms", "is 0: use a number of milliseconds, or null to keep no results")
	}
	if err := c.applyPriority(&s); err != nil {
		return s, err
	}
	if c.nulls["dead_letter_topic"] {
		defaults.DeadLetterTopic = ""
	} else if current != nil && s.DeadLetterTopic != "" && c.hidden(s.DeadLetterTopic) {
		defaults.DeadLetterTopic = s.DeadLetterTopic // GET omits it for this caller
	}
	merge(&s.From, from, c.resets("from"), defaults.From)
	merge(&s.Lock, durationOf(c.LockMs), c.resets("lock_ms"), defaults.Lock)
	merge(&s.Timeout, durationOf(c.TimeoutMs), c.resets("timeout_ms"), 0)
	merge(&s.MaxAge, durationOf(c.MaxAgeMs), c.resets("max_age_ms"), 0)
	merge(&s.ResultTTL, durationOf(c.ResultTTLMs), c.resets("result_ttl_ms"), 0)
	merge(&s.LatestPerKey, c.LatestPerKey, c.resets("latest_per_key"), false)
	merge(&s.MaxDeliveries, c.MaxDeliveries, c.resets("max_deliveries"), defaults.MaxDeliveries)
	merge(&s.MaxLocked, c.MaxLocked, c.resets("max_locked"), defaults.MaxLocked)
	merge(&s.Backoff, durationsOf(c.BackoffMs), c.resets("backoff_ms"), defaults.Backoff)
	merge(&s.DeadLetterTopic, c.DeadLetterTopic, c.resets("dead_letter_topic"), defaults.DeadLetterTopic)
	if current != nil && (s.DeadLetterTopic == "") != (current.DeadLetterTopic == "") {
		// Dead letters that are turned on over HTTP must have their records, whatever a Kafka client has chosen before.
		s.KafkaConfigs = maps.Clone(s.KafkaConfigs)
		maps.DeleteFunc(s.KafkaConfigs, func(name, value string) bool {
			copiesRecords := name == "errors.deadletterqueue.copy.record.enable" && value == "true"
			return strings.HasPrefix(name, "errors.deadletterqueue.") && !copiesRecords
		})
	}
	merge(&s.OrderByKey, byKey, c.resets("ordering"), defaults.OrderByKey)
	// An operator, a 410 response or a restore pauses a queue, and the next deployment's PUT must not undo that.
	merge(&s.Paused, c.Paused, !c.replace && c.nulls["paused"], defaults.Paused)
	merge(&s.Where, trimmed(c.Where), c.resets("where"), "")
	if s.Where == "" {
		s.WhereOwner = nil
	} else if c.Where != nil {
		s.WhereOwner = queue.NewOwner(c.owner, c.accounts)
	}
	if s.RateLimit, err = c.applyRateLimit(s.RateLimit); err != nil {
		return s, err
	}
	s.Push, err = c.applyPush(s.Push)
	return s, err
}

// applyPriority follows the change of the topics. Only a queue with a priority remembers their order.
func (c *settingsChange) applyPriority(s *queue.Settings) error {
	byTopics, err := parseChoice("priority", priorityNone, priorityTopics, c.Priority)
	if err != nil {
		return err
	}
	merge(&s.ByPriority, byTopics, c.resets("priority"), false)
	switch {
	case !s.ByPriority:
		s.TopicOrder = nil
	case c.Topics != nil:
		s.TopicOrder = c.Topics
	case len(s.TopicOrder) == 0 && len(s.Topics) > 1:
		return problem.InvalidField("priority", "needs the order of the topics; also send topics, with the most urgent topic first")
	}
	return nil
}

// rejectZeroLimit rejects a limit that the catalog would take for none.
func rejectZeroLimit(field string, ms *int64) error {
	if ms != nil && *ms == 0 {
		return problem.InvalidField(field, "is 0: use a number of milliseconds, or null for no limit")
	}
	return nil
}

func (c *settingsChange) applyRateLimit(current *queue.RateLimit) (*queue.RateLimit, error) {
	if c.resets("rate_limit") {
		current = nil
	}
	in := c.RateLimit
	if in == nil {
		return current, nil
	}
	if in.Deliveries == nil && (current == nil || c.nulls["rate_limit.deliveries"]) {
		return nil, problem.InvalidField("rate_limit.deliveries", `is required; to remove the limit, send "rate_limit": null`)
	}
	limit := deref(current)
	merge(&limit.Deliveries, in.Deliveries, false, 0)
	merge(&limit.Period, durationOf(in.PeriodMs), current == nil || c.nulls["rate_limit.period_ms"], time.Second)
	return &limit, nil
}

// applyPush returns the changed push settings. The caller becomes the owner with any change of the
// queue: otherwise a user could have records delivered on another user's permissions and quota.
func (c *settingsChange) applyPush(current *queue.Push) (*queue.Push, error) {
	in := c.Push
	if in == nil && (current == nil || c.resets("push")) {
		return nil, nil
	}
	p := queue.Push{Secret: c.secret, Concurrency: queue.DefaultPushConcurrency, Timeout: queue.DefaultPushTimeout}
	if current != nil {
		p = *current
	}
	if p.SetOwner(c.owner, c.accounts); in == nil {
		return &p, nil
	}
	decoded, err := parseChoice("push.value", pushRaw, pushDecoded, in.Value)
	if err != nil {
		return nil, err
	}
	if err := c.applyContentType(&p); err != nil {
		return nil, err
	}
	previousURL := p.URL
	merge(&p.Decoded, decoded, c.resets("push.value"), false)
	merge(&p.URL, trimmed(in.URL), c.resets("push.url"), "")
	merge(&p.Concurrency, in.Concurrency, c.resets("push.concurrency"), queue.DefaultPushConcurrency)
	merge(&p.Timeout, durationOf(in.TimeoutMs), c.resets("push.timeout_ms"), queue.DefaultPushTimeout)
	removed := c.nulls["push.authorization"] || c.replace && !in.HasAuthorization
	// Another endpoint must not receive the credentials of this one.
	merge(&p.Authorization, trimmed(in.Authorization), removed || p.URL != previousURL, "")
	switch {
	case p.URL == "":
		return nil, problem.InvalidField("push.url", `is required; to turn push off, send "push": null`)
	case p.Authorization != "" && !request.IsPlainText(p.Authorization, maxAuthorization):
		return nil, problem.InvalidField("push.authorization",
			`expected a header value such as "Bearer TOKEN": at most %d bytes, without line breaks or control characters`, maxAuthorization)
	}
	if p.URL != previousURL {
		if err := c.checkHeadersSentAgain(deref(p.Headers)); err != nil {
			return nil, err
		}
		p.Headers = nil
	}
	if p.Headers, err = c.applyHeaders(p.Headers); err != nil {
		return nil, err
	}
	return &p, c.applySecret(&p, current == nil)
}

// checkHeadersSentAgain rejects a change of the URL that asks to keep a stored header.
func (c *settingsChange) checkHeadersSentAgain(stored queue.PushHeaders) error {
	sent := map[string]bool{}
	for name := range c.Push.Headers {
		sent[canonicalHeader(name)] = true
	}
	for _, kept := range c.Push.HeaderNames {
		if name := canonicalHeader(kept); stored[name] != "" && !sent[name] && !c.nulls["push.headers"] {
			return problem.InvalidField("push.header_names", "cannot keep %s, because a new url discards the stored headers; "+
				"send their values again in push.headers, or omit push.header_names", problem.Quote(name))
		}
	}
	return nil
}

// parseStart parses the setting "from". A relative time stays relative, so that repeating a PUT changes nothing.
func parseStart(from *string, now time.Time) (*queue.Start, error) {
	if from == nil {
		return nil, nil
	}
	text := strings.TrimSpace(*from)
	if latest := strings.EqualFold(text, fromLatest); latest || strings.EqualFold(text, fromEarliest) {
		return &queue.Start{Latest: latest}, nil
	}
	switch at, err := when.Parse(text, now.UTC()); {
	case err != nil:
		return nil, problem.InvalidField("from", "expected earliest, latest or a time, got %s; %v", problem.Quote(text), err)
	case text[0] != '-' || at.UnixMilli() == 0:
		return &queue.Start{Time: at.UnixMilli()}, nil
	default:
		return &queue.Start{Age: now.Sub(at), Latest: now.Equal(at)}, nil
	}
}

// parseChoice parses a setting that is either off or on, and reports whether it is on.
func parseChoice(field, off, on string, value *string) (*bool, error) {
	if value == nil {
		return nil, nil
	}
	text := strings.ToLower(strings.TrimSpace(*value))
	if text != off && text != on {
		return nil, problem.InvalidField(field, "expected %s or %s, got %s", off, on, problem.Quote(*value))
	}
	return new(text == on), nil
}

// The values of the setting "push.value".
const pushRaw, pushDecoded = "raw", "decoded"

// pushValue returns the setting "push.value", or "" for the default.
func pushValue(p *queue.Push) string {
	if p.Decoded {
		return pushDecoded
	}
	return ""
}

func trimmed(text *string) *string {
	if text == nil {
		return nil
	}
	return new(strings.TrimSpace(*text))
}

// durationOf converts milliseconds. It saturates, so that an overflow cannot pass the range check.
func durationOf(ms *int64) *time.Duration {
	if ms == nil {
		return nil
	}
	const most = int64(math.MaxInt64 / time.Millisecond)
	return new(time.Duration(min(max(*ms, -most), most)) * time.Millisecond)
}

func durationsOf(ms []*int64) *[]time.Duration {
	if ms == nil {
		return nil
	}
	var list []time.Duration
	for i := range ms {
		list = append(list, *durationOf(ms[i]))
	}
	return &list
}
