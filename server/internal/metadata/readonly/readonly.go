// Package readonly says whether a cluster accepts changes. A standby does not, and neither does a source that a
// standby has fenced for a planned promotion. server/internal/mirror/FORMAT.md describes the entries.
package readonly

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// The keys of a Standby in spaces.Mirrors, and of a Fence in spaces.Fence.
const (
	StandbyKey = "/standby"
	FenceKey   = "fence"
)

// Standby names the mirror that fills this cluster.
type Standby struct {
	Mirror string `json:"mirror"`
	// AccountsOf is this cluster's id if the accounts that are older than this entry stay.
	AccountsOf string `json:"accounts_of,omitempty"`
}

// Stage is how far a planned promotion has stopped its source. The values are stored.
type Stage int

// A fence passes through these stages in order. It expires unless it is Sealed.
const (
	Draining Stage = iota + 1 // queues deliver nothing, and all else works
	Closing                   // Kafka clients cannot commit offsets, or begin a transaction that the fence would interrupt
	Fenced                    // the cluster is read-only
	Sealed                    // the standby may be writable
)

// Fence is what a standby stores at its source.
type Fence struct {
	Stage   Stage     `json:"stage"`
	Cluster string    `json:"cluster"` // of the standby
	Mirror  uuid.UUID `json:"mirror"`
	Version uint64    `json:"version,omitempty"` // of the entry, which does not store it
	// Follows is the version that this one has replaced, by which a repeated request is recognized.
	Follows uint64 `json:"follows,omitempty"`
}

// IsOf reports whether both are from the same standby. A restore of its backup has the same mirror.
func (f Fence) IsOf(other Fence) bool { return f.Mirror == other.Mirror && f.Cluster == other.Cluster }

// State is zero in a cluster that accepts changes and delivers jobs.
type State struct {
	Standby Standby
	Fence   Fence
	// ownBelow is the version below which an account is the standby's own.
	ownBelow uint64
}

// Of reads the state. A restore of a standby's backup must be able to finish, so it is zero until then.
func Of(img *meta.Image) (s State) {
	if _, restoring := img.Entry(spaces.Restore, spaces.RestoreKey); restoring {
		return s
	}
	if e, ok := img.Entry(spaces.Mirrors, StandbyKey); ok {
		s.Standby = decode[Standby](e)
		if s.Standby.AccountsOf == img.ClusterID() {
			s.ownBelow = e.Version
		}
	}
	if e, ok := img.Entry(spaces.Fence, FenceKey); ok {
		s.Fence = decode[Fence](e)
		s.Fence.Version = e.Version
	}
	return s
}

// MirrorOf returns the name of a standby's mirror, even during a restore. It is empty in any other cluster.
func MirrorOf(img *meta.Image) string {
	if e, ok := img.Entry(spaces.Mirrors, StandbyKey); ok {
		return decode[Standby](e).Mirror
	}
	return ""
}

func decode[T any](e meta.Entry) (value T) {
	if err := json.Unmarshal(e.Value, &value); err != nil {
		panic(fmt.Sprintf("the metadata entry %s %q is corrupt: %v", e.Space, e.Key, err))
	}
	return value
}

// Spaces lists the spaces on which the state depends.
func Spaces() []string { return []string{spaces.Mirrors, spaces.Fence, spaces.Restore} }

// Reason says why the cluster is read-only, or is empty.
func (s State) Reason() string {
	switch {
	case s.Standby.Mirror != "":
		return "it is a standby; use its source, or run chronik mirror promote " + s.Standby.Mirror
	case s.Fence.Stage == Fenced:
		return "its standby " + s.Fence.Cluster + " is being promoted; retry, and then use that cluster"
	case s.Fence.Stage == Sealed:
		return "its standby " + s.Fence.Cluster + " has taken over; use that cluster"
	}
	return ""
}

// Err returns a partition.ErrReadOnly, or nil.
func (s State) Err() error {
	if reason := s.Reason(); reason != "" {
		return fmt.Errorf("%w: %s", partition.ErrReadOnly, reason)
	}
	return nil
}

// Owns reports whether an entry is an account that the standby had before, and that its source has never replaced.
func (s State) Owns(e meta.Entry) bool {
	return e.Version < s.ownBelow && spaces.Of(e.Space).Restore == spaces.KeepAccounts
}

type exemptKey struct{}

// Exempt returns a context for the changes of a standby's own mirror.
func Exempt(ctx context.Context) context.Context { return context.WithValue(ctx, exemptKey{}, true) }

// IsExempt reports whether ctx is from Exempt.
func IsExempt(ctx context.Context) bool { return ctx.Value(exemptKey{}) != nil }

// Log is the metadata log.
type Log interface {
	outcome.Proposer
	View(func(*meta.Image))
	Await(ctx context.Context, index uint64) error
}

// Propose is outcome.Propose, but a read-only cluster rejects the commands that change what a standby copies.
func Propose(ctx context.Context, log Log, cmd meta.Command) (meta.Result, error) {
	var s State
	var copied, followed bool
	log.View(func(img *meta.Image) {
		s = Of(img)
		_, followed = img.Entry(spaces.StandbyMark, spaces.StandbyMark)
		copied = !IsExempt(ctx) && s.changesCopy(img, cmd)
	})
	if copied && s.Reason() != "" {
		return meta.Result{}, s.Err()
	}
	res, err := outcome.Propose(ctx, log, cmd)
	if copied && followed && err == nil { // a standby's last copy has all that precedes its seal
		if err := log.Await(ctx, res.Index); err != nil {
			return res, fmt.Errorf("%w: %v", raft.ErrOutcomeUnknown, err)
		}
		log.View(func(img *meta.Image) { s = Of(img) })
		if s.Fence.Stage == Sealed && s.Fence.Version < res.Index {
			err = fmt.Errorf("%w: %v", raft.ErrOutcomeUnknown, s.Err())
		}
	}
	return res, err
}

func (s State) changesCopy(img *meta.Image, cmd meta.Command) bool {
	switch c := cmd.(type) {
	case *meta.CreatePartitions, *meta.MapProducer, *meta.BeginTopicRestore:
		return true
	case *meta.CreateTopic:
		return !c.Internal
	case *meta.DeleteTopic:
		return s.copies(img, c.ID)
	case *meta.RetireTopic:
		return s.copies(img, c.ID)
	case *meta.AlterConfig:
		return (c.ID == meta.ID{} || s.copies(img, c.ID)) && slices.ContainsFunc(slices.AppendSeq(slices.Clone(c.Remove), maps.Keys(c.Set)), CopiesConfig)
	case *meta.SetEntries:
		return spaces.Of(c.Space).Copied()
	case *meta.SetEntry:
		if c.Space == spaces.Restore { // the request that has ended a restore may be retried
			return !c.Delete
		}
		e, exists := img.Entry(c.Space, c.Key)
		// A former source still serves reads, and no longer learns of revocations.
		revokes := s.Fence.Stage == Sealed && s.Standby.Mirror == "" && (c.Space == auth.UserSpace || c.Space == auth.TokenSpace)
		return spaces.Of(c.Space).Copied() && !(c.Delete && (revokes || exists && s.Owns(e)))
	}
	return false
}

// CopiesConfig is false for the configs of one node, and for those that Kafka's reassignment tool sets.
func CopiesConfig(name string) bool { return !strings.Contains(name, "/") && !topicconfig.Idle(name) }

// copies is false for an internal topic, and for one that only the standby has.
func (s State) copies(img *meta.Image, id meta.ID) bool {
	t, ok := img.TopicByID(id)
	if !ok || t.Internal || s.Standby.Mirror == "" {
		return ok && !t.Internal
	}
	type link struct {
		LocalID uuid.UUID `json:"local_id"`
	}
	e, ok := img.Entry(spaces.Mirrors, s.Standby.Mirror+"/"+t.Name)
	return ok && decode[link](e).LocalID == uuid.UUID(id)
}
