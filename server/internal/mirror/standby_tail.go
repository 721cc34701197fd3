package mirror

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/mirror/catalog"
	"github.com/chroniklog/chronik/server/internal/mirror/convert"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/record"
)

// asideName names the topic for the records that were taken from another at a time. It has a prefix, so that
// subscriptions and ACLs for the original's prefix do not match it.
func asideName(topic string, at time.Time) string {
	const longest = 249
	name := "uncopied." + at.UTC().Format("20060102-150405.000") + "." + topic
	if len(name) > longest {
		sum := sha256.Sum256([]byte(topic))
		name = fmt.Sprintf("%s-%x", name[:longest-17], sum[:8])
	}
	return name
}

// setAside saves the committed records from each partition's fork on, and returns where its log must end.
func (s *standby) setAside(ctx context.Context, e *hosted.TopicEntry, forks map[int32]int64, at time.Time) (cuts map[int32]int64, _ error) {
	cuts = map[int32]int64{}
	name, saved := asideName(e.Topic.Name, at), false
	for p, fork := range forks {
		o, err := s.o.Broker.Offsets(ctx, e.Topic.Name, p)
		if err != nil {
			return nil, err
		}
		cuts[p] = o.LogEnd
		if fork >= o.LogEnd {
			continue
		}
		var hasRecords bool
		if cuts[p], hasRecords, err = s.planCut(ctx, e, p, fork, o); err != nil {
			return nil, err
		}
		if hasRecords {
			saved = true
			if err := s.saveTail(ctx, e, source.Partition{Topic: name, Number: p}, max(fork, o.LogStart), o.LogEnd); err != nil {
				return nil, fmt.Errorf("set the uncopied records of %s/%d aside: %w", e.Topic.Name, p, err)
			}
		}
	}
	if !saved {
		return cuts, nil
	}
	return cuts, s.update(ctx, func(m *catalog.Mirror) error {
		s.note(m, "the records that the source lacks are in topic "+name)
		return nil
	})
}

// planCut moves the cut below the fork until it leaves no transaction open. The source has the records in between.
func (s *standby) planCut(ctx context.Context, e *hosted.TopicEntry, p int32, fork int64, o partition.Offsets) (cut int64, hasRecords bool, err error) {
	cut = fork
	for end := o.LogEnd; err == nil && max(cut, o.LogStart) < end; {
		from := max(cut, o.LogStart)
		req := server.ReadRequest{Topic: e.Topic.Name, Partition: p, Offset: from, Isolation: partition.ReadUncommitted}
		err = feed.Scan(ctx, s.o.Broker, req, end, func(batch []byte, h record.Header) error {
			hasRecords = hasRecords || h.Count > 0 && !h.Control() && h.NextOffset() > fork
			cut = min(cut, h.BaseOffset)
			marker, ok, err := record.ParseMarker(batch)
			if ok {
				cut = min(cut, marker.First)
			}
			return err
		})
		end = from
	}
	// The tail may have made compaction remove older values, and objects cannot be truncated. Such a log is copied again.
	if remote, _ := e.Partitions[p].Remote(); cut <= o.LogStart || e.Limits.EverCompacted() && hasRecords || remote.End() > cut {
		cut = 0
	}
	return cut, hasRecords, err
}

func (s *standby) saveTail(ctx context.Context, e *hosted.TopicEntry, to source.Partition, from, end int64) error {
	_, _, err := s.topics.EnsureTopic(ctx, server.TopicSpec{
		Name: to.Topic, Partitions: e.Topic.Partitions,
		Configs: map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", topicconfig.Partitioner: e.Values.Partitioner},
	})
	for next := int64(-1); err == nil && next < end; {
		last := next
		next, err = s.callLeader(ctx, logRequest{Partition: to, Op: opSave, From: e.Topic.Name, Offset: from})
		if err == nil && next == last {
			err = fmt.Errorf("offset %d cannot be read", next)
		}
	}
	return err
}

// rewind truncates logs, and tells their copiers that the rest is a prefix of the source's.
func (s *standby) rewind(ctx context.Context, e *hosted.TopicEntry, cuts map[int32]int64, link uuid.UUID, caughtUpAt time.Time) error {
	if _, err := s.confirm(ctx); err != nil {
		return err
	}
	epoch, truncates := highestEpoch(e)+1, false
	progress := map[catalog.ProgressKey]catalog.Progress{}
	for p, cut := range cuts {
		progress[catalog.ProgressKey{Link: link, Partition: p}] = catalog.Progress{CaughtUpAt: caughtUpAt, Epochs: []convert.Epoch{{Epoch: -1}}}
		if cut == 0 {
			progress[catalog.ProgressKey{Link: link, Partition: p}] = catalog.Progress{}
		}
		req := logRequest{Partition: source.Partition{Topic: e.Topic.Name, Number: p}, Op: opEnd}
		end, err := s.callLeader(ctx, req)
		if err == nil && end > cut {
			req.Op, req.Epoch, req.Offset, truncates = opCut, epoch, cut, true
			_, err = s.callLeader(ctx, req)
			err = cmp.Or(err, s.dropRemote(ctx, e, p, cut))
		}
		if err != nil {
			return err
		}
	}
	if truncates {
		if err := s.raiseEpochs(ctx, e.Topic.ID, epoch); err != nil {
			return err
		}
	}
	for p, cut := range cuts {
		if err := await(ctx, func() error { return s.checkCut(ctx, e, p, cut) }); err != nil {
			return err
		}
	}
	return s.catalog.SaveProgress(ctx, progress)
}

// dropRemote deletes the tiered records of a log that is copied again.
func (s *standby) dropRemote(ctx context.Context, e *hosted.TopicEntry, p int32, cut int64) error {
	change := meta.RemoteChange{TopicID: e.Topic.ID, Partition: p, LeaderEpoch: e.Partitions[p].State().LeaderEpoch}
	s.meta.View(func(img *meta.Image) { _, change.IfVersion = hosted.RemoteRangeIn(img, domain.LogID(e.Topic.ID, p)) })
	if cut > 0 || change.IfVersion == 0 {
		return nil
	}
	return s.meta.ProposeAndAwait(ctx, "delete a remote range", &meta.SetRemoteRanges{Changes: []meta.RemoteChange{change}})
}

// checkCut fails while an election could bring the tail back.
func (s *standby) checkCut(ctx context.Context, e *hosted.TopicEntry, p int32, cut int64) error {
	req := logRequest{Partition: source.Partition{Topic: e.Topic.Name, Number: p}, Op: opEnd}
	state := e.Partitions[p].State()
	for _, node := range slices.Concat(state.ISR, state.Eligible) {
		if end, err := s.callReplica(ctx, node, req); err != nil {
			return fmt.Errorf("truncate %s: %w", req.Partition, err)
		} else if end > cut {
			return fmt.Errorf("node %d has not yet truncated %s at offset %d", node, req.Partition, cut)
		}
	}
	return nil
}
