// Package spaces declares every space of metadata entries (meta.Entry): the format that it needs, whether backups
// include it, its secrets, and how it is restored. Every release replicates, backs up and restores the entries of a
// space that it does not know, and otherwise ignores them.
package spaces

import (
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// The names of the broker's spaces, which are stored. Packages meta and auth name their own.
const (
	Queues         = "queues"          // one entry for each queue; see package queue
	QueueGuard     = "queue-guard"     // one empty entry, whose version orders changes that involve several queues
	Schemas        = "schemas"         // the schema registry; see server/schema/FORMAT.md
	Mirrors        = "mirrors"         // definitions, and the state of their topics; see server/internal/mirror/FORMAT.md
	MirrorProgress = "mirror-progress" // what partition leaders know about a mirror's source
	Schedules      = "schedules"       // definitions; see server/internal/schedule/FORMAT.md
	ScheduleState  = "schedule-state"  // the state of their runs
	Requests       = "requests"        // recent administrative requests with an Idempotency-Key; see package requestlog
	ObjectStore    = "object-store"    // the state of the continuous backup; see package continuous
	Spread         = "spread"          // the request and the moves of a spread
	Waiting        = "waiting"         // by node, a JSON list of the partitions that it leads while it waits for other replicas' logs
	Barrier        = "barrier"         // no entries; deleting one is a metadata write that changes nothing
	Restore        = "restore"         // the entry RestoreKey
	// Listeners has an entry for each node with listener names, TLS or push. They are not
	// part of the registration, which older releases must be able to decode.
	Listeners = "listeners"
	// Compacted has an entry for each topic id whose cleanup.policy has changed to or from
	// compact. Replicas that had compacted to different points stay different after such a change.
	Compacted = "compacted"
	// Layouts has an entry for each topic id with the topic's former partition counts, separated by commas,
	// the latest last. The names of its former partitioners are in the same list; older releases skip them.
	Layouts = "partitions"
	// Origins holds the format.Origin of topic config values whose meaning differs between
	// releases. Current stays true when the value is changed again, because a cluster's version
	// never falls. That holds for one cluster only, so Current is stored with the cluster's id.
	Origins = "config-origin"
)

const (
	// SchemaStateKey is the entry that every change of the registry writes, so its version orders them.
	SchemaStateKey = "state"
	// RestoreKey is the entry that has the backup's id while a restore is in progress.
	RestoreKey = "backup"
)

// Space is a row of the table.
type Space struct {
	Name string
	// Format must be allowed before an entry is stored. It is 0 if every release tolerates the entries.
	Format format.Feature
	// BackedUp is false if the entries describe this cluster and its nodes, and so would be wrong in another.
	BackedUp bool
}

var table = []Space{
	{Name: auth.UserSpace, Format: format.Accounts, BackedUp: true},
	{Name: auth.TokenSpace, Format: format.Accounts, BackedUp: true},
	{Name: auth.ACLSpace, Format: format.Accounts, BackedUp: true},
	{Name: auth.QuotaSpace, Format: format.Accounts, BackedUp: true},
	{Name: auth.LogoutSpace, Format: format.ProviderLogouts, BackedUp: true},
	{Name: Layouts, BackedUp: true},
	{Name: Origins, BackedUp: true},
	{Name: Queues, Format: format.Queues, BackedUp: true},
	{Name: MirrorProgress, Format: format.Mirrors, BackedUp: true},
	{Name: Mirrors, Format: format.Mirrors, BackedUp: true},
	{Name: Schemas, Format: format.Schemas, BackedUp: true},
	{Name: ScheduleState, Format: format.Schedules, BackedUp: true},
	{Name: Schedules, Format: format.Schedules, BackedUp: true},

	{Name: auth.PolicySpace, Format: format.Accounts},
	{Name: meta.VersionSpace},
	{Name: meta.FullSpace},
	{Name: meta.DownSpace},
	{Name: meta.RackSpace, Format: format.Racks},
	{Name: meta.TopicRestoreSpace, Format: format.ContinuousBackup},
	{Name: meta.EpochSpace, Format: format.ContinuousBackup},
	{Name: meta.RemoteSpace, Format: format.TieredStorage},
	{Name: QueueGuard, Format: format.Queues},
	{Name: Requests, Format: format.RequestResults},
	{Name: ObjectStore, Format: format.ContinuousBackup},
	{Name: Spread, Format: format.Racks},
	{Name: Waiting},
	{Name: Barrier},
	{Name: Restore},
	{Name: Listeners},
	{Name: Compacted},
}

// All returns every declared space.
func All() []Space { return slices.Clone(table) }

// Of returns the space with this name. An undeclared one comes from a later release, and is kept as it is.
func Of(name string) Space {
	if i := slices.IndexFunc(table, func(s Space) bool { return s.Name == name }); i >= 0 {
		return table[i]
	}
	return Space{Name: name, BackedUp: true}
}
