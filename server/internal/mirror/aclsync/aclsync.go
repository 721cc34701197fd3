// Package aclsync copies the ACLs of mirrored topics and groups from a mirror's source.
//
// A copied ACL's metadata entry also names the mirrors that need it, so an ACL and its ownership are written,
// backed up and deleted together. An entry without such names is an operator's, and is never changed. An operator
// who creates a copied ACL again overwrites the names, and so takes it over.
package aclsync

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/security"
)

var (
	errNoSecret     = errors.New("this cluster cannot store ACLs: start its nodes with --secret-file, or mirror without ACLs")
	errNotUpgraded  = errors.New("this cluster cannot store copied ACLs until all of its nodes run this release")
	errNoAuthorizer = errors.New("the source has no authorizer, so it has no ACLs: enable one there, or mirror without ACLs")
)

// Syncer copies ACLs into this cluster. Calls of Sync for the same mirror must not overlap.
type Syncer struct {
	log      *metalog.Log
	security *security.Service
	updating *semaphore.Weighted
}

// New returns a Syncer. The security service may be nil, and Check then fails.
func New(log *metalog.Log, security *security.Service) *Syncer {
	return &Syncer{log: log, security: security, updating: semaphore.NewWeighted(1)}
}

// Check returns nil if this cluster can store ACLs, and otherwise an error that says what to do.
func (s *Syncer) Check() error {
	switch {
	case s.security == nil || !s.security.HasSecret():
		return errNoSecret
	case !s.log.Allows(format.Mirrors):
		return errNotUpgraded
	}
	return nil
}

// Request describes one copy.
type Request struct {
	Mirror string
	Source *kgo.Client
	// Topics are being mirrored now. The ACLs of other topics are left alone. Without topics, so are those of groups.
	Topics []string
	// Frozen are the mirror's promoted, paused and stopped topics, and Foreign the cluster's other ones.
	Frozen, Foreign []string
	// An ACL within TopicPatterns is copied as it is written, unless that changes a frozen or foreign topic.
	TopicPatterns, ExcludedTopics []string
	// MatchGroup reports whether a name matches GroupPatterns, in which * stands for any text.
	MatchGroup    func(string) bool
	GroupPatterns []string
	// CopiedBefore reports whether an earlier copy has included a topic.
	CopiedBefore func(topic string) bool
	// Promoting selects the topics on which fences do not apply.
	Promoting func(topic string) bool
	// IsFence reports whether a revocation of Write only keeps producers from the source.
	IsFence func(Event) (bool, error)
	Now     func() time.Time
}

func (r *Request) sortTopics() {
	for _, topics := range []*[]string{&r.Topics, &r.Frozen, &r.Foreign} {
		*topics = slices.Sorted(slices.Values(*topics))
	}
}

// Result describes the source's ACLs on the mirrored topics and groups.
type Result struct {
	Count   int      // the local ACLs that stand for them
	Skipped []string // "ACL: reason", sorted
	// Narrowed ACLs apply to fewer names here. Omitted ones are on resources that are not mirrored. Both are sorted.
	Narrowed, Omitted []string
}

// Sync makes the mirror's ACLs equal to the source's. It changes nothing if it cannot read the source completely.
func (s *Syncer) Sync(ctx context.Context, r Request) (Result, error) {
	if err := s.Check(); err != nil {
		return Result{}, err
	}
	source, err := readACLs(ctx, r.Source)
	if err != nil || len(r.Topics) == 0 {
		return Result{}, err
	}
	groups, err := groupScope(ctx, &r)
	if err != nil {
		return Result{}, err
	}
	r.sortTopics()
	events, err := s.record(ctx, &r, source)
	if err != nil {
		return Result{}, fmt.Errorf("record the source's ACLs: %w", err)
	}
	undos, err := undone(&r, events)
	if err != nil {
		return Result{}, err
	}
	var res Result
	err = s.update(ctx, r.Mirror, func(stored map[string]entry) ([]change, error) {
		p, err := newPlan(&r, source, groups, stored, undos)
		if err != nil {
			return nil, err
		}
		res = p.result()
		return p.changes(), nil
	})
	return res, err
}

// Confine narrows the copied ALLOWs that match a foreign topic. It does not need the source.
func (s *Syncer) Confine(ctx context.Context, r Request) error {
	if len(r.Foreign) == 0 {
		return nil
	}
	r.sortTopics()
	return s.update(ctx, r.Mirror, func(stored map[string]entry) ([]change, error) { return confine(&r, stored) })
}

// Forget turns a deleted mirror's ACLs into ordinary ones, which no other mirror removes either. An abandoned
// mirror leaves an ALLOW on a prefix or wildcard only if it matches one of the sorted promoted topics.
func (s *Syncer) Forget(ctx context.Context, mirror string, abandoned bool, promoted []string) error {
	err := s.update(ctx, mirror, func(stored map[string]entry) (changes []change, _ error) {
		for _, e := range stored {
			switch {
			case !e.ownedBy(mirror):
			case abandoned && e.Type == auth.Topic && !e.Deny && !isName(e.Pattern) && len(matching(e.Pattern, promoted)) == 0:
				changes = append(changes, e.release(mirror))
			default:
				e.Mirrors = nil
				changes = append(changes, change{entry: e})
			}
		}
		return changes, nil
	})
	return errors.Join(err, s.forgetHistory(ctx, mirror))
}

// entry is a value of auth.ACLSpace. Package auth ignores Mirrors.
type entry struct {
	auth.ACL
	Mirrors []string `json:"mirrors,omitempty"`

	version uint64 // 0 if the entry does not exist
}

func (e *entry) ownedBy(mirror string) bool { return slices.Contains(e.Mirrors, mirror) }

// release returns the change that removes an owner, and the entry with its last one.
func (e entry) release(mirror string) change {
	e.Mirrors = slices.DeleteFunc(slices.Clone(e.Mirrors), func(name string) bool { return name == mirror })
	return change{entry: e, remove: len(e.Mirrors) == 0}
}

// change replaces or deletes an entry, provided that it still has its version.
type change struct {
	entry
	remove bool
}

// update writes the changes that plan returns, in order. After a concurrent change it plans again.
func (s *Syncer) update(ctx context.Context, mirror string, plan func(stored map[string]entry) ([]change, error)) error {
	err := s.updating.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	defer s.updating.Release(1)
	err = s.log.Update(ctx, func() error {
		changes, err := plan(s.stored())
		if err != nil {
			return err
		}
		for batch := range slices.Chunk(changes, meta.MaxConditions) {
			if err := s.write(ctx, mirror, batch); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("store the ACLs: %w", err)
	}
	return nil
}

// stored returns the local ACLs by key.
func (s *Syncer) stored() map[string]entry {
	entries := s.log.Entries(auth.ACLSpace)
	stored := make(map[string]entry, len(entries))
	for _, raw := range entries {
		var e entry
		if json.Unmarshal(raw.Value, &e) != nil {
			e = entry{} // has no owner, so it is left alone
		}
		e.version = raw.Version
		stored[raw.Key] = e
	}
	return stored
}

// write applies changes atomically, and audits those that create or delete an ACL.
func (s *Syncer) write(ctx context.Context, mirror string, changes []change) error {
	cmd := &meta.SetEntries{Space: auth.ACLSpace}
	for _, c := range changes {
		next := meta.EntryChange{Key: c.Key()}
		if !c.remove {
			next.Value = auth.Encode(c.entry)
		}
		cmd.Changes = append(cmd.Changes, next)
		cmd.While = append(cmd.While, meta.EntryAt{Space: auth.ACLSpace, Key: next.Key, Version: c.version})
	}
	res, err := s.log.Propose(ctx, cmd)
	if unknown := errors.Is(err, raft.ErrOutcomeUnknown); s.security != nil && (err == nil || unknown) {
		who := &auth.Identity{Principal: "Mirror:" + mirror}
		for _, c := range changes {
			if c.remove {
				s.security.RecordChange(who, "deleting a rule: "+c.String(), unknown)
			} else if c.version == 0 {
				s.security.RecordChange(who, "adding a rule: "+c.String(), unknown)
			}
		}
	}
	if err != nil {
		return err
	}
	return s.log.AwaitIndex(ctx, res.Index)
}
