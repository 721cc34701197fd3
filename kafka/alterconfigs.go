package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// configResource identifies the topic, group or node whose configs a request alters.
type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

// alterConfigs handles AlterConfigs, which replaces all configs that are set on a resource.
func (k *Listener) alterConfigs(ctx context.Context, call *call, req *kmsg.AlterConfigsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterConfigsResponse()
	seen := make(map[configResource]bool)
	for i := range req.Resources {
		want := &req.Resources[i]
		r := configResource{want.ResourceType, want.ResourceName}
		err := k.alter(ctx, call, r, seen, req.ValidateOnly, func(t *configTarget) (map[string]*string, error) {
			return replacementChanges(t, want.Configs)
		})
		result := kmsg.NewAlterConfigsResponseResource()
		result.ResourceType, result.ResourceName = r.kind, r.name
		result.ErrorCode, result.ErrorMessage = requestCode(err), requestMessage(err)
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}

// replacementChanges returns changes that set the given configs and reset all others to their defaults.
func replacementChanges(t *configTarget, configs []kmsg.AlterConfigsRequestResourceConfig) (map[string]*string, error) {
	changes := make(map[string]*string)
	for name := range t.set {
		changes[name] = nil
	}
	for _, c := range configs {
		if c.Value == nil {
			return nil, fmt.Errorf("%w: the value of %s is null", errResource, c.Name)
		}
		changes[c.Name] = c.Value
	}
	return changes, nil
}

// incrementalAlterConfigs handles IncrementalAlterConfigs (KIP-339).
func (k *Listener) incrementalAlterConfigs(ctx context.Context, call *call, req *kmsg.IncrementalAlterConfigsRequest,
) kmsg.Response {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	seen := make(map[configResource]bool)
	for i := range req.Resources {
		want := &req.Resources[i]
		r := configResource{want.ResourceType, want.ResourceName}
		err := k.alter(ctx, call, r, seen, req.ValidateOnly, func(t *configTarget) (map[string]*string, error) {
			return incrementalChanges(t, want.Configs)
		})
		result := kmsg.NewIncrementalAlterConfigsResponseResource()
		result.ResourceType, result.ResourceName = r.kind, r.name
		result.ErrorCode, result.ErrorMessage = requestCode(err), requestMessage(err)
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}

// incrementalChanges converts the operations on one resource to new values. A nil value resets a config.
func incrementalChanges(t *configTarget, configs []kmsg.IncrementalAlterConfigsRequestResourceConfig,
) (map[string]*string, error) {
	changes := make(map[string]*string)
	for i := range configs {
		c := &configs[i]
		if _, twice := changes[c.Name]; twice {
			return nil, fmt.Errorf("%w: %s is changed twice", errResource, c.Name)
		}
		switch {
		case c.Op == kmsg.IncrementalAlterConfigOpDelete:
			changes[c.Name] = nil
		case c.Value == nil:
			return nil, fmt.Errorf("%w: the value of %s is null", errResource, c.Name)
		case c.Op == kmsg.IncrementalAlterConfigOpSet:
			changes[c.Name] = c.Value
		case c.Op == kmsg.IncrementalAlterConfigOpAppend, c.Op == kmsg.IncrementalAlterConfigOpSubtract:
			value, err := editList(t, c)
			if err != nil {
				return nil, err
			}
			changes[c.Name] = &value
		default:
			return nil, fmt.Errorf("%w: unknown operation %d", errResource, c.Op)
		}
	}
	return changes, nil
}

// editList returns the value of a list config after an APPEND or SUBTRACT operation.
func editList(t *configTarget, c *kmsg.IncrementalAlterConfigsRequestResourceConfig) (string, error) {
	var words []string
	for _, e := range t.entries {
		if e.Name != c.Name {
			continue
		}
		if !e.Kind.IsList() {
			return "", fmt.Errorf("%w: %s is not a list, so APPEND and SUBTRACT do not apply", server.ErrInvalidConfig, c.Name)
		}
		words = strings.Fields(strings.ReplaceAll(e.Value, ",", " ")) // the stored value may contain spaces
	}
	for _, w := range strings.Split(*c.Value, ",") {
		w = strings.TrimSpace(w)
		switch i := slices.Index(words, w); {
		case c.Op == kmsg.IncrementalAlterConfigOpAppend && i < 0:
			words = append(words, w)
		case c.Op == kmsg.IncrementalAlterConfigOpSubtract && i >= 0:
			words = slices.Delete(words, i, i+1)
		}
	}
	return strings.Join(words, ","), nil
}

// configTarget gives access to the configs of a topic, a group, one node or all nodes.
type configTarget struct {
	set     map[string]string   // the configs that are set explicitly
	entries []topicconfig.Entry // the descriptions of all configs
	// change applies changes, or only validates them. A nil value resets a config to its default.
	change func(ctx context.Context, changes map[string]*string, validateOnly bool) error
}

// findTarget looks up the topic, group or node that r names.
func (k *Listener) findTarget(call *call, r configResource) (*configTarget, error) {
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
		return k.topicTarget(call, r.name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return k.groupTarget(call, r.name)
	case kmsg.ConfigResourceTypeBroker:
		id := int64(server.AllNodes)
		if r.name != "" {
			var err error
			if id, err = strconv.ParseInt(r.name, 10, 32); err != nil || id <= 0 {
				return nil, fmt.Errorf("%w: %q is not a broker id", errResource, r.name)
			}
		}
		set := k.broker.NodeConfigs(int32(id))
		return &configTarget{
			set: set, entries: dynamicNodeConfigs(),
			change: func(ctx context.Context, changes map[string]*string, validateOnly bool) error {
				err := k.broker.AlterNodeConfigs(ctx, int32(id), changes, validateOnly)
				if err == nil && !validateOnly {
					k.warnNodeNotInEffect(set, changes)
				}
				return err
			},
		}, nil
	}
	return nil, fmt.Errorf("%w: resource type %d has no configs", errResource, r.kind)
}

func (k *Listener) topicTarget(call *call, name string) (*configTarget, error) {
	t, err := k.broker.Topic(name)
	if err != nil {
		return nil, err
	}
	rf := int32(t.ReplicationFactor)
	return &configTarget{
		set: t.Configs, entries: topicconfig.Describe(t.Configs, rf),
		change: func(ctx context.Context, changes map[string]*string, validateOnly bool) error {
			if subject := changes[topicconfig.ValueSchema]; subject != nil && *subject != t.Configs[topicconfig.ValueSchema] {
				if err := call.authorizeValueSchema(*subject); err != nil {
					return err
				}
			}
			// Ignore deletions of unknown configs, as sent by tools that mirror topics from other Kafka releases.
			maps.DeleteFunc(changes, func(name string, value *string) bool {
				_, set := t.Configs[name]
				return value == nil && !set && !topicconfig.Known(name)
			})
			if validateOnly || len(changes) == 0 {
				_, err := topicconfig.Change(t.Configs, changes, rf)
				err = cmp.Or(t.CheckMirroredConfigs(changes), err, t.CheckCleanupPolicy(changes))
				if err == nil && k.ext.configs != nil {
					err = k.ext.configs.CheckConfigChanges(ctx, changes)
				}
				return err
			}
			altered, err := k.broker.AlterConfigs(ctx, name, changes)
			if err == nil {
				k.warnNotInEffect(altered, func(name string) bool { return altered.Configs[name] != t.Configs[name] })
			}
			return err
		},
	}, nil
}

// alter changes or only validates one resource's configs. The callback read returns the requested changes.
func (k *Listener) alter(ctx context.Context, call *call, r configResource, seen map[configResource]bool, validateOnly bool,
	read func(*configTarget) (map[string]*string, error),
) error {
	if seen[r] {
		return fmt.Errorf("%w: duplicate resource", errResource)
	}
	seen[r] = true
	if err := call.authorizeConfigs(r.kind, r.name); err != nil {
		return err
	}
	t, err := k.findTarget(call, r)
	if err != nil {
		return err
	}
	changes, err := read(t)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	return t.change(ctx, changes, validateOnly)
}

// alterTimeout limits config changes, whose requests have no timeout field.
const alterTimeout = allocateTimeout
