package meta

// commandVersion is the version of every command's fields that this release
// reads at most. A release that adds fields, or a meaning, raises it and goes
// on reading the older ones. Since version 2 reassignments have a throttle;
// since 3 a partition remembers what was assigned before its replicas were
// moved or raised; since 4 an entry is set on conditions on others. 5 changes no
// command: it says that every node knows transactions. Since 6 partitions have
// eligible replicas. 7 changes no command: it says that every node finds the
// lines of an upload under several layouts.
const commandVersion = 7

// firstVersion is what is written to the log while the cluster has agreed on
// nothing else: every release that can be upgraded from reads it.
const firstVersion = 2

// ConditionsVersion is the first version of commands that has SetEntry.While.
const ConditionsVersion = 4

// TransactionsVersion is the first version of commands in which logs may hold
// transactions.
const TransactionsVersion = 5

// EligibleVersion is the first version of commands that has Partition.Eligible and
// Trims, the fields of AlterPartition that set them, and DemoteReplica. From it on,
// repeating a reassignment that is in progress keeps the partition epoch.
const EligibleVersion = 6

// EntriesVersion is the first version of commands that has SetEntries.
const EntriesVersion = 6

// The entry that says what the cluster has agreed on.
const (
	// VersionSpace is not the users' and belongs into no backup.
	VersionSpace = "version"
	versionKey   = "commands"
)

// CommandVersion is the newest version of commands that this release reads and
// writes.
func CommandVersion() byte { return commandVersion }

// Version is the version that commands are to be proposed in: one that every
// node of the cluster reads, so that nodes of the last release can run beside
// those of this one until all are upgraded. It never falls.
func (m *Image) Version() byte {
	e, ok := m.entries[VersionSpace][versionKey]
	if !ok || len(e.Value) != 1 {
		return firstVersion
	}
	return min(max(e.Value[0], firstVersion), commandVersion)
}

// Found sets Version in the first state of a cluster, which has the given index.
func (m *Image) Found(version byte, index uint64) []Change {
	s := step{Image: m, index: index}
	AgreeOn(version).apply(&s)
	return s.changes
}

// AgreeOn is the command that raises Version, once every node was heard to read
// that.
func AgreeOn(version byte) *SetEntry {
	return &SetEntry{Space: VersionSpace, Key: versionKey, Value: []byte{version}}
}

// Needs is the least version in which a command can be written. In an older one it
// would lose what its proposer relies on.
func Needs(c Command) byte {
	if e, ok := c.(*SetEntry); ok && len(e.While) > 0 {
		return ConditionsVersion
	}
	return commands[c.kind()].since
}
