package node

import (
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/egress"
	"github.com/chroniklog/chronik/server/internal/mirror"
	"github.com/chroniklog/chronik/server/queue/push"
)

// openMirrors creates the node's mirror service. The broker has not started yet.
func (n *Node) openMirrors() (err error) {
	endpoints, err := push.NewPolicy(n.cfg.PushAllow, n.clusterListeners, push.Network{}) // push delivery starts later
	if err != nil {
		return err
	}
	n.mirrors, err = mirror.New(mirror.Options{
		Node: n.cfg.NodeID, Broker: n.broker, Peers: peerMethod{n.peers.cluster, forward.MethodMirrors},
		Groups: n.groupFront(), Schemas: n.schemas, Security: n.Security(), Queues: n.queues, DeleteGroup: n.groupFront().Delete,
		OpenTransactions: n.txns.OpenKafkaTransactions, AllOpenTransactions: n.front.OpenKafkaTransactions,
		CheckPush: endpoints.Check, FenceLease: n.o.Tuning.FenceLease,
		Logger: n.log.With("part", "mirrors"), Registry: n.registry, Now: n.o.Now,
		Allow: n.cfg.MirrorAllow, Listeners: n.clusterListeners, HasObjectStore: n.objects.store != nil, FetchMemory: int64(n.cfg.MaxInFlightBytes),
		StoreErasedTo: n.objects.backup.ErasedTo,
		Network:       egress.Network{Dial: n.o.Tuning.DialMirror}, Interval: n.o.Tuning.MirrorInterval, Mutation: n.o.Tuning.MirrorMutation,
	})
	return err
}
