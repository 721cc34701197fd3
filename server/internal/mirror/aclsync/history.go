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

const (
	// historyAge is how long a change is remembered.
	historyAge = 7 * 24 * time.Hour
	// maxGap is the time between two copies beyond which the time of a change is unknown.
	maxGap = 15 * time.Minute
)

// mark exists once a mirror's history is complete.
type mark struct {
	ReadAt time.Time `json:"read_at"` // It trails the last copy by up to a third of maxGap.
}

// Event is the last change of a source's ACL that decides who may write to a mirrored topic.
type Event struct {
	ACL     auth.ACL  `json:"acl"`
	Deleted bool      `json:"deleted,omitempty"`
	At      time.Time `json:"at,omitzero"` // when the mirror saw it; zero if the ACL is older than the history
	// Previous is the At of the change before this one.
	Previous time.Time `json:"previous,omitzero"`
	// Late means that the change may be much older than At.
	Late bool `json:"late,omitempty"`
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

// Revocation is a recent change with which a mirror's source has revoked Write.
type Revocation struct {
	Event
	Undone []string // the sorted topics on which it does not apply here
}

// Revocations needs the request's Mirror, sorted Topics, Promoting and IsFence. With an error, none is undone.
func (s *Syncer) Revocations(r *Request) (list []Revocation, _ error) {
	events, _ := s.history(r.Mirror)
	undos, err := undone(r, events)
	for a, e := range events {
		if e.revokes() {
			list = append(list, Revocation{e, undos[a].topics})
		}
	}
	return list, err
}

// historyPrefix begins the keys of a mirror's events, and is the key of its mark.
func historyPrefix(mirror string) string { return mirror + "/" }

func (s *Syncer) history(mirror string) (events map[auth.ACL]Event, last mark) {
	events = map[auth.ACL]Event{}
	for _, raw := range s.log.Entries(spaces.MirrorACLs) {
		var e Event
		if key, own := strings.CutPrefix(raw.Key, historyPrefix(mirror)); own && key == "" {
			_ = json.Unmarshal(raw.Value, &last) // Without a mark, the history begins again.
		} else if own && json.Unmarshal(raw.Value, &e) == nil {
			events[e.ACL] = e
		}
	}
	return events, last
}

func decidesWrite(a auth.ACL, topics []string) bool {
	return (a.Operation == auth.Write || a.Operation == auth.All) && len(matching(a.Pattern, topics)) > 0 && storable(a)
}

// baseline derives the start of a history from the local ACLs. A release without histories has copied each ACL to the
// names of its topics, and may have held changes back for a promotion.
func baseline(r *Request, source []auth.ACL, stored map[string]entry) map[auth.ACL]Event {
	events, explained := map[auth.ACL]Event{}, map[auth.ACL]bool{}
	copied := slices.DeleteFunc(slices.Clone(r.Topics), func(topic string) bool { return !r.CopiedBefore(topic) })
	for _, a := range source {
		missing := func(topic string) bool { return stored[on(a, literal(auth.Topic, topic)).Key()].version == 0 }
		covered := matching(a.Pattern, copied)
		if !decidesWrite(a, copied) && !decidesWrite(a, r.Frozen) || unsupported(a) == "" && slices.ContainsFunc(covered, missing) {
			continue
		}
		events[a] = Event{ACL: a}
		for _, topic := range covered {
			explained[on(a, literal(auth.Topic, topic))] = true
		}
	}
	for _, e := range stored {
		if e.ownedBy(r.Mirror) && decidesWrite(e.ACL, copied) && !explained[e.ACL] {
			events[e.ACL] = Event{ACL: e.ACL}
		}
	}
	return events
}

// record stores how the source's ACLs have changed, and returns the history.
func (s *Syncer) record(ctx context.Context, r *Request, source []auth.ACL) (map[auth.ACL]Event, error) {
	saved, last := s.history(r.Mirror)
	old, next, now := saved, map[auth.ACL]Event{}, r.Now()
	if last.ReadAt.IsZero() {
		old = baseline(r, source, s.stored())
		maps.Copy(old, saved)
	}
	changed := func(a auth.ACL, deleted bool) Event {
		heldBack := last.ReadAt.IsZero() && slices.ContainsFunc(matching(a.Pattern, r.Topics), r.Promoting)
		return Event{ACL: a, Deleted: deleted, At: now, Previous: old[a].At, Late: now.Sub(last.ReadAt) > maxGap && !heldBack}
	}
	topics := slices.Sorted(slices.Values(slices.Concat(r.Topics, r.Frozen)))
	for _, a := range source {
		e, known := old[a]
		switch {
		case !known && !decidesWrite(a, topics):
			continue
		case (!known || e.Deleted) && slices.ContainsFunc(matching(a.Pattern, topics), r.CopiedBefore):
			e = changed(a, false)
		case !known || e.Deleted || now.Sub(e.At) > historyAge:
			e = Event{ACL: a}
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
			next[a] = changed(a, true)
		}
	}
	for a, e := range next {
		if e != saved[a] {
			changes = append(changes, meta.EntryChange{Key: historyPrefix(r.Mirror) + a.Key(), Value: auth.Encode(e)})
		}
	}
	if now.Sub(last.ReadAt) > maxGap/3 {
		changes = append(changes, meta.EntryChange{Key: historyPrefix(r.Mirror), Value: auth.Encode(mark{now})})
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

// undone returns the fences among the events, and all grants since a topic's first fence. So nobody may write here who
// could not write at the source just before that fence.
func undone(r *Request, events map[auth.ACL]Event) (map[auth.ACL]undo, error) {
	promoting := slices.DeleteFunc(slices.Clone(r.Topics), func(topic string) bool { return !r.Promoting(topic) })
	fences, fencedAt := map[auth.ACL]bool{}, map[string]time.Time{}
	for a, e := range events {
		if !e.revokes() || e.Late || len(e.Among(promoting)) == 0 {
			continue
		}
		fence, err := r.IsFence(e)
		if err != nil {
			return nil, err
		}
		fences[a] = fence
		for _, topic := range e.Among(promoting) {
			if first, fenced := fencedAt[topic]; fence && (!fenced || e.At.Before(first)) {
				fencedAt[topic] = e.At
			}
		}
	}
	all := map[auth.ACL]undo{}
	for a, e := range events {
		for _, topic := range e.Among(promoting) {
			if first, fenced := fencedAt[topic]; fenced && (fences[a] && e.Previous.Before(first) || e.grants() && !e.At.Before(first)) {
				all[a] = undo{e, append(all[a].topics, topic)}
			}
		}
	}
	return all, nil
}
