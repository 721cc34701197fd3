package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/backup/uploader"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// newestLogs returns the nodes that can upload each partition. A partition that was never used has none.
func (s *source) newestLogs(ctx context.Context, t *retiredTopic) (map[int32][]server.NodeID, error) {
	ctx, cancel := context.WithTimeout(ctx, partitionTimeout)
	defer cancel()
	nodes, newest, down := map[int32][]server.NodeID{}, map[int32]hosted.RetiredLog{}, []server.NodeID{}
	live := s.liveNodes()
	for _, node := range t.Nodes {
		if !slices.Contains(live, node) {
			down = append(down, node)
			continue
		}
		res, err := s.call(ctx, node, request{Retired: t})
		if err != nil {
			return nil, fmt.Errorf("node %d: %w", node, err)
		}
		for _, l := range res.Logs {
			if other, ok := newest[l.Partition]; !ok || l.Newer(other) {
				nodes[l.Partition], newest[l.Partition] = []server.NodeID{node}, l
			} else if !other.Newer(l) {
				nodes[l.Partition] = append(nodes[l.Partition], node)
			}
		}
	}
	if len(down) >= t.InSync {
		return nil, fmt.Errorf("the nodes %v are down, and may have its newest records", down)
	}
	return nodes, nil
}

// deletedTopics implements backup.PointOptions.Deleted.
func (s *source) deletedTopics(ctx context.Context) (list []backup.DeletedTopic) {
	for _, t := range s.retiredTopics() {
		nodes := sync.OnceValues(func() (map[int32][]server.NodeID, error) { return s.newestLogs(ctx, t) })
		upload := func(ctx context.Context, p int32) (res restorepoint.Uploaded, _ error) {
			if !s.mayWaitForRetired() {
				return res, errRetiredLate
			}
			byPartition, err := nodes()
			for i, equal := 0, byPartition[p]; i < len(equal) && !s.o.SkipsDeletedRecords; i++ {
				res, err = s.uploadRetired(ctx, equal[(int(p)+i)%len(equal)], t, p)
				if err == nil || errors.Is(err, errRetiredLate) {
					break
				}
			}
			return res, err
		}
		list = append(list, backup.DeletedTopic{Topic: t.Topic, Entries: t.Entries, At: t.DeletedAt, Upload: upload, Done: func(err error) {
			if err != nil {
				s.deletedErr = fmt.Errorf("upload the deleted topic %q: %w", t.Topic.Name, err)
			} else {
				s.uploadedKeys = append(s.uploadedKeys, retiredKey(t.Topic.ID))
			}
		}})
	}
	return list
}

var errRetiredLate = errors.New("the restore point could not wait for its records, but " + storestatus.StillUploading)

// mayWaitForRetired keeps the backlog of deleted topics from stopping the backup of the others.
func (s *source) mayWaitForRetired() bool {
	waited := time.Since(s.began)
	hurried := s.anyStopsBefore(stopReleased) && s.awaitingRetired.Load() == 0
	return waited < stopStaleAfter || waited < max(s.policy().PointInterval, 10*time.Minute) && !hurried
}

func (s *source) uploadRetired(ctx context.Context, node server.NodeID, t *retiredTopic, p int32) (none restorepoint.Uploaded, _ error) {
	ctx, stop := retry.While(ctx, pollInterval, s.mayWaitForRetired, errRetiredLate)
	defer stop()
	req := uploader.Request{Log: domain.LogID(t.id(), p), Attempt: s.attempt, Retired: true, Epoch: t.Epoch}
	if !s.anyStopsBefore(stopReleased) {
		req.ReadBack = readBackTime - time.Since(s.began)
	}
	for {
		res, err := s.call(ctx, node, request{Upload: &req})
		if err != nil {
			return none, cmp.Or(context.Cause(ctx), fmt.Errorf("node %d: %w", node, err))
		} else if res.Uploaded != nil {
			return *res.Uploaded, s.accept(client.TopicPartition{}, 0, res.Uploaded.Retired.State)
		}
	}
}
