package schedule

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/schedulespec"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
)

const (
	// maxSchedules and maxCatalogBytes limit the definitions, which every node keeps in memory and
	// a restore sends in one request. Concurrent requests can exceed them by one schedule each.
	maxSchedules    = 20_000
	maxCatalogBytes = 16 << 20
	// readSyncTimeout is how long a read waits for the controller before it uses what this node knows.
	readSyncTimeout = time.Second
)

// syncBriefly waits for the changes that were made through other nodes.
func (s *Service) syncBriefly(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readSyncTimeout)
	defer cancel()
	return s.sync(ctx)
}

func (s *Service) sync(ctx context.Context) error {
	err := s.meta.AwaitCommitted(ctx)
	if err == nil {
		err = s.meta.AwaitApplied(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %v", server.ErrUnavailable, err)
	}
	return nil
}

// Get returns a schedule. It may be outdated if there is no controller.
func (s *Service) Get(ctx context.Context, name string) (*Schedule, error) {
	if s.syncBriefly(ctx) != nil {
		if sc, err := s.lookup(name); err == nil {
			return sc, nil
		}
		return s.latest(ctx, name)
	}
	return s.lookup(name)
}

func (s *Service) latest(ctx context.Context, name string) (*Schedule, error) {
	if err := s.sync(ctx); err != nil {
		return nil, err
	}
	return s.lookup(name)
}

// List yields the schedules whose names have the prefix and sort after the given name, in order.
// They may be outdated if there is no controller.
func (s *Service) List(ctx context.Context, prefix, after string) iter.Seq2[*Schedule, error] {
	return func(yield func(*Schedule, error) bool) {
		_ = s.syncBriefly(ctx)
		for _, e := range s.meta.Entries(spaces.Schedules) {
			if e.Key > after && strings.HasPrefix(e.Key, prefix) && !yield(decode(e)) {
				return
			}
		}
	}
}

// Configure creates or alters a schedule. If nothing differs, it stores nothing.
func (s *Service) Configure(ctx context.Context, name string, c schedulespec.Change) (next *Schedule, err error) {
	if err := s.meta.RequireFormat(ctx, spaces.Of(spaces.Schedules).Format, schedulespec.ErrNotUpgraded); err != nil {
		return nil, err
	}
	err = metalog.RetryConflicts(ctx, func() error {
		current, err := s.latest(ctx, name)
		if err != nil && !errors.Is(err, schedulespec.ErrUnknown) {
			return err
		}
		next, err = s.change(name, current, c)
		if err == nil {
			err = c.Prepare(next)
		}
		if err == nil && next != current {
			err = s.replace(ctx, current, next)
		}
		return err
	})
	return next, err
}

// replace stores next, and counts the pending times for which it has no room as missed. current is nil for a new schedule.
func (s *Service) replace(ctx context.Context, current, next *Schedule) error {
	dropped := s.droppedTimes(current, next) // afterward, the controller's next run would pass over them
	if err := s.store(ctx, next); err != nil {
		return err
	}
	if dropped > 0 {
		s.metrics.missed.Add(float64(dropped))
		s.o.Logger.Warn("a change of a schedule dropped its oldest pending times", "schedule", next.Name, "times", dropped)
	}
	return nil
}

// droppedTimes counts the times that were pending at a change, and that next lacks.
func (s *Service) droppedTimes(current, next *Schedule) int64 {
	if current == nil {
		return 0
	}
	before, state, err := s.timetableOf(current)
	if err != nil { // the change may be the repair
		return 0
	}
	after, _, err := s.timetableOf(next)
	if err != nil {
		return 0
	}
	return before.Pending(state, next.Since) - after.Pending(state, next.Since)
}

// change returns current if the request changes nothing.
func (s *Service) change(name string, current *Schedule, c schedulespec.Change) (*Schedule, error) {
	settings, err := c.Settings(current)
	if err == nil {
		err = s.normalize(&settings)
	}
	if err != nil {
		return nil, err
	}
	next, was := Schedule{Name: name, Definition: timetable.Definition{ID: randomID(), CreatedAt: s.now()}}, []byte(nil)
	if current != nil {
		next, was = *current, encode(current)
	}
	same := next
	if same.Settings = settings; bytes.Equal(encode(&same), was) {
		return current, nil
	}
	var unfinished []timetable.Period
	now := s.now()
	if current != nil {
		if table, state, err := s.timetableOf(current); err == nil { // otherwise the change may be the repair
			unfinished = table.Unfinished(state, now)
		}
	}
	next.Definition = next.Change(settings, now, unfinished)
	if current != nil {
		var size int
		s.meta.View(func(img *meta.Image) { _, size = img.SpaceSize(spaces.Schedules) })
		fitPeriods(&next, current.Earlier, maxCatalogBytes-size+len(was))
	}
	return &next, s.checkRoom(current == nil, current == nil || settings.Record.Size() > current.Record.Size(), len(encode(&next))-len(was))
}

// fitPeriods drops the oldest periods until sc has at most room bytes, or they need no more than the previous ones.
// A pause therefore never fails for lack of room.
func fitPeriods(sc *Schedule, previous []timetable.Period, room int) {
	before := *sc
	before.Earlier = previous
	for room = max(room, len(encode(&before))); len(sc.Earlier) > 0 && len(encode(sc)) > room; {
		sc.Earlier = sc.Earlier[1:]
	}
}

func (s *Service) checkRoom(created, grown bool, addedBytes int) error {
	var count, size int
	s.meta.View(func(img *meta.Image) { count, size = img.SpaceSize(spaces.Schedules) })
	switch {
	case created && count >= maxSchedules:
		return fmt.Errorf("%w: it has %d; delete those that are no longer used", schedulespec.ErrTooMany, count)
	case grown && size+addedBytes > maxCatalogBytes:
		return fmt.Errorf("%w: their definitions would exceed %d MiB; delete some, or use smaller records", schedulespec.ErrTooMany, maxCatalogBytes>>20)
	}
	return nil
}

// store fails with meta.ErrConflict if the entry has changed since sc was read.
func (s *Service) store(ctx context.Context, sc *Schedule) error {
	_, err := s.meta.Commit(ctx, &meta.SetEntry{Space: spaces.Schedules, Key: sc.Name, Value: encode(sc), Check: true, IfVersion: sc.Version})
	return err
}

// Delete deletes a schedule if authorize accepts it. The controller then deletes its state.
func (s *Service) Delete(ctx context.Context, name string, authorize func(*Schedule) error) error {
	return metalog.RetryConflicts(ctx, func() error {
		sc, err := s.latest(ctx, name)
		if err == nil {
			err = authorize(sc)
		}
		if err == nil {
			_, err = s.meta.Commit(ctx, &meta.SetEntry{Space: spaces.Schedules, Key: name, Delete: true, Check: true, IfVersion: sc.Version})
		}
		return err
	})
}

func randomID() string {
	var id [timetable.IDLength / 2]byte
	_, _ = rand.Read(id[:]) // never fails (crypto/rand since Go 1.24)
	return hex.EncodeToString(id[:])
}
