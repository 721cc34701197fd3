package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
)

// Election types (KIP-460).
const (
	electPreferred int8 = 0
	electUnclean   int8 = 1
)

// electLeaders handles ElectLeaders. A null topic list selects all partitions, and the response
// then omits those that needed no election.
func (k *Listener) electLeaders(ctx context.Context, call *call, req *kmsg.ElectLeadersRequest) kmsg.Response {
	ctx, cancel := withRequestTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrElectLeadersResponse()
	if req.ElectionType != electPreferred && req.ElectionType != electUnclean {
		resp.ErrorCode = codeInvalidRequest
	}
	denied := call.authorizeCluster()
	if denied != nil {
		resp.ErrorCode = codeOf(denied)
		if req.Topics == nil {
			return resp
		}
	}
	all := req.Topics == nil
	for _, want := range k.electionsOf(req) {
		t := kmsg.NewElectLeadersResponseTopic()
		t.Topic = want.Topic
		for _, index := range want.Partitions {
			p := kmsg.NewElectLeadersResponseTopicPartition()
			p.Partition = index
			if p.ErrorCode, p.ErrorMessage = codeOf(denied), message(denied); denied == nil {
				p.ErrorCode, p.ErrorMessage = k.elect(ctx, req.ElectionType, t.Topic, index)
			}
			if !all || p.ErrorCode != codeElectionNotNeeded {
				t.Partitions = append(t.Partitions, p)
			}
		}
		if len(t.Partitions) > 0 {
			resp.Topics = append(resp.Topics, t)
		}
	}
	return resp
}

// electionsOf returns the partitions that the request selects.
func (k *Listener) electionsOf(req *kmsg.ElectLeadersRequest) []kmsg.ElectLeadersRequestTopic {
	if req.Topics != nil {
		return req.Topics
	}
	var list []kmsg.ElectLeadersRequestTopic
	k.allTopics(func(t server.Topic) {
		e := kmsg.NewElectLeadersRequestTopic()
		e.Topic = t.Name
		for p := range t.Partitions {
			e.Partitions = append(e.Partitions, p)
		}
		list = append(list, e)
	})
	return list
}

// elect runs the election for one partition. It does not contact the controller if no election is needed.
func (k *Listener) elect(ctx context.Context, kind int8, topic string, p int32) (code int16, text *string) {
	fail := func(code int16, format string, args ...any) (int16, *string) {
		return code, new(fmt.Sprintf(format, args...))
	}
	if kind != electPreferred && kind != electUnclean {
		return fail(codeInvalidRequest, "the election type must be %d (preferred) or %d (unclean)", electPreferred, electUnclean)
	}
	info, err := k.broker.PartitionState(topic, p)
	if err != nil {
		return codeOf(err), message(err)
	}
	switch kind {
	case electUnclean:
		if info.ServingLeader() != 0 {
			return fail(codeElectionNotNeeded, "node %d is already the leader", info.Leader)
		}
		err = k.broker.ElectUnclean(ctx, topic, p, 0)
		if errors.Is(err, meta.ErrIneligibleReplica) {
			return fail(codeEligibleNotAvailable, "all replicas %v are down", info.Replicas)
		}
	case electPreferred:
		preferred := info.Replicas[0]
		if info.Leader == preferred {
			return fail(codeElectionNotNeeded, "the preferred replica, %d, is already the leader", preferred)
		}
		err = k.broker.ElectLeader(ctx, topic, p)
		if errors.Is(err, meta.ErrNoElection) {
			if now, err := k.broker.PartitionState(topic, p); err == nil && now.Leader == preferred {
				return fail(codeElectionNotNeeded, "the preferred replica, %d, is already the leader", preferred)
			}
			return fail(codePreferredNotAvailable, "the preferred replica, %d, is down, out of sync or draining", preferred)
		}
	}
	return codeOf(err), message(err)
}
