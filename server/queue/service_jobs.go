package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

// Each wait for a job is a call to its leader, and the calls between two nodes are limited. So beyond
// maxAwaitCalls, requests ask again at each awaitPoll instead.
const (
	maxAwaitCalls = 2048
	awaitPoll     = 500 * time.Millisecond
)

// jobRequest concerns the jobs of one partition. At most one of the optional fields is set.
type jobRequest struct {
	Queue   queueRef
	TopicID server.TopicID
	Index   int32

	One          *oneJobRequest   `json:",omitempty"`
	Purge        *purgeRequest    `json:",omitempty"`
	Dead         *deadJobsRequest `json:",omitempty"`
	List         *listRequest     `json:",omitempty"` // asks for Listed, and for the next offset as Count
	Change       *changeRequest   `json:",omitempty"`
	CheckRedrive []int64          `json:",omitempty"`
	Redrive      []int64          `json:",omitempty"`
	Erased       bool             `json:",omitempty"` // asks for delivery.State.Erased as Count, and for Failure
}

type oneJobRequest struct {
	Offset int64
	Change JobChange
	Wait   time.Duration `json:",omitempty"` // for the job to end
}

type purgeRequest struct{ IncludeDead bool }

type deadJobsRequest struct {
	Below delivery.DeadRank
	Limit int
}

type jobResponse struct {
	Job       delivery.Job   `json:",omitzero"`
	Dead      []delivery.Job `json:",omitempty"`
	Listed    []delivery.Job `json:",omitempty"`
	Count     int64          `json:",omitempty"`
	Traceback string         `json:",omitempty"` // of Job
	Failure   string         `json:",omitempty"` // of an erasure, or of a Change that has changed Count jobs
	// These belong to Job.
	Result, ResultError string `json:",omitempty"`
	// BlockedAt is where an open transaction has stopped a purge or a whole list.
	BlockedAt *JobID `json:",omitempty"`
	// Written is the listRequest.Written of the next steps, if a whole list has reached an open transaction.
	Written int64 `json:",omitempty"`
}

func (c *Catalog) checkJobsAllowed(ctx context.Context) error {
	if c.entries.AwaitAllowed(ctx, format.JobOutcomes) {
		return nil
	}
	return fmt.Errorf("operations on jobs of %w: upgrade and start all nodes, and remove those that are permanently down; %s",
		ErrNotUpgraded, c.entries.AwaitedNodes(ctx))
}

// checkControlsAllowed names what an older node would not understand.
func (c *Catalog) checkControlsAllowed(ctx context.Context, what string) error {
	if c.entries.AwaitAllowed(ctx, format.JobControls) {
		return nil
	}
	return wireerr.New(what+" is not available until every node is upgraded; "+c.entries.AwaitedNodes(ctx), ErrNotUpgraded)
}

func errBehindTransaction(first JobID) error {
	return wireerr.New(fmt.Sprintf("the queue cannot read %s and later records until the transaction that begins there has ended", first),
		partition.ErrInTransaction)
}

func (s *Service) sendJobs(ctx context.Context, q *Queue, p *placedPartition, r jobRequest) (jobResponse, error) {
	r.Queue, r.TopicID, r.Index = refOf(q), p.TopicID, p.Index
	request := &controlRequest{Jobs: &r}
	if r.Purge != nil || len(r.Redrive) > 0 || r.Change != nil && !r.Change.Check || r.One != nil && r.One.Change != noChange && r.One.Change != CancelJob {
		response, err := s.applyAtMostOnce(ctx, q, p, request)
		return response.Jobs, err
	}
	response, err := s.sendToLeader(ctx, p, request)
	return response.Jobs, err
}

func (s *Service) partitionOf(q *Queue, id JobID) (*placedPartition, error) {
	if !slices.Contains(q.Settings.Topics, id.Topic) {
		return nil, fmt.Errorf("%w: topic %.249q is not one of the topics of queue %q", ErrUnknownJob, id.Topic, q.Name)
	}
	t, err := s.o.Cluster.Topic(id.Topic)
	if err != nil {
		return nil, err
	}
	if id.Partition < 0 || id.Partition >= t.Partitions {
		return nil, fmt.Errorf("%w: topic %s has no partition %d: it has %d, numbered from 0",
			server.ErrUnknownPartition, t.Name, id.Partition, t.Partitions)
	}
	if id.Offset < 0 {
		return nil, fmt.Errorf("%w: offset %d is negative", ErrUnknownJob, id.Offset)
	}
	return &placedPartition{Partition: Partition{q.Name, t.ID, id.Partition}, topic: t}, nil
}

// Job returns the state of a record. It fails with ErrUnknownJob or server.ErrOffsetTrimmed if there is none.
func (s *Service) Job(ctx context.Context, q *Queue, id JobID) (Job, error) {
	return s.ChangeJob(ctx, q, id, noChange)
}

// ChangeJob returns the job once the change is durable. It fails with ErrJobState if the change does not apply.
func (s *Service) ChangeJob(ctx context.Context, q *Queue, id JobID, change JobChange) (Job, error) {
	if !slices.Contains([]JobChange{noChange, CancelJob, DeliverJobNow, ResendJob}, change) {
		return Job{}, fmt.Errorf("%w: the change %q of a job", errors.ErrUnsupported, change)
	}
	return s.sendOne(ctx, q, id, oneJobRequest{Offset: id.Offset, Change: change})
}

// AwaitJob is Job once the job has ended. It returns the job as it is after wait, or when the node shuts down.
func (s *Service) AwaitJob(ctx context.Context, q *Queue, id JobID, wait time.Duration) (Job, error) {
	if err := s.checkControlsAllowed(ctx, "waiting for a job"); err != nil {
		return Job{}, err
	}
	for deadline := time.Now().Add(wait); ; {
		request := oneJobRequest{Offset: id.Offset}
		if s.awaiting.Add(1) <= maxAwaitCalls {
			request.Wait = time.Until(deadline)
		}
		job, err := s.sendOne(ctx, q, id, request)
		s.awaiting.Add(-1)
		unfinished := errors.Is(err, partition.ErrInTransaction) || err == nil && job.unfinished()
		if !unfinished || !time.Now().Before(deadline) || wake.Closed(s.o.Cluster.Draining()) {
			return job, err
		}
		if (err != nil || request.Wait == 0) && !retry.Sleep(ctx, min(awaitPoll, time.Until(deadline))) {
			return Job{}, context.Cause(ctx)
		}
	}
}

func (s *Service) sendOne(ctx context.Context, q *Queue, id JobID, request oneJobRequest) (Job, error) {
	if err := s.checkJobsAllowed(ctx); err != nil {
		return Job{}, err
	}
	p, err := s.partitionOf(q, id)
	if err != nil {
		return Job{}, err
	}
	response, err := s.sendJobs(ctx, q, p, jobRequest{One: &request})
	if errors.Is(err, server.ErrOffsetTrimmed) {
		return Job{}, fmt.Errorf("job %s: %w", id, err)
	} else if err != nil {
		return Job{}, err
	}
	job := newJob(p, &response.Job)
	job.LastTraceback, job.Result, job.ResultError = response.Traceback, response.Result, response.ResultError
	if j := &response.Job; j.State == delivery.Dead && job.LastTraceback == "" && j.Letter.Exists() {
		reader := newDeadReader(s.o.Cluster, q)
		if letter, found, _ := reader.letter(ctx, job.JobID, j); found { // the state is known without it
			job.completeFrom(&letter)
			job.LastTraceback = tracebackOf(&letter)
		}
	}
	return job, nil
}

// Purge cancels the unfinished jobs of a queue, and the dead ones if includeDead is set. It returns their number,
// and can be repeated after an error.
func (s *Service) Purge(ctx context.Context, q *Queue, includeDead bool) (int64, error) {
	if err := s.checkJobsAllowed(ctx); err != nil {
		return 0, err
	}
	partitions := slices.Collect(s.partitionsOf(q))
	var blocked atomic.Pointer[JobID] // it does not keep the other partitions from being purged
	total, err := sumOfPartitions(len(partitions), func(i int) (int64, error) {
		response, err := s.sendJobs(ctx, q, &partitions[i], jobRequest{Purge: &purgeRequest{includeDead}})
		if err != nil {
			err = fmt.Errorf("purge %s/%d: %w", partitions[i].topic.Name, partitions[i].Index, err)
		} else if response.BlockedAt != nil {
			blocked.Store(response.BlockedAt)
		}
		return response.Count, err
	})
	if first := blocked.Load(); err == nil && first != nil {
		err = errBehindTransaction(*first)
	}
	if err != nil && total > 0 {
		err = fmt.Errorf("%w: %d jobs were canceled; purge again for the others: %v", server.ErrOutcomeUnknown, total, err)
	}
	return total, err
}

// groupJobs returns the partitions of jobs, and the offsets in each.
func (s *Service) groupJobs(q *Queue, jobs []JobID) (partitions []*placedPartition, offsets map[Partition][]int64, _ error) {
	offsets = map[Partition][]int64{}
	for _, id := range jobs {
		p, err := s.partitionOf(q, id)
		if err != nil {
			return nil, nil, err
		}
		if offsets[p.Partition] == nil {
			partitions = append(partitions, p)
		}
		offsets[p.Partition] = append(offsets[p.Partition], id.Offset)
	}
	return partitions, offsets, nil
}

// RedriveJobs is Redrive for those of the jobs that are dead. With strict, it first checks that each is dead
// or has been redriven, and otherwise fails without a change.
func (s *Service) RedriveJobs(ctx context.Context, q *Queue, jobs []JobID, strict bool) (int64, error) {
	if err := s.checkJobsAllowed(ctx); err != nil {
		return 0, err
	}
	partitions, offsets, err := s.groupJobs(q, jobs)
	if err != nil {
		return 0, err
	}
	send := func(request func(offsets []int64) jobRequest) (int64, error) {
		return sumOfPartitions(len(partitions), func(i int) (int64, error) {
			response, err := s.sendJobs(ctx, q, partitions[i], request(offsets[partitions[i].Partition]))
			return response.Count, err
		})
	}
	if strict {
		if _, err := send(func(offsets []int64) jobRequest { return jobRequest{CheckRedrive: offsets} }); err != nil {
			return 0, err
		}
	}
	return redriveResult(send(func(offsets []int64) jobRequest { return jobRequest{Redrive: offsets} }))
}
