package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
)

// Special timestamp values in ListOffsets.
const (
	timeLatest        int64 = -1
	timeEarliest      int64 = -2
	timeMax           int64 = -3 // the record with the largest timestamp
	timeEarliestLocal int64 = -4 // the first offset on the leader's disk
	timeLatestTiered  int64 = -5 // the last offset in tiered storage
	timePendingUpload int64 = -6 // the offset after that
)

// specialSince[-ts] is the first version of ListOffsets that supports the special timestamp ts.
var specialSince = [...]int16{0, 0, 0, 7, 8, 9, 11}

// position is the result of ListOffsets for one partition.
type position struct {
	offset, timestamp int64
	epoch             int32
}

// noPosition returns the result that means that no record matches.
func noPosition() position { return position{offset: -1, timestamp: -1, epoch: -1} }

func (k *Listener) listOffsets(ctx context.Context, call *call, req *kmsg.ListOffsetsRequest) kmsg.Response {
	if req.Version >= 10 && req.TimeoutMillis > 0 {
		var cancel context.CancelFunc
		ctx, cancel = withRequestTimeout(ctx, req.TimeoutMillis)
		defer cancel()
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	twice := repeated(req)
	var tiered errgroup.Group
	tiered.SetLimit(server.ParallelTieredLookups)
	for i := range req.Topics {
		t := kmsg.NewListOffsetsResponseTopic()
		t.Topic = req.Topics[i].Topic
		denied := codeOf(call.authorize(auth.Topic, t.Topic))
		t.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, len(req.Topics[i].Partitions))
		for j := range t.Partitions {
			want, p := &req.Topics[i].Partitions[j], &t.Partitions[j]
			p.Default()
			respond := func(found position, code int16) {
				p.Partition, p.ErrorCode, p.Offset, p.Timestamp, p.LeaderEpoch = want.Partition, code, found.offset, found.timestamp, found.epoch
			}
			switch {
			case denied != codeNone:
				respond(noPosition(), denied)
			case twice[fetchKey{name: t.Topic, index: want.Partition}]:
				respond(noPosition(), codeInvalidRequest)
			case ctx.Err() != nil: // searches by timestamp may read from disk and use up the timeout
				respond(noPosition(), codeRequestTimedOut)
			case k.searchesTier(t.Topic, want):
				tiered.Go(func() error { respond(k.listOffset(req, t.Topic, want)); return nil })
			default:
				respond(k.listOffset(req, t.Topic, want))
			}
		}
		resp.Topics = append(resp.Topics, t)
	}
	_ = tiered.Wait() // each partition has its own error code
	return resp
}

// searchesTier reports whether a lookup may wait for the object store.
func (k *Listener) searchesTier(topic string, want *kmsg.ListOffsetsRequestTopicPartition) bool {
	if k.ext.tiers == nil || want.Timestamp < 0 && want.Timestamp != timeMax {
		return false
	}
	localStart, remoteEnd, err := k.ext.tiers.RemoteOffsets(topic, want.Partition)
	return err == nil && localStart > 0 && remoteEnd > 0
}

// repeated returns a map that is true for each partition that the request lists more than once, which is invalid.
func repeated(req *kmsg.ListOffsetsRequest) map[fetchKey]bool {
	seen := make(map[fetchKey]bool)
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			key := fetchKey{name: req.Topics[i].Topic, index: req.Topics[i].Partitions[j].Partition}
			_, before := seen[key]
			seen[key] = before
		}
	}
	return seen
}

func (k *Listener) listOffset(req *kmsg.ListOffsetsRequest, topic string,
	want *kmsg.ListOffsetsRequestTopicPartition,
) (position, int16) {
	known := want.CurrentLeaderEpoch
	if req.Version < 4 {
		known = -1
	}
	if code := k.checkLeaderEpoch(topic, want.Partition, known); code != codeNone {
		return noPosition(), code
	}
	if ts := want.Timestamp; ts < 0 && (ts < timePendingUpload || req.Version < specialSince[-ts]) {
		return noPosition(), codeUnsupportedVersion
	}
	found, err := k.seek(topic, want, partition.Isolation(req.IsolationLevel))
	code := codeOf(err)
	if code == codeOffsetNotAvailable && req.Version < 5 {
		code = codeLeaderNotAvailable // older clients do not know OFFSET_NOT_AVAILABLE (KIP-207)
	}
	if code != codeNone {
		found = noPosition()
	}
	return found, code
}

// seek returns the position for the requested timestamp, which may be a special value such as timeLatest.
func (k *Listener) seek(topic string, want *kmsg.ListOffsetsRequestTopicPartition,
	isolation partition.Isolation,
) (position, error) {
	p := want.Partition
	offsets, err := k.logs.Offsets(topic, p)
	if err != nil {
		return position{}, err
	}
	at := noPosition()
	ok := false
	switch want.Timestamp {
	case timeLatest:
		end := offsets.HighWatermark
		if isolation == partition.ReadCommitted {
			end = offsets.LastStable
		}
		return position{offset: end, timestamp: -1, epoch: offsets.LeaderEpoch}, nil
	case timeEarliest:
		at.offset = offsets.LogStart
		at.epoch, err = k.logs.EpochAt(topic, p, at.offset)
		return at, err
	case timeEarliestLocal, timeLatestTiered, timePendingUpload:
		if at.offset, err = k.tieredOffset(topic, want, offsets.LogStart); err == nil && at.offset >= 0 {
			at.epoch, err = k.logs.EpochAt(topic, p, at.offset)
		}
		return at, err
	case timeMax:
		at.offset, at.timestamp, ok, err = k.logs.MaxTimestamp(topic, p)
	default:
		at.offset, at.timestamp, ok, err = k.logs.OffsetForTime(topic, p, want.Timestamp)
	}
	if err != nil || !ok || isolation == partition.ReadCommitted && at.offset >= offsets.LastStable {
		return noPosition(), err
	}
	at.epoch, err = k.logs.EpochAt(topic, p, at.offset)
	return at, err
}

// tieredOffset serves the timestamps of KIP-405, KIP-1005 and KIP-1023. It returns -1 if there is no such offset.
func (k *Listener) tieredOffset(topic string, want *kmsg.ListOffsetsRequestTopicPartition, logStart int64) (_ int64, err error) {
	localStart, remoteEnd := logStart, partition.NoOffset
	if k.ext.tiers != nil {
		localStart, remoteEnd, err = k.ext.tiers.RemoteOffsets(topic, want.Partition)
	}
	switch {
	case want.Timestamp == timeEarliestLocal:
		return localStart, err
	case want.Timestamp == timeLatestTiered && remoteEnd > 0:
		return remoteEnd - 1, err
	}
	return remoteEnd, err
}

// offsetForLeaderEpoch handles OffsetForLeaderEpoch (KIP-320).
func (k *Listener) offsetForLeaderEpoch(_ context.Context, call *call, req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	for i := range req.Topics {
		t := kmsg.NewOffsetForLeaderEpochResponseTopic()
		t.Topic = req.Topics[i].Topic
		denied := codeOf(call.authorize(auth.Topic, t.Topic))
		for j := range req.Topics[i].Partitions {
			want := &req.Topics[i].Partitions[j]
			p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			p.Partition, p.LeaderEpoch, p.EndOffset = want.Partition, -1, -1
			if p.ErrorCode = denied; denied == codeNone {
				p.ErrorCode = k.checkLeaderEpoch(t.Topic, want.Partition, want.CurrentLeaderEpoch)
			}
			if p.ErrorCode == codeNone {
				end, err := k.logs.LeaderEpochEnd(t.Topic, want.Partition, want.LeaderEpoch)
				if p.ErrorCode = codeOf(err); err == nil {
					p.LeaderEpoch, p.EndOffset = end.Epoch, end.End
				}
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// deleteRecords handles DeleteRecords, and responds once the new log start offset is durable. It rejects
// topics whose only cleanup policy is compaction, because they must keep the last value of each key.
func (k *Listener) deleteRecords(ctx context.Context, call *call, req *kmsg.DeleteRecordsRequest) kmsg.Response {
	ctx, cancel := withRequestTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrDeleteRecordsResponse()
	for i := range req.Topics {
		t := kmsg.NewDeleteRecordsResponseTopic()
		t.Topic = req.Topics[i].Topic
		denied := codeOf(call.authorize(auth.Topic, t.Topic))
		known, err := k.broker.Topic(t.Topic)
		compactOnly := err == nil && !k.broker.TopicLimits(known).Deletes
		for _, want := range req.Topics[i].Partitions {
			p := kmsg.NewDeleteRecordsResponseTopicPartition()
			p.Partition, p.LowWatermark = want.Partition, -1
			if denied != codeNone {
				p.ErrorCode = denied
			} else if _, err := k.broker.PartitionState(t.Topic, want.Partition); err != nil {
				p.ErrorCode = codeOf(err)
			} else if compactOnly {
				p.ErrorCode = codePolicyViolation
			} else if want.Offset < partition.NoOffset {
				p.ErrorCode = codeOffsetOutOfRange
			} else if start, err := k.logs.Trim(ctx, t.Topic, want.Partition, want.Offset); err != nil {
				p.ErrorCode = codeOf(err)
			} else {
				p.LowWatermark = start
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// initProducerID handles InitProducerId for idempotent and transactional producers.
func (k *Listener) initProducerID(ctx context.Context, call *call, req *kmsg.InitProducerIDRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if req.TransactionalID != nil {
		return resp, k.initTransactional(ctx, call, req, resp)
	}
	// Write permission on any topic is sufficient for an idempotent producer (KIP-679).
	if !call.hasPermission(auth.Cluster, auth.ClusterName) && !call.allowedAny(auth.Write, auth.Topic) {
		resp.ErrorCode = codeOf(call.authorizeCluster())
		return resp, nil
	}
	ctx, cancel := context.WithTimeout(ctx, allocateTimeout)
	defer cancel()
	id, epoch, err := k.broker.AllocateProducerID(ctx)
	if resp.ErrorCode = codeOf(err); err == nil {
		resp.ProducerID, resp.ProducerEpoch = id, epoch
	}
	return resp, nil
}
