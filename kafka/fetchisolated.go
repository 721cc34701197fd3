package kafka

import "time"

// isolationPeriod is how often a node that is cut off from the cluster makes a consumer refresh its metadata.
const isolationPeriod = 3 * time.Second

// A leader that is cut off from the cluster does not learn that it was replaced. Its empty responses
// give a consumer no reason to look for the new leader until its metadata expires, so the node
// periodically returns NOT_LEADER_OR_FOLLOWER to force a refresh. If the cluster has no controller
// at all, the node may still be the leader, so records and most empty results are sent as usual.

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

// reportIsolation replaces empty results with NOT_LEADER_OR_FOLLOWER once per isolationPeriod while the node
// is cut off from the cluster. It names no leader, because a client would then skip the metadata refresh.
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
