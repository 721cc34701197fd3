package topicrestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// Pinned returns the numbers of the points that running restores read.
func (s *Service) Pinned() (numbers []int64) {
	s.o.Meta.View(func(img *meta.Image) {
		for _, t := range img.Restores(meta.RestoreRunning) {
			if j := jobOf(img, t); j.BackupID == "" {
				numbers = append(numbers, j.PointNumber)
			}
		}
	})
	return numbers
}

// retained reports whether a point stays for as long as while holds.
func (s *Service) retained(point int64) (while meta.EntryAt, ok bool) {
	first, while := s.o.Points.Retained()
	if point >= first {
		return while, true
	}
	s.o.Meta.View(func(img *meta.Image) {
		for _, t := range img.Restores(meta.RestoreRunning) {
			if jobOf(img, t).PointNumber == point {
				while, ok = img.RestoreUnchanged(t.ID), true
			}
		}
	})
	return while, ok
}

// listPoints returns the retained points, of which there is at least one.
func (s *Service) listPoints(ctx context.Context, store *objstore.Store) ([]restorepoint.ID, error) {
	ctx, cancel := context.WithTimeout(ctx, restorepoint.ProbeTimeout)
	defer cancel()
	ids, err := restorepoint.List(ctx, store)
	first, _ := s.o.Points.Retained()
	if err == nil && len(ids) == 0 && first > 0 { // a file system may not be mounted
		err = restorepoint.CheckFormat(ctx, store)
	}
	if err != nil {
		return nil, storeError(err)
	}
	pinned := s.Pinned()
	if ids = slices.DeleteFunc(ids, func(id restorepoint.ID) bool { return id.Number < first && !slices.Contains(pinned, id.Number) }); len(ids) == 0 {
		return nil, wireerr.New("the cluster has no restore points; see chronik storage status", storestatus.ErrUnknownPoint)
	}
	return ids, nil
}

// selectPoint returns the retained points, and their newest version of the topic at or before req.At.
func (s *Service) selectPoint(
	ctx context.Context, store *objstore.Store, req storestatus.RestoreRequest,
) (c restorepoint.Cluster, v restorepoint.TopicVersion, err error) {
	c = restorepoint.Cluster{Store: store, Owns: s.o.Points.Owns}
	if c.Points, err = s.listPoints(ctx, store); err != nil {
		return c, v, err
	}
	if v, err = c.FindTopic(ctx, req.Source, req.At); err != nil {
		return c, v, storeError(fmt.Errorf("search %d restore points, which --at can narrow: %w", len(c.Points), err))
	}
	if v.Point == nil {
		when := ""
		if !req.At.IsZero() {
			when = " at or before " + req.At.UTC().Format(restorepoint.TimeLayout)
		}
		return c, v, wireerr.New(fmt.Sprintf("no restore point%s has this topic, and the oldest is from %s; see chronik storage points --topic %s",
			when, c.Points[0].Time.Format(restorepoint.TimeLayout), req.Source), storestatus.ErrUnknownPoint)
	}
	if err := v.Point.CheckStale(); err != nil && !req.AllowStale {
		return c, v, wireerr.New(err.Error(), storestatus.ErrUnusablePoint)
	}
	return c, v, nil
}

// damaged reports whether a retry cannot read a point either.
func damaged(err error) bool {
	return slices.ContainsFunc([]error{backup.ErrCorrupt, backup.ErrForeign, backup.ErrNewer, restorepoint.ErrUnreadable, fs.ErrNotExist},
		func(cause error) bool { return errors.Is(err, cause) })
}

func storeError(err error) error {
	if damaged(err) {
		return wireerr.New(err.Error()+"; select an earlier point with --at", storestatus.ErrUnusablePoint)
	}
	return wireerr.New(err.Error(), storestatus.ErrUnavailable)
}
