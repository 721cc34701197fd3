package offsetsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
)

// At most parallelRequests requests with groupsPerRequest groups each are in flight. For a source
// before Kafka 3.0, the client splits an OffsetFetch into one request per group.
const groupsPerRequest, parallelRequests = 250, 4

var errOmitted = errors.New("the response omits the group")

// listedGroup is a group as ListGroups reports it.
type listedGroup struct {
	state  string // empty before Kafka 2.6
	kind   string // in lower case; empty before Kafka 3.8
	broker int32
}

// listGroups returns the matching groups other than share groups. With an error, some may be missing.
func listGroups(ctx context.Context, source *kgo.Client, match func(string) bool) (map[string]listedGroup, error) {
	return listGroupsOfKind(ctx, source, match, false)
}

// listGroupsOfKind returns either the share groups or all others.
func listGroupsOfKind(ctx context.Context, source *kgo.Client, match func(string) bool, share bool) (map[string]listedGroup, error) {
	groups := map[string]listedGroup{}
	failure := checkCoordinators(ctx, source)
	for _, shard := range source.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		err := shard.Err
		if resp, ok := shard.Resp.(*kmsg.ListGroupsResponse); ok && resp != nil {
			err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
			for _, g := range resp.Groups {
				kind := strings.ToLower(g.GroupType)
				if g.ProtocolType == "share" {
					kind = "share"
				}
				if (kind == "share") == share && match(g.Group) {
					groups[g.Group] = listedGroup{state: g.GroupState, kind: kind, broker: shard.Meta.NodeID}
				}
			}
		}
		failure = cmp.Or(failure, err)
	}
	if failure != nil {
		return groups, fmt.Errorf("list the source's groups: %w", failure)
	}
	return groups, nil
}

// checkCoordinators fails if some groups have no coordinator, because no broker lists them then. It cannot
// tell without permission to describe the offsets topic.
func checkCoordinators(ctx context.Context, source *kgo.Client) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(coordinator.Topic)}}
	resp, err := req.RequestWith(ctx, source)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				return fmt.Errorf("partition %d of %s has no leader", p.Partition, coordinator.Topic)
			}
		}
	}
	return nil
}

// fetchOffsets returns the offsets on the topics by group. It omits groups that have none or that failed.
func fetchOffsets(ctx context.Context, source *kgo.Client, ids []string, topics map[string]bool, stable bool,
) (map[string][]coordinator.Committed, failures) {
	offsets, failed := map[string][]coordinator.Committed{}, failures{}
	var mu sync.Mutex
	var requests errgroup.Group
	requests.SetLimit(parallelRequests)
	for chunk := range slices.Chunk(ids, groupsPerRequest) {
		requests.Go(func() error {
			responses, failure := fetchChunk(ctx, source, chunk, stable)
			mu.Lock()
			defer mu.Unlock()
			for _, id := range chunk {
				var list []coordinator.Committed
				err := cmp.Or(failure, errOmitted)
				if g := responses[id]; g != nil {
					list, err = offsetsOf(g, topics)
				}
				if err != nil {
					failed[id] = fmt.Errorf("read its offsets at the source: %w", err)
				} else if len(list) > 0 {
					offsets[id] = list
				}
			}
			return nil
		})
	}
	_ = requests.Wait() // errors are in failed
	return offsets, failed
}

// fetchChunk requests all offsets of some groups. The error explains why groups are missing.
func fetchChunk(ctx context.Context, source *kgo.Client, ids []string, stable bool,
) (groups map[string]*kmsg.OffsetFetchResponseGroup, err error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = stable
	for _, id := range ids {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = id
		req.Groups = append(req.Groups, g)
	}
	groups = make(map[string]*kmsg.OffsetFetchResponseGroup, len(ids))
	for _, shard := range source.RequestSharded(ctx, req) {
		err = cmp.Or(err, shard.Err)
		if resp, ok := shard.Resp.(*kmsg.OffsetFetchResponse); ok && resp != nil {
			for i := range resp.Groups { // the client also converts older responses to this form
				groups[resp.Groups[i].Group] = &resp.Groups[i]
			}
		}
	}
	return groups, err
}

func offsetsOf(g *kmsg.OffsetFetchResponseGroup, topics map[string]bool) (list []coordinator.Committed, err error) {
	if g.ErrorCode == kerr.GroupIDNotFound.Code { // deleted since it was listed
		return nil, nil
	}
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
		return nil, err
	}
	for _, t := range g.Topics {
		if t.Topic == "" { // the client could not resolve the id, so it may be one of the topics
			return nil, kerr.UnknownTopicID
		}
		if !topics[t.Topic] {
			continue
		}
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("%s/%d: %w", t.Topic, p.Partition, err)
			}
			if p.Offset < 0 {
				continue
			}
			o := coordinator.Committed{TopicPartition: group.TopicPartition{Topic: t.Topic, Partition: p.Partition}}
			if o.Offset = p.Offset; p.Metadata != nil {
				o.Metadata = *p.Metadata
			}
			list = append(list, o)
		}
	}
	return list, nil
}
