package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
)

// Offsets are those of a partition's leader. They are valid if Err is nil.
type Offsets struct {
	Start, Stable, End int64 // End is the high watermark
	Err                error
}

// The special timestamps of ListOffsets, and its isolation levels.
const (
	latest, earliest = -1, -2
	// ReadCommitted is the isolation level of a request that stops at the first open transaction.
	ReadCommitted = 1
)

// Offsets asks the leaders for the offsets of partitions. The result has an entry for each.
func (c *Client) Offsets(ctx context.Context, leaders map[Partition]Leader) map[Partition]Offsets {
	byBroker := map[int32]map[Partition]int32{}
	for p, leader := range leaders {
		if byBroker[leader.Broker] == nil {
			byBroker[leader.Broker] = map[Partition]int32{}
		}
		byBroker[leader.Broker][p] = leader.Epoch
	}
	all := map[Partition]Offsets{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for broker, epochs := range byBroker {
		wg.Go(func() {
			// In this order, Start ≤ Stable ≤ End.
			start, failure := c.listOffsets(ctx, broker, epochs, earliest, 0)
			var stable, end map[Partition]listed
			if failure == nil { // Each request would wait as long for a silent broker.
				stable, _ = c.listOffsets(ctx, broker, epochs, latest, ReadCommitted)
				end, _ = c.listOffsets(ctx, broker, epochs, latest, 0)
			}
			mu.Lock()
			defer mu.Unlock()
			for p := range epochs {
				all[p] = Offsets{start[p].offset, stable[p].offset, end[p].offset, cmp.Or(start[p].err, stable[p].err, end[p].err)}
			}
		})
	}
	wg.Wait()
	return all
}

type listed struct {
	offset int64
	err    error
}

// listOffsets has an entry for each partition, even if the request fails.
func (c *Client) listOffsets(ctx context.Context, broker int32, epochs map[Partition]int32, timestamp int64, isolation int8) (map[Partition]listed, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	for topic, partitions := range ByTopic(epochs) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
				Partition: p.Number, CurrentLeaderEpoch: epochs[p], Timestamp: timestamp, MaxNumOffsets: 1,
			})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := c.request(ctx, broker, req)
	result := make(map[Partition]listed, len(epochs))
	for p := range epochs {
		result[p] = listed{err: cmp.Or(err, errOmitted)}
	}
	if err == nil {
		for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 && p.Offset < 0 {
					p.ErrorCode = kerr.OffsetNotAvailable.Code
				}
				result[Partition{Topic: t.Topic, Number: p.Partition}] = listed{p.Offset, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return result, err
}

// EpochQuery asks the leader of the epoch Current where Epoch ends.
type EpochQuery struct{ Current, Epoch int32 }

// EpochEnd is the leader's largest epoch that is at most the requested one, and its end. Both are -1 if there is none.
type EpochEnd struct {
	Epoch int32
	End   int64
	Err   error
}

// EpochEnds sends OffsetForLeaderEpoch to a broker. The result has an entry for each query.
func (c *Client) EpochEnds(ctx context.Context, broker int32, queries map[Partition]EpochQuery) map[Partition]EpochEnd {
	if len(queries) == 0 {
		return nil
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	for topic, partitions := range ByTopic(queries) {
		t := kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: p.Number, CurrentLeaderEpoch: queries[p].Current, LeaderEpoch: queries[p].Epoch,
			})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := c.request(ctx, broker, req)
	result := make(map[Partition]EpochEnd, len(queries))
	for p := range queries {
		result[p] = EpochEnd{Err: cmp.Or(err, errOmitted)}
	}
	if err == nil {
		for _, t := range resp.(*kmsg.OffsetForLeaderEpochResponse).Topics {
			for _, p := range t.Partitions {
				result[Partition{Topic: t.Topic, Number: p.Partition}] = EpochEnd{p.LeaderEpoch, p.EndOffset, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return result
}

// Sizes returns the bytes of partitions on a broker's disks. It omits those that it cannot read, as without Describe on the cluster.
func (c *Client) Sizes(ctx context.Context, broker int32, topics map[string][]Partition) map[Partition]int64 {
	if len(topics) == 0 {
		return nil
	}
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for topic, partitions := range topics {
		t := kmsg.DescribeLogDirsRequestTopic{Topic: topic}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, p.Number)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := c.request(ctx, broker, req)
	if err != nil {
		return nil
	}
	sizes := map[Partition]int64{}
	for _, dir := range resp.(*kmsg.DescribeLogDirsResponse).Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture {
					sizes[Partition{Topic: t.Topic, Number: p.Partition}] = p.Size
				}
			}
		}
	}
	return sizes
}

// NewFetch returns a read_committed request without partitions and without a session.
func NewFetch(maxBytes int32, erasures bool) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	if erasures { // Otherwise Chronik rejects the fetch of a topic with erased, closed or expiring keys.
		req.UnknownTags.Set(server.StandbyTag, nil)
	}
	req.ReplicaID, req.IsolationLevel, req.SessionEpoch, req.MinBytes, req.MaxBytes = -1, ReadCommitted, -1, 1, maxBytes
	return req
}

// NewFetchPartition returns a partition of such a request.
func NewFetchPartition(number, epoch int32, offset int64, maxBytes int32) kmsg.FetchRequestTopicPartition {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = number, epoch, offset, maxBytes
	return p
}

// Fetch sends one request, without retries. The caller checks the response's error codes.
func (c *Client) Fetch(ctx context.Context, broker int32, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	if slices.ContainsFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == [16]byte{} }) {
		return c.FetchByName(ctx, broker, req)
	}
	return c.fetch(ctx, broker, req)
}

// FetchByName is Fetch for a session that has a topic without an id, which its later requests need not list.
func (c *Client) FetchByName(ctx context.Context, broker int32, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	return c.fetch(ctx, broker, namedFetch{req})
}

type namedFetch struct{ *kmsg.FetchRequest }

// MaxVersion returns the last version that has topic names.
func (namedFetch) MaxVersion() int16 { return 12 }

func (c *Client) fetch(ctx context.Context, broker int32, req kmsg.Request) (*kmsg.FetchResponse, error) {
	resp, err := c.request(ctx, broker, req)
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.FetchResponse), nil
}

// At returns a Requestor for one broker.
func (c *Client) At(broker int32) kmsg.Requestor { return brokerClient{c, broker} }

type brokerClient struct {
	client *Client
	broker int32
}

func (b brokerClient) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return b.client.request(ctx, b.broker, req)
}

// request relies on the client's own timeout, which allows for a fetch's wait.
func (c *Client) request(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.Broker(int(broker)).Request(ctx, req)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, fmt.Errorf("broker %d of the source does not respond: %w", broker, err)
	}
	if err != nil {
		return nil, fmt.Errorf("broker %d of the source: %w", broker, err)
	}
	return resp, nil
}

// ByTopic groups the keys of a map, in no order.
func ByTopic[V any](m map[Partition]V) map[string][]Partition {
	topics := map[string][]Partition{}
	for p := range m {
		topics[p.Topic] = append(topics[p.Topic], p)
	}
	return topics
}
