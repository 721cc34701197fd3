package server

import (
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
)

// originSpace holds the format.Origin of topic config values whose meaning differs
// between releases. All releases replicate, back up and restore entries that they
// don't know, so every replica reads the same origin and no format changes. Current
// stays true when the value is changed again, because a cluster's version never falls.
const originSpace = "config-origin"

// originRetry is the pause after origins could not be recorded.
const originRetry = 5 * time.Second

func originKey(id TopicID, name string) string { return hex.EncodeToString(id[:]) + "/" + name }

// originTopic returns the topic that an originKey refers to.
func originTopic(key string) (id TopicID, ok bool) {
	text, _, _ := strings.Cut(key, "/")
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, false
	}
	return TopicID(raw), true
}

func (b *Broker) origin(id TopicID, name string) (origin format.Origin) {
	b.meta.View(func(img *meta.Image) {
		if e, _ := img.Entry(originSpace, originKey(id, name)); len(e.Value) == 1 && !isOrigin(e, format.BackedUp) {
			origin = format.Origin(e.Value[0])
		}
	})
	return origin
}

func isOrigin(e Entry, origin format.Origin) bool {
	return e.Space == originSpace && len(e.Value) == 1 && format.Origin(e.Value[0]) == origin
}

// originsForBackup returns the known origins of the ambiguous values that a topic has now.
func originsForBackup(img *meta.Image, id TopicID, configs map[string]string) (entries []Entry) {
	for _, name := range format.AmbiguousNames() {
		e, found := img.Entry(originSpace, originKey(id, name))
		if !found || isOrigin(e, format.BackedUp) || !format.Ambiguous(name, configs[name]) {
			continue
		}
		if isOrigin(e, format.Current) {
			e.Value = []byte{byte(format.BackedUp)}
		}
		entries = append(entries, e)
	}
	return entries
}

// setOrigin never replaces Current by Legacy.
func (b *Broker) setOrigin(ctx context.Context, id TopicID, name string, origin format.Origin) error {
	err := b.change(ctx, "record the origin of "+name, &meta.SetEntry{
		Space: originSpace, Key: originKey(id, name), Value: []byte{byte(origin)}, Check: origin != format.Current,
	})
	if errors.Is(err, meta.ErrConflict) {
		return nil
	}
	return err
}

// unconfirmed lists the configs whose values are ambiguous and not known to be Current.
func (b *Broker) unconfirmed(id TopicID, configs map[string]string) (names []string) {
	for _, name := range format.AmbiguousNames() {
		if value, set := configs[name]; set && format.Ambiguous(name, value) && b.origin(id, name) != format.Current {
			names = append(names, name)
		}
	}
	return names
}

// effectiveConfigs translates a topic's stored configs into this release's terms.
func (b *Broker) effectiveConfigs(id TopicID, stored map[string]string) map[string]string {
	names := b.unconfirmed(id, stored)
	if len(names) == 0 || id == (TopicID{}) { // without an id, the topic is only being validated
		return stored
	}
	configs := maps.Clone(stored)
	for _, name := range names {
		configs[name] = format.Effective(name, stored[name], b.origin(id, name))
	}
	return configs
}

// confirmConfigs gives the values that a client sets their Current meaning, unless
// an older node would interpret them differently.
func (b *Broker) confirmConfigs(ctx context.Context, id TopicID, set map[string]string) error {
	names := b.unconfirmed(id, set)
	if len(names) == 0 || !b.awaitAllowed(ctx, format.KafkaConfigs) {
		return nil
	}
	for _, name := range names {
		if err := b.setOrigin(ctx, id, name, format.Current); err != nil {
			return err
		}
	}
	return nil
}

// forgetOrigins removes the origins of a topic that does not exist. A failure
// leaves a few bytes behind.
func (b *Broker) forgetOrigins(ctx context.Context, id TopicID, topic string) {
	for _, name := range format.AmbiguousNames() {
		if b.origin(id, name) == format.Unknown {
			continue
		}
		if _, err := b.propose(ctx, &meta.SetEntry{Space: originSpace, Key: originKey(id, name), Delete: true}); err != nil {
			b.o.Logger.Warn("config origins of a deleted topic are left in the metadata", "topic", topic, "error", err)
			return
		}
	}
}

// reviewOrigins wakes originReviewer if one of the topics needs it.
func (b *Broker) reviewOrigins(topics []*entry) {
	for _, e := range topics {
		if len(b.unconfirmed(e.topic.ID, e.topic.Configs)) > 0 {
			select {
			case b.originsDue <- struct{}{}:
			default:
			}
			return
		}
	}
}

// originReviewer records the origins of values that older releases have stored, and
// warns about those that are not Current, until Close.
func (b *Broker) originReviewer() {
	var warned map[string]bool
	var retry <-chan time.Time
	for {
		select {
		case <-b.originsDue:
		case <-retry:
		case <-b.ctx.Done():
			return
		}
		topics := b.dir.all()
		err := b.recoverOrigins(b.ctx, topics)
		if b.ctx.Err() != nil {
			return
		}
		if err != nil {
			b.o.Logger.Warn("origins of topic configs could not be recorded; retrying", "error", err)
			retry = time.After(originRetry)
		}
		warned = b.warnUnconfirmed(topics, warned)
	}
}

// history is implemented by *raft.Node.
type history interface {
	History(ctx context.Context, visit func(meta.Request, meta.Command)) error
}

// recoverOrigins looks for the commands that set the values: each is encoded in the
// version that was agreed at the time. A restore proves nothing, because it copies
// values of any age. Nodes compact their logs independently, so a result takes
// effect only through the metadata.
func (b *Broker) recoverOrigins(ctx context.Context, topics []*entry) error {
	log, ok := b.meta.(history)
	if !ok {
		return nil
	}
	type setting struct {
		topic       TopicID
		name, value string
	}
	found := map[setting]format.Origin{}
	err := log.History(ctx, func(req meta.Request, cmd meta.Command) {
		var id TopicID
		var set map[string]string
		switch c := cmd.(type) {
		case *meta.CreateTopic:
			id, set = c.ID, c.Configs
		case *meta.AlterConfig:
			id, set = c.ID, c.Set
		}
		origin := format.Legacy
		if format.KafkaConfigs.Allowed(req.Version) {
			origin = format.Current
		}
		for name, value := range set {
			if format.Ambiguous(name, value) {
				found[setting{id, name, value}] = origin
			}
		}
	})
	if err != nil {
		return err
	}
	for _, e := range topics {
		t := &e.topic
		for _, name := range b.unconfirmed(t.ID, t.Configs) {
			if origin := found[setting{t.ID, name, t.Configs[name]}]; origin > b.origin(t.ID, name) {
				if err := b.setOrigin(ctx, t.ID, name, origin); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// warnUnconfirmed warns once per value. It takes its previous result.
func (b *Broker) warnUnconfirmed(topics []*entry, warned map[string]bool) map[string]bool {
	next := map[string]bool{}
	for _, e := range topics {
		t := &e.topic
		for _, name := range b.unconfirmed(t.ID, t.Configs) {
			stored := t.Configs[name]
			key := originKey(t.ID, name) + "=" + stored
			if next[key] = true; warned[key] {
				continue
			}
			b.o.Logger.Warn("topic config may date from a release in which it had another meaning",
				"topic", t.Name, "config", name, "stored", stored, "effective", format.Effective(name, stored, b.origin(t.ID, name)),
				"remedy", "with chronik topic alter, set the effective value to keep this behavior; or, once all nodes are upgraded, "+
					"set the stored value again to get Kafka's meaning (a retention of 0 deletes all records)")
		}
	}
	return next
}
