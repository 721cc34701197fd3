package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// ServeStandby executes the request of a standby that copies this cluster.
func (s *Service) ServeStandby(ctx context.Context, who *auth.Identity, request []byte) []byte {
	wake.Wait(ctx, s.started)
	return s.feed.Serve(ctx, who, request)
}

// SwitchesOver implements kafka.Standbys.
func (s *Service) SwitchesOver() bool {
	state := s.meta.ReadOnly()
	return state.Fence.Stage >= readonly.Closing && state.Standby.Mirror == ""
}

// Unfence makes this cluster writable after a standby's planned promotion.
func (s *Service) Unfence(ctx context.Context) error {
	return s.meta.Update(ctx, func() error {
		switch state := s.meta.ReadOnly(); {
		case state.Standby.Mirror != "":
			return errorf(server.ErrNodeState, "this cluster is a standby; run chronik mirror promote %s", state.Standby.Mirror)
		case state.Fence.Stage != 0:
			return s.feed.Unfence(ctx, state.Fence.Version)
		}
		return nil
	})
}

// checkRole keeps a standby from sharing its cluster with another mirror, and from replacing anything without adopt.
func (s *Service) checkRole(c *mirrors.Catalog, name string, settings *mirrorspec.Settings) error {
	switch m := c.Mirrors[name]; {
	case m != nil && m.Settings.Standby != settings.Standby:
		return mirrorspec.Invalidf("standby cannot be changed: it is %t for mirror %s", m.Settings.Standby, name)
	case m != nil && settings.Standby && m.Promotion.Running():
		return errorf(mirrorspec.ErrPromotionBlocked, "standby %s is being promoted; wait for that, or cancel it with a pause", name)
	case m != nil:
		return nil
	case !settings.Standby && s.meta.ReadOnly().Err() != nil:
		return mirrorspec.Invalidf("%v", s.meta.ReadOnly().Err())
	case !settings.Standby:
		return nil
	}
	for other, m := range c.Mirrors {
		if !m.Promoted || m.Promotion.Running() {
			return mirrorspec.Invalidf("a standby must be its cluster's only active mirror; promote or delete %s", other)
		}
	}
	if contents := s.contents(); len(contents) > 0 && !settings.Adopt {
		return mirrorspec.Invalidf("a standby needs an empty cluster, but this one has %s; for a failback, set adopt", listed(contents))
	}
	return nil
}

// contents names what a standby would replace, except for accounts.
func (s *Service) contents() (names []string) {
	for _, e := range s.replicas.Cache().All() {
		if !e.Topic.Internal {
			names = append(names, "topic "+e.Topic.Name)
		}
	}
	return append(names, s.definitionsBeyond(nil)...)
}

// definitionsBeyond names the local queues, schedules and the like that a source lacks.
func (s *Service) definitionsBeyond(source map[string]map[string][]byte) (names []string) {
	for _, space := range spaces.All() {
		if !space.Copied() || space.Contents == "" || space.Name == spaces.Takeovers || space.Name == meta.RewindSpace {
			continue
		}
		for _, e := range s.meta.Entries(space.Name) {
			if _, exists := source[space.Name][e.Key]; !exists && spaces.IsDefinition(e.Space, e.Key) {
				names = append(names, space.Contents+"/"+e.Key)
			}
		}
	}
	return names
}

// checkStandbySource tests that this cluster can become a copy of the source. It changes nothing.
func (s *Service) checkStandbySource(ctx context.Context, client *source.Client, settings *mirrorspec.Settings) error {
	if err := s.meta.RequireFormat(ctx, format.Standbys, errorf(server.ErrNodeState, "a standby cannot be created yet")); err != nil {
		return err
	}
	res, err := feed.Call(ctx, client, feed.Request{Ends: true})
	switch {
	case errors.Is(err, feed.ErrUnsupported):
		return mirrorspec.Invalidf("%v, which a standby needs; upgrade it, or mirror its topics without standby", err)
	case res.Denied:
		return mirrorspec.Invalidf("%v; set source_user and source_password", err)
	case err != nil:
		return unavailable(settings, err)
	}
	if err := cmp.Or(s.checkFollowable(&res.Cluster), s.checkSecretFile(&res.Cluster)); err != nil {
		return mirrorspec.Invalidf("%v", err)
	}
	if fence := res.Cluster.Fence; fence.Stage == readonly.Sealed && s.meta.ReadOnly().Standby.Mirror == "" {
		return mirrorspec.Invalidf("the source is read-only, because cluster %s has taken over from it; for a failback, create the standby at the former source", fence.Cluster)
	}
	local := feed.Topics(s.meta, s.replicas.Cache())
	if len(local) > 0 && !slices.ContainsFunc(local, func(e *hosted.TopicEntry) bool { return res.Ends[uuid.UUID(e.Topic.ID)] != nil }) {
		return mirrorspec.Invalidf("no topic has the same id in both clusters, so neither was a standby or a restore of the other; use an empty cluster")
	}
	return nil
}

func (s *Service) checkFollowable(there *feed.Cluster) error {
	switch {
	case there.Standby:
		return errors.New("the source is itself a standby; promote it, or copy its source")
	case !s.meta.Allows(format.Feature(there.Format)):
		return fmt.Errorf("the source stores format version %d, which this cluster cannot read; upgrade the standby before its source", there.Format)
	case there.Users && !s.o.Security.HasSecret():
		return s.checkSecretFile(there)
	}
	return nil
}

func (s *Service) checkSecretFile(there *feed.Cluster) error {
	same := func(fingerprint []byte) bool { return bytes.Equal(fingerprint, there.Fingerprint) }
	if there.Fingerprint != nil && !slices.ContainsFunc(s.o.Security.SecretFingerprints(), same) {
		return errors.New("the source is secured, so its signed URLs and sessions need the same secret file here; start these nodes with the source's --secret-file")
	}
	return nil
}

// beginStandby updates a definition for new settings.
func (s *Service) beginStandby(m *mirrors.Mirror, created bool, sourceID string, adopt bool) {
	switch {
	case created && len(s.contents()) == 0:
		m.Standby.AccountsOf = s.o.Broker.Cluster().ClusterID
	case adopt && (created || m.SourceClusterID != sourceID || m.Standby.Halted != ""):
		m.Standby = mirrors.Standby{Adopting: true, AdoptedAt: s.now(), AccountsOf: m.Standby.AccountsOf}
		for name, t := range m.Topics { // the ids keep clients from deleting the topics
			m.Forget(name)
			m.Topics[name] = mirrors.Topic{LocalID: t.LocalID}
		}
	}
}

// checkWhole rejects a selection of a standby's topics.
func checkWhole(m *mirrors.Mirror, patterns []string) error {
	if m.Settings.Standby && len(patterns) > 0 {
		return mirrorspec.Invalidf("%s is a standby, whose topics are paused, resumed and promoted together; omit the topics", m.Name)
	}
	return nil
}
