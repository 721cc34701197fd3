package continuous

import (
	"context"
	"maps"
	"time"

	"github.com/chroniklog/chronik/server/internal/backup/uploader"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/storage/plog"
)

// The restore of a tiered topic moves its records to this cluster's store as they arrive, so that they need no disk.
// While the store fails, they stay on the disks.

const (
	// offloadWait is how long a write of the restore waits for an upload.
	offloadWait = 10 * time.Second
	// offloadPause follows a failure, so that a store that hangs does not delay every write.
	offloadPause = time.Minute
)

// offload is a partition that is being restored.
type offload struct {
	entry    *hosted.PartitionEntry
	log      *plog.Log
	uploader *uploader.Restored
	running  chan struct{} // nil without an upload; guarded by Service.mu
}

// TierRestored implements restore.Tierer.
func (s *Service) TierRestored(ctx context.Context, topic *hosted.TopicEntry, entry *hosted.PartitionEntry) {
	wait := offloadWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	log, ok := s.o.Logs.Log(domain.LogID(topic.Topic.ID, entry.Number))
	if !ok || !wake.Wait(ctx, s.started) || !s.meta.Allows(format.PartialRestores) {
		return
	}
	if running := s.joinOffload(topic, entry, log); running != nil {
		wake.Wait(ctx, running)
	}
}

func (s *Service) joinOffload(topic *hosted.TopicEntry, entry *hosted.PartitionEntry, log *plog.Log) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil || time.Since(s.offloadFailedAt) < offloadPause {
		return nil
	}
	o := s.offloads[log]
	if o == nil {
		o = &offload{entry: entry, log: log, uploader: s.uploader.Restored(entry, log)}
		s.offloads[log] = o
	}
	if o.running == nil {
		o.running = make(chan struct{})
		s.wg.Go(func() { s.runOffload(topic, o) })
	}
	return o.running
}

func (s *Service) runOffload(topic *hosted.TopicEntry, o *offload) {
	ctx, cancel := context.WithTimeout(s.ctx, restorepoint.ProbeTimeout)
	defer cancel()
	err := during("wait for the backup to start", s.meta.AwaitCondition(ctx, s.bound))
	for more := true; more && err == nil; {
		more, err = s.restorer.ChangeRemote(s.ctx, o.log.ID(), func(remotelog.Range) (remotelog.Range, bool, error) {
			return o.uploader.Next(s.ctx, topic.Values.SegmentBytes)
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.ctx.Err() == nil && !s.offloadEnded(o) {
		s.o.Logger.Warn("restored records stay on the disk, because their upload failed", "topic", topic.Topic.Name, "error", err)
		s.offloadFailedAt = time.Now()
	}
	close(o.running)
	o.running = nil
}

func (s *Service) offloadEnded(o *offload) bool {
	return o.entry.State().Leader != 0 || s.replicas.Cache().TopicByID(o.log.ID().Topic) == nil
}

func (s *Service) forgetOffloads() {
	s.locked(func() { maps.DeleteFunc(s.offloads, func(_ *plog.Log, o *offload) bool { return s.offloadEnded(o) }) })
}
