// Package mirrors stores the catalog of mirrors in metadata entries. ../../mirror/FORMAT.md describes them.
package mirrors

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// Catalog is the state of all mirrors. It is immutable, except within Store.Update.
type Catalog struct {
	Version uint64 // the Raft index of the last change
	State
	Mirrors map[string]*Mirror

	edited map[string]bool
}

// State is what belongs to no single mirror.
type State struct {
	// Importing is set before a mirror puts the schema registry in IMPORT mode, and cleared after it has left that mode.
	Importing bool `json:"importing"`
}

// Mirror is one mirror with its topics.
type Mirror struct {
	Name string
	Definition
	Topics     map[string]Topic
	Partitions map[mirrorspec.SourcePartition]Partition // only those with a state
}

// Definition is the entry of a mirror.
type Definition struct {
	ID              uuid.UUID           `json:"id"`
	Revision        int64               `json:"revision"` // counts the requests that have changed it
	Settings        mirrorspec.Settings `json:"settings"`
	CreatedAt       time.Time           `json:"created_at"`
	SourceClusterID string              `json:"source_cluster_id"`
	Paused          bool                `json:"paused,omitempty"`
	Restored        bool                `json:"restored,omitempty"` // it is paused because it was restored from a backup
	Promoted        bool                `json:"promoted,omitempty"` // all its topics are, and it copies no new ones
	Promotion       Promotion           `json:"promotion,omitzero"`
	LastSync        LastSync            `json:"last_sync,omitzero"`
	Standby         Standby             `json:"standby,omitzero"`
	// WideACLs allows copied ACLs on topic prefixes and wildcards. Only a request sets it, so that an upgrade widens nothing.
	WideACLs bool `json:"wide_acls,omitempty"`
	// SourceBrokers are addresses that the source has last advertised. They stand in for listed ones that are down.
	SourceBrokers []string `json:"source_brokers,omitempty"`
}

// Standby is the state of a mirror whose settings have Standby.
type Standby struct {
	AccountsOf string `json:"accounts_of,omitempty"` // see readonly.Standby
	// Adopting is set until the local topics are prefixes of the source's. SetAside says what that has removed.
	Adopting  bool      `json:"adopting,omitempty"`
	AdoptedAt time.Time `json:"adopted_at,omitzero"`
	SetAside  []string  `json:"set_aside,omitempty"`
	// SourceMark is that of the last feed.Cursor whose topics are all linked. Halted is why the source must not be followed.
	SourceMark uint64 `json:"source_mark,omitempty"`
	Halted     string `json:"halted,omitempty"`
	// Takeover and Epoch are the id and the first leader epoch of a committed promotion. Writable is its last step.
	Takeover int64 `json:"takeover,omitempty"`
	Epoch    int32 `json:"epoch,omitempty"`
	Writable bool  `json:"writable,omitempty"`
	// LastSchemaID is the highest id that the source may have assigned by then.
	LastSchemaID int32 `json:"last_schema_id,omitempty"`
	// Detached has the CRC-32 of each group whose offsets were deleted after a planned promotion.
	Detached []uint32 `json:"detached,omitempty"`
}

// maxDetached keeps the definition within the size of an entry. From then on, every group counts as detached.
const maxDetached = 1000

// HasDetached reports whether a group must no longer get its commits from the former source.
func (s *Standby) HasDetached(group string) bool {
	return len(s.Detached) >= maxDetached || slices.Contains(s.Detached, crc32.ChecksumIEEE([]byte(group)))
}

// Detach adds a group to Detached, which earlier catalogs may share.
func (s *Standby) Detach(group string) {
	if !s.HasDetached(group) {
		s.Detached = append(slices.Clip(s.Detached), crc32.ChecksumIEEE([]byte(group)))
	}
}

// standby returns the entry that makes the cluster read-only, which is zero if there must be none.
func (c *Catalog) standby() readonly.Standby {
	for name, m := range c.Mirrors {
		if m.Settings.Standby && !m.Standby.Writable {
			return readonly.Standby{Mirror: name, AccountsOf: m.Standby.AccountsOf}
		}
	}
	return readonly.Standby{}
}

// LastSync is what a forced promotion reports. It is stored when the source fails, because the controller may change before then.
type LastSync struct {
	Groups   time.Time `json:"groups,omitzero"`
	Schemas  time.Time `json:"schemas,omitzero"`
	ACLs     time.Time `json:"acls,omitzero"`
	Metadata time.Time `json:"metadata,omitzero"`
	State    time.Time `json:"state,omitzero"`
	Clamped  []string  `json:"clamped,omitempty"`
	// Warnings are stored whenever they change. The key is the kind of synchronization.
	Warnings map[string][]string `json:"warnings,omitempty"`
}

// Promotion is the latest promotion. Its topics and partitions are in their own entries.
type Promotion struct {
	mirrorspec.Promotion
	All      bool          `json:"all,omitempty"` // it includes topics that appear while it runs
	QuietFor time.Duration `json:"quiet_for"`
	Deadline time.Time     `json:"deadline"`
	// Frozen stops the copying of its topics. Committed means that they are promoted, and only remain to be made writable.
	Frozen    bool `json:"frozen,omitempty"`
	Committed bool `json:"committed,omitempty"`
	// Earlier are the warnings of earlier forced promotions.
	Earlier []string `json:"earlier,omitempty"`
}

// Running reports whether the promotion has neither completed nor failed.
func (p *Promotion) Running() bool { return p.State == mirrorspec.PromotionRunning }

// Topic is a topic that a mirror copies, or cannot copy.
type Topic struct {
	// Link identifies one copy, and is zero until that begins. A new link must verify the records that it finds.
	Link       uuid.UUID           `json:"link,omitzero"`
	LocalID    uuid.UUID           `json:"local_id,omitzero"`
	Source     mirrorspec.Identity `json:"source"`
	Since      time.Time           `json:"since,omitzero"`
	Partitions int32               `json:"partitions"`        // at the source
	Initial    int32               `json:"initial,omitempty"` // the partitions that the source had when the copy began
	Adopted    int32               `json:"adopted,omitempty"` // the partitions that the local topic had before
	Traits
	SkippedConfigs []string `json:"skipped_configs,omitempty"`
	HasACLs        bool     `json:"has_acls,omitempty"` // they have been copied at least once
	// TrimmedAtSource means that the copy has records below the source's log start.
	TrimmedAtSource bool `json:"trimmed_at_source,omitempty"`

	Paused    bool  `json:"paused,omitempty"`
	Stop      Stop  `json:"stop,omitzero"`
	Promotion int64 `json:"promotion,omitempty"` // the id of the last one that included it
	Promoted  bool  `json:"promoted,omitempty"`
	Forced    bool  `json:"forced,omitempty"` // its promotion was
}

// Linked reports whether a copy into a local topic has begun.
func (t *Topic) Linked() bool { return t.Link != uuid.Nil }

// Traits are what the copying needs to know of the source's configs.
type Traits struct {
	Chronik         bool          `json:"chronik,omitempty"`
	Compacted       bool          `json:"compacted,omitempty"` // now, or at any time since the link
	DeleteRetention time.Duration `json:"delete_retention,omitempty"`
	// Repartition marks a topic of Kafka Streams, which has no retention and deletes the records that it has processed.
	Repartition bool `json:"repartition,omitempty"`
	Standby     bool `json:"standby,omitempty"`
}

// FollowsTrims reports whether the copy deletes the records that the source has deleted.
func (t Traits) FollowsTrims() bool { return t.Repartition || t.Standby }

// Stop is why a topic or partition is not copied. It is zero if it is.
type Stop struct {
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

// Diverged returns the Stop of a copy that differs from its source.
func Diverged(format string, args ...any) Stop {
	return Stop{mirrorspec.Diverged, fmt.Sprintf(format, args...) + divergedRemedy}
}

const divergedRemedy = "; save the local records that you need, then delete the local topic to copy it again"

// Explain returns the detail of a stop, with the remedy for this kind of mirror.
func (m *Mirror) Explain(stop Stop) string {
	if cause, ok := strings.CutSuffix(stop.Detail, divergedRemedy); ok && m.Settings.Standby {
		return cause + "; to set the local records from there on aside and continue, run chronik mirror resume " + m.Name
	}
	return stop.Detail
}

// Partition is the state of a partition that has stopped, has lost records or is promoted.
type Partition struct {
	Stop Stop               `json:"stop,omitzero"`
	Lost []mirrorspec.Range `json:"lost,omitempty"`
	// SkipGap allows skipping one gap. Recheck asks to compare the whole log with the source before it continues.
	SkipGap bool `json:"skip_gap,omitempty"`
	Recheck bool `json:"recheck,omitempty"`
	// RewindAt is when an operator asked a standby to set the diverged records aside.
	RewindAt time.Time `json:"rewind_at,omitzero"`
	// UnverifiedTo is the offset below which a gap may hide a tombstone, or 0.
	UnverifiedTo int64                `json:"unverified_to,omitempty"`
	Promoted     *mirrorspec.Position `json:"promoted,omitempty"`
}

// maxLost limits Partition.Lost. Older ranges are merged, so they then include offsets that were copied.
const maxLost = 16

// Lose records a skipped range.
func (p *Partition) Lose(r mirrorspec.Range) {
	p.Lost = slices.Clone(p.Lost)
	if n := len(p.Lost); n > 0 && p.Lost[n-1].To >= r.From {
		p.Lost[n-1].To = max(p.Lost[n-1].To, r.To)
	} else if p.Lost = append(p.Lost, r); n == maxLost {
		p.Lost[1].From = p.Lost[0].From
		p.Lost = p.Lost[1:]
	}
}

// Edit returns a mirror that may be changed, or nil if there is none. Its slices must be replaced, not modified.
func (c *Catalog) Edit(name string) *Mirror {
	if m := c.Mirrors[name]; m != nil && !c.edited[name] {
		c.Mirrors[name] = &Mirror{Name: name, Definition: m.Definition, Topics: maps.Clone(m.Topics), Partitions: maps.Clone(m.Partitions)}
		c.edited[name] = true
	}
	return c.Mirrors[name]
}

// NewMirror returns a mirror without topics.
func NewMirror(name string, d Definition) *Mirror {
	return &Mirror{Name: name, Definition: d, Topics: map[string]Topic{}, Partitions: map[mirrorspec.SourcePartition]Partition{}}
}

// Importer returns the name of the mirror that imports schemas, or "".
func (c *Catalog) Importer() string {
	for name, m := range c.Mirrors {
		if m.Settings.Schemas != "" && !m.Promoted {
			return name
		}
	}
	return ""
}

// Forget removes a topic and its partitions.
func (m *Mirror) Forget(topic string) {
	for p := range max(m.Topics[topic].Partitions, m.Topics[topic].Adopted) {
		delete(m.Partitions, mirrorspec.SourcePartition{Topic: topic, Number: p})
	}
	delete(m.Topics, topic)
}

// Promotes reports whether the running promotion includes a topic.
func (m *Mirror) Promotes(t Topic) bool {
	return m.Promotion.Running() && (t.Promotion == m.Promotion.ID || m.Promotion.All && !t.Promoted)
}

// Copies reports whether the leaders of a topic's partitions should fetch them, unless a partition has stopped.
func (m *Mirror) Copies(t Topic) bool {
	return t.Linked() && !m.Paused && m.Standby.Halted == "" && !t.Paused && !t.Promoted && t.Stop.Reason == "" && !(m.Promotion.Frozen && m.Promotes(t))
}

// StateOf returns the state of a topic, apart from its partitions' stops.
func (m *Mirror) StateOf(t Topic) string {
	switch {
	case m.Promotes(t) && (t.Promoted || m.Promotion.Force || t.Stop.Reason == ""):
		return mirrorspec.Promoting
	case t.Promoted:
		return mirrorspec.Promoted
	case t.Stop.Reason != "":
		return mirrorspec.Stopped
	case m.Paused || t.Paused:
		return mirrorspec.Paused
	}
	return mirrorspec.Mirroring
}

// State returns the state of the mirror as a whole.
func (m *Mirror) State() string {
	switch {
	case m.Promotion.Running():
		return mirrorspec.Promoting
	case m.Promoted:
		return mirrorspec.Promoted
	case m.Paused:
		return mirrorspec.Paused
	}
	return mirrorspec.Mirroring
}

// Promoting reports whether any mirror is being promoted.
func (c *Catalog) Promoting() bool {
	for _, m := range c.Mirrors {
		if m.Promotion.Running() {
			return true
		}
	}
	return false
}
