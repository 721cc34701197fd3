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

// AllNodes stands for the nodes' common configs, which each may have its own
// value of.
const AllNodes NodeID = 0

// nodeConfigs is what the configs of the cluster's nodes mean to this one.
type nodeConfigs struct {
	defaults map[string]string // of topic configs, by the topics' names for them
	throttle int64             // bytes per second; 0: none
}

// nodePrefix begins the names that the configs of one node are stored under;
// those of all nodes have none.
func nodePrefix(id NodeID) string {
	if id == AllNodes {
		return ""
	}
	return strconv.Itoa(int(id)) + "/"
}

// ofOneNode tells whether a config of the cluster is one node's own.
func ofOneNode(stored, _ string) bool { return strings.Contains(stored, "/") }

// NodeConfigs are the configs that were set for a node, or for AllNodes, while
// they ran. Its flags are not among them.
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

// AlterNodeConfigs changes configs of a node, or of AllNodes, while they run;
// nil takes one back, set or not. The default of a topic config holds at once
// for all topics that have no value of their own. ErrUnknownNode,
// ErrInvalidConfig. With validateOnly it only judges.
func (b *Broker) AlterNodeConfigs(ctx context.Context, id NodeID, changes map[string]*string, validateOnly bool) error {
	op := "alter configs of all nodes"
	if id != AllNodes {
		op = fmt.Sprintf("alter configs of node %d", id)
		b.awaitNamed(ctx, []NodeID{id})
		if _, err := b.Node(id); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	stored := make(map[string]*string, len(changes))
	for name, value := range changes {
		if value != nil {
			if err := b.checkNodeConfig(name, *value); err != nil {
				return fmt.Errorf("%s: %w", op, err)
			}
		}
		if !ofOneNode(name, "") { // no config has such a name: there is nothing to take back
			stored[nodePrefix(id)+name] = value
		}
	}
	if validateOnly || len(stored) == 0 {
		return nil
	}
	return b.change(ctx, op, alterConfig(TopicID{}, stored))
}

func (b *Broker) checkNodeConfig(name, value string) error {
	if err := topicconfig.CheckNode(name, value); err != nil {
		return err
	}
	var version byte
	b.meta.View(func(img *meta.Image) { version = img.Version() })
	if topicconfig.Default(name) != "" && !format.NodeDefaults.Allowed(version) {
		return fmt.Errorf("%w: %s: nodes of an older release would ignore this config; upgrade all nodes first", ErrInvalidConfig, name)
	}
	return nil
}

// readNodeConfigs looks what the configs of nodes mean here now, and tells
// whether topics have other defaults than before.
func (b *Broker) readNodeConfigs() (changed bool) {
	next := nodeConfigs{defaults: map[string]string{}}
	for _, id := range []NodeID{AllNodes, b.o.Node} { // its own win
		for name, value := range b.NodeConfigs(id) {
			if topicconfig.CheckNode(name, value) != nil {
				continue // of a newer release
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

// withDefaults are a topic's configs on top of the defaults that were set for
// nodes. The broker's own topics don't follow these.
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
	return b.change(ctx, fmt.Sprintf("forget configs of node %d", id), alterConfig(TopicID{}, stored))
}
