package topicrestore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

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
			numbers = append(numbers, jobOf(img, t).PointNumber)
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

// warnIfRecreated names the last point with the previous topic of the name, which is often the one that was meant.
func (s *Service) warnIfRecreated(ctx context.Context, store *objstore.Store, j *job, createdAt time.Time) {
	ctx, cancel := context.WithTimeout(ctx, predecessorSearch)
	defer cancel()
	ids, _ := s.listPoints(ctx, store) // a failure only omits the warning
	ids = slices.DeleteFunc(ids, func(id restorepoint.ID) bool { return id.Number >= j.PointNumber || !id.Time.Before(createdAt) })
	earlier := restorepoint.Cluster{Store: store, Points: ids, Owns: s.o.Points.Owns}
	if found, _ := earlier.Summaries(ctx, j.Source, 1); len(found) > 0 && found[0].Error == "" {
		j.warnf("this topic was created or restored at %s; if you meant the earlier one with its name, restore with --at %s",
			createdAt.UTC().Format(restorepoint.TimeLayout), found[0].Time.Format(restorepoint.TimeLayout))
	}
}

// selectPoint returns the newest retained point at or before req.At that has the topic.
func (s *Service) selectPoint(ctx context.Context, store *objstore.Store, req storestatus.RestoreRequest) (*restorepoint.Point, error) {
	ids, err := s.listPoints(ctx, store)
	if err != nil {
		return nil, err
	}
	oldest, when := ids[0].Time.Format(restorepoint.TimeLayout), ""
	if !req.At.IsZero() {
		ids = slices.DeleteFunc(ids, func(id restorepoint.ID) bool { return id.Time.After(req.At) })
		when = " at or before " + req.At.UTC().Format(restorepoint.TimeLayout)
	}
	found, err := restorepoint.Cluster{Store: store, Points: ids, Owns: s.o.Points.Owns}.Summaries(ctx, req.Source, 1)
	if err != nil {
		return nil, storeError(fmt.Errorf("search %d restore points, which --at can narrow: %w", len(ids), err))
	} else if len(found) == 0 {
		return nil, wireerr.New(fmt.Sprintf("no restore point%s has this topic, and the oldest is from %s; see chronik storage points --topic %s",
			when, oldest, req.Source), storestatus.ErrUnknownPoint)
	}
	p, err := restorepoint.Read(ctx, store, restorepoint.ID{Number: found[0].Number, Time: found[0].Time})
	if err != nil {
		return nil, storeError(err)
	}
	if err := p.CheckStale(); err != nil && !req.AllowStale {
		return nil, wireerr.New(err.Error(), storestatus.ErrUnusablePoint)
	}
	return p, nil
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
