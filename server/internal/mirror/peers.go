package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// reportTimeout is how long a status waits for a node.
const reportTimeout = 3 * time.Second

// request is sent between nodes as JSON. The receiver first applies the catalog up to Version.
type request struct {
	Version uint64         `json:"version"`
	Report  uuid.UUID      `json:"report,omitzero"` // the id of a mirror
	Verify  *verifyRequest `json:"verify,omitempty"`
	Log     *logRequest    `json:"log,omitempty"`
	Token   *feed.LogID    `json:"token,omitempty"`
	Settle  bool           `json:"settle,omitempty"`
	Purged  bool           `json:"purged,omitempty"`
	Deleted bool           `json:"deleted,omitempty"` // asks for the deleted topics of which the node still has a log
}

type response struct {
	Deleted    []server.TopicID         `json:"deleted,omitempty"`
	Purged     map[string][]int64       `json:"purged,omitempty"`
	Partitions []partitionReport        `json:"partitions,omitempty"`
	Sync       *syncReport              `json:"sync,omitempty"`     // from the controller
	Verified   *mirrorspec.Verification `json:"verified,omitempty"` // nil while it runs
	End        int64                    `json:"end,omitempty"`      // of the log of a logRequest
	Busy       []string                 `json:"busy,omitempty"`     // queues with locked jobs, and open Kafka transactions
	Warnings   []string                 `json:"warnings,omitempty"`
	Token      feed.Token               `json:"token,omitzero"`
}

func (s *Service) call(ctx context.Context, node server.NodeID, req request) (res response, err error) {
	if node == s.o.Node {
		return s.serve(ctx, req)
	}
	if res, err = route.Send[response](ctx, s.o.Peers, node, req); err != nil {
		return res, fmt.Errorf("node %d: %w", node, err)
	}
	return res, nil
}

// Serve executes another node's request.
func (s *Service) Serve(ctx context.Context, payload []byte) ([]byte, error) {
	return route.Serve(ctx, payload, errors.New("decode a request about mirrors"), s.serve)
}

func (s *Service) serve(ctx context.Context, req request) (res response, err error) {
	if !wake.Wait(ctx, s.started) {
		return res, context.Cause(ctx)
	}
	if err := cmp.Or(s.meta.AwaitIndex(ctx, req.Version), s.ctx.Err()); err != nil {
		return res, err
	}
	if req.Verify != nil {
		res.Verified, err = s.serveVerify(ctx, *req.Verify)
		return res, err
	}
	if req.Deleted {
		return response{Deleted: s.replicas.DeletedTopics()}, nil
	}
	if req.Purged {
		return response{Purged: s.localPurged()}, nil
	}
	if req.Token != nil {
		res.Token, err = s.feed.Token(*req.Token, true)
		return res, err
	}
	if req.Log != nil {
		res.End, err = s.serveLog(ctx, req.Log)
		return res, err
	}
	s.assign() // so that the caller knows that a paused or frozen partition no longer grows
	if req.Settle {
		s.settleLogs()
		res.Busy, err = s.o.Queues.Settle(ctx)
		if s.meta.ReadOnly().Fence.Stage == readonly.Closing {
			res.Busy = append(res.Busy, s.o.OpenTransactions()...)
		}
		return res, err
	}
	return response{Partitions: s.reportPartitions(req.Report), Sync: s.reportSync(req.Report), Warnings: s.reportLateGroups(req.Report)}, nil
}

// reports is what the live nodes know about a mirror.
type reports struct {
	partitions map[source.Partition]partitionReport
	sync       *syncReport // nil if the controller has not responded
	warnings   []string
}

func (s *Service) gather(ctx context.Context, c *mirrors.Catalog, m *mirrors.Mirror) reports {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	all := reports{partitions: map[source.Partition]partitionReport{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, node := range s.o.Broker.Cluster().Nodes {
		if !node.Alive {
			continue
		}
		wg.Go(func() {
			res, _ := s.call(ctx, node.ID, request{Version: c.Version, Report: m.ID}) // its partitions are then unknown
			mu.Lock()
			defer mu.Unlock()
			all.sync = cmp.Or(all.sync, res.Sync)
			all.warnings = append(all.warnings, res.Warnings...)
			for _, r := range res.Partitions {
				if name := (source.Partition{Topic: r.Topic, Number: r.Partition}); r.LocalEnd >= all.partitions[name].LocalEnd { // a deposed leader is behind
					all.partitions[name] = r
				}
			}
		})
	}
	wg.Wait()
	return all
}

// position returns the report of a partition. What its leader does not know is taken from the metadata, or is -1.
func (s *Service) position(all reports, t mirrors.Topic, p source.Partition) partitionReport {
	r, found := all.partitions[p]
	if !found {
		r = partitionReport{
			Topic: p.Topic, Position: mirrorspec.Position{Partition: p.Number, LocalEnd: -1, SourceEnd: -1}, Error: "no local leader has reported on the partition",
		}
	}
	if r.SourceEnd < 0 {
		stored := s.catalog.SourceEnd(mirrors.ProgressKey{Link: t.Link, Partition: p.Number})
		r.SourceEnd, r.SourceSeenAt = stored.Offset, stored.SeenAt
	}
	r.SourceSeenAt = r.SourceSeenAt.UTC().Truncate(time.Millisecond)
	return r
}
