package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
)

// shareConfig defines one of Kafka's group configs; see also consumerConfigs. For a share group, the value that a Kafka
// client sets is stored as text in queue.Settings.KafkaConfigs. Some configs also have their own field in
// queue.Settings. If the two disagree, the field wins, because the HTTP API updates only the field.
type shareConfig struct {
	name, initial, doc string
	kind               kmsg.ConfigType
	// parse returns the canonical form of a value, or an error that describes the valid values.
	parse func(value string) (string, error)
	// get and set access the field in queue.Settings as a canonical value. They are nil if there is none.
	get func(s *queue.Settings) string
	set func(s *queue.Settings, value string)
}

// The names of the configs that have no field in queue.Settings.
const (
	shareSessionTimeout    = "share.session.timeout.ms"
	shareHeartbeatInterval = "share.heartbeat.interval.ms"
	shareRenewEnable       = "share.renew.acknowledge.enable"
)

// The configs of dead letters (KIP-1191). Package queue reads them from queue.Settings.KafkaConfigs.
const (
	deadLetterTopic = "errors.deadletterqueue.topic.name"
	deadLetterCopy  = "errors.deadletterqueue.copy.record.enable"
)

// The default session timeout and heartbeat interval, in milliseconds.
const (
	defaultShareSession   = 45_000
	defaultShareHeartbeat = 5_000
)

// shareConfigs lists the share group configs, sorted by name, with the defaults and ranges of Apache Kafka.
func shareConfigs() []shareConfig {
	return []shareConfig{
		{name: deadLetterCopy, initial: "false", kind: kmsg.ConfigTypeBoolean, parse: oneOf("true", "false"),
			doc: "Whether a dead letter has the key, value and headers of its record. The default is true if dead letters were turned on over HTTP.",
			get: func(s *queue.Settings) string {
				return cmp.Or(s.KafkaConfigs[deadLetterCopy], strconv.FormatBool(hasHTTPLetters(s)))
			}},
		{name: deadLetterTopic, kind: kmsg.ConfigTypeString, parse: topicOrEmpty,
			doc: "The topic that gets a dead letter for each record that is rejected or reaches the delivery limit.",
			get: func(s *queue.Settings) string { return s.DeadLetterTopic },
			set: func(s *queue.Settings, v string) { s.DeadLetterTopic = v }},
		{name: "share.assignment.interval.ms", initial: "1000", kind: kmsg.ConfigTypeInt, parse: intBetween(0, 15_000),
			doc: "Without effect: every heartbeat gets the current assignment."},
		{name: "share.assignor.offload.enable", initial: "true", kind: kmsg.ConfigTypeBoolean, parse: oneOf("true", "false"),
			doc: "Without effect: assignments need no thread pool."},
		{name: "share.auto.offset.reset", initial: "latest", kind: kmsg.ConfigTypeString, parse: canonicalStart,
			doc: "Where the group starts in a topic that it has not read before.",
			get: func(s *queue.Settings) string { return formatStart(s.From) },
			set: func(s *queue.Settings, v string) { s.From, _ = parseStart(v) }},
		{name: "share.delivery.count.limit", initial: "5", kind: kmsg.ConfigTypeInt, parse: intBetween(2, 10),
			doc: "How often a record is delivered before it is dead.",
			get: func(s *queue.Settings) string { return strconv.Itoa(s.MaxDeliveries) },
			set: func(s *queue.Settings, v string) { s.MaxDeliveries = intOr(v, 0) }},
		{name: shareHeartbeatInterval, initial: strconv.Itoa(defaultShareHeartbeat), kind: kmsg.ConfigTypeInt,
			parse: intBetween(5_000, 15_000), doc: "The time between the heartbeats of a member."},
		{name: "share.isolation.level", initial: "read_uncommitted", kind: kmsg.ConfigTypeString,
			parse: oneOf("read_committed", "read_uncommitted"),
			doc:   "Whether records of open and aborted transactions are delivered (read_uncommitted) or not (read_committed).",
			get: func(s *queue.Settings) string {
				if s.ReadUncommitted {
					return "read_uncommitted"
				}
				return "read_committed"
			},
			set: func(s *queue.Settings, v string) { s.ReadUncommitted = v == "read_uncommitted" }},
		{name: "share.partition.max.record.locks", initial: "2000", kind: kmsg.ConfigTypeInt, parse: intBetween(100, 4_000),
			doc: "How many records of one partition can be locked at a time.",
			get: func(s *queue.Settings) string { return strconv.Itoa(s.MaxLocked) },
			set: func(s *queue.Settings, v string) { s.MaxLocked = intOr(v, 0) }},
		{name: "share.record.lock.duration.ms", initial: "30000", kind: kmsg.ConfigTypeInt, parse: intBetween(15_000, 60_000),
			doc: "How long a delivered record stays locked for its consumer.",
			get: func(s *queue.Settings) string { return strconv.FormatInt(s.Lock.Milliseconds(), 10) },
			set: func(s *queue.Settings, v string) { s.Lock = time.Duration(intOr(v, 0)) * time.Millisecond }},
		{name: shareRenewEnable, initial: "true", kind: kmsg.ConfigTypeBoolean, parse: oneOf("true", "false"),
			doc: "Whether Kafka consumers may renew locks."},
		{name: shareSessionTimeout, initial: strconv.Itoa(defaultShareSession), kind: kmsg.ConfigTypeInt,
			parse: intBetween(45_000, 60_000), doc: "How long a member stays in the group without a heartbeat."},
	}
}

// hasHTTPLetters reports whether dead letters were turned on over HTTP. They keep that form, whoever changes their topic.
func hasHTTPLetters(s *queue.Settings) bool {
	return s.DeadLetterTopic != "" && s.KafkaConfigs[deadLetterTopic] == ""
}

// shareTimes returns the session timeout and the heartbeat interval of a queue's members.
func shareTimes(s *queue.Settings) (session, heartbeat time.Duration) {
	return time.Duration(intOr(s.KafkaConfigs[shareSessionTimeout], defaultShareSession)) * time.Millisecond,
		time.Duration(intOr(s.KafkaConfigs[shareHeartbeatInterval], defaultShareHeartbeat)) * time.Millisecond
}

// renewAllowed reports whether the Kafka consumers of a queue may renew locks.
func renewAllowed(s *queue.Settings) bool { return s.KafkaConfigs[shareRenewEnable] != "false" }

func intOr(value string, fallback int) int {
	if n, err := strconv.Atoi(value); err == nil {
		return n
	}
	return fallback
}

func intBetween(minimum, limit int) func(string) (string, error) {
	return func(value string) (string, error) {
		n, err := strconv.Atoi(value)
		if err != nil || n < minimum || n > limit {
			return "", fmt.Errorf("must be an integer from %d to %d", minimum, limit)
		}
		return strconv.Itoa(n), nil
	}
}

func oneOf(values ...string) func(string) (string, error) {
	return func(value string) (string, error) {
		if value = strings.ToLower(value); !slices.Contains(values, value) {
			return "", fmt.Errorf("must be %s", strings.Join(values, " or "))
		}
		return value, nil
	}
}

func topicOrEmpty(value string) (string, error) {
	if value != "" && server.CheckTopicName(value) != nil {
		return "", errors.New("must be the name of a topic, or empty")
	}
	return value, nil
}

// byDuration matches a lowercase by_duration offset reset value, which holds an ISO 8601
// duration. It captures the days and the time part.
var byDuration = regexp.MustCompile(`^by_duration:p(?:(\d{1,5})d)?(?:t((?:\d{1,10}h)?(?:\d{1,10}m)?(?:\d{1,10}(?:\.\d{1,9})?s)?))?$`)

var errStart = errors.New("must be earliest, latest or an age in ISO 8601, such as by_duration:PT12H")

func parseStart(value string) (queue.Start, error) {
	value = strings.ToLower(value)
	if value == "earliest" || value == "latest" {
		return queue.Start{Latest: value == "latest"}, nil
	}
	parts := byDuration.FindStringSubmatch(value)
	if parts == nil || strings.HasSuffix(value, "p") || strings.HasSuffix(value, "t") {
		return queue.Start{}, errStart
	}
	age, err := time.ParseDuration(fmt.Sprintf("%dh%s", 24*intOr(parts[1], 0), parts[2]))
	if err != nil {
		return queue.Start{}, errStart
	}
	return queue.Start{Age: age, Latest: age == 0}, nil
}

// formatStart formats s as a value of share.auto.offset.reset. A timestamp, which only HTTP can set, is in RFC 3339.
func formatStart(s queue.Start) string {
	switch {
	case s.Latest:
		return "latest"
	case s.Age > 0:
		seconds := strings.TrimRight(fmt.Sprintf("%d.%09d", s.Age/time.Second, s.Age%time.Second), "0")
		return "by_duration:PT" + strings.TrimSuffix(seconds, ".") + "S"
	case s.Time != 0:
		return time.UnixMilli(s.Time).UTC().Format(time.RFC3339Nano)
	}
	return "earliest"
}

func canonicalStart(value string) (string, error) {
	start, err := parseStart(value)
	return formatStart(start), err
}

// value returns the config's value in s, as the client wrote it rather than in canonical form, and whether it was set.
func (c *shareConfig) value(s *queue.Settings) (value string, set bool) {
	value, set = s.KafkaConfigs[c.name]
	if !set {
		value = c.initial
	}
	if canonical, _ := c.parse(value); c.get != nil && c.get(s) != canonical {
		return c.get(s), true
	}
	return value, set
}

// check is parse with an error for the client.
func (c *shareConfig) check(value string) (canonical string, err error) {
	if canonical, err = c.parse(value); err != nil {
		return "", fmt.Errorf("%w: %s %w, not %.128q", server.ErrInvalidConfig, c.name, err, value)
	}
	return canonical, nil
}

// changeShareConfigs applies changes to s. A nil value restores the default.
func changeShareConfigs(s *queue.Settings, changes map[string]*string) error {
	configs, overHTTP := shareConfigs(), hasHTTPLetters(s)
	texts := map[string]string{}
	maps.Copy(texts, s.KafkaConfigs)
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		i := slices.IndexFunc(configs, func(c shareConfig) bool { return c.name == name })
		switch {
		case i < 0 && changes[name] == nil:
			continue
		case i < 0:
			return fmt.Errorf("%w: %.128q is not a group config; describe the group with --all to list them", server.ErrInvalidConfig, name)
		}
		c, value := &configs[i], configs[i].initial
		if delete(texts, name); changes[name] != nil {
			value = strings.TrimSpace(*changes[name])
			texts[name] = value
		}
		canonical, err := c.check(value)
		if err != nil {
			return err
		}
		if c.kind != kmsg.ConfigTypeString && changes[name] != nil {
			texts[name] = canonical
		}
		if c.set != nil {
			c.set(s, canonical)
		}
	}
	if overHTTP {
		delete(texts, deadLetterTopic) // it would select Kafka's form
		if _, named := changes[deadLetterCopy]; !named && s.DeadLetterTopic == "" {
			texts[deadLetterCopy] = cmp.Or(texts[deadLetterCopy], "true") // for the next topic
		}
	}
	if s.KafkaConfigs = texts; len(texts) == 0 {
		s.KafkaConfigs = nil
	}
	return nil
}

// shareSettings returns a copy of a queue's settings, or the default settings if the queue does not exist.
func (k *Listener) shareSettings(name string) (queue.Settings, error) {
	if k.queues == nil {
		return queue.Settings{}, fmt.Errorf("%w: groups have no configs on this listener", errResource)
	}
	if name == "" {
		return queue.Settings{}, fmt.Errorf("%w: the group id is empty", errResource)
	}
	if q, ok := k.queues.Catalog.Lookup(name); ok {
		return q.Settings, nil
	}
	return queue.KafkaDefaults(), nil
}

// setShareConfigs returns the share group configs that are explicitly set in s, by name. It does not modify s.
func setShareConfigs(s *queue.Settings) map[string]string {
	values := map[string]string{}
	for _, c := range shareConfigs() {
		if value, set := c.value(s); set {
			values[c.name] = value
		}
	}
	return values
}

// alterShareConfigs changes the configs of a share group. A client may set configs before the group exists. That creates
// the group's queue without any topics, to store the configs until the first member joins.
func (k *Listener) alterShareConfigs(ctx context.Context, call *call, name string, changes map[string]*string, validateOnly bool) error {
	change := func(current *queue.Settings) (queue.Settings, error) {
		s := settingsOrDefaults(current)
		owner, before := s.DeadLetterOwner, setShareConfigs(&s)
		err := changeShareConfigs(&s, changes)
		_, topicNamed := changes[deadLetterTopic]
		if _, copyNamed := changes[deadLetterCopy]; err == nil && (topicNamed || copyNamed) {
			err = call.authorizeDeadLetters(&s)
			if after := setShareConfigs(&s); after[deadLetterTopic] == before[deadLetterTopic] &&
				(after[deadLetterCopy] == "true") == (before[deadLetterCopy] == "true") {
				s.DeadLetterOwner = owner // the client has only repeated the values
			}
		}
		return s, err
	}
	current, err := k.shareSettings(name)
	if err != nil || len(changes) == 0 {
		return err
	}
	s, err := change(&current)
	if err != nil {
		return err
	}
	if len(s.KafkaConfigs) == 0 { // do not create a queue only to reset configs to their defaults
		if _, err := k.queues.Catalog.Get(ctx, name); errors.Is(err, queue.ErrUnknownQueue) {
			return nil
		}
	}
	if validateOnly {
		return k.queues.Catalog.Validate(ctx, name, s)
	}
	configure := func() (partitions int32, err error) {
		_, err = call.configureQueue(ctx, name, change)
		return 1, err
	}
	if s.DeadLetterTopic != "" && s.DeadLetterTopic != current.DeadLetterTopic {
		if _, err := k.broker.Topic(s.DeadLetterTopic); err != nil { // the queue creates it
			return call.mutate(math.MaxInt16, 1, configure)
		}
	}
	_, err = configure()
	return err
}
