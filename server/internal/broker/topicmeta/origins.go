package topicmeta

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// originRetry is the pause after origins could not be recorded.
const originRetry = 5 * time.Second

func originKey(id domain.TopicID, name string) string {
	return format.OriginKey(hex.EncodeToString(id[:]), name)
}

// OriginTopic returns the topic that an originKey refers to.
func OriginTopic(key string) (id domain.TopicID, ok bool) {
	text, _, _ := strings.Cut(key, "/")
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, false
	}
	return domain.TopicID(raw), true
}

func (m *Store) origin(id domain.TopicID, name string) (origin format.Origin) {
	m.meta.View(func(img *meta.Image) { origin = originIn(img, originKey(id, name)) })
	return origin
}

// originIn returns the origin stored under key. A Current origin from another cluster counts as Unknown.
func originIn(img *meta.Image, key string) format.Origin {
	e, _ := img.Entry(spaces.Origins, key)
	for _, origin := range []format.Origin{format.Legacy, format.Current} {
		if bytes.Equal(e.Value, encodeOrigin(img, origin)) {
			return origin
		}
	}
	return format.Unknown
}

func encodeOrigin(img *meta.Image, origin format.Origin) []byte {
	if origin == format.Current {
		return append([]byte{byte(origin)}, img.ClusterID()...)
	}
	return []byte{byte(origin)}
}

// OriginValue encodes an origin as the value of an entry in this cluster.
func (m *Store) OriginValue(origin format.Origin) (value []byte) {
	m.meta.View(func(img *meta.Image) { value = encodeOrigin(img, origin) })
	return value
}

// OriginsForBackup returns the known origins of the ambiguous values that a topic has now.
func OriginsForBackup(img *meta.Image, id domain.TopicID, configs map[string]string) (entries []domain.Entry) {
	for _, name := range format.AmbiguousNames() {
		key := originKey(id, name)
		origin := originIn(img, key)
		if origin == format.Unknown || !format.Ambiguous(name, configs[name]) {
			continue
		}
		if origin == format.Current {
			origin = format.BackedUp
		}
		e, _ := img.Entry(spaces.Origins, key)
		e.Value = encodeOrigin(img, origin)
		entries = append(entries, e)
	}
	return entries
}

// BackedUpConfigs is EffectiveConfigs for a topic in a backup with these entries.
func BackedUpConfigs(id domain.TopicID, stored map[string]string, entries []domain.Entry) map[string]string {
	configs := maps.Clone(stored)
	for _, name := range format.AmbiguousNames() {
		switch origin := valueIn(entries, spaces.Origins, originKey(id, name)); {
		case !format.Ambiguous(name, stored[name]) || format.IsBackedUp(origin):
		case bytes.Equal(origin, []byte{byte(format.Legacy)}):
			configs[name] = format.Effective(name, stored[name], format.Legacy)
		default:
			configs[name] = format.Effective(name, stored[name], format.Unknown)
		}
	}
	return configs
}

// setOrigin stores the origin of a config value. It never replaces Current with Legacy.
func (m *Store) setOrigin(ctx context.Context, id domain.TopicID, name string, origin format.Origin) error {
	err := m.meta.ProposeAndAwait(ctx, "record the origin of "+name, &meta.SetEntry{
		Space: spaces.Origins, Key: originKey(id, name), Value: m.OriginValue(origin), Check: origin != format.Current,
	})
	if errors.Is(err, meta.ErrConflict) {
		return nil
	}
	return err
}

// unconfirmed lists the configs whose values are ambiguous and not known to be Current.
func (m *Store) unconfirmed(id domain.TopicID, configs map[string]string) (names []string) {
	for _, name := range format.AmbiguousNames() {
		if value, set := configs[name]; set && format.Ambiguous(name, value) && m.origin(id, name) != format.Current {
			names = append(names, name)
		}
	}
	return names
}

// EffectiveConfigs translates a topic's stored configs into this release's terms.
func (m *Store) EffectiveConfigs(id domain.TopicID, stored map[string]string) map[string]string {
	names := m.unconfirmed(id, stored)
	if len(names) == 0 || id == (domain.TopicID{}) { // without an id, the topic is only being validated
		return stored
	}
	configs := maps.Clone(stored)
	for _, name := range names {
		configs[name] = format.Effective(name, stored[name], m.origin(id, name))
	}
	return configs
}

// ConfirmConfigs gives the values that a client sets their Current meaning, unless
// an older node would interpret them differently.
func (m *Store) ConfirmConfigs(ctx context.Context, id domain.TopicID, set map[string]string) error {
	names := m.unconfirmed(id, set)
	if len(names) == 0 || !m.meta.AwaitAllowed(ctx, format.KafkaConfigs) {
		return nil
	}
	for _, name := range names {
		if err := m.setOrigin(ctx, id, name, format.Current); err != nil {
			return err
		}
	}
	return nil
}

// ForgetOrigins removes the origins of a topic that does not exist. A failure only leaves a few bytes behind.
func (m *Store) ForgetOrigins(ctx context.Context, id domain.TopicID, topic string) {
	for _, name := range format.AmbiguousNames() {
		if m.origin(id, name) == format.Unknown {
			continue
		}
		if _, err := m.meta.Propose(ctx, &meta.SetEntry{Space: spaces.Origins, Key: originKey(id, name), Delete: true}); err != nil {
			m.o.Logger.Warn("config origins of a deleted topic are left in the metadata", "topic", topic, "error", err)
			return
		}
	}
}

// ForgetOrphanedOrigins removes the origins of deleted topics, which an older release leaves behind. A restored
// topic has its former id, and must not inherit them.
func (m *Store) ForgetOrphanedOrigins(ctx context.Context) error {
	var orphans []string
	m.meta.View(func(img *meta.Image) {
		for _, e := range img.Entries(spaces.Origins) {
			id, _ := OriginTopic(e.Key)
			if _, exists := img.TopicByID(id); !exists {
				orphans = append(orphans, e.Key)
			}
		}
	})
	for _, key := range orphans {
		if _, err := m.meta.Propose(ctx, &meta.SetEntry{Space: spaces.Origins, Key: key, Delete: true}); err != nil {
			return err
		}
	}
	return nil
}

// ReviewOrigins wakes RunOriginReview if a new or changed topic needs it.
func (m *Store) ReviewOrigins(t domain.Topic) {
	if len(m.unconfirmed(t.ID, t.Configs)) > 0 {
		wake.Signal(m.originsDue)
	}
}

// RunOriginReview records the origins of values that older releases have stored, and
// warns about those that are not Current, until ctx is done.
func (m *Store) RunOriginReview(ctx context.Context, list func() []domain.Topic) {
	var warned map[string]bool
	var retry <-chan time.Time
	for {
		select {
		case <-m.originsDue:
		case <-retry:
		case <-ctx.Done():
			return
		}
		topics := list()
		err := m.recoverOrigins(ctx, topics)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			m.o.Logger.Warn("origins of topic configs could not be recorded; retrying", "error", err)
			retry = time.After(originRetry)
		}
		warned = m.warnUnconfirmed(topics, warned)
	}
}

// recoverOrigins looks for the commands that set the values: each is encoded in the
// version that was agreed at the time. A restore copies values of any age, so it proves
// nothing and voids what an earlier topic with the same id has shown. Nodes compact
// their logs independently, so a result takes effect only through the metadata.
func (m *Store) recoverOrigins(ctx context.Context, topics []domain.Topic) error {
	type setting struct{ name, value string }
	found := map[domain.TopicID]map[setting]format.Origin{}
	err := m.meta.History(ctx, func(req meta.Request, cmd meta.Command) {
		var id domain.TopicID
		var set map[string]string
		switch c := cmd.(type) {
		case *meta.CreateTopic:
			id, set = c.ID, c.Configs
		case *meta.AlterConfig:
			id, set = c.ID, c.Set
		case *meta.RestoreTopic:
			delete(found, c.Topic.ID)
		}
		origin := format.Legacy
		if format.KafkaConfigs.Allowed(req.Version) {
			origin = format.Current
		}
		for name, value := range set {
			if !format.Ambiguous(name, value) {
				continue
			}
			if found[id] == nil {
				found[id] = map[setting]format.Origin{}
			}
			found[id][setting{name, value}] = origin
		}
	})
	if err != nil {
		return err
	}
	for _, t := range topics {
		for _, name := range m.unconfirmed(t.ID, t.Configs) {
			if origin := found[t.ID][setting{name, t.Configs[name]}]; origin > m.origin(t.ID, name) {
				if err := m.setOrigin(ctx, t.ID, name, origin); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// warnUnconfirmed logs one warning per unconfirmed value. warned is the result of the previous call.
func (m *Store) warnUnconfirmed(topics []domain.Topic, warned map[string]bool) map[string]bool {
	next := map[string]bool{}
	for _, t := range topics {
		for _, name := range m.unconfirmed(t.ID, t.Configs) {
			stored := t.Configs[name]
			key := originKey(t.ID, name) + "=" + stored
			if next[key] = true; warned[key] {
				continue
			}
			m.o.Logger.Warn("topic config may date from a release in which it had another meaning",
				"topic", t.Name, "config", name, "stored", stored, "effective", format.Effective(name, stored, m.origin(t.ID, name)),
				"remedy", "with chronik topic alter, set the effective value to keep this behavior; or, once all nodes are upgraded, "+
					"set the stored value again to get Kafka's meaning (a retention of 0 deletes all records)")
		}
	}
	return next
}
