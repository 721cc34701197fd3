package mirror

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// producersPerCommand keeps a command of long names within a transaction of the metadata store.
const producersPerCommand = 400

// copyMetadata stores what has changed. Entries come first, so that no topic is readable before its ACLs apply.
func (s *standby) copyMetadata(ctx context.Context, m *mirrors.Mirror) (result synced, err error) {
	if s.cluster.Users {
		if err := s.o.Security.FollowPolicy(ctx, s.cluster.Enforced); err != nil {
			return result, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.staleSpaces)) {
		if spaces.Of(name).Standby == spaces.AtOnce {
			if err := s.copySpace(ctx, spaceCopy{name, s.spaces[name]}); err != nil {
				return result, err
			}
			delete(s.staleSpaces, name)
		}
	}
	secret := spaceCopy{Space: spaces.SourceSecret, values: map[string][]byte{spaces.SourceSecret: s.secret}}
	err = cmp.Or(s.copySpace(ctx, secret), s.copyConfigs(ctx), s.copyProducers(ctx))
	if err == nil && s.staleTopics {
		err = s.copyTopics(ctx, m)
		s.staleTopics = err != nil
	}
	if err == nil && m.Standby.SourceMark != s.cursor.Mark {
		err = s.update(ctx, func(m *mirrors.Mirror) error { m.Standby.SourceMark = s.cursor.Mark; return nil })
	}
	result.count = len(s.sourceTopics)
	for _, entries := range s.spaces {
		result.count += len(entries)
	}
	for _, name := range slices.Sorted(maps.Keys(s.cluster.Mirrors)) {
		result.skipped = append(result.skipped, fmt.Sprintf("the source's mirror %s: its topics become writable here; continue it with a new mirror and --adopt", name))
	}
	return result, cmp.Or(err, s.rewindDiverged(ctx, m), s.checkSecretFile(&s.cluster), s.checkNotReplaced())
}

// checkNotReplaced fails if another standby has taken over, because this one would otherwise look up to date.
func (s *standby) checkNotReplaced() error {
	if fence := s.cluster.Fence; fence.Stage == readonly.Sealed && !fence.IsOf(s.fenceAt(0).Fence) {
		return fmt.Errorf("cluster %s has taken over from the source, and its changes are not copied; follow it with chronik mirror create --standby --replace --adopt", fence.Cluster)
	}
	return nil
}

// spaceCopy has the values of one of the source's spaces, by key.
type spaceCopy struct {
	Space  string
	values map[string][]byte
}

// copySpace makes a space equal to the source's, except for the accounts that the standby had before.
func (s *standby) copySpace(ctx context.Context, c spaceCopy) error {
	there := c.values
	state, here := s.meta.ReadOnly(), map[string]meta.Entry{}
	var changes, deletions []meta.EntryChange
	for _, e := range s.meta.Entries(c.Space) {
		here[e.Key] = e
		if _, exists := there[e.Key]; !exists && !state.Owns(e) && (c.Space != spaces.Schemas || e.Key != spaces.SchemaStateKey) {
			deletions = append(deletions, meta.EntryChange{Key: e.Key})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(there)) {
		switch e, exists := here[key]; {
		case exists && !state.Owns(e) && bytes.Equal(e.Value, there[key]):
		case len(there[key]) > 0:
			changes = append(changes, meta.EntryChange{Key: key, Value: there[key]})
		default: // SetEntries would delete it
			if _, err := s.meta.Commit(ctx, &meta.SetEntry{Space: c.Space, Key: key}); err != nil {
				return err
			}
		}
	}
	if c.Space == auth.UserSpace {
		if err := cmp.Or(s.deleteOwnTokens(ctx, state, here, there), s.deleteOwnACLs(ctx, state, here, there)); err != nil {
			return err
		}
	}
	if err := s.meta.SetEntries(ctx, c.Space, append(changes, deletions...)); err != nil {
		return fmt.Errorf("store the source's %s: %w", c.Space, err)
	}
	return nil
}

// deleteOwnTokens precedes a copy of the users. It keeps the standby's own tokens from gaining the
// permissions of the source's user of the same name, and from outlasting that user.
func (s *standby) deleteOwnTokens(ctx context.Context, state readonly.State, here map[string]meta.Entry, there map[string][]byte) error {
	var changes []meta.EntryChange
	accounts := s.o.Security.Accounts()
	admins := accounts.Admins()
	for _, t := range accounts.Tokens() {
		_, copied := s.spaces[auth.TokenSpace][t.ID]
		_, shared := there[t.Owner]
		if !copied && (shared && !slices.Contains(admins, t.Owner) || !shared && !state.Owns(here[t.Owner])) {
			changes = append(changes, meta.EntryChange{Key: t.ID})
		}
	}
	return s.meta.SetEntries(ctx, auth.TokenSpace, changes)
}

// deleteOwnACLs precedes a copy of the users. It keeps only the ACLs of the standby's own users, so that everyone
// else has the same permissions as at the source.
func (s *standby) deleteOwnACLs(ctx context.Context, state readonly.State, here map[string]meta.Entry, there map[string][]byte) error {
	var changes []meta.EntryChange
	for _, e := range s.meta.Entries(auth.ACLSpace) {
		var a auth.ACL
		if _, copied := s.spaces[auth.ACLSpace][e.Key]; copied || !state.Owns(e) || json.Unmarshal(e.Value, &a) != nil {
			continue
		}
		name, isUser := strings.CutPrefix(a.Principal, "User:")
		if _, shared := there[name]; shared || !isUser || !state.Owns(here[name]) {
			s.o.Logger.Warn("a standby deletes its own ACL, which could apply to users of its source", "mirror", s.name, "acl", a.String())
			changes = append(changes, meta.EntryChange{Key: e.Key})
		}
	}
	return s.meta.SetEntries(ctx, auth.ACLSpace, changes)
}

func (s *standby) copyConfigs(ctx context.Context) error {
	var changes map[string]*string
	s.meta.View(func(img *meta.Image) { changes = configChanges(img.ClusterConfigs(), s.configs) })
	if len(changes) == 0 {
		return nil
	}
	return s.meta.ProposeAndAwait(ctx, "store the source's configs", metalog.AlterConfig(server.TopicID{}, changes))
}

func configChanges(here, there map[string]string) map[string]*string {
	changes := map[string]*string{}
	for name := range here {
		changes[name] = nil
	}
	for name, value := range there {
		changes[name] = &value
	}
	maps.DeleteFunc(changes, func(name string, value *string) bool {
		old, set := here[name]
		return !readonly.CopiesConfig(name) || set && value != nil && *value == old
	})
	return changes
}

func (s *standby) copyProducers(ctx context.Context) error {
	var names []meta.Producer
	var next int64
	now := s.now().UnixMilli()
	s.meta.View(func(img *meta.Image) {
		next = img.NextProducer()
		for _, p := range s.producers {
			if here, _ := img.Producer(p.Name, now); here != p && p.ExpiresMs > now {
				names = append(names, p)
			}
		}
	})
	for ; len(names) > 0 || next < s.cursor.NextProducer; next = s.cursor.NextProducer {
		n := min(len(names), producersPerCommand)
		cmd := &meta.CopyProducers{RestoreProducers: meta.RestoreProducers{Next: s.cursor.NextProducer, Names: names[:n]}}
		if err := s.meta.ProposeAndAwait(ctx, "store the source's producer names", cmd); err != nil {
			return err
		}
		names = names[n:]
	}
	clear(s.producers)
	return nil
}
