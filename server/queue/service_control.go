package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/plog"
)

// controlRequest is any request between nodes that carries no records. Exactly one field is set, apart from Lane.
type controlRequest struct {
	AwaitRecords *queueRef       `json:",omitempty"`
	Lane         string          `json:",omitempty"` // of AwaitRecords
	Activity     *queueRef       `json:",omitempty"`
	Urgency      *urgencyRequest `json:",omitempty"`
	Status       []queueRef      `json:",omitempty"`
	Redrive      *redriveRequest `json:",omitempty"`
	Jobs         *jobRequest     `json:",omitempty"`
	Permits      *permitRequest  `json:",omitempty"`
	Marker       *markerRequest  `json:",omitempty"`
}

type redriveRequest struct {
	Queue   queueRef
	TopicID server.TopicID
	Index   int32
}

type controlResponse struct {
	Ready    bool            `json:",omitempty"`
	Status   []Status        `json:",omitempty"` // of the node's own partitions, without the sums
	Redriven int64           `json:",omitempty"`
	Jobs     jobResponse     `json:",omitzero"`
	Permits  *permitResponse `json:",omitempty"`
	Activity *Activity       `json:",omitempty"`
	Marker   int64           `json:",omitempty"`
}

func (s *Service) newRouter() route.Router[controlRequest, controlResponse] {
	return route.Router[controlRequest, controlResponse]{
		Node: s.o.Node, Now: s.o.Now, Peers: s.o.Peers, Cluster: s.o.Cluster, Handle: s.serveControl, Errors: exchangeErrors(),
		AlsoRetryable: func(_ context.Context, err error) bool {
			return server.LeaderMoved(err) || errors.Is(err, server.ErrShuttingDown)
		},
	}
}

func (s *Service) serveControl(ctx context.Context, r *controlRequest) (response controlResponse, err error) {
	switch {
	case r.AwaitRecords != nil:
		var q *Queue
		if q, err = s.resolve(ctx, *r.AwaitRecords); err == nil {
			a := s.use(q.Name, q.ID)
			defer s.done(a)
			response.Ready, err = a.ready(r.Lane).awaitReady(ctx, wake.Align(s.o.Now(), readyTimeout))
		}
	case r.Redrive != nil:
		if _, err = s.resolve(ctx, r.Redrive.Queue); err == nil {
			response.Redriven, err = s.leader.Redrive(ctx, Partition{r.Redrive.Queue.Name, r.Redrive.TopicID, r.Redrive.Index})
		}
	case r.Jobs != nil:
		if _, err = s.resolve(ctx, r.Jobs.Queue); err == nil {
			response.Jobs, err = s.leader.serveJobs(ctx, r.Jobs)
		}
	case r.Activity != nil:
		if _, err = s.resolve(ctx, *r.Activity); err == nil {
			response.Activity = s.leader.activity(r.Activity.Name)
		}
	case r.Urgency != nil:
		response.Ready = s.serveUrgency(r.Urgency)
	case r.Marker != nil:
		response.Marker, err = s.leader.findPurges(ctx, r.Marker)
	case r.Permits != nil:
		response.Permits, err = s.servePermits(ctx, r.Permits)
	case len(r.Status) > 0 && len(r.Status) <= MaxQueues:
		response.Status = s.localStatus(ctx, r.Status)
	default:
		err = fmt.Errorf("%w: unknown queue request", forward.ErrMalformed)
	}
	return response, err
}

// awaitRecordsAt reports whether a node may have records within readyTimeout. It locks none.
func (s *Service) awaitRecordsAt(ctx context.Context, node server.NodeID, lane, name string, id ID) (bool, error) {
	response, err := s.router.Send(ctx, node, &controlRequest{AwaitRecords: &queueRef{Name: name, ID: id}, Lane: lane}, readyTimeout+callTimeout)
	return response.Ready, err
}

// placedPartition is a partition of a queue with its leader, as far as this node knows.
type placedPartition struct {
	Partition
	topic  server.Topic
	leader server.Leader
}

// partitionsOf yields the partitions of a queue's existing topics, sorted by topic and number.
func (s *Service) partitionsOf(q *Queue) iter.Seq[placedPartition] {
	return func(yield func(placedPartition) bool) {
		for _, name := range q.Settings.Topics {
			t, _ := s.o.Cluster.Topic(name) // one that does not exist has no partitions
			for i := range t.Partitions {
				leader, _ := s.o.Cluster.Leader(name, i) // none, if the topic has just been deleted
				if !yield(placedPartition{Partition{q.Name, t.ID, i}, t, leader}) {
					return
				}
			}
		}
	}
}

// Redrive delivers the dead records of a queue again, and returns their number. It can be
// repeated after an error.
func (s *Service) Redrive(ctx context.Context, q *Queue) (total int64, err error) {
	partitions := slices.Collect(s.partitionsOf(q))
	return redriveResult(sumOfPartitions(len(partitions), func(i int) (int64, error) {
		p := &partitions[i]
		response, err := s.applyAtMostOnce(ctx, q, p, &controlRequest{Redrive: &redriveRequest{refOf(q), p.TopicID, p.Index}})
		if err != nil {
			return 0, fmt.Errorf("redrive %s/%d: %w", p.topic.Name, p.Index, err)
		}
		return response.Redriven, nil
	}))
}

func redriveResult(total int64, err error) (int64, error) {
	if err != nil && total > 0 {
		err = fmt.Errorf("%w: %d records were redriven; redrive again for the others: %v", server.ErrOutcomeUnknown, total, err)
	}
	return total, err
}

// sumOfPartitions calls f concurrently. It starts no call after an error, because each might take as long to fail.
func sumOfPartitions(n int, f func(i int) (int64, error)) (total int64, err error) {
	var mu sync.Mutex
	forEachPartition(n, func(i int) {
		mu.Lock()
		failed := err != nil
		mu.Unlock()
		if failed {
			return
		}
		count, failure := f(i)
		mu.Lock()
		defer mu.Unlock()
		if total += count; failure != nil {
			err = failure
		}
	})
	return total, err
}

// routerTo follows a partition through a failover.
func (s *Service) routerTo(p *placedPartition) route.Router[controlRequest, controlResponse] {
	router := s.router
	router.Find = func(context.Context, string) (server.NodeID, error) {
		leader, err := s.o.Cluster.Leader(p.topic.Name, p.Index)
		if err == nil && leader.Node == 0 {
			err = fmt.Errorf("%w: %w", shard.ErrNotCoordinator, server.ErrNoLeader) // which tells the router that nothing was applied
		}
		return leader.Node, err
	}
	return router
}

// sendToLeader also retries an attempt that may have been applied, so it is only for reads and for a cancel.
func (s *Service) sendToLeader(ctx context.Context, p *placedPartition, request *controlRequest) (controlResponse, error) {
	call := route.Call[controlRequest]{Request: request, Timeout: leaderTimeout}
	if jobs := request.Jobs; jobs != nil && jobs.One != nil && jobs.One.Change != noChange {
		call.Write, call.Rejected = true, jobsUnchanged
	}
	res, err := s.routerTo(p).Do(ctx, call)
	if err != nil {
		return controlResponse{}, err
	}
	return res.Response, nil
}

// applyAtMostOnce is sendToLeader without a retry after an unknown outcome. Workers may have handled the jobs by then,
// so a retry could deliver them again, and its count would omit those of the first attempt.
func (s *Service) applyAtMostOnce(ctx context.Context, q *Queue, p *placedPartition, request *controlRequest) (controlResponse, error) {
	// An empty request waits out a failover first. A change sent to a leader that is already down would have an unknown outcome.
	if s.entries.Allows(format.JobOutcomes) {
		if _, err := s.sendJobs(ctx, q, p, jobRequest{}); err != nil {
			return controlResponse{}, err
		}
	}
	var response controlResponse
	var unknown error
	router := s.routerTo(p)
	err := router.DoFunc(ctx, "", func(node server.NodeID) (err error) {
		write := outcome.Start(ctx)
		response, err = router.Send(ctx, node, request, leaderTimeout)
		if jobsUnchanged(request, err) && !errors.Is(err, peer.ErrLost) {
			write.Rejected()
		} else if route.Retryable(err) {
			unknown = wireerr.New(fmt.Sprintf("node %d may have applied the request: %v", node, err), server.ErrOutcomeUnknown)
			return nil // the router would retry the error
		}
		return err
	})
	if err = cmp.Or(unknown, err); err != nil {
		return controlResponse{}, err
	}
	return response, nil
}

// jobsUnchanged reports the errors that precede a change. The Leader turns later ones into ErrOutcomeUnknown.
func jobsUnchanged(_ *controlRequest, err error) bool {
	before := []error{
		partition.ErrInTransaction, partition.ErrReadOnly,
		ErrJobState, ErrUnknownJob, ErrUnknownQueue, ErrNotSubscribed, ErrNotUpgraded, server.ErrOffsetTrimmed, server.ErrUnknownTopic,
		server.ErrNotLeader, shard.ErrLoading, forward.ErrUnreachable, plog.ErrCorrupt,
	}
	return slices.ContainsFunc(before, func(e error) bool { return errors.Is(err, e) })
}

// leaderTimeout limits one attempt on one partition.
const leaderTimeout = 3 * callTimeout
