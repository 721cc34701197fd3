package continuous

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// A node that stops first asks for a point, because the others may follow. If the cluster is about to lose its quorum, the
// stopping nodes close their listeners, and then wait together for one last point.

const (
	// stopProbe is how long a store that does not respond delays a stop.
	stopProbe = 2 * time.Second
	// stopGather lets nodes that were signaled together learn of each other.
	stopGather = 250 * time.Millisecond
	// stopStaleAfter replaces Options.StaleAfter, because the replicas of a partition may have stopped already.
	stopStaleAfter = 2 * time.Second
)

var (
	errNoQuorum = errors.New("too many nodes have stopped, so any records since the last point are only on the disks")
	errStopLate = errors.New("it is not complete yet: raise --shutdown-timeout, or run chronik storage backup before a stop")
)

// stopPhase is how far a node's stop has come.
type stopPhase int

const (
	stopBegun    stopPhase = iota + 1 // it still serves clients
	stopDrained                       // it waits for the last point
	stopReleased                      // it needs no further point
)

// stopRequest is sent between nodes as JSON.
type stopRequest struct {
	Node  server.NodeID `json:"node"`
	Phase stopPhase     `json:"phase"`
}

// stoppingNode is valid until the node registers again.
type stoppingNode struct {
	phase stopPhase
	epoch uint64
}

// BeginStop waits for a point with all earlier changes. If last is set, the caller must stop serving clients and call EndStop.
func (s *Service) BeginStop(ctx context.Context) (last bool) {
	if s.o.Store == nil || !s.safeguarded() || !s.schedulesPoints() {
		return false
	}
	if !s.hasQuorum(nil) {
		s.warnStop(errNoQuorum)
		return false
	}
	probe := make(chan error, 1)
	s.wg.Go(func() { probe <- s.directory().Check(s.ctx) }) // a file system can hang
	limited, cancel := context.WithTimeout(ctx, stopProbe)
	defer cancel()
	select {
	case err := <-probe:
		if err == nil || needsBind(err) {
			return s.requestStop(ctx, stopBegun)
		}
		s.warnStop(err)
	case <-limited.Done():
		s.warnStop(storestatus.ErrUnavailable)
	}
	return false
}

// EndStop waits for the cluster's last point.
func (s *Service) EndStop(ctx context.Context) { s.requestStop(ctx, stopDrained) }

func (s *Service) requestStop(ctx context.Context, phase stopPhase) (last bool) {
	ctx, stop := s.meta.While(ctx, func() bool { return s.hasQuorum(nil) }, errNoQuorum)
	defer stop()
	res, err := s.callController(ctx, "create a restore point", request{Stop: &stopRequest{s.o.Node, phase}})
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = errStopLate
	}
	if err != nil {
		s.warnStop(err)
	}
	return res.Last
}

func (s *Service) warnStop(err error) {
	s.o.Logger.Warn("stopping without a new restore point", "error", err)
}

// hasQuorum counts the live voters that are not stopping.
func (s *Service) hasQuorum(stopping map[server.NodeID]stoppingNode) bool {
	voters, live := s.meta.Status().Voters, 0
	for _, id := range voters {
		if _, stops := stopping[id]; !stops && !s.meta.Fenced(id) {
			live++
		}
	}
	return live > len(voters)/2
}

func (s *Service) brokerEpoch(node server.NodeID) (epoch uint64) {
	s.meta.View(func(img *meta.Image) {
		if b, ok := img.Broker(node); ok && b.Live() {
			epoch = b.Epoch
		}
	})
	return epoch
}

// stoppingNodes omits those that have left or restarted.
func (s *Service) stoppingNodes() (nodes map[server.NodeID]stoppingNode) {
	s.locked(func() { nodes = maps.Clone(s.stopping) })
	maps.DeleteFunc(nodes, func(id server.NodeID, n stoppingNode) bool { return n.epoch == 0 || n.epoch != s.brokerEpoch(id) })
	return nodes
}

func (s *Service) anyStopsBefore(phase stopPhase) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.stoppingNodes())), func(n stoppingNode) bool { return n.phase < phase })
}

// awaitStopPhase uses at most half of the remaining time.
func (s *Service) awaitStopPhase(ctx context.Context, phase stopPhase) {
	for deadline := time.Now().Add(clientWait(ctx) / 2); s.anyStopsBefore(phase) && time.Now().Before(deadline); {
		if !retry.Sleep(ctx, pollInterval/10) {
			return
		}
	}
}

// serveStop runs on the controller.
func (s *Service) serveStop(ctx context.Context, req stopRequest) (last bool, err error) {
	if err := s.withScheduler(ctx, func(*scheduler) {}); err != nil {
		return false, err
	}
	epoch := s.brokerEpoch(req.Node)
	enter := func(phase stopPhase) { s.locked(func() { s.stopping[req.Node] = stoppingNode{phase, epoch} }) }
	enter(req.Phase)
	if req.Phase == stopDrained {
		s.awaitStopPhase(ctx, stopDrained)
		err = s.awaitLastPoint(ctx)
		enter(stopReleased)
		s.awaitStopPhase(ctx, stopReleased)
		return false, err
	}
	continues := func() bool { return s.hasQuorum(s.stoppingNodes()) }
	if len(s.meta.Registered()) > 1 {
		retry.Sleep(ctx, stopGather)
	}
	if continues() {
		err = s.awaitPoint(ctx)
	}
	if err == nil && !continues() {
		return true, nil
	}
	enter(stopReleased)
	return false, err
}

func (s *Service) awaitPoint(ctx context.Context) error {
	r, err := s.request(ctx, false)
	if err != nil {
		return err
	} else if !wake.Wait(ctx, r.done) {
		return errStopLate
	}
	return r.err
}

// awaitLastPoint returns an error if the disks may have records that the newest point lacks.
func (s *Service) awaitLastPoint(ctx context.Context) error {
	err := s.awaitPoint(ctx)
	if err == nil && s.countRetired() > 0 { // the other topics are safe, so the deleted ones get the remaining time
		s.awaitingRetired.Add(1)
		defer s.awaitingRetired.Add(-1)
		err = s.awaitPoint(ctx)
	}
	if err != nil {
		return err
	}
	if p := s.state().Newest; p != nil && slices.ContainsFunc(p.Stale, func(stale storestatus.Stale) bool { return !stale.HasGaps }) {
		return fmt.Errorf("the last one has %d stale partition(s)", p.StalePartitions)
	} else if n := s.countRetired(); n > 0 {
		return fmt.Errorf("the last one lacks %d deleted topic(s)", n)
	}
	return nil
}
