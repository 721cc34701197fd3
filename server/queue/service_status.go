package queue

import (
	"context"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
)

// Status collects the state of each queue, with one request to each node.
func (s *Service) Status(ctx context.Context, queues ...*Queue) []Status {
	list := make([]Status, len(queues))
	at := make([]map[Partition]int, len(queues)) // positions in Status.Partitions
	byNode := map[server.NodeID][]int{}          // positions in queues
	for i, q := range queues {
		at[i] = map[Partition]int{}
		for p := range s.partitionsOf(q) {
			at[i][p.Partition] = len(list[i].Partitions)
			list[i].Partitions = append(list[i].Partitions,
				PartitionStatus{Topic: p.topic.Name, TopicID: p.TopicID, Index: p.Index, Unavailable: true})
			if asked := byNode[p.leader.Node]; p.leader.Node != 0 && (len(asked) == 0 || asked[len(asked)-1] != i) {
				byNode[p.leader.Node] = append(asked, i)
			}
		}
	}
	var mu sync.Mutex
	forEachNode(byNode, func(node server.NodeID, positions []int) {
		var request controlRequest
		for _, i := range positions {
			request.Status = append(request.Status, refOf(queues[i]))
		}
		response, err := s.router.Send(ctx, node, &request, callTimeout)
		if err != nil || len(response.Status) != len(positions) {
			return // its partitions stay unavailable
		}
		mu.Lock()
		defer mu.Unlock()
		for j, i := range positions {
			list[i].Push = longerFailing(list[i].Push, response.Status[j].Push)
			for _, p := range response.Status[j].Partitions {
				k, known := at[i][Partition{queues[i].Name, p.TopicID, p.Index}]
				if known && !p.Unavailable && p.LeaderEpoch >= list[i].Partitions[k].LeaderEpoch {
					list[i].Partitions[k] = p
				}
			}
		}
	})
	for i := range list {
		for _, p := range list[i].Partitions {
			list[i].Counts = sumCounts(list[i].Counts, p.Counts)
		}
	}
	return list
}

func longerFailing(a, b PushStatus) PushStatus {
	if a == (PushStatus{}) || b != (PushStatus{}) && b.Since < a.Since {
		return b
	}
	return a
}

func sumCounts(a, b Counts) Counts {
	if a.Oldest == 0 || b.Oldest != 0 && b.Oldest < a.Oldest {
		a.Oldest = b.Oldest
	}
	return Counts{
		Waiting: a.Waiting + b.Waiting, Locked: a.Locked + b.Locked, Delayed: a.Delayed + b.Delayed,
		Dead: a.Dead + b.Dead, Expired: a.Expired + b.Expired, Oldest: a.Oldest,
	}
}

// localStatus describes the partitions that this node leads.
func (s *Service) localStatus(ctx context.Context, refs []queueRef) []Status {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	list := make([]Status, len(refs))
	var partitions []Partition
	var results []*PartitionStatus
	for i, ref := range refs {
		q, err := s.resolve(ctx, ref)
		if err != nil {
			continue
		}
		if s.o.PushStatus != nil {
			list[i].Push = s.o.PushStatus(q.Name)
		}
		led := s.leader.Partitions(q)
		list[i].Partitions = make([]PartitionStatus, len(led))
		for j, p := range led {
			partitions, results = append(partitions, p), append(results, &list[i].Partitions[j])
		}
	}
	forEachPartition(len(partitions), func(i int) {
		status, err := s.leader.Status(ctx, partitions[i])
		status.Unavailable = err != nil
		*results[i] = status
	})
	return list
}

// skipUnmatched makes a queue's reachable leaders skip the records that its filter has ruled out. An idle
// partition does that late, so the next filter would get them.
func (s *Service) skipUnmatched(ctx context.Context, q *Queue) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s.Status(ctx, q)
}
