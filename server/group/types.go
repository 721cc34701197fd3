package group

import (
	"cmp"
	"errors"
	"time"
)

// Errors that a group returns. Each comment starts with the matching Kafka error code, if any.
var (
	// ErrUnknownMember: UNKNOWN_MEMBER_ID; the client must rejoin without a member id.
	ErrUnknownMember = errors.New("unknown group member")
	// ErrMemberIDRequired: MEMBER_ID_REQUIRED; the client must rejoin with the id in the reply.
	ErrMemberIDRequired = errors.New("rejoin with the assigned member id")
	// ErrIllegalGeneration: ILLEGAL_GENERATION; the request is not for the current generation.
	ErrIllegalGeneration = errors.New("the group has rebalanced to another generation")
	// ErrRebalance: REBALANCE_IN_PROGRESS; the member must rejoin.
	ErrRebalance = errors.New("the group is rebalancing")
	// ErrInconsistentProtocol: INCONSISTENT_GROUP_PROTOCOL; no protocol is common to all members.
	ErrInconsistentProtocol = errors.New("the group's members have no protocol in common")
	// ErrFencedInstance: FENCED_INSTANCE_ID; another member uses the static instance id (KIP-345).
	ErrFencedInstance = errors.New("fenced by another member with the same instance id")
	// ErrInvalidSession: INVALID_SESSION_TIMEOUT.
	ErrInvalidSession = errors.New("session timeout is out of range")
	// ErrFull: GROUP_MAX_SIZE_REACHED.
	ErrFull = errors.New("the group is full")
	// ErrNotEmpty: NON_EMPTY_GROUP; the operation requires a group without members.
	ErrNotEmpty = errors.New("the group has active members")
	// ErrSubscribed: GROUP_SUBSCRIBED_TO_TOPIC.
	ErrSubscribed = errors.New("members of the group are subscribed to the topic")
	// ErrUnknownGroup: GROUP_ID_NOT_FOUND.
	ErrUnknownGroup = errors.New("unknown group")
	// ErrInvalidGroup: INVALID_GROUP_ID.
	ErrInvalidGroup = errors.New("invalid group id")
	// ErrFencedEpoch: FENCED_MEMBER_EPOCH; the member must drop all its partitions and rejoin.
	ErrFencedEpoch = errors.New("the member epoch is fenced")
	// ErrStaleEpoch: STALE_MEMBER_EPOCH; the member must retry with the epoch from its next
	// heartbeat response.
	ErrStaleEpoch = errors.New("the member epoch is stale")
	// ErrOldRequest: UNSUPPORTED_VERSION; a member that uses the consumer protocol must commit with
	// a request version that supports that protocol.
	ErrOldRequest = errors.New("the request version does not support the consumer protocol")
	// ErrUnreleasedInstance: UNRELEASED_INSTANCE_ID; another member holds the static instance id and has not left.
	ErrUnreleasedInstance = errors.New("another member holds the instance id")
	// ErrUnsupportedAssignor: UNSUPPORTED_ASSIGNOR.
	ErrUnsupportedAssignor = errors.New("unknown assignor")
	// ErrInvalidRegex: INVALID_REGULAR_EXPRESSION.
	ErrInvalidRegex = errors.New("invalid topic regex")
	// ErrMetadataTooLarge: OFFSET_METADATA_TOO_LARGE.
	ErrMetadataTooLarge = errors.New("offset metadata is too large")
	// ErrCorrupt: a record in __consumer_offsets, a subscription or an assignment cannot be decoded.
	ErrCorrupt = errors.New("corrupt group record")
)

// Config holds a group's limits and timeouts. Zero fields take Kafka's defaults.
type Config struct {
	// InitialDelay is how long an empty group waits for more members after the first one joins.
	// Default 3 s; a negative value disables the delay.
	InitialDelay time.Duration
	// MinSession and MaxSession limit the session timeouts in the classic protocol. Default 6 s and 30 min.
	// Members that join through the HTTP API may always use the default range, because that API documents it.
	MinSession, MaxSession time.Duration
	// MaxMembers is the maximum number of members. Default 10,000.
	MaxMembers int
	// ConsumerHeartbeat and ConsumerSession are the heartbeat interval and the session timeout in the
	// consumer protocol, where the server sets them instead of the member. Default 5 s and 45 s.
	ConsumerHeartbeat, ConsumerSession time.Duration
	// UpgradeForgetsOwners disables a safeguard, so that tests can show that they notice: Group.Upgrade
	// treats all partitions as free.
	UpgradeForgetsOwners bool
}

// The defaults of Config.MinSession and Config.MaxSession.
const (
	DefaultMinSession = 6 * time.Second
	DefaultMaxSession = 30 * time.Minute
)

func (c *Config) allowsSession(session time.Duration, hosted bool) bool {
	return session >= c.MinSession && session <= c.MaxSession || hosted && session >= DefaultMinSession && session <= DefaultMaxSession
}

func (c Config) withDefaults() Config {
	c.InitialDelay = cmp.Or(c.InitialDelay, 3*time.Second)
	c.InitialDelay = max(c.InitialDelay, 0)
	c.MinSession = cmp.Or(max(c.MinSession, 0), DefaultMinSession)
	c.MaxSession = cmp.Or(max(c.MaxSession, 0), DefaultMaxSession)
	c.MaxMembers = cmp.Or(max(c.MaxMembers, 0), 10_000)
	c.ConsumerHeartbeat = cmp.Or(max(c.ConsumerHeartbeat, 0), 5*time.Second)
	c.ConsumerSession = cmp.Or(max(c.ConsumerSession, 0), 45*time.Second)
	return c
}

// State is a group's phase in the rebalance protocol.
type State int8

// The states, in the order in which a new group passes through them.
const (
	Empty State = iota
	Preparing
	Completing
	Stable
	// Only a ConsumerGroup has the last two states. Assigning means that its target assignment is
	// out of date, and Reconciling that some member has not reached its target yet.
	Assigning
	Reconciling
)

// String returns the state's name as Kafka's tools show it.
func (s State) String() string {
	return [...]string{
		"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Assigning", "Reconciling",
	}[s]
}

// Token identifies a request, so that its Reply can be matched to it. The caller chooses it.
type Token uint64

// Protocol is an assignment strategy that a member supports, with the member's opaque metadata for
// that strategy.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Event is an input to a group's Step method, such as a request, a write result or a clock tick.
type Event interface{ event() }

// Join is a JoinGroup request, by which a member enters the next generation.
type Join struct {
	Token    Token
	MemberID string // empty for a new member
	NewID    string // the id to assign if the member is new
	// Instance is the static instance id, empty for a dynamic member.
	Instance       string
	ClientID, Host string
	Session        time.Duration
	Rebalance      time.Duration
	ProtocolType   string
	Protocols      []Protocol
	// RequireKnown makes a new dynamic member repeat the join with its assigned id (KIP-394).
	RequireKnown bool
	// MaySkip is set if the client supports Reply.SkipAssignment (KIP-814).
	MaySkip bool
}

// Sync is a SyncGroup request, by which a member gets its assignment. The group leader's request
// carries the assignments of all members.
type Sync struct {
	Token                  Token
	MemberID, Instance     string
	Generation             int32
	ProtocolType, Protocol string // not checked if empty
	Assignments            map[string][]byte
}

// Heartbeat keeps a member's session alive.
type Heartbeat struct {
	Token              Token
	MemberID, Instance string
	Generation         int32
}

// Leave removes a member. If MemberID is empty, Instance identifies the member.
type Leave struct {
	Token              Token
	MemberID, Instance string
}

// Stored reports the result of the log write that the Store effect with the same Seq requested.
type Stored struct {
	Seq uint64
	Err error
}

// Tick only advances the time, so that the group acts on expired deadlines.
type Tick struct{}

func (Join) event()      {}
func (Sync) event()      {}
func (Heartbeat) event() {}
func (Leave) event()     {}
func (Stored) event()    {}
func (Tick) event()      {}

// Effect is an action that the caller of Step must perform: a Reply, a Store or an Assign.
type Effect interface{ effect() }

// Reply is the response to the request with the same Token.
type Reply struct {
	Token Token
	Err   error
	// MemberID is the member's id. With ErrMemberIDRequired, it is the id to rejoin with.
	MemberID string
	// The following fields are set in the reply to a Join.
	Generation             int32
	Leader                 string
	ProtocolType, Protocol string
	Members                []Joined // for the leader only
	// SkipAssignment tells a restarted static leader not to compute an assignment, because the current one
	// is still valid (KIP-814). The leader must still watch the subscribed topics for changes.
	SkipAssignment bool
	// Assignment, ProtocolType and Protocol are set in the reply to a Sync or to an Attend (an HTTP member's request).
	Assignment []byte
	// Beat is set in the reply to a ConsumerHeartbeat. Generation is then the member's epoch.
	Beat *Beat
}

// Joined describes a member to the group leader, which computes the assignment.
type Joined struct {
	MemberID, Instance string
	Metadata           []byte
}

// Store requests a write to __consumer_offsets: Metadata for a classic Group, or Records for a ConsumerGroup, or both
// after a Downgrade. The caller must perform each write atomically and in order, and report its result in a Stored event
// with the same Seq.
type Store struct {
	Seq      uint64
	Metadata *Metadata
	Records  []LogRecord
}

// LogRecord is a record of __consumer_offsets. A nil Value is a tombstone.
type LogRecord struct{ Key, Value []byte }

func (Reply) effect() {}
func (Store) effect() {}
