package aclsync

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Operators revoke Write at the source to fence its producers before a promotion. That is copied like any revocation,
// because no promotion may follow. The history lets a planned promotion undo it.

// historyAge is how long a change is remembered.
const historyAge = 7 * 24 * time.Hour

// Event is the last change of a source's ACL that decides who may write to a mirrored topic.
type Event struct {
	ACL     auth.ACL  `json:"acl"`
	Deleted bool      `json:"deleted,omitempty"`
	At      time.Time `json:"at,omitzero"` // when the mirror saw it; zero if the ACL is older than the history
}

func (e Event) String() string {
	if e.Deleted {
		return "deleted " + e.ACL.String()
	}
	return "added " + e.ACL.String()
}

// Among returns the sorted topics that the ACL applies to.
func (e Event) Among(topics []string) []string { return matching(e.ACL.Pattern, topics) }

func (e Event) revokes() bool {
	return !e.At.IsZero() && e.Deleted != e.ACL.Deny && e.ACL.Operation == auth.Write
}

func (e Event) grants() bool { return !e.At.IsZero() && e.Deleted == e.ACL.Deny }

// Revocations returns the recent changes with which a mirror's source has revoked Write.
func (s *Syncer) Revocations(mirror string) []Event {
	events, _ := s.history(mirror)
	return slices.DeleteFunc(slices.Collect(maps.Values(events)), func(e Event) bool { return !e.revokes() })
}

// historyPrefix begins the keys of a mirror's events. As a key, it marks that the history is complete.
func historyPrefix(mirror string) string { return mirror + "/" }

func (s *Syncer) history(mirror string) (events map[auth.ACL]Event, begun bool) {
	events = map[auth.ACL]Event{}
	for _, raw := range s.log.Entries(spaces.MirrorACLs) {
		var e Event
		if key, own := strings.CutPrefix(raw.Key, historyPrefix(mirror)); own && key == "" {
			begun = true
		} else if own && json.Unmarshal(raw.Value, &e) == nil {
			events[e.ACL] = e
		}
	}
	return events, begun
}

// record stores how the source's ACLs have changed, and returns the history.
func (s *Syncer) record(ctx context.Context, r *Request, source []auth.ACL) (map[auth.ACL]Event, error) {
	old, begun := s.history(r.Mirror)
	next, now := map[auth.ACL]Event{}, r.Now()
	topics := slices.Sorted(slices.Values(slices.Concat(r.Topics, r.Frozen)))
	for _, a := range source {
		e, known := old[a]
		covered := matching(a.Pattern, topics)
		if !known && (len(covered) == 0 || a.Operation != auth.Write && a.Operation != auth.All || !storable(a)) {
			continue
		}
		if !known || e.Deleted {
			e = Event{ACL: a}
			if begun && slices.ContainsFunc(covered, r.CopiedBefore) {
				e.At = now
			}
		} else if now.Sub(e.At) > historyAge {
			e.At = time.Time{}
		}
		next[a] = e
	}
	if len(next) > maxACLs {
		return nil, errTooMany
	}
	var changes []meta.EntryChange
	for a, e := range old {
		switch _, exists := next[a]; {
		case exists:
		case len(next) >= 2*maxACLs || e.Deleted && now.Sub(e.At) > historyAge:
			changes = append(changes, meta.EntryChange{Key: historyPrefix(r.Mirror) + a.Key()})
		case e.Deleted:
			next[a] = e
		default:
			next[a] = Event{ACL: a, Deleted: true, At: now}
		}
	}
	for a, e := range next {
		if e != old[a] {
			changes = append(changes, meta.EntryChange{Key: historyPrefix(r.Mirror) + a.Key(), Value: auth.Encode(e)})
		}
	}
	if !begun {
		changes = append(changes, meta.EntryChange{Key: historyPrefix(r.Mirror), Value: []byte("{}")})
	}
	return next, s.log.SetEntries(ctx, spaces.MirrorACLs, changes)
}

func (s *Syncer) forgetHistory(ctx context.Context, mirror string) error {
	var changes []meta.EntryChange
	for _, e := range s.log.Entries(spaces.MirrorACLs) {
		if strings.HasPrefix(e.Key, historyPrefix(mirror)) {
			changes = append(changes, meta.EntryChange{Key: e.Key})
		}
	}
	return s.log.SetEntries(ctx, spaces.MirrorACLs, changes)
}

// undo is an event that does not apply to some topics, which are sorted.
type undo struct {
	Event
	topics []string
}

// undone returns the fences among the events. It adds the later grants that a fence restricts, because undoing only
// the fence would permit a write that the source never has.
func undone(r *Request, events map[auth.ACL]Event) (map[auth.ACL]undo, error) {
	all, fences := map[auth.ACL]undo{}, map[string][]Event{}
	for a, e := range events {
		if !e.revokes() {
			continue
		}
		for _, topic := range e.Among(r.Topics) {
			if fence, err := r.IsFence(topic, e.At); err != nil {
				return nil, err
			} else if fence {
				all[a], fences[topic] = undo{e, append(all[a].topics, topic)}, append(fences[topic], e)
			}
		}
	}
	for a, e := range events {
		if !e.grants() {
			continue
		}
		depends := func(fence Event) bool {
			return !e.At.Before(fence.At) && a.Deny != fence.ACL.Deny && (a.Deny && restricts(a, fence.ACL) || !a.Deny && restricts(fence.ACL, a))
		}
		for _, topic := range e.Among(r.Topics) {
			if slices.ContainsFunc(fences[topic], depends) {
				all[a] = undo{e, append(all[a].topics, topic)}
			}
		}
	}
	return all, nil
}
