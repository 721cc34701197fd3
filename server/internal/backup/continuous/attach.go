package continuous

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// A cluster that is restored with --attach takes over the directory of its restore point. It reads the objects of tiered
// topics there, adds its own objects and points, and expires the earlier ones as if it had written them.

// attachment is stored in the state of such a cluster.
type attachment struct {
	Directory    string   `json:"directory"`
	Predecessors []string `json:"predecessors"` // as in restorepoint.Point
	// Point is the restored one. Those after it, up to Last, have changes that this cluster never had.
	Point int64 `json:"point"`
	Last  int64 `json:"last"`
}

// ancestors omits the points that do not lead to this cluster's state.
func (a attachment) ancestors(ids []restorepoint.ID) []restorepoint.ID {
	return slices.DeleteFunc(ids, func(id restorepoint.ID) bool { return id.Number > a.Point && id.Number <= a.Last })
}

// Owns implements topicrestore.Points. After a takeover was undone, the directory also has the abandoned cluster's points.
func (s *Service) Owns(p *restorepoint.Point) bool {
	return p.ClusterID == s.o.ClusterID || slices.Contains(s.state().Attached.Predecessors, p.ClusterID)
}

// Attach takes over a point's directory. It does so after begin has started the restore, and checks before that what it can, so
// that a rejected request changes neither the cluster nor the store.
func (s *Service) Attach(ctx context.Context, req storestatus.AttachRequest, begin func() error) error {
	if s.o.Store == nil {
		return storestatus.ErrNotConfigured
	}
	if err := s.meta.RequireFormat(ctx, format.TieredStorage, server.ErrNodeState); err != nil {
		return err
	}
	if err := s.meta.AwaitCommitted(ctx); err != nil {
		return err
	}
	switch a := s.state().Attached; {
	case a.Directory == req.Directory && a.Point == req.Number && s.meta.RestoreInProgress():
		if err := s.directory().Check(ctx); err != nil {
			return explainAttach(s.directory(), err)
		}
		return begin()
	case a.Directory != "" || req.Directory == s.o.ClusterID:
		return fmt.Errorf("%w: it already uses %s; restore into a new cluster", server.ErrNotEmpty, s.directory())
	}
	dir, id := restorepoint.NewDirectory(s.root, req.Directory, s.o.ClusterID), restorepoint.ID{Number: req.Number, Time: req.Time.UTC()}
	if err := s.checkSameStore(ctx); err != nil {
		return wireerr.New(err.Error(), server.ErrNodeState)
	}
	p, err := dir.CheckTakeover(ctx, id)
	if err == nil {
		err = s.checkStoreOnNodes(ctx)
	}
	if err != nil {
		return explainAttach(dir, err)
	}
	if len(p.KeyUses) > 0 {
		if err := s.meta.RequireFormat(ctx, format.Erasures, server.ErrNodeState); err != nil {
			return err
		}
	}
	if err := begin(); err != nil {
		return err
	}
	if err := s.restorer.AttachKeyUses(ctx, p.KeyUses); err != nil {
		return err
	}
	if err := dir.Take(ctx, id); err != nil {
		return fmt.Errorf("%w; this restore has begun, so another one needs empty data directories", explainAttach(dir, err))
	}
	ids, err := restorepoint.List(ctx, dir)
	if err != nil {
		return explainAttach(dir, err)
	}
	st := state{Store: s.o.Store.String(), First: id.Number, SweptAt: s.now(), Attached: attachment{req.Directory, p.Lineage(), id.Number, id.Number}}
	for _, id := range ids {
		st.First, st.Attached.Last = min(st.First, id.Number), max(st.Attached.Last, id.Number)
	}
	if err := s.inheritRetention(ctx, dir, p, ids); err != nil {
		return err
	}
	if err := s.storeState(ctx, st, false); err != nil {
		return err
	}
	s.o.Logger.Info("object store attached", "store", dir.String(), "point", id.Time.Format(restorepoint.TimeLayout))
	return nil
}

// inheritRetention keeps new nodes that lack the flag from deleting the old cluster's history.
func (s *Service) inheritRetention(ctx context.Context, dir restorepoint.Directory, p *restorepoint.Point, ids []restorepoint.ID) error {
	if !s.safeguarded() {
		return nil
	}
	retentionMs := p.RetentionMs
	for _, id := range slices.Backward(ids) { // it may have been raised after p
		newest, err := restorepoint.Read(ctx, dir.Store, id)
		if errors.Is(err, restorepoint.ErrUnreadable) || errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return explainAttach(dir, err)
		}
		retentionMs = max(retentionMs, newest.RetentionMs)
		break
	}
	return s.settings.update(ctx, func(all *settings) {
		all.Policy.Retention = max(all.Policy.Retention, time.Duration(retentionMs)*time.Millisecond)
	})
}

func explainAttach(dir restorepoint.Directory, err error) error {
	switch {
	case errors.Is(err, storestatus.ErrTaken):
		return err
	case errors.Is(err, fs.ErrNotExist):
		return wireerr.New(fmt.Sprintf("the nodes do not find this restore point in %s: start them with the old cluster's --object-store, "+
			"or select a later point if it has expired", dir), storestatus.ErrUnknownPoint)
	case errors.Is(err, restorepoint.ErrUnreadable):
		return wireerr.New(err.Error(), storestatus.ErrUnusablePoint)
	}
	return wireerr.New(err.Error(), storestatus.ErrUnavailable)
}

// AttachPartition gives a partition that is being restored its remote range, in the encoding of package remotelog.
func (s *Service) AttachPartition(ctx context.Context, topic string, p int32, remote []byte) error {
	if s.state().Attached.Directory == "" { // another node may have stored it
		if err := s.meta.AwaitCommitted(ctx); err != nil {
			return err
		}
	}
	if s.state().Attached.Directory == "" {
		return fmt.Errorf("%w: the restore was not started with attach", server.ErrNotRestoring)
	}
	return s.restorer.AttachPartition(ctx, topic, p, remote)
}
