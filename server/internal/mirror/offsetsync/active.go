package offsetsync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/group"
)

// Active returns the matching groups, sorted, that have members at the source and that have offsets on, subscribe to
// or are assigned one of the topics. It includes a group whose subscriptions are unknown, as during a classic
// rebalance. If the source hides them because of another topic's ACLs, the group's offsets decide. It fails unless
// it could check every group.
func Active(ctx context.Context, source *kgo.Client, match func(string) bool, topics []string) (groups []string, err error) {
	if len(topics) == 0 {
		return nil, nil
	}
	listed, err := listGroups(ctx, source, match)
	if err != nil {
		return nil, err
	}
	return activeAmong(ctx, source, listed, topics, func(ids []string) ([]string, error) {
		offsets, failed := fetchOffsets(ctx, source, ids, setOf(topics), false)
		return slices.Collect(maps.Keys(offsets)), failed.err()
	})
}

// activeAmong calls withOffsets to select the groups that have offsets on the topics.
func activeAmong(ctx context.Context, source *kgo.Client, listed map[string]listedGroup, topics []string, withOffsets func(ids []string) ([]string, error),
) (groups []string, _ error) {
	batches := map[listedGroup][]string{}
	for id, g := range listed {
		if g.state != "Empty" && g.state != "Dead" {
			key := listedGroup{kind: g.kind, broker: g.broker}
			batches[key] = append(batches[key], id)
		}
	}
	wanted := setOf(topics)
	var others []string // groups whose members read other topics
	for key, ids := range batches {
		for chunk := range slices.Chunk(ids, groupsPerRequest) {
			described, err := describe(ctx, source.Broker(int(key.broker)), key.kind, chunk, wanted)
			if err != nil {
				return nil, fmt.Errorf("describe the source's groups: %w", err)
			}
			for _, id := range chunk {
				d, ok := described[id]
				if !ok {
					d.err = errOmitted
				}
				switch {
				case errors.Is(d.err, kerr.GroupIDNotFound):
					if listed[id].state != "" { // it just had members, and may have changed its protocol
						groups = append(groups, id)
					}
				case errors.Is(d.err, kerr.TopicAuthorizationFailed): // a member has a topic that the login may not describe
					others = append(others, id)
				case d.err != nil:
					return nil, fmt.Errorf("describe the source's group %.300q: %w", id, d.err)
				case d.members > 0 && d.reads:
					groups = append(groups, id)
				case d.members > 0:
					others = append(others, id)
				}
			}
		}
	}
	others, err := withOffsets(others)
	if err != nil {
		return nil, err
	}
	groups = append(groups, others...)
	slices.Sort(groups)
	return groups, nil
}

// description is what Active needs to know about a group of any protocol.
type description struct {
	members int
	reads   bool // a member reads, or may read, one of the topics
	err     error
}

// describe asks the broker that listed the groups, because the client does not route StreamsGroupDescribe.
func describe(ctx context.Context, broker *kgo.Broker, kind string, ids []string, topics map[string]bool) (map[string]description, error) {
	var req kmsg.Request
	switch kind {
	case "consumer":
		req = &kmsg.ConsumerGroupDescribeRequest{Groups: ids}
	case "streams":
		req = &kmsg.StreamsGroupDescribeRequest{Groups: ids}
	case "share":
		req = &kmsg.ShareGroupDescribeRequest{GroupIDs: ids}
	default:
		req = &kmsg.DescribeGroupsRequest{Groups: ids}
	}
	resp, err := broker.RetriableRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	return descriptions(resp, topics), nil
}

func descriptions(resp kmsg.Response, topics map[string]bool) map[string]description {
	all := map[string]description{}
	switch resp := resp.(type) {
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, g := range resp.Groups {
			all[g.Group] = description{len(g.Members), consumerReads(&g, topics), kerr.ErrorForCode(g.ErrorCode)}
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for _, g := range resp.Groups {
			all[g.Group] = description{len(g.Members), streamsReads(&g, topics), kerr.ErrorForCode(g.ErrorCode)}
		}
	case *kmsg.ShareGroupDescribeResponse:
		for _, g := range resp.Groups {
			reads := slices.ContainsFunc(g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
				return containsAny(topics, m.SubscribedTopicNames)
			})
			all[g.GroupID] = description{len(g.Members), reads, kerr.ErrorForCode(g.ErrorCode)}
		}
	case *kmsg.DescribeGroupsResponse:
		for _, g := range resp.Groups {
			err := kerr.ErrorForCode(g.ErrorCode)
			if err == nil && g.State == "Dead" { // before version 6
				err = kerr.GroupIDNotFound
			}
			all[g.Group] = description{len(g.Members), classicReads(&g, topics), err}
		}
	}
	return all
}

func classicReads(g *kmsg.DescribeGroupsResponseGroup, topics map[string]bool) bool {
	if g.ProtocolType != "consumer" { // Connect workers, for example
		return false
	}
	for _, m := range g.Members {
		subscription, err := group.ParseSubscription(m.ProtocolMetadata) // empty during a rebalance
		if err != nil || containsAny(topics, subscription.Topics) {
			return true
		}
		assigned, err := group.ParseAssignment(m.MemberAssignment)
		if err != nil || slices.ContainsFunc(assigned, func(tp group.TopicPartition) bool { return topics[tp.Topic] }) {
			return true
		}
	}
	return false
}

func consumerReads(g *kmsg.ConsumerGroupDescribeResponseGroup, topics map[string]bool) bool {
	patterns := map[string]bool{}
	for _, m := range g.Members {
		assigned := slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions)
		if containsAny(topics, m.SubscribedTopics) ||
			slices.ContainsFunc(assigned, func(t kmsg.AssignmentTopicPartition) bool { return topics[t.Topic] }) {
			return true
		}
		if m.SubscribedTopicRegex != nil && *m.SubscribedTopicRegex != "" {
			patterns[*m.SubscribedTopicRegex] = true
		}
	}
	for pattern := range patterns {
		re, err := regexp.Compile("^(?:" + pattern + ")$") // Kafka also uses RE2, on the whole name
		for topic := range topics {
			if err != nil || re.MatchString(topic) {
				return true
			}
		}
	}
	return false
}

func streamsReads(g *kmsg.StreamsGroupDescribeResponseGroup, topics map[string]bool) bool {
	if g.Topology == nil || g.Topology.Subtopologies == nil { // not initialized yet
		return true
	}
	for _, s := range g.Topology.Subtopologies {
		internal := slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics)
		if containsAny(topics, s.SourceTopics) || slices.ContainsFunc(internal, func(t kmsg.TopicInfo) bool { return topics[t.Topic] }) {
			return true
		}
	}
	return false
}

func containsAny(set map[string]bool, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return set[name] })
}

// Commits returns a text for each matching group with offsets on the topics, which changes when they do. It reveals
// the consumers that assign their partitions themselves, and so are no members.
func Commits(ctx context.Context, source *kgo.Client, match func(string) bool, topics []string) (map[string]string, error) {
	listed, err := listGroups(ctx, source, match)
	if err != nil {
		return nil, err
	}
	offsets, failed := fetchOffsets(ctx, source, slices.Sorted(maps.Keys(listed)), setOf(topics), false)
	commits := map[string]string{}
	for id, list := range offsets {
		items := make([]string, len(list))
		for i, o := range list {
			items[i] = fmt.Sprintf("%s/%d=%d", o.Topic, o.Partition, o.Offset)
		}
		slices.Sort(items)
		commits[id] = strings.Join(items, ",")
	}
	return commits, failed.err()
}
