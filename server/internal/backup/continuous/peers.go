package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/backup/uploader"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/partition"
)

const (
	// pointWait is the longest that a client waits for its point. A deadline of the request shortens it.
	pointWait = 20 * time.Second
	// uploadWait stays below the time limit of calls between nodes. The upload continues, and the controller asks again.
	uploadWait = 5 * time.Second
)

// request is sent between nodes as JSON. Without fields, it asks for the node's report.
type request struct {
	Upload  *uploader.Request  `json:"upload,omitempty"`
	Point   bool               `json:"point,omitempty"`
	Restore string             `json:"restore,omitempty"` // a topic
	Verify  bool               `json:"verify,omitempty"`
	Confirm storestatus.Change `json:"confirm,omitempty"`
	Retired *retiredTopic      `json:"retired,omitempty"`
	Stop    *stopRequest       `json:"stop,omitempty"`
	Markers []uploader.Markers `json:"markers,omitempty"`
	// IfChanged accepts the newest Point if nothing has changed since.
	IfChanged bool `json:"if_changed,omitempty"`
}

type response struct {
	Uploaded  *restorepoint.Uploaded    `json:"uploaded,omitempty"` // nil if the upload is unfinished
	Requested storestatus.Requested     `json:"requested,omitzero"`
	Restore   storestatus.TopicRestore  `json:"restore,omitzero"`
	Pass      storestatus.RequestedPass `json:"pass,omitzero"`
	Report    report                    `json:"report,omitzero"`
	Logs      []hosted.RetiredLog       `json:"logs,omitempty"`
	Markers   []uploader.Markers        `json:"markers,omitempty"` // those that have changed
	Last      bool                      `json:"last,omitempty"`    // see BeginStop
	Error     string                    `json:"error,omitempty"`
	Code      uint8                     `json:"code,omitempty"`
}

func errorCodes() wireerr.Table {
	return wireerr.Table{
		1: storestatus.ErrNotConfigured, 2: server.ErrNodeState, 3: server.ErrUnavailable, 4: server.ErrOutcomeUnknown,
		5: partition.ErrNotLeader, 6: partition.ErrOffsetNotAvailable, 7: storestatus.ErrTaken,
	}
}

// call returns an error that matches one of errorCodes, or else storestatus.ErrUnavailable.
func (s *Service) call(ctx context.Context, node server.NodeID, req request) (res response, err error) {
	if node == s.o.Node {
		res, err = s.serve(ctx, req)
	} else {
		res, err = route.Send[response](ctx, s.o.Peers, node, req)
	}
	switch {
	case errors.Is(err, route.ErrEarlierRelease):
		return res, wireerr.New(err.Error(), server.ErrNodeState)
	case err != nil:
		return res, wireerr.New(err.Error(), server.ErrUnavailable)
	case res.Error != "":
		return res, wireerr.New(res.Error, cmp.Or(errorCodes()[res.Code], storestatus.ErrUnavailable))
	}
	return res, nil
}

// Serve executes another node's request.
func (s *Service) Serve(ctx context.Context, payload []byte) ([]byte, error) {
	return route.Serve(ctx, payload, errors.New("decode a request about the backup"), s.serve)
}

func (s *Service) serve(ctx context.Context, req request) (res response, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.ctx, func() { cancel(wireerr.New("the node is shutting down", server.ErrUnavailable)) })()
	if !wake.Wait(ctx, s.started) {
		return res, context.Cause(ctx)
	}
	switch {
	case req.Retired != nil:
		res.Logs, err = s.serveRetired(ctx, req.Retired)
	case s.o.Store == nil:
		err = storestatus.ErrNotConfigured
	case req.Upload != nil:
		res.Uploaded, err = s.serveUpload(ctx, *req.Upload)
	case len(req.Markers) > 0:
		res.Markers = s.serveMarkers(ctx, req.Markers)
	case req.Restore != "":
		res.Restore, err = s.restores.Describe(req.Restore)
	case req.Verify:
		res.Pass, err = s.serveVerify(ctx)
	case req.Confirm != "":
		err = s.serveConfirm(ctx, req.Confirm)
	case req.Stop != nil:
		res.Last, err = s.serveStop(ctx, *req.Stop)
	case req.Point:
		res.Requested, err = s.servePoint(ctx, !req.IfChanged)
		s.locked(func() {
			if s.scheduler != nil && res.Requested.Point != nil {
				res.Report.Failure = text(s.scheduler.retiredErr)
			}
		})
	default:
		res.Report = s.report()
	}
	if err != nil {
		res.Error, res.Code = err.Error(), errorCodes().Code(err)
	}
	return res, nil
}

func (s *Service) serveUpload(ctx context.Context, req uploader.Request) (*restorepoint.Uploaded, error) {
	if !s.bound() { // this node's metadata may lag
		if err := cmp.Or(s.meta.AwaitCommitted(ctx), s.checkStore()); err != nil {
			return nil, err
		}
	}
	if err := s.root.Stalled(); err != nil {
		return nil, err
	}
	u := s.joinUpload(req)
	select {
	case <-u.done:
		if u.request != req {
			return nil, nil
		}
		return &u.result, u.err
	case <-time.After(uploadWait):
		return nil, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// upload outlives its request, because the next attempt needs the same objects.
type upload struct {
	request uploader.Request
	done    chan struct{}
	result  restorepoint.Uploaded
	err     error
}

// joinUpload starts an upload unless the partition has one.
func (s *Service) joinUpload(req uploader.Request) *upload {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u := s.uploads[req.Log]; u != nil {
		return u
	}
	u := &upload{request: req, done: make(chan struct{})}
	if s.ctx.Err() == nil { // otherwise Close may be waiting
		s.uploads[req.Log] = u
		s.wg.Go(func() {
			u.result, u.err = s.uploader.Serve(s.ctx, req)
			s.locked(func() { delete(s.uploads, req.Log) })
			close(u.done)
		})
	}
	return u
}

func (s *Service) checkStore() error {
	if store := s.state().Store; store != "" && store != s.o.Store.String() {
		return fmt.Errorf("the node has the store %s, but the cluster uses %s: start every node with the same --object-store", s.o.Store, store)
	}
	return nil
}

// clientWait leaves time for the response.
func clientWait(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(pointWait, time.Until(deadline)*3/4)
	}
	return pointWait
}

func (s *Service) servePoint(ctx context.Context, force bool) (storestatus.Requested, error) {
	result := storestatus.Requested{At: s.now()}
	r, err := s.request(ctx, force)
	if err != nil {
		return result, err
	}
	select {
	case <-r.done:
		result.Point = r.point
		if errors.Is(r.err, restorepoint.ErrUnconfirmed) {
			return result, wireerr.New(r.err.Error(), server.ErrOutcomeUnknown)
		}
		return result, r.err
	case <-time.After(clientWait(ctx)):
		return result, nil
	case <-ctx.Done():
		return result, wireerr.New(context.Cause(ctx).Error(), server.ErrUnavailable)
	}
}
