package raft

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
)

// maxAwaited is the maximum number of nodes that AwaitedNodes lists.
const maxAwaited = 10

// Viewer gives read access to the metadata. It is a *Node, or one of the public interfaces that wrap a Node.
type Viewer interface{ View(func(*meta.Image)) }

// AwaitedNodes returns text for an error message: which nodes keep the cluster from enabling this release's
// format version, and why. It queries each live node for its version, which takes up to a second. Heartbeats also
// carry the version, but only the controller receives them, and the controller may itself run an older release.
func AwaitedNodes(ctx context.Context, log Viewer) string {
	reasons, live := map[NodeID]string{}, map[NodeID]string{}
	log.View(func(img *meta.Image) {
		for _, m := range img.Members() {
			reasons[m.Node] = "has not finished its first start"
		}
		for _, b := range img.Brokers() {
			if reasons[b.ID] = "is down"; !b.Fenced {
				live[b.ID] = b.Peer
				delete(reasons, b.ID)
			}
		}
	})
	if n, ok := log.(*Node); ok && n.opts.Transport != nil {
		responses, errs := n.queryPeers(ctx, live)
		for id := range errs {
			reasons[id] = "is unreachable"
		}
		for id, g := range responses {
			if g.Version < n.opts.Version {
				reasons[id] = "runs an older release"
			}
		}
	}
	if len(reasons) == 0 {
		return "waiting for the controller to hear from every node"
	}
	var list []string
	for _, id := range slices.Sorted(maps.Keys(reasons)) {
		if len(list) == maxAwaited {
			list = append(list, fmt.Sprintf("%d more", len(reasons)-maxAwaited))
			break
		}
		list = append(list, fmt.Sprintf("node %d (%s)", id, reasons[id]))
	}
	return "waiting for " + strings.Join(list, ", ")
}
