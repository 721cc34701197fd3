package api

import (
	"context"
	"slices"
	"sync"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/partition"
)

// maxLagRequests limits the concurrent offset lookups of one request.
const maxLagRequests = 16

// groupPartitions returns the partitions that a group consumes or has committed, with their lag, and the total
// lag.
func (s *Server) groupPartitions(ctx context.Context, d *coordinator.Description) ([]gen.GroupPartition, int64) {
	who := identityOf(ctx)
	list := slices.DeleteFunc(groupRows(d), func(p gen.GroupPartition) bool { return !s.authz.MayDescribe(who, auth.Topic, p.Topic) })
	slots := make(chan struct{}, maxLagRequests)
	var wg sync.WaitGroup
	for i := range list {
		slots <- struct{}{}
		wg.Go(func() {
			s.setLag(ctx, &list[i])
			<-slots
		})
	}
	wg.Wait()
	var sum int64
	for i := range list {
		sum += deref(list[i].Lag)
	}
	return list, sum
}

// groupRows lists the partitions that a group consumes or has committed, in order.
func groupRows(d *coordinator.Description) []gen.GroupPartition {
	reads := d.Reads()
	list := make([]gen.GroupPartition, len(reads))
	for i := range reads {
		r := &reads[i]
		list[i] = gen.GroupPartition{Topic: r.Topic, Partition: r.Partition, Member: optional(r.Member)}
		if r.Offset >= 0 {
			list[i].Committed = &r.Offset
		}
	}
	return list
}

// setLag looks up a partition's offsets. A failure is reported in its row, because the other rows are still
// useful.
func (s *Server) setLag(ctx context.Context, p *gen.GroupPartition) {
	o, err := s.partitionOffsets(ctx, p.Topic, p.Partition)
	if err != nil {
		p.Error = new(problem.CodeOf(err))
		return
	}
	lag := lagAt(&o, deref(p.Committed))
	p.LogStartOffset, p.End, p.Lag = &o.LogStart, &o.HighWatermark, &lag
}

// partitionOffsets returns a partition's offsets. It fails immediately if the partition has no leader.
func (s *Server) partitionOffsets(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	if s.reads.Leaderless(topic, p) {
		return partition.Offsets{}, server.ErrNoLeader
	}
	return s.broker.Offsets(ctx, topic, p)
}

// lagAt returns the number of records from a committed offset on. A negative offset counts the whole log.
func lagAt(o *partition.Offsets, committed int64) int64 {
	return max(o.HighWatermark-max(committed, o.LogStart), 0)
}

// addGroupLag adds the member count, topics and lag to listed groups. Each partition is looked up once, however
// many groups consume it.
func (s *Server) addGroupLag(ctx context.Context, list []gen.GroupSummary) {
	if s.ext.overviews == nil {
		return
	}
	ids, at := make([]string, len(list)), make(map[string]*gen.GroupSummary, len(list))
	for i := range list {
		ids[i], at[list[i].Group] = list[i].Group, &list[i]
	}
	overviews := s.ext.overviews.Overviews(ctx, ids)
	topics := s.consumedOffsets(ctx, overviews)
	for i := range overviews {
		o, g := &overviews[i], at[overviews[i].Group]
		if g == nil {
			continue
		}
		members, names, lag := int32(o.Members), []string{}, int64(0)
		committed, commits := int64(0), false
		for _, t := range o.Topics {
			known := topics[t.Topic]
			if known == nil {
				continue // hidden
			}
			names = append(names, t.Topic)
			for i, p := range t.Partitions {
				if t.Offsets[i] >= 0 {
					committed, commits = committed+t.Offsets[i], true
				}
				e := known[p]
				if e.err != nil {
					g.Error = new(problem.CodeOf(e.err))
					continue
				}
				lag += lagAt(&e.Offsets, t.Offsets[i])
			}
		}
		g.Members, g.Topics, g.Lag = &members, &names, &lag
		if commits {
			g.Committed = &committed
		}
	}
}

// offsetsResult is a partition's offsets, or the error of their lookup.
type offsetsResult struct {
	partition.Offsets
	err error
}

// consumedOffsets looks up the partitions that the groups consume, by topic. Topics that the caller may not
// describe map to nil.
func (s *Server) consumedOffsets(ctx context.Context, groups []coordinator.Overview) map[string]map[int32]*offsetsResult {
	who := identityOf(ctx)
	topics, slots := make(map[string]map[int32]*offsetsResult), make(chan struct{}, maxLagRequests)
	var wg sync.WaitGroup
	for i := range groups {
		for _, t := range groups[i].Topics {
			known, checked := topics[t.Topic]
			if !checked && s.authz.MayDescribe(who, auth.Topic, t.Topic) {
				known = make(map[int32]*offsetsResult)
			}
			if topics[t.Topic] = known; known == nil {
				continue
			}
			for _, p := range t.Partitions {
				if known[p] != nil {
					continue
				}
				e := new(offsetsResult)
				known[p] = e
				slots <- struct{}{}
				wg.Go(func() {
					e.Offsets, e.err = s.partitionOffsets(ctx, t.Topic, p)
					<-slots
				})
			}
		}
	}
	wg.Wait()
	return topics
}

// GroupLag implements GET /v1/groups/{group}/lag.
func (s *Server) GroupLag(ctx context.Context, req gen.GroupLagRequestObject) (gen.GroupLagResponseObject, error) {
	d, err := s.describeGroup(ctx, req.Group)
	if err != nil {
		return nil, err
	}
	list, lag := s.groupPartitions(ctx, &d)
	return gen.GroupLag200JSONResponse{Group: req.Group, Lag: lag, Partitions: list}, nil
}
