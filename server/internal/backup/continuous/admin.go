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
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

const reportTimeout = 2 * time.Second

// report is one node's part of the status.
type report struct {
	storestatus.Node
	Oversized bool `json:"oversized,omitempty"` // see uploader.Status
	// Only the controller sets these.
	State    *state                     `json:"state,omitempty"`
	Progress *storestatus.Progress      `json:"progress,omitempty"`
	Failure  string                     `json:"failure,omitempty"`
	Restores []storestatus.TopicRestore `json:"restores,omitempty"`

	Verification *storestatus.Verification `json:"verification,omitempty"`
}

var errRestoring = errors.New("a restore of this cluster is unfinished, so it creates no restore points: if chronik cluster restore " +
	"is not running anymore, stop the applications and repeat it")

func (s *Service) report() (r report) {
	verified, retired := s.verified(), s.countRetired()
	uploads, restores := s.uploader.Status(), s.restores.Incomplete()
	r.Store, r.UploadLagMs = s.o.Store.String(), uploads.Lag.Milliseconds()
	r.PendingBytes, r.SentBytes, r.Oversized = uploads.PendingBytes, s.root.Sent(), uploads.Oversized
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := cmp.Or(s.checkStore(), s.root.Stalled(), uploads.Err, s.probeErr, s.reader.Failure()); err != nil {
		r.Error = err.Error()
	}
	c := s.currentScheduler()
	if c == nil {
		return r
	}
	if r.State, r.Restores = new(s.state()), restores; c.progress != nil || c.requested != nil {
		r.Progress = new(*cmp.Or(c.progress, &storestatus.Progress{}))
	}
	verified.describe(r.State.Newest)
	progress := c.verifier.Progress()
	if s.safeguarded() {
		r.Verification = s.describeVerification(verified, *r.State)
		r.Verification.Error = text(progress.Err)
	}
	r.Failure = text(cmp.Or(during("create a restore point", c.pointErr), c.bindErr, c.claimErr, verified.checkEmptied(), c.sweepErr, c.erasureErr,
		s.checkContent(verified), progress.Inspecting, during("verify the backup", progress.Err)))
	if retired == 0 {
		c.retiredErr = nil
	}
	r.Failure = cmp.Or(r.Failure, text(c.retiredErr))
	return r
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func during(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", action, err)
}

// checkCluster returns a problem that the metadata shows.
func (s *Service) checkCluster() error {
	switch current := s.settings.get(); {
	case s.meta.RestoreInProgress():
		return errRestoring
	case s.disputed():
		return errDisputed
	default:
		return cmp.Or(current.check(s.liveNodes()), s.checkFlags())
	}
}

func (s *Service) reports(ctx context.Context, nodes []server.NodeInfo) []report {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	list := make([]report, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			if n.Alive || n.ID == s.o.Node {
				res, err := s.call(ctx, n.ID, request{})
				if list[i] = res.Report; err != nil {
					list[i].Error = err.Error()
				}
			}
			list[i].ID, list[i].Alive = n.ID, n.Alive
		})
	}
	wg.Wait()
	return list
}

// Status asks every live node. It makes no request to the store.
func (s *Service) Status(ctx context.Context) (out storestatus.Status) {
	cluster, st, nodeError := s.o.Broker.Cluster(), s.state(), ""
	out.TopicRestores = s.restores.Incomplete()
	for _, r := range s.reports(ctx, cluster.Nodes) {
		out.Nodes, out.Store = append(out.Nodes, r.Node), cmp.Or(out.Store, r.Store)
		if r.State != nil && r.ID == cluster.Controller {
			st, out.InProgress, out.Error, out.TopicRestores = *r.State, r.Progress, r.Failure, r.Restores
			out.Verification = r.Verification
		}
		if r.Error != "" {
			nodeError = cmp.Or(nodeError, fmt.Sprintf("node %d: %s", r.ID, r.Error))
		}
	}
	if out.Store == "" {
		out = storestatus.Status{Nodes: []storestatus.Node{}}
		if err := s.checkFlags(); err != nil {
			out.Store, out.Error = st.Store, err.Error()
		}
		return out
	}
	out.Configured, out.Store, out.Error = true, cmp.Or(st.Store, out.Store), cmp.Or(out.Error, nodeError)
	out.Directory, out.PendingDeletions = st.directory(s.o.ClusterID), s.countRetired()
	out.Newest, out.CurrentAt, out.StoredBytes = st.Newest, st.CurrentAt, st.StoredBytes
	if out.Verification == nil && s.safeguarded() { // a new controller has not reported yet
		verified := s.verified()
		out.Verification = s.describeVerification(verified, st)
		out.Error = cmp.Or(out.Error, text(verified.checkEmptied()), text(s.checkContent(verified)))
	}
	out.Error = cmp.Or(out.Error, text(s.checkCluster()))
	if cluster.Controller == 0 {
		out.Error = "the cluster has no controller, so it creates no restore points"
	}
	if p := st.Newest; p != nil {
		if out.NewestAgeMs = new(max(s.now().Sub(p.Time), 0).Milliseconds()); len(p.Stale) > 0 {
			out.Error = cmp.Or(out.Error, fmt.Sprintf("the newest restore point has %d stale partition(s): %s", p.StalePartitions, restorepoint.Stale(p.Stale[0])))
		}
	}
	out.OK = out.Error == ""
	return out
}

// CreatePoint asks the controller for a point that begins after the call, and waits up to pointWait for it.
func (s *Service) CreatePoint(ctx context.Context) (storestatus.Requested, error) {
	res, err := s.callController(ctx, "create a restore point", request{Point: true})
	return res.Requested, err
}

// callController retries during an election.
func (s *Service) callController(ctx context.Context, action string, req request) (res response, err error) {
	attempt := func() (again bool) {
		controller := s.meta.Status().Leader
		if err = server.ErrUnavailable; controller == 0 {
			return true
		}
		ctx, stop := s.meta.While(ctx, func() bool { return s.meta.Status().Leader == controller }, wireerr.New(errDeposed.Error(), server.ErrUnavailable))
		defer stop()
		write := outcome.Start(ctx)
		if res, err = s.call(ctx, controller, req); err == nil {
			return false
		}
		if !errors.Is(err, server.ErrUnavailable) && !errors.Is(err, server.ErrOutcomeUnknown) {
			write.Rejected()
		}
		err = fmt.Errorf("%s on node %d: %w", action, controller, err)
		return errors.Is(err, server.ErrUnavailable)
	}
	if attempt() {
		retry.Loop(ctx, server.FailoverTime, s.meta.AwaitChange, attempt)
	}
	return res, err
}

// Points describes up to limit points with a number below before, the newest first. If topic is set, they are those that have it.
func (s *Service) Points(ctx context.Context, topic string, before int64, limit int) (list []storestatus.Point, err error) {
	store, err := s.Store()
	if err != nil {
		return nil, err
	}
	if topic != "" {
		_ = s.AwaitDeleted(ctx, topic, time.Time{}) // the status and a restore report a failure
	}
	probe, cancel := context.WithTimeout(ctx, restorepoint.ProbeTimeout)
	defer cancel()
	ids, err := restorepoint.List(probe, store)
	if err == nil {
		ids = slices.DeleteFunc(ids, func(id restorepoint.ID) bool { return id.Number >= before })
		list, err = restorepoint.Cluster{ID: s.o.ClusterID, Store: store, Points: ids, Owns: s.Owns}.Summaries(ctx, topic, limit)
	}
	if err != nil {
		return nil, wireerr.New(err.Error(), storestatus.ErrUnavailable)
	}
	verified := s.verified()
	for i := range list {
		verified.describe(&list[i])
	}
	return list, nil
}
