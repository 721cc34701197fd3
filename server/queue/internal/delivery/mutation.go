package delivery

// Mutation disables safeguards of the state machine, to check that tests then fail.
// The zero value is the production code, and only tests use another.
type Mutation struct {
	// UnstoredAccepts confirms an accept without starting a write.
	UnstoredAccepts bool
	// ForgetsDueTimes makes all stored records available after a reload.
	ForgetsDueTimes bool
	// SkipsDeadLetters marks records dead without writing their dead letters.
	SkipsDeadLetters bool
	// ForgetsLocked stores locked records as done.
	ForgetsLocked bool
	// UnstoredLocks stores locks only at a handover.
	UnstoredLocks bool
	// HandsOverNoLocks stores locks only in the background.
	HandsOverNoLocks bool
	// EarlySuccessors delivers the next record of a key before the end of the previous one is stored.
	EarlySuccessors bool
	// IgnoresLimits applies neither Config.Timeout nor Config.MaxAge.
	IgnoresLimits bool
	// CountsPostponements makes a Return with a delay use up a delivery.
	CountsPostponements bool
	// PassesMatches makes an idle filtered queue also skip the record that has woken it.
	PassesMatches bool
	// UnstoredResults applies accepts without writing their results.
	UnstoredResults bool
	// KeepsSuperseded delivers a record although its key has a later one.
	KeepsSuperseded bool
}
