package nodes

import (
	"maps"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// AllNodes selects the configs that apply to every node. A node's own value overrides them.
const AllNodes domain.NodeID = 0

// nodeConfigs holds the effective node configs of this node.
type nodeConfigs struct {
	defaults map[string]string // of topic configs, by topic config name
	throttle int64             // bytes per second; 0: none
}

// NodePrefix is the prefix of the stored names of a node's configs. AllNodes has none.
func NodePrefix(id domain.NodeID) string {
	if id == AllNodes {
		return ""
	}
	return strconv.Itoa(int(id)) + "/"
}

// OfOneNode reports whether a stored cluster config belongs to a single node.
func OfOneNode(stored, _ string) bool { return strings.Contains(stored, "/") }

// NodeConfigs returns the configs that were set at run time for a node or for AllNodes. Flags
// are not included.
func (ns *Set) NodeConfigs(id domain.NodeID) map[string]string {
	found, prefix := map[string]string{}, NodePrefix(id)
	ns.meta.View(func(img *meta.Image) {
		for name, value := range img.ClusterConfigs() {
			if name, ok := strings.CutPrefix(name, prefix); ok && !OfOneNode(name, value) {
				found[name] = value
			}
		}
	})
	return found
}

// ReadNodeConfigs reloads this node's effective configs from the metadata, and reports whether
// the defaults for topics have changed.
func (ns *Set) ReadNodeConfigs() (changed bool) {
	next := nodeConfigs{defaults: map[string]string{}}
	for _, id := range []domain.NodeID{AllNodes, ns.o.Node} { // the node's own values take precedence
		for name, value := range ns.NodeConfigs(id) {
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
	was := ns.nodeConfigs.Swap(&next)
	return was == nil || !maps.Equal(was.defaults, next.defaults)
}

// WithDefaults adds the node-level defaults to a topic's configs. Internal topics ignore them.
func (ns *Set) WithDefaults(configs map[string]string, internal bool) map[string]string {
	n := ns.nodeConfigs.Load()
	if n == nil || internal || len(n.defaults) == 0 {
		return configs
	}
	all := maps.Clone(n.defaults)
	maps.Copy(all, configs)
	return all
}

// Throttle returns this node's limit for replication to new replicas, in bytes per second, or 0.
func (ns *Set) Throttle() int64 {
	if n := ns.nodeConfigs.Load(); n != nil {
		return n.throttle
	}
	return 0
}
