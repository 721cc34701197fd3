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

// maxLagAsks bounds the partitions that are asked at once for their offsets.
const maxLagAsks = 16

// groupPartitions are the partitions that a group reads or has committed, with
// their lag and its sum.
func (s *Server) groupPartitions(ctx context.Context, d *coordinator.Description) ([]gen.GroupPartition, int64) {
	who := identityOf(ctx)
	list := slices.DeleteFunc(groupRows(d), func(p gen.GroupPartition) bool { return !s.sees(who, auth.Topic, p.Topic) })
	slots := make(chan struct{}, maxLagAsks)
	var wg sync.WaitGroup
	for i := range list {
		slots <- struct{}{}
		wg.Go(func() {
			s.lagOf(ctx, &list[i])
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

// groupRows lists what a group reads or has committed, in order.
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

// lagOf asks for a partition's offsets. What can't be known is said of the
// partition: the others are of use without it.
func (s *Server) lagOf(ctx context.Context, p *gen.GroupPartition) {
	o, err := s.extent(ctx, p.Topic, p.Partition)
	if err != nil {
		prob, _ := problem.From(err)
		p.Error = &prob.Code
		return
	}
	lag := lagAt(&o, deref(p.Committed))
	p.LogStartOffset, p.End, p.Lag = &o.LogStart, &o.HighWatermark, &lag
}

// extent is how far a partition reaches. Nobody waits for a leader that there isn't.
func (s *Server) extent(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	if s.leaderless(topic, p) {
		return partition.Offsets{}, server.ErrNoLeader
	}
	return s.broker.Offsets(ctx, topic, p)
}

// lagAt is how many records follow an offset, or are there if it is negative.
func lagAt(o *partition.Offsets, committed int64) int64 {
	return max(o.HighWatermark-max(committed, o.LogStart), 0)
}

// groupOverviews are Groups that tell of many at once.
type groupOverviews interface {
	Overviews(ctx context.Context, ids []string) []coordinator.Overview
}

// summarize tells of listed groups how many members they have, what they read, and how
// far behind they are. However many groups read a partition, it is asked for once.
func (s *Server) summarize(ctx context.Context, list []gen.GroupSummary) {
	groups, ok := s.groups.(groupOverviews)
	if !ok {
		return
	}
	ids, at := make([]string, len(list)), make(map[string]*gen.GroupSummary, len(list))
	for i := range list {
		ids[i], at[list[i].Group] = list[i].Group, &list[i]
	}
	overviews := groups.Overviews(ctx, ids)
	topics := s.extents(ctx, overviews)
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
					prob, _ := problem.From(e.err)
					g.Error = &prob.Code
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

// extent is how far a partition reaches, or why nobody knows.
type extent struct {
	partition.Offsets
	err error
}

// extents asks for the partitions that groups read, by topic; topics that whoever asks
// may not know of are left out.
func (s *Server) extents(ctx context.Context, groups []coordinator.Overview) map[string]map[int32]*extent {
	who := identityOf(ctx)
	topics, slots := make(map[string]map[int32]*extent), make(chan struct{}, maxLagAsks)
	var wg sync.WaitGroup
	for i := range groups {
		for _, t := range groups[i].Topics {
			known, asked := topics[t.Topic]
			if !asked && s.sees(who, auth.Topic, t.Topic) {
				known = make(map[int32]*extent)
			}
			if topics[t.Topic] = known; known == nil {
				continue
			}
			for _, p := range t.Partitions {
				if known[p] != nil {
					continue
				}
				e := new(extent)
				known[p] = e
				slots <- struct{}{}
				wg.Go(func() {
					e.Offsets, e.err = s.extent(ctx, t.Topic, p)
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
