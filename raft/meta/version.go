package meta

// commandVersion is the newest command version that this release reads. A release that adds fields or changes
// their meaning increments it, and still reads the older versions. Version 2 added reassignment throttles, 3
// Partition.Former, 4 the conditions of SetEntry, 6 eligible replicas, 7 the restore of one topic, and 8 Batch.
// Version 5 changes no command, but signals that every node supports transactions. Version 9 added preparation,
// FixReplication and RewindLog.
const commandVersion = 9

// firstVersion is the command version that is used until the cluster agrees on a newer one. Every release
// that can be upgraded to this one reads it.
const firstVersion = 2

// ConditionsVersion is the first command version that has SetEntry.While.
const ConditionsVersion = 4

// TransactionsVersion is the first command version at which partition logs may contain transactions.
const TransactionsVersion = 5

// EligibleVersion is the first command version that has Partition.Eligible and Trims, the fields of
// AlterPartition that set them, and DemoteReplica. From this version on, repeating a reassignment that is in
// progress keeps the partition epoch.
const EligibleVersion = 6

// EntriesVersion is the first command version that has SetEntries.
const EntriesVersion = 6

// topicRestoreVersion is the first command version that has BeginTopicRestore and EndTopicRestore.
const topicRestoreVersion = 7

// remoteVersion is the first command version that has SetRemoteRanges.
const remoteVersion = 7

// BatchVersion is the first command version that has Batch.
const BatchVersion = 8

// RetireVersion is the first version with RetireTopic.
const RetireVersion = 8

// StandbyVersion is the first version with RaiseEpochs and CopyProducers.
const StandbyVersion = 8

// fixReplicationVersion is the first version with FixReplication.
const fixReplicationVersion = 9

// rewindVersion is the first version with RewindLog.
const rewindVersion = 9

// The space and key of the entry that stores the cluster's agreed command version.
const (
	// VersionSpace is internal to the cluster and must not be included in backups.
	VersionSpace = "version"
	versionKey   = "commands"
)

// CommandVersion returns the newest command version that this release reads and writes.
func CommandVersion() byte { return commandVersion }

// Version returns the version in which to propose commands. Every node of the cluster can read it, so nodes
// of the previous release keep working during a rolling upgrade. It never decreases.
func (m *Image) Version() byte {
	e, ok := m.entries[VersionSpace][versionKey]
	if !ok || len(e.Value) != 1 {
		return firstVersion
	}
	return min(max(e.Value[0], firstVersion), commandVersion)
}

// Found sets Version in the initial image of a new cluster, whose raft index is index.
func (m *Image) Found(version byte, index uint64) []Change {
	s := step{Image: m, index: index}
	AgreeOn(version).apply(&s)
	return s.changes
}

// AgreeOn returns the command that raises Version. Propose it only after every node has reported support.
func AgreeOn(version byte) *SetEntry {
	return &SetEntry{Space: VersionSpace, Key: versionKey, Value: []byte{version}}
}

// Needs returns the oldest version that can encode c. An older version would drop fields
// that the proposer relies on.
func Needs(c Command) byte {
	if e, ok := c.(*SetEntry); ok && len(e.While) > 0 {
		return ConditionsVersion
	}
	return commands[c.kind()].since
}
