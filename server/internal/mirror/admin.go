package mirror

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/schemasync"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/topicconfig"
)

const (
	// maxDefinition leaves room in a metadata entry for the report of a promotion.
	maxDefinition = 40 << 10
	// checkTimeout limits the test of a source, and firstSyncWait how long a new mirror's response waits for its topics.
	checkTimeout  = 8 * time.Second
	firstSyncWait = 3 * time.Second
)

var errNotAllowed = errors.New("address not allowed")

func errorf(sentinel error, format string, args ...any) error {
	return fmt.Errorf("%w: %s", sentinel, fmt.Sprintf(format, args...))
}

// latest returns the catalog with every change that was committed before the call.
func (s *Service) latest(ctx context.Context, name string) (*mirrors.Catalog, *mirrors.Mirror, error) {
	if err := s.meta.AwaitCommitted(ctx); err != nil {
		return nil, nil, err
	}
	c := s.catalog.Load()
	m, err := find(c, name)
	return c, m, err
}

// Put creates a mirror, or replaces its settings. It first tests the source.
func (s *Service) Put(ctx context.Context, name string, requested mirrorspec.Settings, createOnly bool) (_ mirrorspec.Status, created bool, err error) {
	if err := cmp.Or(mirrorspec.CheckName(name), s.checkCluster(ctx)); err != nil {
		return mirrorspec.Status{}, false, err
	}
	settings, err := s.prepare(s.catalog.Load(), name, requested, createOnly)
	if err == nil && settings.HasTokenLogin() {
		err = s.meta.RequireFormat(ctx, format.MirrorLogins, errorf(server.ErrNodeState, "mirrors cannot use %s yet", settings.SourceMechanism))
	}
	if err != nil {
		return mirrorspec.Status{}, false, err
	}
	var known source.Known
	if m := s.catalog.Load().Mirrors[name]; m != nil && slices.Equal(m.Settings.Source, settings.Source) {
		known = knownSource(m)
	}
	there, err := s.checkSource(ctx, &settings, known)
	clusterID := there.ClusterID
	if err == nil && s.catalog.Load().Mirrors[name] == nil {
		err = s.reserveProducerIDs(server.IgnoreWrites(ctx), 0)
	}
	if err != nil {
		return mirrorspec.Status{}, false, err
	}
	err = s.catalog.Update(ctx, func(c *mirrors.Catalog) error {
		if settings, err = s.prepare(c, name, requested, createOnly); err != nil {
			return err
		}
		if created = c.Mirrors[name] == nil; created {
			c.Mirrors[name] = mirrors.NewMirror(name, mirrors.Definition{ID: uuid.New(), CreatedAt: s.now(), SourceClusterID: clusterID})
		}
		m := c.Edit(name)
		if m.SourceClusterID != clusterID && !settings.Adopt {
			return mirrorspec.Invalidf("the source has the cluster id %q, but the mirror copies %q; if it has the same records, as after a restore, "+
				"set adopt and then resume the mirror", clusterID, m.SourceClusterID)
		}
		if settings.Adopt && !m.Settings.Adopt {
			maps.DeleteFunc(m.Topics, func(_ string, t mirrors.Topic) bool { return t.Stop.Reason == mirrorspec.TopicExists })
		}
		if settings.Standby {
			s.beginStandby(m, created, clusterID, settings.Adopt)
		}
		if !mirrorspec.Covers(m.Settings.Groups, settings.Groups) {
			m.LastSync.Groups = time.Time{}
		}
		m.Settings, m.SourceClusterID, m.SourceBrokers = settings, clusterID, nil
		m.SourceBrokers = s.brokersAfter(m, &there)
		m.WideACLs = m.WideACLs || settings.ACLs && s.meta.Allows(format.PartialPromotions)
		m.Revision++
		return nil
	})
	if err != nil {
		return mirrorspec.Status{}, false, err
	}
	status, err := s.awaitFirstSync(ctx, name)
	return status, created, err
}

func (s *Service) checkCluster(ctx context.Context) error {
	switch err := s.meta.AwaitCommitted(ctx); {
	case err != nil:
		return err
	case s.meta.RestoreInProgress():
		return errorf(server.ErrNodeState, "a backup is being restored into this cluster; finish that first")
	}
	return s.meta.RequireFormat(ctx, spaces.Of(spaces.Mirrors).Format, errorf(server.ErrNodeState, "mirrors cannot be created yet"))
}

// prepare validates settings against the cluster and its other mirrors.
func (s *Service) prepare(c *mirrors.Catalog, name string, requested mirrorspec.Settings, createOnly bool) (mirrorspec.Settings, error) {
	var old *mirrorspec.Settings
	switch m := c.Mirrors[name]; {
	case m == nil && len(c.Mirrors) >= mirrorspec.MaxMirrors:
		return requested, mirrorspec.Invalidf("the cluster has %d mirrors, which is the limit; delete one, or add the topics to one", mirrorspec.MaxMirrors)
	case m == nil:
	case createOnly && !(m.Promoted && requested.Standby && requested.Adopt): // a failback must not seem to exist
		return requested, errorf(mirrorspec.ErrExists, "%q", name)
	case m.Promoted:
		return requested, mirrorspec.Invalidf("mirror %s is promoted; delete it, and create a new one", name)
	default:
		old = &m.Settings
	}
	settings, err := requested.Prepare(old)
	if err == nil {
		err = s.checkRole(c, name, &settings)
	}
	if err != nil {
		return settings, err
	}
	switch importer, nodes := c.Importer(), len(s.meta.Registered()); {
	case settings.Schemas != "" && importer != "" && importer != name:
		return settings, mirrorspec.Invalidf("mirror %s already imports schemas, and the ids of two registries would collide", importer)
	case int(settings.ReplicationFactor) > nodes:
		return settings, mirrorspec.Invalidf("replication_factor is %d, but the number of nodes is %d", settings.ReplicationFactor, nodes)
	case settings.Configs[topicconfig.RemoteStorage] == "true" && !s.o.HasObjectStore:
		return settings, mirrorspec.Invalidf("configs: %s=true: %v", topicconfig.RemoteStorage, server.ErrNoObjectStore)
	case (&mirrors.Definition{Settings: settings}).Size() > maxDefinition:
		return settings, mirrorspec.Invalidf("the settings exceed %d KiB; send only the CA that has signed the source's certificates", maxDefinition>>10)
	}
	if settings.ACLs {
		if err := s.acls.Check(); err != nil {
			return settings, mirrorspec.Invalidf("acls: %v", err)
		}
	}
	return settings, nil
}

// checkSource tests the addresses and the logins, and describes the source.
func (s *Service) checkSource(ctx context.Context, settings *mirrorspec.Settings, known source.Known) (m source.Metadata, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	addresses := settings.Source
	for _, endpoint := range []string{settings.Schemas, settings.SourceTokenURL} {
		if u, err := url.Parse(endpoint); err == nil && endpoint != "" {
			addresses = append(slices.Clip(addresses), net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])))
		}
	}
	if err := s.checkAllowed(ctx, addresses); err != nil {
		return m, mirrorspec.Invalidf("%v", err)
	}
	client, err := source.Connect(settings, known, s.dialer.Dial)
	if err != nil {
		return m, err
	}
	defer client.Close()
	m, err = client.Describe(ctx, []string{})
	if err != nil {
		return m, unavailable(settings, err)
	}
	if m.ClusterID == s.o.Broker.Cluster().ClusterID {
		return m, mirrorspec.Invalidf("the source is this cluster")
	}
	if err := s.checkAllowed(ctx, m.Brokers); err != nil {
		return m, mirrorspec.Invalidf("the source advertises a broker that cannot be used: %v", err)
	}
	if settings.Standby {
		return m, s.checkStandbySource(ctx, client, settings)
	}
	if settings.Schemas == "" {
		return m, nil
	}
	registry, err := s.registry(settings)
	if err != nil {
		return m, err
	}
	defer registry.Client.CloseIdleConnections()
	if err := schemasync.Check(ctx, registry); err != nil {
		return m, errorf(mirrorspec.ErrSourceUnavailable, "the schema registry: %v", err)
	}
	return m, nil
}

// checkAllowed accepts a listed name that does not resolve now, because each connection is checked again.
func (s *Service) checkAllowed(ctx context.Context, addresses []string) error {
	for _, address := range addresses {
		host, text, _ := net.SplitHostPort(address) // all were built or validated with it
		port, _ := strconv.ParseUint(text, 10, 16)
		if _, err := s.dialer.Permitted(ctx, host, uint16(port)); errors.Is(err, errNotAllowed) {
			return err
		}
	}
	return nil
}

func (s *Service) registry(settings *mirrorspec.Settings) (schemasync.Source, error) {
	client, err := source.RegistryClient(settings, s.dialer.Dial)
	return schemasync.Source{URL: settings.Schemas, Client: client, User: settings.SchemasUser, Password: settings.SchemasPassword}, err
}

// unavailable adds the likely cause to an error of the source's client.
func unavailable(settings *mirrorspec.Settings, err error) error {
	hint := ""
	switch _, closed := errors.AsType[*kgo.ErrFirstReadEOF](err); {
	case errors.Is(err, kerr.SaslAuthenticationFailed), errors.Is(err, kerr.UnsupportedSaslMechanism), errors.Is(err, kerr.IllegalSaslState):
		hint = "; check the user, the password and the mechanism, which is " + settings.SourceMechanism
	case errors.As(err, new(x509.UnknownAuthorityError)):
		hint = "; set source_ca, which for Chronik's own certificates is its ca.crt"
	case closed || errors.Is(err, io.EOF):
		hint = "; check that the address is a Kafka listener, and whether it needs TLS, a certificate or a login"
	}
	return errorf(mirrorspec.ErrSourceUnavailable, "%.500v%s", err, hint)
}

// awaitFirstSync returns a status that normally has the mirror's topics. The mirror exists even if it cannot.
func (s *Service) awaitFirstSync(ctx context.Context, name string) (mirrorspec.Status, error) {
	c := s.catalog.Load()
	m, err := find(c, name)
	if err != nil {
		return mirrorspec.Status{}, err
	}
	retry.Loop(ctx, firstSyncWait, func(ctx context.Context) bool { return !m.Paused && retry.Sleep(ctx, 20*time.Millisecond) }, func() (again bool) {
		res, _ := s.call(ctx, s.meta.Status().Leader, request{Version: c.Version, Report: m.ID})
		return res.Sync == nil || res.Sync.Revision < m.Revision
	})
	return s.describeAfterChange(ctx, m), nil
}

// describeAfterChange cannot fail, because the change has been made.
func (s *Service) describeAfterChange(ctx context.Context, m *mirrors.Mirror) mirrorspec.Status {
	_ = s.meta.AwaitCommitted(ctx)
	c := s.catalog.Load()
	return s.status(ctx, c, cmp.Or(c.Mirrors[m.Name], m))
}

// Delete deletes a mirror whose topics are all promoted or deleted.
func (s *Service) Delete(ctx context.Context, name string) error {
	var deleted *mirrors.Mirror
	err := s.catalog.Update(ctx, func(c *mirrors.Catalog) error {
		if _, err := find(c, name); err != nil {
			return err
		} else if err := s.meta.AwaitApplied(ctx); err != nil {
			return err
		}
		if m := c.Mirrors[name]; m.Settings.Standby && !m.Standby.Writable {
			return errorf(mirrorspec.ErrActive, "%s is a standby; promote it, which leaves its source as it is if you use force", name)
		}
		var active []string
		for _, e := range s.replicas.Cache().All() {
			if e.Values.Mirror == name {
				active = append(active, e.Topic.Name)
			}
		}
		if slices.Sort(active); len(active) > 0 {
			return errorf(mirrorspec.ErrActive, "%s; promote them, or pause the mirror and delete them", listed(active))
		}
		deleted = c.Mirrors[name]
		delete(c.Mirrors, name)
		return nil
	})
	if err != nil {
		return err
	}
	promoted := slices.DeleteFunc(slices.Sorted(maps.Keys(deleted.Topics)), func(topic string) bool { return !deleted.Topics[topic].Promoted })
	if err := s.acls.Forget(ctx, name, !deleted.Promoted, promoted); err != nil {
		s.o.Logger.Warn("the ACLs of a deleted mirror are still marked as its own", "mirror", name, "error", err)
	}
	return nil
}

// listed names the first few of a list.
func listed(names []string) string {
	const most = 5
	text := fmt.Sprintf("%.600s", strings.Join(names[:min(len(names), most)], ", "))
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}

// selectTopics returns the mirror's topics that match the patterns, or all if there are none. Each pattern must match one.
func selectTopics(m *mirrors.Mirror, patterns []string) ([]string, error) {
	names := slices.Sorted(maps.Keys(m.Topics))
	for _, pattern := range patterns {
		if !slices.ContainsFunc(names, func(name string) bool { return mirrorspec.Match([]string{pattern}, name) }) {
			return nil, errorf(server.ErrUnknownTopic, "mirror %s has no topic %.250q", m.Name, pattern)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return len(patterns) > 0 && !mirrorspec.Match(patterns, name) }), nil
}

// control changes the selected topics of a mirror that is not promoted, and returns when the live nodes have followed.
func (s *Service) control(ctx context.Context, name string, patterns []string, change func(*mirrors.Mirror, []string) error) (mirrorspec.Status, error) {
	var m *mirrors.Mirror
	err := s.catalog.Update(ctx, func(c *mirrors.Catalog) error {
		if _, err := find(c, name); err != nil {
			return err
		}
		m = c.Edit(name)
		topics, err := selectTopics(m, patterns)
		if err := cmp.Or(checkWhole(m, patterns), err); err != nil {
			return err
		}
		open := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return m.Topics[topic].Promoted })
		if m.Promoted || len(open) == 0 && len(patterns) > 0 {
			return mirrorspec.Invalidf("the topics are promoted, so mirror %s no longer copies them", name)
		}
		m.Revision++
		return change(m, open)
	})
	if err != nil {
		return mirrorspec.Status{}, err
	}
	return s.describeAfterChange(ctx, m), nil
}

// Pause stops copying topics, or without any the whole mirror. It cancels a planned promotion that includes them.
func (s *Service) Pause(ctx context.Context, name string, patterns []string) (mirrorspec.Status, error) {
	return s.control(ctx, name, patterns, func(m *mirrors.Mirror, topics []string) error {
		cancels := len(patterns) == 0
		m.Paused = m.Paused || len(patterns) == 0
		for _, topic := range topics {
			t := m.Topics[topic]
			t.Paused, cancels = t.Paused || len(patterns) > 0, cancels || m.Promotes(t)
			m.Topics[topic] = t
		}
		if p := &m.Promotion; cancels && p.Running() && !p.Force && !p.Committed {
			s.fail(p, []string{"the promotion was canceled by a pause"})
		}
		return nil
	})
}

// Resume continues paused topics, and lets stopped partitions try again. With skipGap, they may skip deleted records.
func (s *Service) Resume(ctx context.Context, name string, patterns []string, skipGap bool) (mirrorspec.Status, error) {
	return s.control(ctx, name, patterns, func(m *mirrors.Mirror, topics []string) error {
		if err := m.Settings.CheckCredentials(); err != nil {
			return fmt.Errorf("%w; %s", err, restoredWithoutSecrets)
		}
		if m.Paused && len(patterns) > 0 { // the others stay paused
			for topic, t := range m.Topics {
				t.Paused = !t.Promoted
				m.Topics[topic] = t
			}
		}
		m.Paused, m.Restored = false, false
		for _, topic := range topics {
			t := m.Topics[topic]
			if t.Paused = false; m.Settings.Adopt && (t.Stop.Reason == mirrorspec.SourceReplaced || t.Stop.Reason == mirrorspec.TopicExists && len(patterns) > 0) {
				m.Forget(topic) // the controller links it again, which verifies its records
				if t.Linked() { // moved groups and a forced promotion need the rest of the entry
					t.Link, t.Stop = uuid.Nil, mirrors.Stop{}
					m.Topics[topic] = t
				}
				continue
			}
			m.Topics[topic] = t
			for number := range t.Partitions {
				name := source.Partition{Topic: topic, Number: number}
				if p := m.Partitions[name]; p.Stop.Reason == mirrorspec.Diverged && m.Settings.Standby {
					p.RewindAt = cmp.Or(p.RewindAt, s.now())
					m.Partitions[name] = p
				} else if p.Stop.Reason != "" {
					p.Recheck = p.Recheck || p.Stop.Reason == mirrorspec.Diverged
					p.SkipGap, p.Stop = skipGap, mirrors.Stop{}
					m.Partitions[name] = p
				}
			}
		}
		return nil
	})
}

const restoredWithoutSecrets = "the mirror was restored without its secrets, so send them with chronik mirror create --replace"
