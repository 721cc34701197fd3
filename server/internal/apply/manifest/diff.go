package manifest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Resource is an entry of a manifest.
type Resource interface{ node() *yaml.Node }

// Differences returns a line for each field that differs, such as "lock_ms: (default) -> 1m". A nil
// before stands for a resource that does not exist. The fields that name the resource are omitted.
func Differences(before, after Resource) (lines []string) {
	old, next := map[string]string{}, map[string]string{}
	if before != nil {
		flatten(old, "", before.node())
	}
	flatten(next, "", after.node())
	all := maps.Clone(old)
	maps.Copy(all, next)
	for _, field := range slices.Sorted(maps.Keys(all)) {
		switch {
		case old[field] == next[field], slices.Contains([]string{"name", "user", "client_id"}, field):
		case before == nil:
			lines = append(lines, field+": "+next[field])
		default:
			lines = append(lines, field+": "+cmp.Or(old[field], "(default)")+" -> "+cmp.Or(next[field], "(default)"))
		}
	}
	return lines
}

func flatten(fields map[string]string, prefix string, n *yaml.Node) {
	for key, value := range pairs(n) {
		if value.Kind == yaml.MappingNode {
			flatten(fields, prefix+key.Value+".", value)
		} else {
			fields[prefix+key.Value] = oneLine(value)
		}
	}
}

func oneLine(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.SequenceNode:
		items := make([]string, len(n.Content))
		for i, item := range n.Content {
			items[i] = oneLine(item)
		}
		return "[" + strings.Join(items, ", ") + "]"
	case n.Kind == yaml.MappingNode:
		return string(appendJSON(nil, n))
	case n.Style != 0:
		return strconv.Quote(n.Value)
	}
	return n.Value
}
