package server

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// AllNodes selects the configs that apply to every node. A node's own value overrides them.
const AllNodes NodeID = 0

// nodeConfigs holds the effective node configs of this node.
type nodeConfigs struct {
	defaults map[string]string // of topic configs, by topic config name
	throttle int64             // bytes per second; 0: none
}

// nodePrefix is the prefix of the stored names of a node's configs. AllNodes has none.
func nodePrefix(id NodeID) string {
	if id == AllNodes {
		return ""
	}
	return strconv.Itoa(int(id)) + "/"
}

// ofOneNode reports whether a stored cluster config belongs to a single node.
func ofOneNode(stored, _ string) bool { return strings.Contains(stored, "/") }

// NodeConfigs returns the configs that were set at run time for a node or for AllNodes. Flags
// are not included.
func (b *Broker) NodeConfigs(id NodeID) map[string]string {
	found, prefix := map[string]string{}, nodePrefix(id)
	b.meta.View(func(img *meta.Image) {
		for name, value := range img.ClusterConfigs() {
			if name, ok := strings.CutPrefix(name, prefix); ok && !ofOneNode(name, value) {
				found[name] = value
			}
		}
	})
	return found
}

// AlterNodeConfigs changes the configs of a node, or of AllNodes, at run time. A nil value
// resets a config, whether or not it is set. A new default for a topic config applies
// immediately to all topics that do not set it. With validateOnly, nothing is changed. It
// returns ErrUnknownNode or ErrInvalidConfig.
func (b *Broker) AlterNodeConfigs(ctx context.Context, id NodeID, changes map[string]*string, validateOnly bool) error {
	op := "alter configs of all nodes"
	if id != AllNodes {
		op = fmt.Sprintf("alter configs of node %d", id)
		b.awaitRegistered(ctx, []NodeID{id})
		if _, err := b.Node(id); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	stored := make(map[string]*string, len(changes))
	for name, value := range changes {
		if value != nil {
			if err := b.checkNodeConfig(ctx, name, *value); err != nil {
				return fmt.Errorf("%s: %w", op, err)
			}
		}
		if !ofOneNode(name, "") { // no config has a slash in its name, so there is nothing to reset
			stored[nodePrefix(id)+name] = value
		}
	}
	if validateOnly || len(stored) == 0 {
		return nil
	}
	return b.proposeAndAwait(ctx, op, alterConfig(TopicID{}, stored))
}

func (b *Broker) checkNodeConfig(ctx context.Context, name, value string) error {
	if err := topicconfig.CheckNode(name, value); err != nil {
		return err
	}
	config := topicconfig.Default(name)
	if config != "" && !b.agreedOn(max(format.NodeDefaults, format.Feature(topicconfig.Since(config)))) {
		return fmt.Errorf("%w: %s: nodes of an older release would ignore this config; %s", ErrInvalidConfig, name, b.explainUpgrade(ctx))
	}
	return nil
}

// readNodeConfigs reloads this node's effective configs from the metadata, and reports whether
// the defaults for topics have changed.
func (b *Broker) readNodeConfigs() (changed bool) {
	next := nodeConfigs{defaults: map[string]string{}}
	for _, id := range []NodeID{AllNodes, b.o.Node} { // the node's own values take precedence
		for name, value := range b.NodeConfigs(id) {
			if topicconfig.CheckNode(name, value) != nil {
				continue // stored by a newer release
			}
			if name == topicconfig.Throttle {
				next.throttle, _ = strconv.ParseInt(value, 10, 64) // checked above
			}
			if topic := topicconfig.Default(name); topic != "" {
				next.defaults[topic] = value
			}
		}
	}
	was := b.nodeConfigs.Swap(&next)
	return was == nil || !maps.Equal(was.defaults, next.defaults)
}

// withDefaults adds the node-level defaults to a topic's configs. Internal topics ignore them.
func (b *Broker) withDefaults(configs map[string]string, internal bool) map[string]string {
	n := b.nodeConfigs.Load()
	if n == nil || internal || len(n.defaults) == 0 {
		return configs
	}
	all := maps.Clone(n.defaults)
	maps.Copy(all, configs)
	return all
}

// forgetNodeConfigs removes the configs of a node that has left the cluster.
func (b *Broker) forgetNodeConfigs(ctx context.Context, id NodeID) error {
	stored := map[string]*string{}
	for name := range b.NodeConfigs(id) {
		stored[nodePrefix(id)+name] = nil
	}
	if len(stored) == 0 {
		return nil
	}
	return b.proposeAndAwait(ctx, fmt.Sprintf("forget configs of node %d", id), alterConfig(TopicID{}, stored))
}
