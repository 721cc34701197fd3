package topicrestore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/broker/restore"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// No route accepts the URL of a store. So a client reads any other backup itself, and sends the batches through any node.

// BeginUpload creates the topic of an upload. If the same one is already running, it returns that.
func (s *Service) BeginUpload(ctx context.Context, name string, t *storestatus.TopicUpload) (storestatus.TopicRestore, error) {
	return beginJob(t.Source, func() (job, error) {
		if err := s.checkRequest(ctx, t.Source, name, true); err != nil {
			return job{}, err
		}
		if j, exists := s.lookUp(name); exists {
			return j, j.checkRepeated(name, j.BackupID == t.BackupID && j.Source == t.Source && j.Groups == t.Groups && j.Replication == t.Replication)
		}
		j := s.newJob(name, t)
		err := s.create(ctx, &j, t)
		return j, err
	})
}

// uploadOf needs the topic's id, so that a canceled upload cannot write to a later one.
func (s *Service) uploadOf(name, topicID string) (*topicCopy, error) {
	j, exists := s.lookUp(name)
	switch {
	case !exists || j.State == "" || !strings.EqualFold(j.TopicID, topicID):
		return nil, fmt.Errorf("%w: no restore has created %q with the id %.40q", domain.ErrUnknownTopic, name, topicID)
	case j.BackupID == "":
		return nil, fmt.Errorf("%w: only the controller writes %q", domain.ErrNotRestoring, name)
	}
	return s.newCopy(domain.TopicID(uuid.MustParse(j.TopicID)), j), nil
}

// uploadError lets the client retry unless a replica has rejected the data.
func uploadError(err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[replicaError](err); ok {
		for _, cause := range []error{domain.ErrTooLarge, domain.ErrDiskFull, partition.ErrSnapshot, record.ErrCorrupt} {
			if errors.Is(e.cause, cause) {
				return wireerr.New(err.Error(), cause)
			}
		}
	}
	return wireerr.New(err.Error(), domain.ErrUnavailable)
}

func (s *Service) uploadTo(ctx context.Context, name, topicID string, number int32, write func(*partitionCopy) (int64, error)) (end int64, err error) {
	c, err := s.uploadOf(name, topicID)
	switch {
	case err != nil:
		return 0, err
	case c.job.State != storestatus.Running:
		return 0, fmt.Errorf("%w: the restore of %q has ended", domain.ErrNotRestoring, name)
	case int(number) >= len(c.partitions):
		return 0, domain.ErrUnknownPartition
	}
	p := &c.partitions[number]
	p.nodes, _, err = p.liveReplicas()
	if err == nil {
		outcome.Start(ctx) // after an error, some replicas may have the write
		end, err = write(p)
	}
	return end, uploadError(err)
}

// BeginPartition prepares each live replica, and returns the lowest end offset.
func (s *Service) BeginPartition(ctx context.Context, name, topicID string, number int32, first int64, state []byte) (int64, error) {
	return s.uploadTo(ctx, name, topicID, number, func(p *partitionCopy) (int64, error) { return p.Begin(ctx, first, state) })
}

// Append writes batches to each live replica.
func (s *Service) Append(ctx context.Context, name, topicID string, number int32, batches []byte) (int64, error) {
	if err := restore.CheckContiguous(batches); err != nil {
		return 0, err
	}
	return s.uploadTo(ctx, name, topicID, number, func(p *partitionCopy) (int64, error) { return p.write(ctx, batches) })
}

// CompleteUpload gives the topic leaders. It has no effect if they exist.
func (s *Service) CompleteUpload(ctx context.Context, name string, result *storestatus.UploadResult) (none storestatus.TopicRestore, _ error) {
	c, err := s.uploadOf(name, result.TopicID)
	if err != nil {
		return none, err
	} else if len(result.Partitions) != len(c.partitions) {
		return none, fmt.Errorf("%w: %q has %d partitions, not %d", domain.ErrUnknownPartition, name, len(c.partitions), len(result.Partitions))
	}
	if c.job.State == storestatus.Running {
		for i, sent := range result.Partitions {
			p := &c.partitions[i]
			p.first, p.log.Start, p.end = sent.First, sent.Start, sent.End
			p.nodes, _, _ = p.liveReplicas() // finish reports a failure
		}
		if err := c.finish(ctx, result.Offsets); err != nil {
			return none, uploadError(err)
		}
	}
	if err := s.AwaitServed(ctx, name); err != nil {
		return none, err
	}
	return s.Describe(name)
}
