package manifest

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/schema"
)

// YAML returns the manifest as one document. It omits defaults, and has only the sources of secrets.
func (m *Manifest) YAML() ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(m.document()); err != nil {
		return nil, err
	}
	err := encoder.Close()
	return out.Bytes(), err
}

// JSON is YAML in the other syntax.
func (m *Manifest) JSON() ([]byte, error) {
	var out bytes.Buffer
	err := json.Indent(&out, appendJSON(nil, m.document()), "", "  ")
	return append(out.Bytes(), '\n'), err
}

func (m *Manifest) document() *yaml.Node {
	lists := map[Kind]*yaml.Node{
		Topics: sequence(m.Topics, Topic.node), Queues: sequence(m.Queues, Queue.node), Schedules: sequence(m.Schedules, Schedule.node),
		Schemas: sequence(m.Subjects, Subject.node), Users: sequence(m.Users, User.node), ACLs: sequence(m.ACLs, ACL.node),
		Quotas: sequence(m.Quotas, Quota.node),
	}
	document := newMapping()
	for _, kind := range Kinds() {
		document.setIf(m.Listed[kind], string(kind), lists[kind])
	}
	return document.Node
}

// mapping builds a mapping in the order of its calls.
type mapping struct{ *yaml.Node }

func newMapping() mapping { return mapping{&yaml.Node{Kind: yaml.MappingNode}} }

func (m mapping) set(field string, value *yaml.Node) {
	m.Content = append(m.Content, text(field), value)
}

func (m mapping) setIf(condition bool, field string, value *yaml.Node) {
	if condition {
		m.set(field, value)
	}
}

func (m mapping) text(field, value, omitted string) { m.setIf(value != omitted, field, text(value)) }

func (m mapping) count(field string, value, omitted int) {
	m.setIf(value != omitted, field, bare(strconv.Itoa(value)))
}

func (m mapping) millis(field string, value, omitted int64) {
	m.setIf(value != omitted, field, duration(value))
}

func (m mapping) flag(field string, value bool) { m.setIf(value, field, bare("true")) }

// nest adds another mapping unless that is empty.
func (m mapping) nest(field string, inner mapping) {
	m.setIf(len(inner.Content) > 0, field, inner.Node)
}

func sequence[T any](items []T, node func(T) *yaml.Node) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode}
	for _, item := range items {
		n.Content = append(n.Content, node(item))
	}
	return n
}

func inline(n *yaml.Node) *yaml.Node {
	n.Style = yaml.FlowStyle
	return n
}

// bare is a number, a boolean or null.
func bare(value string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: value} }

func duration(ms int64) *yaml.Node { return bare(DurationText(ms)) }

func text(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagString, Value: value, Style: stringStyle(value)}
}

var (
	plainText    = regexp.MustCompile(`^(?:[A-Za-z_][\w./:@,-]*\w|[A-Za-z_]|[1-9]\d*(?:[dhms]|[KMGT]iB))$`)
	reservedWord = regexp.MustCompile(`(?i)^(?:y|n|yes|no|on|off|true|false|null)$`)
	blockText    = regexp.MustCompile(`^[!-~](?:[ -~]*[!-~])?\n(?:(?:[ -~]*[!-~])?\n)*(?:[ -~]*[!-~])?$`)
	printable    = regexp.MustCompile(`^[ -~]*$`)
)

// stringStyle quotes whatever some YAML parser could read as another type or text.
func stringStyle(value string) yaml.Style {
	switch {
	case plainText.MatchString(value) && !reservedWord.MatchString(value):
		return 0
	case blockText.MatchString(value) && !strings.HasSuffix(value, "\n\n"):
		return yaml.LiteralStyle
	case strings.Contains(value, `"`) && printable.MatchString(value):
		return yaml.SingleQuotedStyle
	}
	return yaml.DoubleQuotedStyle
}

func (t Topic) node() *yaml.Node {
	m, configs := newMapping(), newMapping()
	m.text("name", t.Name, "")
	m.count("partitions", int(t.Partitions), 0)
	m.count("replication_factor", int(t.ReplicationFactor), 0)
	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		configs.set(name, text(configText(name, t.Configs[name])))
	}
	for _, name := range t.Unset {
		configs.set(name, bare("null"))
	}
	m.nest("configs", configs)
	return m.Node
}

func (q Queue) node() *yaml.Node {
	m, s, d := newMapping(), q.Spec, defaultQueue(q.Name)
	m.text("name", q.Name, "")
	m.set("topics", inline(sequence(s.Topics, text)))
	m.text("from", s.From, d.From)
	m.text("state_from", s.StateFrom, "")
	m.millis("lock_ms", s.LockMs, d.LockMs)
	m.millis("timeout_ms", s.TimeoutMs, 0)
	m.millis("max_age_ms", s.MaxAgeMs, 0)
	m.count("max_deliveries", s.MaxDeliveries, d.MaxDeliveries)
	m.count("max_locked", s.MaxLocked, d.MaxLocked)
	m.setIf(!slices.Equal(s.BackoffMs, d.BackoffMs), "backoff_ms", inline(sequence(s.BackoffMs, duration)))
	if s.DeadLetterTopic == "" {
		m.set("dead_letter_topic", bare("null"))
	} else {
		m.text("dead_letter_topic", s.DeadLetterTopic, d.DeadLetterTopic)
	}
	m.text("ordering", s.Ordering, d.Ordering)
	m.text("priority", s.Priority, "")
	m.flag("latest_per_key", s.LatestPerKey)
	m.millis("result_ttl_ms", s.ResultTTLMs, 0)
	m.text("where", s.Where, "")
	if s.RateLimit != nil {
		limit := newMapping()
		limit.count("deliveries", s.RateLimit.Deliveries, 0)
		limit.millis("period_ms", s.RateLimit.PeriodMs, 1000)
		m.nest("rate_limit", limit)
	}
	m.flag("paused", q.Paused)
	if q.Push != nil {
		m.nest("push", q.Push.mapping())
	}
	return m.Node
}

func (p *Push) mapping() mapping {
	m := newMapping()
	optional := m.secret("url", p.URL)
	m.count("concurrency", p.Concurrency, queue.DefaultPushConcurrency)
	m.millis("timeout_ms", p.TimeoutMs, queue.DefaultPushTimeout.Milliseconds())
	m.setIf(p.Decoded, "value", text(client.ValueDecoded))
	m.text("content_type", p.ContentType, "")
	optional = m.secret("authorization", p.Authorization) || optional
	optional = m.secret("secret", p.Secret) || optional
	for _, suffix := range []string{"", "_file", "_env"} {
		headers := newMapping()
		for _, name := range slices.Sorted(maps.Keys(p.Headers)) {
			own, value := p.Headers[name].field()
			headers.setIf(own == suffix, name, value)
			optional = optional || p.Headers[name].Optional
		}
		m.nest("headers"+suffix, headers)
	}
	m.flag("optional_secrets", optional)
	return m
}

// field returns the suffix of the field that declares s, and the value of that field.
func (s *Secret) field() (suffix string, value *yaml.Node) {
	switch {
	case s.File != "":
		return "_file", text(s.File)
	case s.Env != "":
		return "_env", text(s.Env)
	}
	return "", text(s.Value)
}

// secret adds s, which may be nil, and reports whether it is optional.
func (m mapping) secret(field string, s *Secret) (optional bool) {
	if s == nil {
		return false
	}
	suffix, value := s.field()
	m.set(field+suffix, value)
	return s.Optional
}

func (s Schedule) node() *yaml.Node {
	m, record, r := newMapping(), newMapping(), s.Spec.Record
	m.text("name", s.Name, "")
	m.text("cron", s.Spec.Cron, "")
	m.text("timezone", s.Spec.Timezone, defaultTimezone)
	m.text("topic", s.Spec.Topic, "")
	m.text("missed", s.Spec.Missed, timetable.MissedLatest)
	m.flag("paused", s.Paused)
	if r.Key != nil {
		record.binary("key", "key_encoding", r.Key)
	}
	record.binary("value", "encoding", r.Value)
	record.setIf(len(r.Headers) > 0, "headers", sequence(r.Headers, func(h client.Header) *yaml.Node {
		header := newMapping()
		header.set("name", text(h.Name))
		header.binary("value", "encoding", h.Value)
		return header.Node
	}))
	if r.Partition != nil {
		record.count("partition", int(*r.Partition), -1)
	}
	m.nest("record", record)
	return m.Node
}

func (m mapping) binary(field, encodingField string, value []byte) {
	switch {
	case value == nil:
		m.set(field, bare("null"))
	case utf8.Valid(value):
		m.set(field, text(string(value)))
	default:
		m.set(field, text(base64.StdEncoding.EncodeToString(value)))
		m.set(encodingField, text("base64"))
	}
}

func (s Subject) node() *yaml.Node {
	m := newMapping()
	m.flag("global", s.Name == "")
	m.text("subject", s.Name, "")
	m.text("compatibility", s.Compatibility, "")
	if s.Normalize != nil {
		m.set("normalize", bare(strconv.FormatBool(*s.Normalize)))
	}
	m.setIf(s.Name != "", "versions", sequence(s.Versions, Version.node))
	return m.Node
}

func (v Version) node() *yaml.Node {
	m := newMapping()
	m.count("version", int(v.Label), 0)
	m.text("compatibility", v.Compatibility, "")
	m.text("schemaType", v.Type, string(schema.Avro))
	m.set("schema", text(v.Text))
	m.setIf(len(v.References) > 0, "references", sequence(v.References, func(r client.SchemaReference) *yaml.Node {
		ref := newMapping()
		ref.set("name", text(r.Name))
		ref.set("subject", text(r.Subject))
		ref.count("version", int(r.Version), client.LatestVersion)
		return ref.Node
	}))
	m.json("metadata", v.Metadata)
	m.json("ruleSet", v.RuleSet)
	return m.Node
}

func (m mapping) json(field string, value json.RawMessage) {
	if documents, _ := parseJSON(value); len(documents) == 1 {
		m.set(field, documents[0])
	}
}

func (u User) node() *yaml.Node {
	m := newMapping()
	m.text("name", u.Name, "")
	m.setIf(len(u.Roles) > 0, "roles", inline(sequence(u.Roles, text)))
	m.flag("no_password", u.NoPassword)
	optional := m.secret("password", u.Password)
	m.flag("optional_secrets", optional)
	return m.Node
}

func (a ACL) node() *yaml.Node {
	m := newMapping()
	m.text("principal", a.Principal, "")
	m.text("operation", a.Operation, "")
	m.text("type", a.Type, "")
	m.text("name", a.Name, "")
	m.setIf(a.Kind != "literal" || a.Name != "*" && strings.HasSuffix(a.Name, "*"), "pattern", text(a.Kind))
	m.text("host", a.Host, "")
	m.flag("deny", a.Deny)
	return m.Node
}

func (q Quota) node() *yaml.Node {
	m, limits := newMapping(), newMapping()
	m.text("user", q.User, "")
	m.text("client_id", q.ClientID, "")
	for _, name := range slices.Sorted(maps.Keys(q.Limits)) {
		amount := strconv.FormatFloat(q.Limits[name], 'f', -1, 64)
		if isByteRate(name) {
			amount = configText(".bytes", amount)
		}
		limits.set(name, bare(amount))
	}
	m.nest("limits", limits)
	return m.Node
}
