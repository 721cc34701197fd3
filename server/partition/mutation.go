package partition

// Mutation disables safeguards of a partition, so that tests can verify that they detect the
// resulting bugs. Production code always uses the zero value.
type Mutation struct {
	// NoMinISR ignores min.insync.replicas, both for appends and for the high watermark.
	NoMinISR bool
	// NoTruncation treats every follower's log as a prefix of the leader's.
	NoTruncation bool
	// CommittedISR advances the high watermark without waiting for replicas that a pending ISR change would add.
	CommittedISR bool
	// DoubtIsNo drops an ISR proposal when its retry is rejected, although the first attempt may have succeeded.
	DoubtIsNo bool
	// OldProgress keeps the recorded progress of a follower that left the ISR.
	OldProgress bool
	// AnyMarker lets a late or repeated marker end the producer's open transaction.
	AnyMarker bool
	// AnyTransaction assumes that a transaction is open without checking with its coordinator.
	AnyTransaction bool
	// Undecided lets read_committed consumers see records of transactions that may still abort.
	Undecided bool
	// KeyHashOnly takes keys with the same hash for equal.
	KeyHashOnly bool
	// NoRecentKeys lets a condition on a key ignore the records that its lookup has not seen.
	NoRecentKeys bool
	// ExpireAnyValue writes the tombstone of an expired value even if the key has a newer one.
	ExpireAnyValue bool
	// NoErasures lets reads by key return erased records until they are purged.
	NoErasures bool
}

// Mutate disables the safeguards that m selects. It is for tests only.
func (s *State) Mutate(m Mutation) { s.mutation = m }
