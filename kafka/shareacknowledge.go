package kafka

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/shard"
)

// Kafka's acknowledge types.
const (
	ackGap int8 = iota
	ackAccept
	ackRelease
	ackReject
	ackRenew
)

const (
	// maxAckRanges limits the offset ranges in one partition's acknowledgement. A partition never locks more records.
	maxAckRanges = 100_000
	// ackTimeout limits the wait for acknowledgements to become durable. It is below the clients' timeout of 30 s.
	ackTimeout = 10 * time.Second
)

// ackBatch is an acknowledgement batch in a ShareFetch or ShareAcknowledge request.
type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// partitionAcks are the acknowledgements of one partition, and their result.
type partitionAcks struct {
	sharePart
	batches []ackBatch
	pending *queue.PendingAcks
	err     *shareError
}

// shareAcks are the acknowledgements of one request.
type shareAcks struct {
	renews bool // the request may renew locks
	parts  []*partitionAcks
	index  map[sharePart]*partitionAcks
}

// add appends a batch to a partition's entry. A partition that the request lists twice has only one entry.
func (a *shareAcks) add(p sharePart, b ackBatch) {
	entry := a.index[p]
	if entry == nil {
		if a.index == nil {
			a.index = map[sharePart]*partitionAcks{}
		}
		entry = &partitionAcks{sharePart: p}
		a.parts, a.index[p] = append(a.parts, entry), entry
	}
	entry.batches = append(entry.batches, b)
}

// start applies the acknowledgements of all partitions without waiting, so that they can share an fsync.
func (a *shareAcks) start(ctx context.Context, c *call, s *shareSession) {
	if len(a.parts) == 0 {
		return
	}
	k := c.frame.c.k
	ctx, cancel := context.WithTimeout(ctx, loadGrace(k.lockDuration(s.key.group)))
	defer cancel()
	for _, p := range a.parts {
		if _, p.err = c.shareTopic(p.sharePart); p.err != nil {
			continue
		}
		var acks []queue.Ack
		if acks, p.err = decodeAcks(p.batches, a.renews); p.err != nil {
			continue
		}
		if a.renews && renewalDisabled(k.queues.Catalog, s.key.group, acks) {
			p.err = shareErrorf(codeInvalidRecordState, "renewing locks is disabled by the group config share.renew.acknowledge.enable")
			continue
		}
		pending, err := k.queues.Leader.Acknowledge(ctx, s.partition(p.sharePart), s.holder, acks)
		if errors.Is(err, shard.ErrLoading) {
			err = queue.ErrLockExpired // a partition whose state is still loading has no locks
		}
		p.pending, p.err = pending, shareErrorOf(err)
	}
}

// renewalDisabled reports whether acks renew a lock although the group does not allow it.
func renewalDisabled(catalog QueueCatalog, group string, acks []queue.Ack) bool {
	q, ok := catalog.Lookup(group)
	return ok && !renewAllowed(&q.Settings) && slices.ContainsFunc(acks, func(a queue.Ack) bool { return a.Action == queue.Renew })
}

// wait returns when each partition's acknowledgements are durable or have failed.
func (a *shareAcks) wait(ctx context.Context) {
	if len(a.parts) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	for _, p := range a.parts {
		if p.pending == nil {
			continue
		}
		results, err := p.pending.Wait(ctx)
		if err == nil {
			err = errors.Join(results...)
		}
		p.err = shareErrorOf(err)
	}
}

// decodeAcks validates a partition's acknowledgement batches and converts them to offset ranges with one action each.
// It never iterates over a range, so a small request with a huge range is cheap.
func decodeAcks(batches []ackBatch, renews bool) ([]queue.Ack, *shareError) {
	var acks []queue.Ack
	previous := int64(-1)
	for _, b := range batches {
		types := int64(len(b.AcknowledgeTypes))
		switch {
		case b.FirstOffset <= previous || b.LastOffset < b.FirstOffset:
			return nil, shareErrorf(codeInvalidRequest,
				"acknowledgement of offsets %d to %d: ranges must ascend from 0 and must not overlap", b.FirstOffset, b.LastOffset)
		case types != 1 && types-1 != b.LastOffset-b.FirstOffset:
			return nil, shareErrorf(codeInvalidRequest,
				"acknowledgement of offsets %d to %d has %d types; send one, or one per offset", b.FirstOffset, b.LastOffset, types)
		}
		previous = b.LastOffset
		for i, kind := range b.AcknowledgeTypes {
			outcome, err := outcomeOf(kind, renews)
			if err != nil {
				return nil, err
			}
			first := b.FirstOffset + int64(i)
			last := first
			if types == 1 {
				last = b.LastOffset
			}
			if n := len(acks); n > 0 && acks[n-1].Last == first-1 && acks[n-1].Action == outcome.Action {
				acks[n-1].Last = last
				continue
			}
			if len(acks) == maxAckRanges {
				return nil, shareErrorf(codeInvalidRequest, "a request can acknowledge at most %d ranges per partition", maxAckRanges)
			}
			acks = append(acks, queue.Ack{First: first, Last: last, Outcome: outcome})
		}
	}
	return acks, nil
}

func outcomeOf(kind int8, renews bool) (queue.Outcome, *shareError) {
	switch kind {
	case ackGap:
		return queue.Outcome{Action: queue.Gap}, nil
	case ackAccept:
		return queue.Outcome{Action: queue.Accept}, nil
	case ackRelease:
		return queue.Outcome{Action: queue.Release, Delay: queue.UseBackoff, Reason: "released by a Kafka consumer"}, nil
	case ackReject:
		return queue.Outcome{Action: queue.Reject, Reason: "rejected by a Kafka consumer"}, nil
	case ackRenew:
		if renews {
			return queue.Outcome{Action: queue.Renew}, nil
		}
		return queue.Outcome{}, shareErrorf(codeInvalidRequest, "renewing a lock requires version 2 and IsRenewAck")
	}
	return queue.Outcome{}, shareErrorf(codeInvalidRequest, "unknown acknowledge type %d", kind)
}

// shareAcknowledge handles ShareAcknowledge. It also closes the share session if the epoch is shareFinalEpoch (-1).
func (k *Listener) shareAcknowledge(ctx context.Context, c *call, req *kmsg.ShareAcknowledgeRequest) kmsg.Response {
	resp := kmsg.NewPtrShareAcknowledgeResponse()
	key, err := c.shareKey(req.GroupID, req.MemberID)
	var s *shareSession
	if err == nil {
		s, err = k.shareSessions.resume(key, req.ShareSessionEpoch)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = err.fields()
		return resp
	}
	acks := shareAcks{renews: req.IsRenewAck}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			for _, b := range p.AcknowledgementBatches {
				acks.add(sharePart{t.TopicID, p.Partition}, b)
			}
		}
	}
	acks.start(ctx, c, s)
	acks.wait(ctx)
	if req.ShareSessionEpoch == shareFinalEpoch {
		k.shareSessions.close(s)
	}

	resp.AcquisitionLockTimeoutMillis = int32(k.lockDuration(key.group).Milliseconds())
	var h leaderHints
	for _, p := range acks.parts {
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != p.topic {
			resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: p.topic})
		}
		result := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: p.index}
		result.ErrorCode, result.ErrorMessage = p.err.fields()
		l := k.shareLeader(p.sharePart, p.err)
		result.CurrentLeader.LeaderID, result.CurrentLeader.LeaderEpoch = l.id, l.epoch
		if l.id > 0 {
			h.add(l)
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, result)
	}
	for _, e := range h.endpoints(ctx, k.broker) {
		resp.NodeEndpoints = append(resp.NodeEndpoints,
			kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: e.id, Host: e.host, Port: e.port, Rack: e.rack})
	}
	return resp
}
