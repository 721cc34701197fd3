package kafka

import "time"

// isolationPeriod is how often a node that is cut off from the cluster makes a consumer refresh its metadata.
const isolationPeriod = 3 * time.Second

// A leader that is cut off from the cluster does not learn that it was replaced. Its consumers would keep getting empty
// responses until their metadata expires. To make them look for a new leader sooner, the node periodically returns
// NOT_LEADER_OR_FOLLOWER. It serves fetches as usual in between, because it may still be the leader: the node also
// appears cut off when the whole cluster has no controller.

// isolation tracks how long a connection has been fetching from a node that is cut off from the cluster.
type isolation struct{ since time.Time }

// due reports whether the node has been isolated for another isolationPeriod, and if so restarts the period.
func (i *isolation) due(isolated bool, now time.Time) bool {
	switch {
	case !isolated:
		i.since = time.Time{}
	case i.since.IsZero():
		i.since = now
	case now.Sub(i.since) >= isolationPeriod:
		i.since = now
		return true
	}
	return false
}

// reportIsolation makes the consumer refresh its metadata while this node is cut off from the cluster. Once per
// isolationPeriod, it replaces empty results with NOT_LEADER_OR_FOLLOWER. The error has no leader hint, because a
// client that gets a hint skips the refresh.
func (f *fetch) reportIsolation() {
	if f.k.followers == nil || !f.call.frame.c.isolation.due(f.k.followers.Isolated(), f.call.received) {
		return
	}
	for i := range f.results {
		if r := &f.results[i]; !r.immediate() && r.size() == 0 {
			r.drop()
			*r = fetchResult{code: codeNotLeader, leader: leader{id: -1, epoch: -1}}
		}
	}
}
