package kafka

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// Followers lets consumers fetch from an in-sync follower in their rack (KIP-392);
// *server.LedLogs implements it and documents the methods.
type Followers interface {
	PreferredReplica(ctx context.Context, topic string, p int32, offset int64, rack string) server.NodeID
	OtherLeader(topic string, p int32) server.NodeID
	FollowerOffsets(topic string, p int32, rack string) (_ partition.Offsets, ok bool)
	FollowerEpochEnd(topic string, p, epoch int32) (partition.EpochEnd, error)
	ReadReplica(ctx context.Context, req server.ReadRequest) (server.ReadResult, error)
	Isolated() bool
}

var _ Followers = (*server.LedLogs)(nil)

// rackOf returns the consumer's rack, trimmed like the racks of nodes, or "" if only leaders may serve the request.
func (f *fetch) rackOf(req *kmsg.FetchRequest) string {
	if f.replica || f.k.followers == nil {
		return ""
	}
	return strings.TrimSpace(req.Rack)
}

// redirect points the consumer to a follower in its rack, and reports whether there is a
// suitable one. As in Kafka, a redirect contains no records and is sent immediately.
func (f *fetch) redirect(ctx context.Context, topic string, p *fetchPart, r *fetchResult) bool {
	if f.rack != "" && !f.call.frame.c.redirects.paused(p, f.call.received) {
		r.preferred = f.k.followers.PreferredReplica(ctx, topic, p.index, p.offset, f.rack)
		r.redirected = r.preferred != 0
	}
	return r.redirected
}

// returnToLeader sends a consumer back to the leader when this follower returns NOT_LEADER_OR_FOLLOWER. It names the
// leader as the preferred replica, because the error alone is not enough. franz-go and older versions of librdkafka
// would refresh their metadata, find the same leader as before, and keep using the follower for minutes.
func (f *fetch) returnToLeader(topic string, p *fetchPart, r *fetchResult) {
	if f.rack != "" && r.code == codeNotLeader {
		r.preferred = f.k.followers.OtherLeader(topic, p.index)
	}
}

// readFollower reads a partition into r from this node's follower replica. It returns false if
// this node has no follower that may serve the consumer.
func (f *fetch) readFollower(ctx context.Context, topic string, p *fetchPart, r *fetchResult, left int) (served bool, err error) {
	if f.rack == "" {
		return false, nil
	}
	offsets, ok := f.k.followers.FollowerOffsets(topic, p.index, f.rack)
	if !ok {
		return false, nil
	}
	r.offsets = offsets
	if p.offset > offsets.LogEnd {
		// The offset is beyond this follower's log, and only the leader knows whether it is out of range. Let the fetch
		// wait as usual for new records. If none arrive, the response sends the consumer to the leader.
		r.preferred = f.k.followers.OtherLeader(topic, p.index)
		return true, nil
	}
	if p.lastEpoch >= 0 {
		if end, code := diverging(f.k.followers.FollowerEpochEnd, topic, p); end != nil || code != codeNone {
			return true, server.ErrNotLeader // only the leader may make a consumer truncate
		}
	}
	if left <= 0 {
		return true, nil
	}
	return true, f.readRecords(ctx, f.k.followers.ReadReplica, topic, p, r, left)
}
