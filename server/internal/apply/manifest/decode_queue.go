package manifest

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/when"
)

// defaultQueue returns the settings that a queue has unless its entry says otherwise.
func defaultQueue(name string) client.QueueSpec {
	d := queue.Defaults(name)
	spec := client.QueueSpec{
		From: "earliest", LockMs: d.Lock.Milliseconds(), MaxDeliveries: d.MaxDeliveries, MaxLocked: d.MaxLocked,
		DeadLetterTopic: d.DeadLetterTopic, Ordering: "none",
	}
	for _, delay := range d.Backoff {
		spec.BackoffMs = append(spec.BackoffMs, delay.Milliseconds())
	}
	return spec
}

func decodeQueue(o *object) {
	q := Queue{At: o.at(o.node), Name: o.required("name", queue.CheckName), Paused: o.bool("paused")}
	d := defaultQueue(q.Name)
	q.Spec = client.QueueSpec{
		Topics: o.orderedNames("topics"), From: o.start(), LockMs: o.millis("lock_ms", d.LockMs), TimeoutMs: o.millis("timeout_ms", 0),
		MaxAgeMs: o.millis("max_age_ms", 0), MaxDeliveries: o.count("max_deliveries", 32, d.MaxDeliveries),
		MaxLocked: o.count("max_locked", 32, d.MaxLocked), BackoffMs: d.BackoffMs, DeadLetterTopic: d.DeadLetterTopic,
		Ordering: o.choice("ordering", "none", "key"), Where: strings.TrimSpace(o.string("where", "")),
		StateFrom: strings.TrimSpace(o.string("state_from", "")), LatestPerKey: o.bool("latest_per_key"), ResultTTLMs: o.millis("result_ttl_ms", 0),
	}
	// As in a node's responses, the default priority is omitted, and only a priority gives the topics an order.
	if o.choice("priority", "none", "topics") == "topics" {
		q.Spec.Priority = "topics"
	} else {
		slices.Sort(q.Spec.Topics)
	}
	if len(q.Spec.Topics) == 0 {
		o.failf(o.place("topics"), "a queue needs the field topics, with at least one name")
	}
	if n := o.get("backoff_ms"); n != nil {
		q.Spec.BackoffMs = []int64{}
		for _, delay := range o.list("backoff_ms") {
			if n.Value != "none" {
				q.Spec.BackoffMs = append(q.Spec.BackoffMs, o.duration(delay, "an entry of backoff_ms", 0))
			}
		}
	}
	if n := o.lookup("dead_letter_topic"); n != nil {
		q.Spec.DeadLetterTopic = o.string("dead_letter_topic", "")
		if isBlank(n) { // a template may have left it blank
			o.failf(n, "dead_letter_topic is empty: use a topic name, or null to turn dead letters off")
		}
	}
	if n := o.get("rate_limit"); n != nil {
		o.object(n, "rate_limit", func(o *object) {
			o.required("deliveries", nil)
			q.Spec.RateLimit = &client.RateLimit{Deliveries: o.count("deliveries", 32, 0), PeriodMs: o.millis("period_ms", 1000)}
		})
	}
	if n := o.get("push"); n != nil {
		o.object(n, "push", func(o *object) { q.Push = decodePush(o) })
	}
	if o.valid() {
		o.check(o.node, q.settings().Check(q.Name))
	}
	o.manifest.Queues = append(o.manifest.Queues, q)
}

// start returns the field from as a node prints it. A time without a zone is UTC, so that it does not depend on the machine.
func (o *object) start() string {
	text := strings.TrimSpace(o.string("from", "earliest"))
	if word := strings.ToLower(text); word == "earliest" || word == "latest" {
		return word
	}
	now := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	at, err := when.Parse(text, now)
	later, _ := when.Parse(text, now.AddDate(0, 0, 2))
	switch {
	case err != nil:
		o.failf(o.place("from"), "from is %.64q: use earliest or latest, or %v", text, err)
	case at.UnixMilli() == 0:
	case text[0] == '-' && at.Equal(now):
		return "latest"
	case text[0] == '-':
		return "-" + now.Sub(at).String()
	case !at.Equal(later):
		o.failf(o.place("from"), "from is %.64q, which is another time in each run: use latest, a date, or a duration such as -1h", text)
	default:
		return time.UnixMilli(at.UnixMilli()).UTC().Format(time.RFC3339Nano)
	}
	return "earliest"
}

func decodePush(o *object) *Push {
	optional := o.bool("optional_secrets")
	p := &Push{
		URL: o.secret("url", true, optional), Concurrency: o.count("concurrency", 32, queue.DefaultPushConcurrency),
		TimeoutMs: o.millis("timeout_ms", queue.DefaultPushTimeout.Milliseconds()), Decoded: o.choice("value", "raw", client.ValueDecoded) != "raw",
		ContentType:   strings.TrimSpace(o.string("content_type", "")),
		Authorization: o.secret("authorization", false, optional), Secret: o.secret("secret", false, optional), Headers: map[string]*Secret{},
	}
	if word := strings.ToLower(p.ContentType); word == queue.ContentTypeAuto || word == queue.ContentTypeRecord {
		p.ContentType = word
	}
	for _, suffix := range []string{"", "_file", "_env"} {
		for key, n := range pairs(o.entries("headers" + suffix)) {
			name := http.CanonicalHeaderKey(strings.TrimSpace(key.Value))
			if p.Headers[name] != nil {
				o.failf(key, "the header %.64q appears twice; header names ignore case", name)
			}
			p.Headers[name] = o.readSecret(n, "headers", suffix, optional)
		}
	}
	if p.URL == nil {
		o.failf(o.node, "push needs the field url, url_file or url_env")
	} else if p.URL.Value = strings.TrimSpace(p.URL.Value); p.URL.Value != "" && !isWebURL(p.URL.Value) {
		o.failf(o.node, "the url of push must be an http or https URL without a user or password, such as https://example.com/hook")
	}
	if s := p.Secret; s != nil && s.Value != "" && !isSigningSecret(s.Value) {
		o.failf(o.node, "the signing secret in %s must be whsec_ and the base64 of 24 to 64 bytes; "+
			"generate one with: echo whsec_$(openssl rand -base64 32)", s.Source())
	}
	if s := p.Authorization; s != nil && strings.ContainsFunc(s.Value, unicode.IsControl) {
		o.failf(o.node, "the authorization in %s has a control character: use a value such as \"Bearer TOKEN\"", s.Source())
	}
	return p
}

func isWebURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && slices.Contains([]string{"http", "https"}, u.Scheme) && u.Host != "" && u.User == nil
}

func isSigningSecret(text string) bool {
	encoded, prefixed := strings.CutPrefix(strings.TrimSpace(text), "whsec_")
	key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
	return prefixed && err == nil && len(key) >= 24 && len(key) <= 64
}

// settings returns what a node would check. A missing secret gets a placeholder.
func (q *Queue) settings() *queue.Settings {
	duration := func(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
	value := func(s *Secret) string {
		if s == nil || s.Value == "" {
			return "-"
		}
		return strings.TrimSpace(s.Value)
	}
	s := &queue.Settings{
		Topics: q.Spec.Topics, Lock: duration(q.Spec.LockMs), Timeout: duration(q.Spec.TimeoutMs), MaxAge: duration(q.Spec.MaxAgeMs),
		MaxDeliveries: q.Spec.MaxDeliveries, MaxLocked: q.Spec.MaxLocked, DeadLetterTopic: q.Spec.DeadLetterTopic, Where: q.Spec.Where,
		ResultTTL: duration(q.Spec.ResultTTLMs),
	}
	for _, delay := range q.Spec.BackoffMs {
		s.Backoff = append(s.Backoff, duration(delay))
	}
	if limit := q.Spec.RateLimit; limit != nil {
		s.RateLimit = &queue.RateLimit{Deliveries: limit.Deliveries, Period: duration(limit.PeriodMs)}
	}
	if p := q.Push; p != nil {
		s.Push = &queue.Push{URL: value(p.URL), Concurrency: p.Concurrency, Timeout: duration(p.TimeoutMs), Headers: &queue.PushHeaders{}}
		if p.Authorization != nil {
			s.Push.Authorization = value(p.Authorization)
		}
		if p.ContentType != queue.ContentTypeRecord {
			s.Push.ContentType = p.ContentType
		}
		for name, header := range p.Headers {
			(*s.Push.Headers)[name] = value(header)
		}
	}
	return s
}
