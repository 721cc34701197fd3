package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
)

// maxChangedAtOnce limits the jobs of one changeRequest, which holds its partition.
const maxChangedAtOnce = 1000

type listRequest struct {
	Selection delivery.Selection
	From      int64
	Limit     int
	Whole     bool  `json:",omitempty"` // jobs behind an open transaction must not be omitted
	Written   int64 `json:",omitempty"` // the transactions before this offset must end first
}

type changeRequest struct {
	Change    JobChange
	Offsets   []int64
	Selection *delivery.Selection `json:",omitempty"` // nil: any state
	Check     bool                `json:",omitempty"` // only fails if a job does not exist
}

// Jobs is DeadJobs for a state, which is waiting, delayed, locked, retrying, or empty for all unfinished jobs. It yields
// them by topic, partition and offset. After each part of its search, it also yields an element that has only a Position, so
// that the caller can stop there. At the end of a partition, its offset is server.MaxOffset.
// If whole is set, it fails at an open transaction instead of omitting the jobs behind it.
func (s *Service) Jobs(ctx context.Context, q *Queue, state string, after *DeadPosition, expected int, whole bool) iter.Seq2[DeadJob, error] {
	return func(yield func(DeadJob, error) bool) {
		if err := s.checkControlsAllowed(ctx, "the list of jobs"); err != nil {
			yield(DeadJob{}, err)
			return
		}
		reader := newDeadReader(s.o.Cluster, q)
		for p := range s.partitionsOf(q) {
			request := listRequest{Selection: delivery.Selection(state), Limit: expected + 1, Whole: whole && (state == "" || state == "waiting" || state == "delayed")}
			if after != nil {
				order := cmp.Or(cmp.Compare(p.topic.Name, after.Topic), cmp.Compare(p.Index, after.Partition))
				if order < 0 || order == 0 && after.Offset == server.MaxOffset {
					continue
				} else if order == 0 {
					request.From = after.Offset + 1
				}
			}
			if !s.yieldJobs(ctx, reader, &p, request, yield) {
				return
			}
		}
	}
}

// yieldJobs reports whether it has reached the end of the partition.
func (s *Service) yieldJobs(ctx context.Context, reader *deadReader, p *placedPartition, request listRequest, yield func(DeadJob, error) bool) bool {
	at := func(offset int64) DeadPosition { return DeadPosition{JobID: JobID{p.topic.Name, p.Index, offset}} }
	for request.From >= 0 {
		response, err := s.sendJobs(ctx, reader.queue, p, jobRequest{List: &request})
		for i := 0; err == nil && i < len(response.Listed); i++ {
			state := &response.Listed[i]
			job := DeadJob{Job: newJob(p, state), Position: at(state.Offset)}
			err = reader.load(ctx, &job, p.TopicID, state)
			job.DeadHeaders = nil
			if err == nil && !yield(job, nil) {
				return false
			}
		}
		if err == nil && response.BlockedAt != nil {
			err = errBehindTransaction(*response.BlockedAt)
		}
		if err != nil {
			yield(DeadJob{}, err)
			return false
		}
		searched := response.Count - 1
		if response.Count < 0 {
			searched = server.MaxOffset
		}
		if searched >= request.From && !yield(DeadJob{Position: at(searched)}, nil) {
			return false
		}
		request.From, request.Written = response.Count, max(request.Written, response.Written)
	}
	return true
}

// ChangeJobs applies CancelJob or DeliverJobNow to those of the jobs that it applies to, and returns their number. Unless state is
// nil, it leaves the jobs that Jobs would no longer list for that state. If it is nil, it first checks that all jobs exist.
func (s *Service) ChangeJobs(ctx context.Context, q *Queue, jobs []JobID, change JobChange, state *string) (int64, error) {
	if change != CancelJob && change != DeliverJobNow {
		return 0, fmt.Errorf("%w: the change %q of several jobs", errors.ErrUnsupported, change)
	}
	if err := s.checkControlsAllowed(ctx, "a change of several jobs"); err != nil {
		return 0, err
	}
	partitions, offsets, err := s.groupJobs(q, jobs)
	if err != nil {
		return 0, err
	}
	send := func(check bool) (int64, error) {
		return sumOfPartitions(len(partitions), func(i int) (changed int64, _ error) {
			for part := range slices.Chunk(offsets[partitions[i].Partition], maxChangedAtOnce) {
				request := changeRequest{change, part, (*delivery.Selection)(state), check}
				response, err := s.sendJobs(ctx, q, partitions[i], jobRequest{Change: &request})
				changed += response.Count
				if response.Failure != "" {
					err = errors.New(response.Failure)
				}
				if err != nil {
					return changed, err
				}
			}
			return changed, nil
		})
	}
	if state == nil {
		if _, err := send(true); err != nil {
			return 0, err
		}
	}
	total, err := send(false)
	if err != nil && total > 0 {
		err = fmt.Errorf("%w: %d jobs were changed, but not the others: %v", server.ErrOutcomeUnknown, total, err)
	}
	return total, err
}
