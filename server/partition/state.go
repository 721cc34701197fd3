package partition

// Role is this node's role for the partition.
type Role int8

const (
	// RoleNone is the role before any metadata has arrived.
	RoleNone Role = iota
	// RoleFollower replicates the leader's log.
	RoleFollower
	// RoleLeader accepts appends.
	RoleLeader
)

// String returns the role's name.
func (r Role) String() string {
	return [...]string{"none", "follower", "leader"}[r]
}

// State is the state machine of one partition replica. It is not safe for concurrent use; the
// caller holds a lock. Times are Unix milliseconds. End offsets are exclusive: each is the first
// offset that is not included.
type State struct {
	node   int32
	cfg    Config
	limits Limits

	role           Role
	leader         int32
	leaderEpoch    int32
	partitionEpoch int32
	epochStart     int64  // log end when this node became leader
	yielding       bool   // the leader rejects appends because it is handing over its leadership
	yieldWindow    window // period in which the leader temporarily rejects records; see Yield
	resumed        int32  // how often a handover was abandoned and appends resumed in this leader epoch

	advancePending bool // see AdvancePending; it outlives the epoch, as waiters do

	logStart int64
	hw       int64
	leaderHW int64 // on a follower: the highest high watermark that the leader sent in this epoch
	matched  bool  // on a follower: this epoch's leader has confirmed that our log is a prefix of its own
	flushed  int64 // end of the records that are synced on this node
	end      int64 // end of the log on this node, including records that are not synced yet
	// derivedEnd is the offset up to which the state derived from records (producers, transactions, keys) is current.
	// It exceeds end only on a follower that installed its leader's snapshot and has not replicated the log that far.
	derivedEnd int64

	isr       isrState
	producers producers
	undecided []pendingTxn // transactions that hold back the last stable offset, sorted by first offset
	idem      idempotency
	fence     fence
	keys      keyIndex

	mutation Mutation // disables safety checks to verify that tests notice; zero in production
}

// New returns the state of an empty partition on the given node.
func New(node int32, cfg Config, limits Limits) *State {
	s := &State{node: node, cfg: cfg, limits: limits.withDefaults(), leaderEpoch: -1, partitionEpoch: -1}
	s.clearDerived(0)
	return s
}

// clearDerived discards the state derived from records (producers, transactions, keys) and sets the log end offset.
func (s *State) clearDerived(end int64) {
	s.producers = newProducers(s.limits.Producers, s.limits.ProducerIdle.Milliseconds())
	s.undecided = nil
	s.idem = newIdempotency(s.limits.IdempotencyKeys, s.limits.IdempotencyTTL.Milliseconds())
	s.fence = fence{offset: NoOffset}
	s.keys = newKeyIndex(s.limits.Keys)
	s.end, s.derivedEnd = end, end
}

// Config returns the current configuration.
func (s *State) Config() Config { return s.cfg }

// SetConfig replaces the configuration. It reports whether the high watermark advanced, which can
// happen when MinISR is lowered.
func (s *State) SetConfig(cfg Config) (advanced bool) {
	s.cfg = cfg
	if !cfg.Compact {
		s.keys = newKeyIndex(s.limits.Keys)
	}
	return s.advanceLeaderHW()
}

// Role returns this node's role for the partition.
func (s *State) Role() Role { return s.role }

// Leader returns the leader's node id, or 0 if no leader is known.
func (s *State) Leader() int32 { return s.leader }

// LeaderEpoch returns the current leader epoch, or -1 before any metadata has arrived.
func (s *State) LeaderEpoch() int32 { return s.leaderEpoch }

// End returns the log end offset, which is the offset that the next record will get.
func (s *State) End() int64 { return s.end }

// HighWatermark returns the first offset that is not yet committed.
func (s *State) HighWatermark() int64 { return s.hw }

// Offsets returns the log's current offsets.
func (s *State) Offsets() Offsets {
	return Offsets{
		LogStart: s.logStart, HighWatermark: s.hw, LastStable: s.LastStable(),
		LogEnd: s.end, LeaderEpoch: s.leaderEpoch,
	}
}

// SetLogStart advances the log start offset and reports whether it changed. It never lowers it.
func (s *State) SetLogStart(start int64) bool {
	if start <= s.logStart {
		return false
	}
	s.logStart = start
	if s.role == RoleLeader && start > s.hw {
		s.advancePending = true
	}
	s.hw = max(s.hw, start) // a follower may be told to trim above its own high watermark
	return true
}

// AdvancePending reports whether the log start has raised the leader's high watermark, as retention can after a
// restart. That counts as an advance once the ISR has confirmed it, so that waiters are woken even if nothing follows.
func (s *State) AdvancePending() bool { return s.advancePending }

// ReadEnd validates a read that starts at offset from, and returns the offset where the read must
// stop, which is the high watermark. It can fail with OffsetTrimmedError, OffsetBeyondEndError,
// ErrOffsetNotAvailable or NotLeaderError.
func (s *State) ReadEnd(from int64) (int64, error) {
	switch {
	case s.role != RoleLeader:
		return 0, s.notLeader()
	case from < s.logStart:
		return 0, &OffsetTrimmedError{Offset: from, LogStart: s.logStart}
	case from > s.hw && s.hw < s.epochStart: // a new leader's high watermark may be stale, so do not report it
		return 0, ErrOffsetNotAvailable
	case from > s.end: // a leader's log contains every committed record, so from is out of range
		return 0, &OffsetBeyondEndError{Offset: from, HighWatermark: s.hw}
	}
	return s.hw, nil
}

// TailKnown returns nil if this leader knows where the committed log ends, and so can serve a query
// for the latest offset. Otherwise it returns ErrOffsetNotAvailable or NotLeaderError.
func (s *State) TailKnown() error {
	if s.role != RoleLeader {
		return s.notLeader()
	}
	if s.hw < s.epochStart {
		return ErrOffsetNotAvailable
	}
	return nil
}

func (s *State) notLeader() error {
	leader := s.leader
	if leader == s.node {
		leader = 0
	}
	return &NotLeaderError{Leader: leader, Epoch: s.leaderEpoch, Resumed: s.resumed}
}

// Yield makes this leader reject new appends, so that it can finish those in flight before it hands over
// leadership. This lasts until the leadership changes or Resume is called.
//
// Yield(from, until) is a weaker form that rejects clients' records only between two times (Unix
// milliseconds). It needs no Resume, does not block transaction markers, and leaves Yielding false and
// every Pin valid. Any other number of arguments panics.
func (s *State) Yield(times ...int64) {
	switch len(times) {
	case 0:
		s.yielding = true
	case 2:
		s.yieldWindow = window{from: times[0], until: times[1]}
	default:
		panic("partition: call Yield() or Yield(from, until)")
	}
}

// window is a half-open interval of Unix milliseconds.
type window struct{ from, until int64 }

// Resume makes the leader accept appends again after an abandoned leadership handover (see Yield). An append
// that was rejected during the handover must not be overtaken by one that was pipelined behind it. Resume
// therefore increments s.resumed, which invalidates every Pin that PinSince created with the old count.
func (s *State) Resume() {
	s.yieldWindow = window{}
	if s.yielding {
		s.yielding = false
		s.resumed++
	}
}

// Yielding reports whether this leader is rejecting appends in order to hand over its leadership; see Yield.
func (s *State) Yielding() bool { return s.yielding }

// checkLeaderAt is like checkLeader, but also fails while appends are paused by Yield(from, until).
func (s *State) checkLeaderAt(now int64, pin Pin) error {
	if s.yieldWindow.from <= now && now < s.yieldWindow.until {
		return s.notLeader()
	}
	return s.checkLeader(pin)
}

// checkLeader returns NotLeaderError unless this node is the leader, pin allows the append, and no leadership handover
// is in progress. During a handover the error names no leader, which makes the caller wait for the next leader.
func (s *State) checkLeader(pin Pin) error {
	if s.role != RoleLeader || !pin.allows(s.leaderEpoch, s.resumed) || s.yielding {
		return s.notLeader()
	}
	return nil
}
