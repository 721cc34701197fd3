package server

import (
	"context"
	"slices"
	"sync"

	"github.com/chroniklog/chronik/server/forward"
)

// TimeLookup is a call of RecordForTime whose result ListRemoteTimes may fill in.
type TimeLookup struct {
	Topic     string
	Partition int32
	Query     TimeQuery // Before is ignored

	Known             bool // the fields below are valid
	Offset, Timestamp int64
	Found             bool
}

// ListRemoteTimes runs the lookups that need another node, with one call to each leader. The
// caller runs the others with RecordForTime. They include those that have failed, and those whose
// leader runs an older release.
func (b *Broker) ListRemoteTimes(ctx context.Context, list []TimeLookup) {
	byLeader := map[NodeID][]timeTarget{}
	for i := range list {
		l := &list[i]
		e, part, err := b.cache.partition(l.Topic, l.Partition)
		if err != nil || b.peers == nil {
			continue
		}
		leader := part.state.Load().Leader
		if _, _, local := b.timeFollower(e, part, l.Query); local || leader == 0 || leader == b.o.Node {
			continue
		}
		q := forward.TimeQuery{ID: logID(e.topic.ID, l.Partition), Timestamp: l.Query.Timestamp, From: l.Query.From, Isolation: l.Query.Isolation}
		byLeader[leader] = append(byLeader[leader], timeTarget{q, l})
	}
	var wg sync.WaitGroup
	for leader, targets := range byLeader {
		wg.Go(func() { listTimesAt(ctx, b.peers.Leader(leader), targets) })
	}
	wg.Wait()
}

type timeTarget struct {
	query forward.TimeQuery
	out   *TimeLookup
}

func listTimesAt(ctx context.Context, leader *forward.Client, targets []timeTarget) {
	for chunk := range slices.Chunk(targets, forward.MaxTimeQueries) {
		queries := make([]forward.TimeQuery, len(chunk))
		for i, t := range chunk {
			queries[i] = t.query
		}
		results, err := leader.ListTimes(ctx, queries)
		if err != nil {
			return
		}
		for i, res := range results {
			out := chunk[i].out
			out.Known, out.Offset, out.Timestamp, out.Found = res.Known, res.Offset, res.Timestamp, res.OK
		}
	}
}

// ListTimes implements forward.TimeLister.
func (l *Local) ListTimes(ctx context.Context, queries []forward.TimeQuery) []forward.ListedTime {
	list := make([]forward.ListedTime, len(queries))
	if l.b.isolated() { // RecordForTime might wait for a confirmation in each partition
		return list
	}
	for i, q := range queries {
		e, part, err := l.partition(q.ID)
		if err == nil {
			_, err = l.b.offsets(e, part) // RecordForTime would wait for a leader
		}
		if err != nil {
			continue
		}
		at := &list[i]
		at.Offset, at.Timestamp, at.OK, err = l.b.RecordForTime(ctx, e.topic.Name, part.number,
			TimeQuery{Timestamp: q.Timestamp, From: q.From, Isolation: q.Isolation})
		at.Known = err == nil
	}
	return list
}
