package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// errResource rejects a config request that is inconsistent or names a resource that has no configs.
var errResource = errors.New("invalid config request")

// minInsync is the only topic config whose default comes from a command-line flag.
const minInsync = "min.insync.replicas"

// typeOf converts a config's kind to Kafka's config type.
func typeOf(kind topicconfig.Kind) kmsg.ConfigType {
	switch kind {
	case topicconfig.KindInt:
		return kmsg.ConfigTypeLong
	case topicconfig.KindSmall:
		return kmsg.ConfigTypeInt
	case topicconfig.KindBool:
		return kmsg.ConfigTypeBoolean
	case topicconfig.KindList, topicconfig.KindPlaces:
		return kmsg.ConfigTypeList
	case topicconfig.KindRatio:
		return kmsg.ConfigTypeDouble
	case topicconfig.KindEnum, topicconfig.KindSubject:
	}
	return kmsg.ConfigTypeString
}

// configLayer holds the node configs that come from one source.
type configLayer struct {
	source kmsg.ConfigSource
	values map[string]string
}

// layers returns the sources that override the built-in defaults, in order of precedence: the
// dynamic configs of this node, the dynamic configs of all nodes, and this node's flags.
func (k *Listener) layers() []configLayer {
	flags := make(map[string]string)
	for _, s := range k.currentSettings() {
		if s.Set {
			flags[s.Name] = s.Value
		}
	}
	return []configLayer{
		{kmsg.ConfigSourceDynamicBrokerConfig, k.broker.NodeConfigs(k.broker.Cluster().NodeID)},
		{kmsg.ConfigSourceDynamicDefaultBrokerConfig, k.broker.NodeConfigs(server.AllNodes)},
		{kmsg.ConfigSourceStaticBrokerConfig, flags},
	}
}

// sourceOf returns the source of a node config's effective value.
func sourceOf(layers []configLayer, name string) kmsg.ConfigSource {
	for _, l := range layers {
		if _, ok := l.values[name]; ok {
			return l.source
		}
	}
	return kmsg.ConfigSourceDefaultConfig
}

func (k *Listener) describeConfigs(_ context.Context, call *call, req *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	type resource struct {
		kind kmsg.ConfigResourceType
		name string
	}
	seen := seenSet[resource]{}
	for i := range req.Resources {
		want := &req.Resources[i]
		if seen.repeats(resource{want.ResourceType, want.ResourceName}) {
			continue
		}
		result := kmsg.NewDescribeConfigsResponseResource()
		result.ResourceType, result.ResourceName = want.ResourceType, want.ResourceName
		all, err := k.configsOf(call, want)
		result.ErrorCode, result.ErrorMessage = requestCode(err), requestMessage(err)
		for _, c := range all {
			if len(want.ConfigNames) > 0 && !slices.Contains(want.ConfigNames, c.Name) { // an empty list selects all
				continue
			}
			if !req.IncludeSynonyms {
				c.ConfigSynonyms = nil
			}
			if !req.IncludeDocumentation {
				c.Documentation = nil
			}
			result.Configs = append(result.Configs, c)
		}
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}

// authorizeConfigs authorizes access to the configs of a topic, a group or a node.
func (c *call) authorizeConfigs(kind kmsg.ConfigResourceType, name string) error {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		return c.authorize(auth.Topic, name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return c.authorize(auth.Group, name)
	}
	return c.authorizeCluster()
}

func (k *Listener) configsOf(call *call, want *kmsg.DescribeConfigsRequestResource) ([]configDescription, error) {
	if err := call.authorizeConfigs(want.ResourceType, want.ResourceName); err != nil {
		return nil, err
	}
	switch want.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		t, err := k.broker.Topic(want.ResourceName)
		if err != nil {
			return nil, err
		}
		return k.topicConfigs(t), nil
	case kmsg.ConfigResourceTypeBroker:
		if want.ResourceName == "" {
			return k.clusterDefaultConfigs(), nil
		}
		if err := k.checkNode(want.ResourceName); err != nil {
			return nil, err
		}
		return k.nodeConfigs(), nil
	case kmsg.ConfigResourceTypeGroupConfig:
		return k.groupConfigs(call, want.ResourceName)
	}
	return nil, fmt.Errorf("%w: resource type %d has no configs", errResource, want.ResourceType)
}

// checkNode returns an error unless the name of a broker resource is this node's id.
func (k *Listener) checkNode(name string) error {
	id, err := strconv.ParseInt(name, 10, 32)
	if own := k.broker.Cluster().NodeID; err != nil || int32(id) != own {
		return fmt.Errorf("%w: the request for the configs of broker %q was sent to broker %d", errResource, name, own)
	}
	return nil
}

// configDescription is one config in a DescribeConfigs response.
type configDescription = kmsg.DescribeConfigsResponseResourceConfig

func describe(name, value string, source kmsg.ConfigSource, typ kmsg.ConfigType) configDescription {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.Value, c.Source, c.ConfigType = name, &value, source, typ
	c.IsDefault = source == kmsg.ConfigSourceDefaultConfig
	return c
}

func addSynonym(c *configDescription, name, value string, source kmsg.ConfigSource) {
	s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
	s.Name, s.Value, s.Source = name, &value, source
	c.ConfigSynonyms = append(c.ConfigSynonyms, s)
}

// addLayers adds the node-level values of a config to c as synonyms, in order of precedence.
func addLayers(c *configDescription, layers []configLayer, e *topicconfig.Entry) {
	if e.Node == "" {
		return
	}
	for _, l := range layers {
		if value, ok := l.values[e.Node]; ok {
			addSynonym(c, e.Node, value, l.source)
		}
	}
	addSynonym(c, e.Node, e.Default, kmsg.ConfigSourceDefaultConfig)
}

func (k *Listener) topicConfigs(t server.Topic) []configDescription {
	details := topicconfig.Describe(nil, int32(t.ReplicationFactor))
	entries, layers := k.broker.DescribeConfigs(t), k.layers()
	if t.Internal { // dynamic defaults do not apply to it
		layers = slices.DeleteFunc(layers, func(l configLayer) bool { return l.source != kmsg.ConfigSourceStaticBrokerConfig })
	}
	list := make([]configDescription, 0, len(entries))
	for i := range entries {
		e, d := &entries[i], &details[i]
		c := describe(e.Name, e.Value, topicSource(layers, e, d.Node), typeOf(d.Kind))
		c.IsDefault, c.Documentation = e.IsDefault, kmsg.StringPtr(d.Doc)
		if declared, set := t.Configs[e.Name]; set && declared != e.Value {
			c.Documentation = new(fmt.Sprintf("%s The topic declares %s, but %s is in effect.", d.Doc, declared, e.Value))
		}
		c.ReadOnly = e.Name == topicconfig.Mirror
		if !e.IsDefault {
			addSynonym(&c, e.Name, e.Value, c.Source)
		}
		addLayers(&c, layers, d)
		list = append(list, c)
	}
	return list
}

// warnNotInEffect logs the configs that a client has just set but that act as another value, because Kafka's responses have no warnings.
func (k *Listener) warnNotInEffect(t server.Topic, isNew func(name string) bool) {
	for _, e := range k.broker.DescribeConfigs(t) {
		if declared, set := t.Configs[e.Name]; set && declared != e.Value && isNew(e.Name) {
			k.log.Warn("a topic config asks for more than the topic provides", "topic", t.Name, "config", e.Name, "declared", declared, "in_effect", e.Value)
		}
	}
}

// nodeValueInEffect returns the value as which a node config acts. It can differ for the default of a topic config.
func (k *Listener) nodeValueInEffect(name, value string) string {
	if config := topicconfig.Default(name); config != "" {
		for _, e := range k.broker.DescribeConfigs(server.Topic{Configs: map[string]string{config: value}}) {
			if e.Name == config {
				return e.Value
			}
		}
	}
	return value
}

// warnNodeNotInEffect is warnNotInEffect for the changes of node configs.
func (k *Listener) warnNodeNotInEffect(before map[string]string, changes map[string]*string) {
	for name, declared := range changes {
		if declared == nil || *declared == before[name] {
			continue
		}
		if value := k.nodeValueInEffect(name, *declared); value != *declared {
			k.log.Warn("a node config asks for more than topics provide", "config", name, "declared", *declared, "in_effect", value)
		}
	}
}

// topicSource returns the source of a topic config's value. node is the name of the node config that gives its default.
func topicSource(layers []configLayer, e *server.ConfigEntry, node string) kmsg.ConfigSource {
	if !e.IsDefault {
		return kmsg.ConfigSourceDynamicTopicConfig
	}
	return sourceOf(layers, node)
}

// clusterDefaultConfigs describes the dynamic configs that are set for all nodes.
func (k *Listener) clusterDefaultConfigs() (list []configDescription) {
	source, values := kmsg.ConfigSourceDynamicDefaultBrokerConfig, k.broker.NodeConfigs(server.AllNodes)
	for _, e := range dynamicNodeConfigs() {
		if value, ok := values[e.Name]; ok {
			c := describe(e.Name, k.nodeValueInEffect(e.Name, value), source, typeOf(e.Kind))
			addSynonym(&c, e.Name, value, source)
			list = append(list, c)
		}
	}
	return list
}

// dynamicNodeConfigs lists the node configs that are not set by flags. Some apply only to nodes. The others are the
// defaults of topic configs, under their node-level names (such as log.retention.ms for retention.ms).
func dynamicNodeConfigs() []topicconfig.Entry {
	list := topicconfig.NodeOnly()
	for _, e := range topicconfig.Describe(nil, 1) {
		if e.Name = e.Node; e.Name != "" && e.Name != minInsync {
			list = append(list, e)
		}
	}
	return list
}

// nodeConfigs describes this node's flags and limits, which are read-only, and its dynamic configs.
func (k *Listener) nodeConfigs() []configDescription {
	layers := k.layers()
	var list []configDescription
	for _, s := range slices.Concat(fixedSettings(), k.limits.settings(), k.currentSettings()) {
		c := describe(s.Name, s.Value, sourceOf(layers, s.Name), s.Type)
		c.ReadOnly = true
		if s.Value == "" && s.Type == kmsg.ConfigTypeString {
			c.Value = nil
		} else {
			addSynonym(&c, s.Name, s.Value, c.Source)
		}
		list = append(list, c)
	}
	for _, e := range dynamicNodeConfigs() {
		value := e.Default
		for _, l := range slices.Backward(layers) {
			if v, ok := l.values[e.Name]; ok {
				value = k.nodeValueInEffect(e.Name, v)
			}
		}
		if value == "" {
			continue // the config is not set and has no default
		}
		c := describe(e.Name, value, sourceOf(layers, e.Name), typeOf(e.Kind))
		c.ReadOnly, c.Documentation = topicconfig.CheckNode(e.Name, value) != nil, kmsg.StringPtr(e.Doc)
		if e.Node == "" {
			addSynonym(&c, e.Name, value, c.Source)
		}
		addLayers(&c, layers, &e)
		list = append(list, c)
		if hours, ok := inHours(e.Name, value); ok {
			hours.Source, hours.IsDefault = c.Source, c.IsDefault
			addSynonym(&hours, hours.Name, *hours.Value, hours.Source)
			list = append(list, hours)
		}
	}
	slices.SortFunc(list, func(a, b configDescription) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// inHours converts log.retention.ms or log.roll.ms to the older config in hours, which many tools read.
func inHours(name, value string) (configDescription, bool) {
	older := map[string]string{"log.retention.ms": "log.retention.hours", "log.roll.ms": "log.roll.hours"}[name]
	ms, err := strconv.ParseInt(value, 10, 64)
	if older == "" || err != nil {
		return configDescription{}, false
	}
	if ms > 0 {
		ms /= time.Hour.Milliseconds()
	}
	c := describe(older, strconv.FormatInt(ms, 10), kmsg.ConfigSourceDefaultConfig, kmsg.ConfigTypeInt)
	c.ReadOnly = true
	return c, true
}

// fixedSettings returns the broker configs from which tools learn what a cluster can do.
func fixedSettings() []Setting {
	return []Setting{
		{Name: "delete.topic.enable", Value: "true", Type: kmsg.ConfigTypeBoolean},
		{Name: "group.consumer.assignors", Value: strings.Join(group.ServerAssignors(), ","), Type: kmsg.ConfigTypeList},
		{Name: "inter.broker.protocol.version", Value: metadataRelease, Type: kmsg.ConfigTypeString},
	}
}

// settings returns the limits that correspond to Kafka broker configs.
func (l *Limits) settings() []Setting {
	number := func(name string, value int64, typ kmsg.ConfigType) Setting {
		return Setting{Name: name, Value: strconv.FormatInt(value, 10), Type: typ}
	}
	return []Setting{
		number("connections.max.idle.ms", l.Idle.Milliseconds(), kmsg.ConfigTypeLong),
		number("fetch.max.bytes", int64(l.FetchBytes), kmsg.ConfigTypeInt),
		number("max.incremental.fetch.session.cache.slots", int64(l.FetchSessions), kmsg.ConfigTypeInt),
		number("socket.request.max.bytes", int64(l.FrameBytes), kmsg.ConfigTypeInt),
	}
}

func (k *Listener) currentSettings() []Setting {
	if k.changing == nil {
		return k.settings
	}
	return slices.Concat(k.settings, k.changing())
}

// setting returns the value of one of Options.Settings, or "" if there is no such setting.
func (k *Listener) setting(name string) string {
	for i := range k.settings {
		if k.settings[i].Name == name {
			return k.settings[i].Value
		}
	}
	return ""
}
