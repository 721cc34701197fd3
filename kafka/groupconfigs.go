package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// The configs that the coordinator applies to consumer groups.
const (
	consumerSession  = "consumer.session.timeout.ms"
	consumerInterval = "consumer.heartbeat.interval.ms"
	offsetsRetention = "offsets.retention.minutes"
)

// The default session timeout and heartbeat interval of the consumer protocol, in milliseconds.
const defaultConsumerSession, defaultConsumerHeartbeat = 45_000, 5_000

// consumerConfigs lists the group configs that are not a queue's settings, sorted by name. They are stored in the
// metadata, and do not create a group. Those without effect have no default, and are described only if they are set.
func consumerConfigs() []shareConfig {
	idle := func(name string, kind kmsg.ConfigType, parse func(string) (string, error)) shareConfig {
		return shareConfig{name: name, kind: kind, parse: parse, doc: "Without effect."}
	}
	count := func(name string) shareConfig { return idle(name, kmsg.ConfigTypeInt, intBetween(0, math.MaxInt32)) }
	return []shareConfig{
		count("consumer.assignment.interval.ms"),
		idle("consumer.assignor.offload.enable", kmsg.ConfigTypeBoolean, oneOf("true", "false")),
		{name: consumerInterval, initial: fmt.Sprint(defaultConsumerHeartbeat), kind: kmsg.ConfigTypeInt, parse: intBetween(1_000, 600_000),
			doc: "With group.protocol=consumer, the time between the heartbeats of a member. It must be below the session timeout."},
		{name: consumerSession, initial: fmt.Sprint(defaultConsumerSession), kind: kmsg.ConfigTypeInt, parse: intBetween(6_000, 1_800_000),
			doc: "With group.protocol=consumer, how long a member stays in the group without a heartbeat."},
		{name: offsetsRetention, initial: "10080", kind: kmsg.ConfigTypeInt, parse: intBetween(1, math.MaxInt32),
			doc: "How long a consumer group without members keeps its offsets. Kafka has this config only for brokers."},
		idle("streams.acceptable.recovery.lag", kmsg.ConfigTypeLong, intBetween(0, math.MaxInt)),
		count("streams.assignment.interval.ms"),
		idle("streams.assignor.name", kmsg.ConfigTypeString, shortText),
		idle("streams.assignor.offload.enable", kmsg.ConfigTypeBoolean, oneOf("true", "false")),
		count("streams.heartbeat.interval.ms"),
		count("streams.initial.rebalance.delay.ms"),
		count("streams.num.standby.replicas"),
		count("streams.num.warmup.replicas"),
		idle("streams.rack.aware.assignment.tags", kmsg.ConfigTypeList, shortText),
		count("streams.session.timeout.ms"),
		count("streams.task.offset.interval.ms"),
	}
}

func shortText(value string) (string, error) {
	if len(value) > 256 {
		return "", errors.New("must be at most 256 bytes")
	}
	return value, nil
}

// changeConsumerConfigs applies changes, whose names are all in consumerConfigs. A nil value restores the default.
func changeConsumerConfigs(configs map[string]string, changes map[string]*string) (err error) {
	for _, c := range consumerConfigs() {
		if value, named := changes[c.name]; named && value == nil {
			delete(configs, c.name)
		} else if named {
			if configs[c.name], err = c.check(strings.TrimSpace(*value)); err != nil {
				return err
			}
		}
	}
	session, heartbeat := intOr(configs[consumerSession], defaultConsumerSession), intOr(configs[consumerInterval], defaultConsumerHeartbeat)
	if heartbeat >= session {
		return fmt.Errorf("%w: %s=%d must be below %s=%d", server.ErrInvalidConfig, consumerInterval, heartbeat, consumerSession, session)
	}
	return nil
}

func (k *Listener) setConsumerConfigs(group string) map[string]string {
	if k.ext.groups == nil {
		return nil
	}
	return k.ext.groups.GroupConfigs(group)
}

// configuredGroups returns the sorted ids of the groups that have any config set.
func (k *Listener) configuredGroups() (ids []string) {
	if k.ext.groups != nil {
		ids = k.ext.groups.ConfiguredGroups()
	}
	if k.queues != nil {
		for _, q := range k.queues.Catalog.List() {
			if len(setShareConfigs(&q.Settings)) > 0 {
				ids = append(ids, q.Name)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// groupConfigs describes the configs of all kinds of groups, because a client can set them before it is known which kind has the id.
func (k *Listener) groupConfigs(call *call, name string) (list []configDescription, err error) {
	s, err := k.shareSettings(name)
	if err != nil {
		return nil, err
	}
	add := func(c shareConfig, value string, set bool) {
		d := describe(c.name, value, kmsg.ConfigSourceDefaultConfig, c.kind)
		if set {
			d = describe(c.name, value, kmsg.ConfigSourceGroupConfig, c.kind)
			addSynonym(&d, c.name, value, d.Source)
		}
		d.Documentation = &c.doc
		list = append(list, d)
	}
	stored := k.setConsumerConfigs(name)
	for _, c := range consumerConfigs() {
		if value, set := stored[c.name]; set {
			add(c, value, true)
		} else if c.initial != "" {
			add(c, cmp.Or(k.setting(c.name), c.initial), false)
		}
	}
	for _, c := range shareConfigs() {
		// As over HTTP, a dead-letter topic is hidden from a client that may not see it.
		if value, set := c.value(&s); c.name != deadLetterTopic || value == "" || call.canDescribe(value) {
			add(c, value, set)
		}
	}
	return list, nil
}

// groupTarget returns the configTarget of a group.
func (k *Listener) groupTarget(call *call, name string) (*configTarget, error) {
	s, err := k.shareSettings(name)
	if err != nil {
		return nil, err
	}
	t := &configTarget{set: setShareConfigs(&s)}
	maps.Copy(t.set, k.setConsumerConfigs(name))
	for _, config := range []string{deadLetterTopic, deadLetterCopy} {
		if s.KafkaConfigs[config] != t.set[config] { // replacing all configs keeps the dead letters that were chosen over HTTP
			delete(t.set, config)
		}
	}
	for _, c := range slices.Concat(consumerConfigs(), shareConfigs()) {
		e := topicconfig.Entry{Name: c.name, Kind: topicconfig.KindEnum, Value: t.set[c.name]}
		if c.kind == kmsg.ConfigTypeList {
			e.Kind = topicconfig.KindList
		}
		t.entries = append(t.entries, e)
	}
	t.change = func(ctx context.Context, changes map[string]*string, validateOnly bool) error {
		consumer, share := map[string]*string{}, maps.Clone(changes)
		for _, c := range consumerConfigs() {
			if value, named := changes[c.name]; named && k.ext.groups != nil {
				consumer[c.name] = value
				delete(share, c.name)
			}
		}
		if len(consumer) == 0 {
			return k.alterShareConfigs(ctx, call, name, share, validateOnly)
		}
		change := func(configs map[string]string) error { return changeConsumerConfigs(configs, consumer) }
		// The two parts are stored separately, so the second is validated before the first is stored.
		if err := k.ext.groups.AlterGroupConfigs(ctx, name, true, change); err != nil {
			return err
		}
		if err := k.alterShareConfigs(ctx, call, name, share, validateOnly); err != nil || validateOnly {
			return err
		}
		return k.ext.groups.AlterGroupConfigs(ctx, name, false, change)
	}
	return t, nil
}
