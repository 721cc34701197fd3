package txn

// Mutation disables safeguards of the state machine, to check that tests then fail.
// The zero value is the production code, and only tests use another.
type Mutation struct {
	// KeepsEpochs has a takeover skip no epoch.
	KeepsEpochs bool
	// AbortsFirst has a request for a new epoch abort what is open before it is
	// known whose it is.
	AbortsFirst bool
	// AnyConnection carries out what comes over a connection that the client has
	// given up.
	AnyConnection bool
}
