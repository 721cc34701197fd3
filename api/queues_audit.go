package api

import (
	"cmp"
	"fmt"
	"net/url"
	"reflect"
	"strings"

	"github.com/chroniklog/chronik/server/queue"
)

// auditedSetting is a setting's value, and what the audit log shows of it.
type auditedSetting struct {
	name         string
	value, shown any
}

// describeChange returns the audit log's text for a change of a queue or a schedule, or "" if the settings are equal.
// before is nil for a new one.
func describeChange[T any](kind, name string, before, after *T, list func(*T) []auditedSetting) string {
	verb := "alter"
	if before == nil {
		verb, before = "create", new(T)
	}
	var changed []string
	old := list(before)
	for i, s := range list(after) {
		if !reflect.DeepEqual(s.value, old[i].value) {
			changed = append(changed, fmt.Sprintf("%s=%v", s.name, s.shown))
		}
	}
	if len(changed) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %s %q: %s", verb, kind, name, strings.Join(changed, " "))
}

// auditedSettings lists the same names for all settings. It shows no secret, and only the host of
// a URL, because some endpoints have a token in the path or the query.
func auditedSettings(s *queue.Settings) []auditedSetting {
	plain := func(name string, value any) auditedSetting { return auditedSetting{name, value, value} }
	concealed := func(name, value, shown string) auditedSetting {
		if value == "" {
			shown = "null"
		}
		return auditedSetting{name, value, shown}
	}
	p, origin, letterOwner := deref(s.Push), "", deref(s.DeadLetterOwner)
	if u, err := url.Parse(p.URL); err == nil {
		origin = u.Scheme + "://" + u.Host
	}
	letterLogin := "" // a takeover can keep the name: by a new user, or with another token
	if letterOwner.Principal != "" {
		letterLogin = fmt.Sprintln(letterOwner.Principal, letterOwner.UserCreated, letterOwner.Token)
	}
	var rate, headers, where string
	if s.RateLimit != nil {
		rate = fmt.Sprintf("%d/%v", s.RateLimit.Deliveries, s.RateLimit.Period)
	}
	if p.Headers != nil {
		headers = fmt.Sprintf("%q", *p.Headers)
	}
	if s.Where != "" {
		where = fmt.Sprintf("%q", s.Where)
	}
	whereOwner := deref(s.WhereOwner).Principal
	return []auditedSetting{
		plain("topics", strings.Join(listedTopics(s), ",")), plain("from", startText(s.From)), plain("lock_ms", s.Lock.Milliseconds()),
		plain("max_deliveries", s.MaxDeliveries), plain("max_locked", s.MaxLocked), plain("backoff_ms", millisOf(s.Backoff)),
		plain("timeout_ms", s.Timeout.Milliseconds()), plain("max_age_ms", s.MaxAge.Milliseconds()),
		plain("result_ttl_ms", s.ResultTTL.Milliseconds()), plain("priority", cmp.Or(priorityText(s), priorityNone)), plain("latest_per_key", s.LatestPerKey),
		concealed("dead_letter_topic", s.DeadLetterTopic, s.DeadLetterTopic),
		concealed("dead_letter_owner", letterLogin, letterOwner.Principal),
		plain("ordering", orderingText(s.OrderByKey)), plain("paused", s.Paused),
		concealed("push.url", p.URL, origin), plain("push.concurrency", p.Concurrency), plain("push.timeout_ms", p.Timeout.Milliseconds()),
		concealed("push.authorization", p.Authorization, "(set)"), concealed("push.secret", p.Secret, "(new)"),
		concealed("push.owner", p.Owner, p.Owner), concealed("push.value", pushValue(&p), pushValue(&p)),
		concealed("push.headers", headers, strings.Join(p.Headers.Names(), ",")), concealed("rate_limit", rate, rate),
		plain("push.content_type", fmt.Sprintf("%q", cmp.Or(p.ContentType, queue.ContentTypeRecord))),
		concealed("where_owner", whereOwner, whereOwner),
		concealed("where", where, where), // last, because its text can look like other settings
	}
}
