// Package spaces declares every space, which is one kind of metadata entry (meta.Entry): the data format version that
// the space needs, whether backups include it, which secrets it holds, and how it is restored. Every release
// replicates, backs up and restores the entries of a space that it does not know, and otherwise ignores them.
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
	MirrorACLs     = "mirror-acls"     // when the ACLs on writing have changed at a mirror's source; see package aclsync
	Schedules      = "schedules"       // definitions; see server/internal/schedule/FORMAT.md
	ScheduleState  = "schedule-state"  // the state of their runs
	Requests       = "requests"        // recent administrative requests with an Idempotency-Key; see package requestlog
	ObjectStore    = "object-store"    // the state of the continuous backup; see package continuous
	Spread         = "spread"          // the request and the moves of a spread
	Waiting        = "waiting"         // by node, a JSON list of the partitions that it leads while it waits for other replicas' logs
	Damage         = "damage"          // by node, its damaged ranges and its progress in scrubbing; see package repair
	Losses         = "losses"          // by topic id, the damaged ranges that were set aside, as JSON; see package loss
	Barrier        = "barrier"         // no entries; deleting one is a metadata write that changes nothing
	Restore        = "restore"         // the entry RestoreKey
	Fence          = "fence"           // what a standby's planned promotion stores at its source; see package readonly
	Takeovers      = "takeovers"       // the ends of the partitions at each promotion of a standby; see package topicmeta
	SourceSecret   = "source-secret"   // one entry of the same name, with the source's meta.ClusterInfo.Secret
	StandbyMark    = "standby-mark"    // one empty entry of the same name; see feed.Cursor
	StandbyCut     = "standby-cut"     // what a forced promotion needs to keep transactions whole; see server/internal/mirror/FORMAT.md
	Standbys       = "standbys"        // at a source, how far each standby has purged erased records; see server/internal/mirror/FORMAT.md
	// GroupConfigs has an entry for each consumer group id with configs: a JSON object with their names and values as strings.
	GroupConfigs = "group-configs"
	// Listeners has an entry for each node with listener names, TLS or push. They are not
	// part of the registration, which older releases must be able to decode.
	Listeners = "listeners"
	// Compacted has an entry for each topic id whose cleanup.policy has changed to or from
	// compact. Replicas that had compacted to different points stay different after such a change.
	Compacted = "compacted"
	// KeyUses has an entry for each topic id and topicmeta.KeyUses value. A restore finds expiry times in the records.
	KeyUses = "key-uses"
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
	// ScheduleRestoredKey is the entry with the time before which the logs may have runs that the state lacks.
	ScheduleRestoredKey = "restored"
	// RestoreKey is the entry that has the backup's id while a restore is in progress.
	RestoreKey = "backup"
)

// Rule says how a space is restored. Package restore binds each one to its code.
type Rule int

const (
	NotBackedUp       Rule = iota // the entries describe this cluster and its nodes, so they would be wrong in another
	Overwrite                     // the entries are stored as they are
	KeepAccounts                  // existing entries are newer than the backup's, so they are kept
	KeepRewinds                   // existing entries are from an interrupted attempt of the restore, so they are kept
	ConvertOrigins                // format.BackedUp becomes format.Current
	PauseMirrors                  // a trial restore must not connect to the source
	ContinueSchedules             // the time of the restore is stored too
	FillEmptyRegistry             // the cluster must have no schemas, because their ids would collide
)

// Copy says when a standby copies a space that is backed up.
type Copy int

const (
	AtOnce       Copy = iota // with each change
	AfterRecords             // the entries say that records exist, so those come first
	NotCopied                // the standby has its own
)

// Space is a row of the table.
type Space struct {
	Name string
	// Format must be allowed before an entry is stored. It is 0 if every release tolerates the entries.
	Format format.Feature
	// Contents names the entries in the error of a restore that lacks Format. Without it, a restore does not check Format.
	Contents  string
	Additions []Need // the later formats that only some entries need
	Restore   Rule
	Standby   Copy
	Secrets   *Secrets
	defines   func(key string) bool // nil if every entry is a definition
}

// Need is a format that a cluster must allow before it restores certain entries.
type Need struct {
	Format   format.Feature
	Contents string
	usedBy   func(key string, value []byte) bool // nil for all entries of the space
}

var table = []Space{
	{Name: auth.UserSpace, Format: format.Accounts, Restore: KeepAccounts},
	{Name: auth.TokenSpace, Format: format.Accounts, Restore: KeepAccounts},
	{
		Name: auth.ACLSpace, Format: format.Accounts, Restore: KeepAccounts,
		Additions: []Need{{format.PartialPromotions, "mirrored ACLs on topic prefixes or wildcards", isWideMirroredACL}},
	},
	{Name: auth.QuotaSpace, Format: format.Accounts, Restore: KeepAccounts},
	{Name: auth.LogoutSpace, Format: format.ProviderLogouts, Restore: KeepAccounts},
	{Name: Layouts, Restore: Overwrite},
	{
		Name: Origins, Restore: ConvertOrigins, Standby: NotCopied,
		Additions: []Need{{format.KafkaConfigs, "topic configs that older releases interpret differently", isCurrentOrigin}},
	},
	{
		Name: Queues, Format: format.Queues, Contents: "queues", Restore: Overwrite, // after queue.PrepareRestore
		Additions: []Need{
			{format.GroupConfigs, "share groups with errors.deadletterqueue configs", hasDeadLetterConfigs},
			{
				format.JobControls, "queues with result_ttl_ms, priority or latest_per_key",
				hasField("settings.result_ttl", "settings.by_priority", "settings.topic_order", "settings.latest_per_key"),
			},
			{format.CopiedStates, "queues that were created with state_from", hasField("subscriptions.*.copied")},
			{format.JobLimits, "queues with timeout_ms or max_age_ms", hasField("settings.timeout", "settings.max_age")},
			{format.WebhookContentType, "queues with push.content_type", hasField("settings.push.content_type")},
			{
				format.DeliveryControls, "queues with a filter, a rate limit or custom headers",
				hasField("settings.where", "settings.rate_limit", "settings.push.headers"),
			},
		},
		Secrets: &Secrets{
			Noun: "queue", Kind: "webhook secrets", Destination: queueDestination, Path: []string{"settings", "push"},
			Fields: []string{"secret", "previous_secret", "previous_expires", "authorization", "headers"},
		},
	},
	{
		Name: Mirrors, Format: format.Mirrors, Contents: "mirrors", Restore: PauseMirrors, Standby: NotCopied, defines: isMirrorName,
		Additions: []Need{
			{format.Standbys, "a standby", hasField("settings.standby")},
			{format.MirrorLogins, "mirrors that log in with OAUTHBEARER or AWS_MSK_IAM", hasTokenLogin},
			{format.SourceBrokers, "mirrors that have stored the addresses of their source", hasField("source_brokers")},
		},
		Secrets: &Secrets{
			Noun: "mirror", Kind: "mirror credentials", Destination: mirrorDestination, Path: []string{"settings"},
			Fields: []string{"source_password", "source_key", "source_session_token", "schemas_password", "schemas_key"},
		},
	},
	{Name: MirrorProgress, Format: format.Mirrors, Contents: "mirrors", Restore: PauseMirrors, Standby: NotCopied},
	{Name: MirrorACLs, Format: format.Mirrors, Contents: "mirrors", Restore: Overwrite, Standby: NotCopied},
	{Name: Losses, Format: format.Damage, Contents: "ranges of lost records", Restore: Overwrite},
	{Name: GroupConfigs, Format: format.GroupConfigs, Contents: "configs of consumer groups", Restore: Overwrite},
	{Name: Takeovers, Format: format.Standbys, Contents: "promotions of standbys", Restore: Overwrite},
	{Name: meta.RewindSpace, Format: format.Rewinds, Contents: "unclean elections or earlier restores", Restore: KeepRewinds},
	{Name: Schedules, Format: format.Schedules, Contents: "schedules", Restore: ContinueSchedules},
	{Name: ScheduleState, Format: format.Schedules, Restore: ContinueSchedules, Standby: AfterRecords},
	{
		Name: Schemas, Format: format.Schemas, Contents: "schemas", Restore: FillEmptyRegistry, defines: isSchemaID,
		Additions: []Need{
			{format.PartialPromotions, "schemas of a partly promoted mirror", hasLocalSubjects},
			{format.SchemaSpellings, "Protobuf schemas that are numbered by their text", isNumberedSchema},
		},
	},

	{Name: auth.PolicySpace, Format: format.Accounts},
	{Name: meta.VersionSpace},
	{Name: meta.FullSpace},
	{Name: meta.DownSpace},
	{Name: meta.HealthSpace, Format: meta.HealthVersion},
	{Name: meta.RackSpace, Format: format.Racks},
	{Name: meta.TopicRestoreSpace, Format: format.ContinuousBackup},
	{Name: meta.EpochSpace, Format: format.ContinuousBackup},
	{Name: meta.RemoteSpace, Format: format.TieredStorage},
	{Name: meta.RetiredSpace, Format: format.DeletedTopics},
	{Name: QueueGuard, Format: format.Queues},
	{Name: Requests, Format: format.RequestResults},
	{Name: ObjectStore, Format: format.ContinuousBackup},
	{Name: Spread, Format: format.Racks},
	{Name: Fence, Format: format.Standbys},
	{Name: SourceSecret, Format: format.Standbys},
	{Name: StandbyMark, Format: format.Standbys},
	{Name: Standbys, Format: format.Erasures},
	{Name: StandbyCut, Format: format.StandbyCuts},
	{Name: Waiting},
	{Name: Damage, Format: format.Damage},
	{Name: Barrier},
	{Name: Restore},
	{Name: Listeners},
	{Name: Compacted},
	{Name: KeyUses, Format: format.KeyStreams},
}

// All returns every declared space.
func All() []Space { return slices.Clone(table) }

// Of returns the space with this name. An undeclared one comes from a later release, and is kept as it is.
func Of(name string) Space {
	if i := slices.IndexFunc(table, func(s Space) bool { return s.Name == name }); i >= 0 {
		return table[i]
	}
	return Space{Name: name, Restore: Overwrite}
}

// BackedUp reports whether backups include the space.
func (s Space) BackedUp() bool { return s.Restore != NotBackedUp }

// Copied reports whether a standby has its source's entries of the space.
func (s Space) Copied() bool { return s.BackedUp() && s.Standby != NotCopied }

// IsDefinition distinguishes the entries that define something, such as a mirror, from other entries of their space.
func IsDefinition(space, key string) bool {
	defines := Of(space).defines
	return defines == nil || defines(key)
}

// Entry lets clients of the HTTP API call Needs.
type Entry = meta.Entry

// Rewinds returns the rewinds in the entries of a backup, by topic id.
func Rewinds(entries []Entry) map[meta.ID]*meta.Rewinds {
	values, partitions, byTopic := map[string][]byte{}, map[meta.ID]int32{}, map[meta.ID]*meta.Rewinds{}
	for _, e := range entries {
		if topic, p, ok := meta.ParseRemoteKey(e.Key); ok && e.Space == meta.RewindSpace && p < meta.MaxPartitions {
			values[e.Key], partitions[topic] = e.Value, max(partitions[topic], p+1)
		}
	}
	for topic, count := range partitions {
		byTopic[topic] = meta.ReadRewinds(topic, count, 0, func(key string) []byte { return values[key] })
	}
	return byTopic
}

// Needs returns the formats that a restore of entries must check.
func Needs(entries []Entry) (needs []Need) {
	for _, s := range table {
		for _, n := range append([]Need{{Format: s.Format, Contents: s.Contents}}, s.Additions...) {
			uses := func(e Entry) bool { return e.Space == s.Name && (n.usedBy == nil || n.usedBy(e.Key, e.Value)) }
			if n.Contents != "" && slices.ContainsFunc(entries, uses) {
				needs = append(needs, n)
			}
		}
	}
	return needs
}
