package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// BeginPartition prepares a log for batches from offset start on, with the partition snapshot state. It returns the
// log's end offset, which is above start if an interrupted restore is being resumed. It returns ErrNotRestoring if
// the partition already has a leader.
func (rs *Restorer) BeginPartition(
	ctx context.Context, topic string, p int32, start int64, state []byte,
) (end int64, err error) {
	e, part, err := rs.cache.Partition(topic, p)
	if err != nil {
		return 0, err
	}
	if err := rs.checkRestoredState(ctx, state); err != nil {
		return 0, err
	}
	node, err := rs.receiver(e, part)
	if err != nil {
		return 0, err
	}
	if start > 0 || len(state) > 0 { // otherwise it only reads the end
		defer endRestoreWrite(outcome.Start(ctx), &err)
	}
	if node == nil {
		return rs.BeginLocal(ctx, domain.LogID(e.Topic.ID, p), start, state)
	}
	end, err = node.BeginRestore(ctx, domain.LogID(e.Topic.ID, p), start, state)
	return end, rs.replicas.RemoteError(e, p, err)
}

// maxAttachedOffset is the limit of offsets in a backup.
const maxAttachedOffset = 1 << 53

// AttachPartition stores the remote range of a tiered partition, at whose end BeginPartition must then start its log. A
// repeated call changes nothing, and returns partition.OffsetConflictError if the stored range lacks a part of it.
func (rs *Restorer) AttachPartition(ctx context.Context, topic string, p int32, encoded []byte) error {
	op := fmt.Sprintf("attach %s/%d", topic, p)
	e, part, err := rs.cache.Partition(topic, p)
	if err != nil {
		return err
	}
	epoch := part.State().LeaderEpoch
	remote, err := remotelog.Decode(encoded)
	if err != nil || remote.Empty() || remote.Origin.Next > remote.Start || remote.End() > maxAttachedOffset || remote.Bytes() < 0 {
		return fmt.Errorf("%s: %w: the remote range is malformed or empty", op, record.ErrInvalid)
	}
	if _, err := rs.receiver(e, part); err != nil {
		return err
	}
	if !e.Values.Tiering.Enabled {
		return fmt.Errorf("%s: %w: the topic is not tiered", op, domain.ErrNotRestoring)
	}
	remote = remote.RetainedSince(rs.o.Now().UnixMilli()) // the keys of objects do not tell when backfilled records arrived
	if remote.LeaderEpoch = epoch; rs.o.Mutation.AttachesTooLittle {
		remote = remote.Trim(remote.Spans[0].Next)
	}
	err = rs.meta.ProposeAndAwait(ctx, op, &meta.SetRemoteRanges{Changes: []meta.RemoteChange{
		{TopicID: e.Topic.ID, Partition: p, LeaderEpoch: epoch, Value: remote.Encode()},
	}})
	if stored, _ := part.Remote(); err == nil && (stored.Start != remote.Start || stored.End() < remote.End()) {
		err = fmt.Errorf("%s: %w", op, &partition.OffsetConflictError{Expected: remote.End(), Current: stored.End()})
	}
	return err
}

// AttachKeyUses stores restorepoint.Point.KeyUses, because no replica reads the attached records during the restore.
func (rs *Restorer) AttachKeyUses(ctx context.Context, topics map[string]uint8) error {
	for name, uses := range topics {
		id, err := uuid.Parse(name)
		for ; err == nil && uses != 0; uses &= uses - 1 {
			err = rs.topicMeta.StoreKeyUse(ctx, domain.TopicID(id), topicmeta.KeyUses(uses&-uses))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Append appends a backup's batches unchanged, and returns the end offset once they are on disk. It skips batches
// that the log already has, and returns partition.OffsetConflictError for a gap.
func (rs *Restorer) Append(ctx context.Context, topic string, p int32, batches []byte) (end int64, err error) {
	e, part, err := rs.cache.Partition(topic, p)
	if err != nil {
		return 0, err
	}
	if err := CheckContiguous(batches); err != nil {
		return 0, fmt.Errorf("restore %s/%d: %w", topic, p, err)
	}
	if err := rs.checkRestoredBatches(ctx, batches); err != nil {
		return 0, err
	}
	if topic == staterecord.Topic && !rs.meta.Allows(format.ParkedJobs) && staterecord.HasExtendedPages(batches) {
		if err := rs.checkRestoreAllowed(ctx, format.ParkedJobs, "queues with parked jobs or tracebacks"); err != nil {
			return 0, err
		}
	}
	node, err := rs.receiver(e, part)
	if err != nil {
		return 0, err
	}
	defer endRestoreWrite(outcome.Start(ctx), &err)
	if node == nil {
		return rs.AppendLocal(ctx, domain.LogID(e.Topic.ID, p), batches)
	}
	end, err = node.Restore(ctx, domain.LogID(e.Topic.ID, p), batches)
	return end, rs.replicas.RemoteError(e, p, err)
}

// CheckContiguous rejects an upload that is cut off or skips offsets, before any of it is written.
func CheckContiguous(batches []byte) error {
	for next := int64(-1); len(batches) > 0; {
		batch, rest, err := record.Split(batches)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = record.ErrShort
		}
		if err != nil {
			return err
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return err
		}
		if next >= 0 && h.BaseOffset > next {
			return fmt.Errorf("%w: offsets %d to %d are missing between two batches", record.ErrInvalid, next, h.BaseOffset-1)
		}
		next, batches = max(next, h.NextOffset()), rest
	}
	return nil
}

// endRestoreWrite marks a write as rejected if its error shows that the log has not changed.
func endRestoreWrite(w outcome.Write, err *error) {
	causes := []error{domain.ErrNotRestoring, domain.ErrTooLarge, partition.ErrDiskFull, partition.ErrOffsetConflict, forward.ErrUnreachable}
	if !errors.Is(*err, domain.ErrOutcomeUnknown) && slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(*err, cause) }) {
		w.Rejected()
	}
}

// checkRestoredState rejects a partition snapshot that some node could not read. Byte 0 is its version.
func (rs *Restorer) checkRestoredState(ctx context.Context, state []byte) error {
	if len(state) > 0 && state[0] > 3 {
		return rs.checkRestoreAllowed(ctx, format.Owners, "Idempotency-Keys of users")
	}
	if len(state) > 0 && state[0] > 2 {
		return rs.checkRestoreAllowed(ctx, format.Uploads, "idempotent uploads")
	}
	if len(state) > 0 && state[0] > 1 {
		return rs.checkRestoreAllowed(ctx, format.Transactions, "transactions")
	}
	return nil
}

// checkRestoredBatches rejects batches that some node could not read. The replica rejects malformed ones.
func (rs *Restorer) checkRestoredBatches(ctx context.Context, batches []byte) error {
	mirrored, transactional, uploads, textAllowed := false, false, false, rs.meta.Allows(format.TextHeaders)
	streamsAllowed := rs.meta.Allows(format.Erasures)
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err != nil {
			break
		}
		if h, err := record.ParseHeader(batch); err == nil {
			if !streamsAllowed && logobject.HasStreams(batch, &h) { // its version includes the others
				return rs.checkRestoreAllowed(ctx, format.Erasures, "erased keys, or streams that close or expire")
			}
			if !textAllowed && partition.HasTextHeader(batch, &h) { // its version includes those below
				return rs.checkRestoreAllowed(ctx, format.TextHeaders, "Idempotency-Keys in text headers")
			}
			mirrored = mirrored || h.SourceGaps()
			transactional, uploads = transactional || h.Transactional(), uploads || partition.InUpload(&h)
		}
		batches = rest
	}
	if mirrored { // its version includes those below
		return rs.checkRestoreAllowed(ctx, format.Mirrors, "records that a mirror has copied")
	}
	if uploads { // its version includes transactions
		return rs.checkRestoreAllowed(ctx, format.Uploads, "idempotent uploads")
	}
	if transactional {
		return rs.checkRestoreAllowed(ctx, format.Transactions, "transactions")
	}
	return nil
}

// EndPartition elects the replica that received a partition's records, and the others then replicate from it. It
// returns partition.OffsetConflictError unless the log ends at offset end.
func (rs *Restorer) EndPartition(ctx context.Context, topic string, p int32, end int64) error {
	have, err := rs.BeginPartition(ctx, topic, p, 0, nil)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("finish the restore of %s/%d", topic, p)
	if have != end {
		return fmt.Errorf("%s: %w", op, &partition.OffsetConflictError{Expected: end, Current: have})
	}
	e, part, err := rs.cache.Partition(topic, p)
	if err != nil {
		return err
	}
	s := part.State()
	if len(s.ISR) != 1 {
		return fmt.Errorf("%s: %w", op, domain.ErrNotRestoring)
	}
	return rs.meta.ProposeAndAwait(ctx, op, rs.replicas.UncleanElection(ctx, e, meta.RewindLog{
		Partition: p, PartitionEpoch: s.PartitionEpoch, Leader: s.ISR[0], End: end, DropsLater: p == e.Topic.Partitions-1,
	}))
}

// receiver returns a client for the node that receives a partition's records, or nil for this node.
func (rs *Restorer) receiver(e *hosted.TopicEntry, p *hosted.PartitionEntry) (*forward.Client, error) {
	s := p.State()
	switch {
	case rs.meta.RestoreState(e.Topic.ID).Incomplete():
		return nil, fmt.Errorf("%w: only the controller writes %q, which is from a topic restore", domain.ErrNotRestoring, e.Topic.Name)
	case s.Leader != 0 || !s.Lost || len(s.ISR) != 1:
		return nil, fmt.Errorf("%w: %s/%d is led by node %d", domain.ErrNotRestoring, e.Topic.Name, p.Number, s.Leader)
	case s.ISR[0] == rs.o.Node:
		return nil, nil
	case rs.nodes.Peers == nil:
		return nil, rs.replicas.LeaderError(s.ISR[0])
	}
	return rs.nodes.Peers.Leader(s.ISR[0]), nil
}

// restored opens this node's replica of a partition that is being restored here. The epoch, which has no leader, is
// the current one.
func (rs *Restorer) restored(ctx context.Context, id plog.ID) (e *hosted.TopicEntry, rep *replica.Replica, epoch int32, err error) {
	e, p, err := rs.cache.PartitionByID(id)
	if err != nil {
		return nil, nil, 0, err
	}
	s := p.State()
	receivers, checkDisk := s.ISR, rs.replicas.CheckDiskSpace
	if rs.meta.RestoreState(id.Topic) == meta.RestoreRunning {
		receivers, checkDisk = s.Replicas, rs.replicas.CheckDiskHeadroom
	}
	if s.Leader != 0 || !s.Lost || len(s.ISR) != 1 || !slices.Contains(receivers, rs.o.Node) {
		return nil, nil, 0, fmt.Errorf("%w: %s/%d is not being restored on this node", domain.ErrNotRestoring, e.Topic.Name, p.Number)
	}
	if rep, err = rs.replicas.Open(e, p); err != nil {
		return nil, nil, 0, err
	}
	if e.Values.Tiering.Copies() && rs.Tierer != nil { // first, because it can free a full disk
		if i := slices.IndexFunc(receivers, func(id domain.NodeID) bool { return !rs.meta.Fenced(id) }); i >= 0 && receivers[i] == rs.o.Node {
			rs.Tierer.TierRestored(ctx, e, p)
		}
		err = rep.TrimRestored(ctx, s.LeaderEpoch)
	}
	if err := cmp.Or(err, checkDisk()); err != nil {
		return nil, nil, 0, fmt.Errorf("restore %s/%d: %w", e.Topic.Name, p.Number, err)
	}
	return e, rep, s.LeaderEpoch, nil
}

// BeginLocal is BeginPartition on the node that receives the records.
func (rs *Restorer) BeginLocal(ctx context.Context, id plog.ID, start int64, state []byte) (end int64, err error) {
	e, r, epoch, err := rs.restored(ctx, id)
	if err != nil {
		return 0, err
	}
	if err := rs.checkRestoredState(ctx, state); err != nil { // an older node forwards it unchecked
		return 0, err
	}
	end, err = r.BeginRestore(ctx, epoch, start, state)
	return end, rs.replicas.Explain(e, id.Partition, err)
}

// AppendLocal is Append on the node that receives the records.
func (rs *Restorer) AppendLocal(ctx context.Context, id plog.ID, batches []byte) (end int64, err error) {
	e, r, epoch, err := rs.restored(ctx, id)
	if err != nil {
		return 0, err
	}
	for rest := batches; len(rest) > 0; {
		batch, after, err := record.Split(rest)
		if err == nil && len(batch) > rs.replicas.MaxBatchBytes() {
			err = fmt.Errorf("%w: a batch has %d bytes, and this node's limit is %d", domain.ErrTooLarge, len(batch), rs.replicas.MaxBatchBytes())
		}
		if err != nil {
			return 0, fmt.Errorf("restore %s/%d: %w", e.Topic.Name, id.Partition, err)
		}
		rest = after
	}
	if err := rs.checkRestoredBatches(ctx, batches); err != nil { // an older node forwards them unchecked
		return 0, err
	}
	end, err = r.Restore(ctx, epoch, batches)
	return end, rs.replicas.Explain(e, id.Partition, err)
}
