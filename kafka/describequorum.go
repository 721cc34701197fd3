package kafka

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/server"
)

// metadataTopic is Kafka's name for the metadata log.
const metadataTopic = "__cluster_metadata"

// describeQuorum handles DescribeQuorum (KIP-595, KIP-836), which reports the replication progress of the metadata log.
// Any node can respond, because it queries the controller. The controller does not track when a member last fetched. A
// member that is in contact with it is reported as having fetched just now, and others get no time.
func (k *Listener) describeQuorum(ctx context.Context, call *call, req *kmsg.DescribeQuorumRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeQuorumResponse()
	var quorum raft.Quorum
	err := call.authorizeCluster()
	if err == nil {
		quorum, err = k.broker.Quorum(ctx)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	found := false
	now := time.Now().UnixMilli()
	for i := range req.Topics {
		t := kmsg.NewDescribeQuorumResponseTopic()
		t.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			p := kmsg.NewDescribeQuorumResponseTopicPartition()
			p.Partition = req.Topics[i].Partitions[j].Partition
			if t.Topic != metadataTopic || p.Partition != 0 {
				p.ErrorCode = codeUnknownTopic
			} else {
				fillQuorum(&p, &quorum, now)
				found = true
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	if !found {
		return resp
	}
	info := k.broker.Cluster()
	for _, e := range endpoints(ctx, &info, true) {
		n, l := kmsg.NewDescribeQuorumResponseNode(), kmsg.NewDescribeQuorumResponseNodeListener()
		n.NodeID, l.Name, l.Host, l.Port = e.id, cmp.Or(server.ViaOf(ctx).Name, "PLAINTEXT"), e.host, uint16(e.port)
		n.Listeners = append(n.Listeners, l)
		resp.Nodes = append(resp.Nodes, n)
	}
	return resp
}

// fillQuorum describes the metadata Raft group in p. now is the current time in Unix milliseconds.
func fillQuorum(p *kmsg.DescribeQuorumResponseTopicPartition, q *raft.Quorum, now int64) {
	p.LeaderID, p.LeaderEpoch = q.Controller, int32(min(q.Term, math.MaxInt32))
	p.HighWatermark = int64(q.Commit)
	for i := range q.Members {
		m := &q.Members[i]
		r := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		r.ReplicaID, r.LogEndOffset = m.Node, int64(m.Match)
		if m.Active {
			r.LastFetchTimestamp = now
			if m.Match >= q.Commit {
				r.LastCaughtUpTimestamp = now
			}
		}
		if m.Voter {
			p.CurrentVoters = append(p.CurrentVoters, r)
		} else {
			p.Observers = append(p.Observers, r)
		}
	}
}
