package format

import "github.com/chroniklog/chronik/raft/meta"

const (
	// CommandBatches come with the Batch command.
	CommandBatches Feature = meta.BatchVersion
	// Fragments are the pieces of a replication message. They are not stored, but an older follower would reject
	// them as malformed.
	Fragments Feature = 8
	// OpenFetches are followers' requests that get any number of responses. An older follower would reject those.
	OpenFetches Feature = 8
)
