package offsetsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroup is the position of a share group (KIP-932) at the source.
type ShareGroup struct {
	// Starts has the first unfinished offsets by topic and partition. Kafka has none before a partition's first acknowledgment.
	// Its offset omits the last acknowledgments, so a partition without lag has math.MaxInt64 instead.
	Starts map[string]map[int32]int64
	// FromLatest means that a partition without a start offset is known to begin at its end.
	FromLatest bool
}

// ListShareGroups returns the matching share groups, sorted. With an error, some may be missing.
func ListShareGroups(ctx context.Context, source *kgo.Client, match func(string) bool) ([]string, error) {
	listed, err := listGroupsOfKind(ctx, source, match, true)
	return slices.Sorted(maps.Keys(listed)), err
}

// ShareGroups returns those of the share groups that read one of the topics. With an error, some may be missing.
func ShareGroups(ctx context.Context, source *kgo.Client, ids, topics []string) (map[string]ShareGroup, error) {
	groups, failed := fetchStarts(ctx, source, ids, setOf(topics))
	for chunk := range slices.Chunk(slices.Sorted(maps.Keys(groups)), groupsPerRequest) {
		latest, err := startingAtLatest(ctx, source, chunk)
		if err != nil {
			return nil, fmt.Errorf("read the configs of the share groups %.300q: %w", strings.Join(chunk, ", "), err)
		}
		for _, id := range latest {
			if g, ok := groups[id]; ok {
				groups[id] = ShareGroup{Starts: g.Starts, FromLatest: true}
			}
		}
	}
	return groups, failed.err()
}

func fetchStarts(ctx context.Context, source *kgo.Client, ids []string, topics map[string]bool) (map[string]ShareGroup, failures) {
	groups, failed := map[string]ShareGroup{}, failures{}
	for chunk := range slices.Chunk(ids, groupsPerRequest) {
		req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		for _, id := range chunk {
			req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: id})
		}
		resp, failure := req.RequestWith(ctx, source) // with an error, it has the groups of the other coordinators
		for _, id := range chunk {
			starts, err := startsOf(resp, id, topics)
			if errors.Is(err, errOmitted) {
				err = cmp.Or(failure, err)
			}
			if err != nil {
				failed[id] = fmt.Errorf("read the start offsets of this share group at the source: %w", err)
			} else if len(starts) > 0 {
				groups[id] = ShareGroup{Starts: starts}
			}
		}
	}
	return groups, failed
}

func startsOf(resp *kmsg.DescribeShareGroupOffsetsResponse, id string, topics map[string]bool) (map[string]map[int32]int64, error) {
	if resp == nil {
		return nil, errOmitted
	}
	i := slices.IndexFunc(resp.Groups, func(g kmsg.DescribeShareGroupOffsetsResponseGroup) bool { return g.GroupID == id })
	if i < 0 {
		return nil, errOmitted
	} else if code := resp.Groups[i].ErrorCode; code != 0 && code != kerr.GroupIDNotFound.Code {
		return nil, kerr.ErrorForCode(code)
	}
	starts := map[string]map[int32]int64{}
	for _, t := range resp.Groups[i].Topics {
		if !topics[t.Topic] {
			continue
		}
		starts[t.Topic] = map[int32]int64{}
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("%s/%d: %w", t.Topic, p.Partition, err)
			} else if p.StartOffset >= 0 && p.Lag == 0 {
				starts[t.Topic][p.Partition] = math.MaxInt64
			} else if p.StartOffset >= 0 {
				starts[t.Topic][p.Partition] = p.StartOffset
			}
		}
	}
	return starts, nil
}

// startingAtLatest omits the groups whose configs the login may not read, so that those groups skip no record.
func startingAtLatest(ctx context.Context, source *kgo.Client, ids []string) (latest []string, _ error) {
	const name = "share.auto.offset.reset"
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, id := range ids {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: id, ConfigNames: []string{name},
		})
	}
	resp, err := req.RequestWith(ctx, source)
	for i := 0; err == nil && i < len(resp.Resources); i++ {
		for _, c := range resp.Resources[i].Configs {
			if c.Name == name && c.Value != nil && *c.Value == "latest" {
				latest = append(latest, resp.Resources[i].ResourceName)
			}
		}
	}
	return latest, err
}

// ActiveShareGroups is Active for share groups.
func ActiveShareGroups(ctx context.Context, source *kgo.Client, match func(string) bool, topics []string) ([]string, error) {
	listed, err := listGroupsOfKind(ctx, source, match, true)
	if err != nil {
		return nil, err
	}
	return activeAmong(ctx, source, listed, topics, func(ids []string) ([]string, error) {
		groups, failed := fetchStarts(ctx, source, ids, setOf(topics))
		return slices.Collect(maps.Keys(groups)), failed.err()
	})
}
