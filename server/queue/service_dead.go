package queue

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/record"
)

// The limits of the dead jobs in one response of a partition.
const (
	minDeadFetch = 8
	maxDeadFetch = 2048
)

// DeadPosition is the place of a job in the list of dead jobs, which is in descending order.
type DeadPosition struct {
	Letter int64 // the offset of its dead letter; -1: none
	JobID
}

func (p DeadPosition) compare(other DeadPosition) int {
	return cmp.Or(cmp.Compare(p.Letter, other.Letter), cmp.Compare(p.Offset, other.Offset),
		cmp.Compare(p.Topic, other.Topic), cmp.Compare(p.Partition, other.Partition))
}

// DeadJob is an element of the list of dead jobs.
type DeadJob struct {
	Job
	Position DeadPosition
	// Record is nil if it can no longer be read. DeadHeaders are those that a dead letter adds to it.
	Record      *record.Record
	DeadHeaders []record.HeaderKV
}

// deadSource has the next dead jobs of one partition.
type deadSource struct {
	placedPartition
	jobs []delivery.Job
	next deadJobsRequest // its Limit is 0 after the last job
}

func (d *deadSource) position() DeadPosition {
	return DeadPosition{d.jobs[0].Letter.Offset, JobID{d.topic.Name, d.Index, d.jobs[0].Offset}}
}

// DeadJobs yields the dead jobs of a queue, newest first, from the start or after a position. It ends with the
// first error. expected is about how many the caller will take.
func (s *Service) DeadJobs(ctx context.Context, q *Queue, after *DeadPosition, expected int) iter.Seq2[DeadJob, error] {
	return func(yield func(DeadJob, error) bool) {
		sources, err := s.openDeadSources(ctx, q, after, expected)
		reader := newDeadReader(s.o.Cluster, q)
		// sources is in ascending order, so the next job is in the last one.
		byPosition := func(a, b *deadSource) int { return a.position().compare(b.position()) }
		slices.SortFunc(sources, byPosition)
		for err == nil && len(sources) > 0 {
			source := sources[len(sources)-1]
			sources = sources[:len(sources)-1]
			job := DeadJob{Job: newJob(&source.placedPartition, &source.jobs[0]), Position: source.position()}
			if err = reader.load(ctx, &job, source.TopicID, &source.jobs[0]); err != nil {
				break
			}
			if !yield(job, nil) {
				return
			}
			if source.jobs = source.jobs[1:]; len(source.jobs) == 0 && source.next.Limit > 0 {
				err = s.fetchDead(ctx, q, source)
			}
			if len(source.jobs) > 0 {
				i, _ := slices.BinarySearchFunc(sources, source, byPosition)
				sources = slices.Insert(sources, i, source)
			}
		}
		if err != nil {
			yield(DeadJob{}, err)
		}
	}
}

// openDeadSources returns the partitions that have dead jobs after a position.
func (s *Service) openDeadSources(ctx context.Context, q *Queue, after *DeadPosition, expected int) ([]*deadSource, error) {
	if err := s.checkJobsAllowed(ctx); err != nil {
		return nil, err
	}
	var sources []*deadSource
	for p := range s.partitionsOf(q) {
		below := delivery.DeadRank{Letter: math.MaxInt64}
		if after != nil {
			below = delivery.DeadRank{Letter: after.Letter, Offset: after.Offset}
			if (DeadPosition{after.Letter, JobID{p.topic.Name, p.Index, after.Offset}}).compare(*after) < 0 {
				below.Offset++ // an equal rank comes later in this partition
			}
		}
		sources = append(sources, &deadSource{placedPartition: p, next: deadJobsRequest{Below: below}})
	}
	_, err := sumOfPartitions(len(sources), func(i int) (int64, error) {
		sources[i].next.Limit = min(expected/len(sources)+minDeadFetch, maxDeadFetch)
		return 0, s.fetchDead(ctx, q, sources[i])
	})
	return slices.DeleteFunc(sources, func(d *deadSource) bool { return len(d.jobs) == 0 }), err
}

// fetchDead asks for more jobs each time, because some partitions have far more than others.
func (s *Service) fetchDead(ctx context.Context, q *Queue, d *deadSource) error {
	response, err := s.sendJobs(ctx, q, &d.placedPartition, jobRequest{Dead: &d.next})
	if d.jobs = response.Dead; len(d.jobs) < d.next.Limit {
		d.next.Limit = 0
	} else {
		d.next = deadJobsRequest{Below: d.jobs[len(d.jobs)-1].Rank(), Limit: min(2*d.next.Limit, maxDeadFetch)}
	}
	return err
}
