package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/mirror/schemasync"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// choreTimeout limits the cleanup, which delays the start of runners.
const choreTimeout = 5 * time.Second

// errSuperseded ends a step of a runner whose mirror has changed, or whose node is no longer the controller.
var errSuperseded = errors.New("the mirror has changed")

// runner does the controller's work for one revision of a mirror.
type runner struct {
	*Service
	name     string
	id       uuid.UUID
	revision int64
	groups   []string // the patterns of that revision
	term     uint64   // of the controller
	state    *syncState
	stop     func()

	client   *source.Client // nil if the settings are unusable
	unusable error
	standby  *standby // nil for a plain mirror
}

// supervise keeps a runner for each mirror during one term of this node as the controller.
func (s *Service) supervise(ctx context.Context, term uint64) error {
	runners := map[uuid.UUID]*runner{}
	var cleanupDue <-chan time.Time // nil in a cluster that never had a mirror
	var cleanedVersion uint64
	for {
		changed, c := s.meta.Changed(), s.catalog.Load()
		controls := ctx.Err() == nil
		for id, r := range runners {
			if m := c.Mirrors[r.name]; !controls || m == nil || m.ID != id || m.Revision != r.revision {
				r.stop()
				delete(runners, id)
			}
		}
		s.keepSyncStates(c, controls)
		if !controls {
			return nil
		}
		for _, m := range c.Mirrors {
			if runners[m.ID] == nil {
				runners[m.ID] = s.startRunner(ctx, m, term)
			}
		}
		if c.Version != cleanedVersion {
			cleanupDue, cleanedVersion = time.After(s.o.Interval), c.Version
			if err := s.cleanUp(ctx); err != nil && ctx.Err() == nil {
				s.o.Logger.Warn("the cleanup after a mirror has failed; it will be retried", "error", err)
			}
		}
		select {
		case <-changed:
		case <-cleanupDue:
			cleanedVersion = 0
		case <-ctx.Done():
		}
	}
}

func (s *Service) keepSyncStates(c *mirrors.Catalog, controls bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := map[uuid.UUID]bool{}
	for _, m := range c.Mirrors {
		if kept[m.ID] = controls; controls && s.syncs[m.ID] == nil {
			s.syncs[m.ID] = newSyncState(m)
			s.syncs[m.ID].since = s.now()
		}
	}
	maps.DeleteFunc(s.syncs, func(id uuid.UUID, _ *syncState) bool { return !kept[id] })
}

func (s *Service) startRunner(ctx context.Context, m *mirrors.Mirror, term uint64) *runner {
	s.mu.Lock()
	r := &runner{Service: s, name: m.Name, id: m.ID, revision: m.Revision, groups: m.Settings.Groups, term: term, state: s.syncs[m.ID]}
	s.mu.Unlock()
	if m.Settings.Standby {
		ctx, r.standby = readonly.Exempt(ctx), r.newStandby(m)
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	r.stop = func() { cancel(); wg.Wait() }
	wg.Go(func() {
		r.client, r.unusable = source.Connect(&m.Settings, knownSource(m), s.dialer.Dial)
		if r.unusable == nil {
			defer r.client.Close()
			wg.Go(func() { r.keepBrokers(ctx) })
		}
		registry, err := s.registry(&m.Settings)
		if r.unusable = cmp.Or(r.unusable, err); err == nil {
			defer registry.Client.CloseIdleConnections()
			r.state.importer = schemasync.Continue(r.state.importer, s.o.Schemas, registry)
			r.state.importer.Moved = s.writableSubjects
		}
		r.run(ctx)
	})
	return r
}

func (r *runner) run(ctx context.Context) {
	for ctx.Err() == nil {
		m, err := r.mirror()
		switch {
		case err != nil:
			return
		case m.Promotion.Running():
			r.promote(ctx)
		default:
			stop := r.startSyncs(ctx, m)
			<-ctx.Done()
			stop()
		}
	}
}

// mirror returns the current state of the runner's revision.
func (r *runner) mirror() (*mirrors.Mirror, error) { return r.own(r.catalog.Load()) }

func (r *runner) own(c *mirrors.Catalog) (*mirrors.Mirror, error) {
	if m := c.Mirrors[r.name]; m != nil && m.ID == r.id && m.Revision == r.revision {
		return m, nil
	}
	return nil, errSuperseded
}

// confirm is mirror before a change that the catalog cannot guard. A deposed controller fails it.
func (r *runner) confirm(ctx context.Context) (*mirrors.Mirror, error) {
	if err := cmp.Or(r.meta.AwaitCommitted(ctx), r.meta.AwaitApplied(ctx)); err != nil {
		return nil, err
	} else if !r.meta.Controls(r.term) {
		return nil, errSuperseded
	}
	return r.mirror()
}

// update changes the mirror, unless a request has changed it since the runner started.
func (r *runner) update(ctx context.Context, change func(*mirrors.Mirror) error) error {
	return r.catalog.Update(ctx, func(c *mirrors.Catalog) error {
		if _, err := r.own(c); err != nil || !r.meta.Controls(r.term) {
			return errSuperseded
		}
		return change(c.Edit(r.name))
	})
}

// cleanUp undoes what a deleted or changed mirror has left behind.
func (s *Service) cleanUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, choreTimeout)
	defer cancel()
	topics := s.replicas.Cache().All() // first, because a mirror exists before its topics
	c := s.catalog.Load()
	var errs []error
	for _, e := range topics {
		if m := c.Mirrors[e.Values.Mirror]; e.Values.Mirror != "" && c.Version != 0 && (m == nil || m.Promoted && !m.Promotion.Running()) {
			errs = append(errs, s.makeWritable(ctx, e.Topic.Name)) // its creation has raced with the end of its mirror
		}
	}
	if c.Importing && c.Importer() == "" && !c.Promoting() {
		errs = append(errs, s.releaseRegistry(ctx, 0))
	}
	return errors.Join(append(errs, s.catalog.SweepProgress(ctx))...)
}

func (s *Service) makeWritable(ctx context.Context, topic string) error {
	_, err := s.topics.AlterConfigs(ctx, topic, map[string]*string{topicconfig.Mirror: nil})
	return err
}

func (s *Service) releaseRegistry(ctx context.Context, skipIDs int32) error {
	if err := schemasync.Release(ctx, s.o.Schemas, skipIDs); err != nil {
		return fmt.Errorf("end the IMPORT mode of the schema registry: %w", err)
	}
	return s.catalog.Update(ctx, func(c *mirrors.Catalog) error {
		c.Importing = c.Importing && c.Importer() != ""
		return nil
	})
}
