package api

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/server/transactions"
)

// extensions holds the optional methods of Broker, Groups, Security, Transactions and Queues, which cannot join
// those released interfaces. A field is nil if its methods are missing, so a wrapper must forward them.
// Packages read, write, authz and quota look up the optional methods that they call.
type extensions struct {
	elections    electionPlanner   // if nil, the dry run of an unclean election is rejected
	recovery     recoverer         // if nil, the recovery route responds with 404
	racks        rackReporter      // if nil, the description of the cluster has no racks
	spread       spreader          // if nil, the spread routes respond with 404
	stats        topicMeasurer     // if nil, topics have no stats
	owners       ownerAware        // if nil, Idempotency-Keys and producer names are not scoped by user
	pages        groupPager        // if nil, each page of groups is cut from the list of all groups
	overviews    groupOverviews    // if nil, listed groups have no member count, topics or lag
	acks         ackOrderer        // if nil, ack tokens omit the order of records
	sessions     sessionEnder      // if nil, administrators cannot revoke other users' sessions
	denials      denialCounter     // if nil, the security state omits the number of dropped denials
	transactions ownedTransactions // if nil, transactions cannot be selected by owner
	coordinators coordinatorFinder // if nil, the node that receives a transaction always writes its records
	jobs         queueJobs         // if nil, the routes of jobs respond with 404
	contentTypes contentTypeGate   // if nil, a queue's description omits the content type "record"
	passwords    passwordChanger   // if nil, a password cannot be compared with the current one
	configs      configChecker     // if nil, a change of a topic's configs with validate_only is rejected
	keys         keyPlacer         // if nil, the error for an unknown key names no former partition
	resizes      topicResizer      // if nil, added partitions cannot be validated, and the replication route responds with 404
	damage       damageHandler     // if nil, the cluster's description and its recovery leave damaged records out
	copies       stateCopier       // if nil, a queue's state_from is rejected
	eraser       keyEraser         // if nil, the routes of erasures respond with 404
	controls     jobControls       // if nil, jobs cannot be awaited, listed or changed in bulk
}

type electionPlanner interface {
	PlanUnclean(ctx context.Context, topic string, p int32, leader server.NodeID) (server.UncleanPlan, error)
}

type recoverer interface {
	Recover(ctx context.Context, topic string, dryRun bool) ([]server.Recovery, error)
}

type damageHandler interface {
	Integrity() server.Integrity
	RecoverDamage(ctx context.Context, topic string, dryRun bool) []server.DamageRecovery
}

type rackReporter interface{ Racks() server.RackReport }

type spreader interface {
	PlanSpread(ctx context.Context) (server.SpreadPlan, error)
	StartSpread(ctx context.Context, o server.SpreadOptions) (server.SpreadPlan, error)
	SpreadStatus(ctx context.Context) (server.SpreadStatus, error)
	StopSpread(ctx context.Context) (server.SpreadStatus, error)
}

type topicMeasurer interface {
	TopicStats(ctx context.Context, topics []server.Topic) []server.TopicStats
}

type ownerAware interface {
	KeyOwner(user string) partition.Owner
	ProducerIDFor(ctx context.Context, user, name string) (int64, error)
}

type groupPager interface {
	Page(ctx context.Context, l coordinator.Listing) ([]*group.Metadata, error)
}

type groupOverviews interface {
	Overviews(ctx context.Context, ids []string) []coordinator.Overview
}

type ackOrderer interface{ OrderedAcks() bool }

type contentTypeGate interface{ AllowsContentType() bool }

type sessionEnder interface {
	EndSessionsOf(ctx context.Context, who *auth.Identity, name string) error
}

type passwordChanger interface {
	ChangePassword(ctx context.Context, who *auth.Identity, name string, p security.PasswordSpec, validateOnly bool,
	) (security.PasswordResult, error)
}

type configChecker interface {
	CheckConfigChanges(ctx context.Context, changes map[string]*string) error
}

type topicResizer interface {
	CheckGrowth(name string, g server.Growth) error
	SetReplicationFactor(ctx context.Context, topic string, factor int, throttle int64, validateOnly bool) error
}

type stateCopier interface {
	StateSource(ctx context.Context, name string, added []string) (*queue.Queue, error)
	ConfigureFrom(ctx context.Context, name, source string, change func(current *queue.Settings) (queue.Settings, error),
	) (q *queue.Queue, created bool, err error)
}

type keyPlacer interface {
	PlaceKey(topic string, key []byte) (server.KeyPlacement, error)
}

type coordinatorFinder interface{ Coordinates(id string) bool }

type denialCounter interface{ RefusalsDropped() int }

type ownedTransactions interface {
	LookUp(ctx context.Context, l transactions.Lookup) (transactions.Description, error)
	AbortSelected(ctx context.Context, l transactions.Lookup) error
}

// This compiles only if the node's types have every optional method. The literal has no keys, so that a
// new field must be added to it.
func _(b *server.Broker, g *coordinator.Front, s *security.Service, t *transactions.Front, q *queue.Service) extensions {
	return extensions{b, b, b, b, b, b, g, g, g, s, s, t, t, q, q, s, b, b, b, b, q, b, q}
}

func extensionsOf(d *Deps) (e extensions) {
	e.elections, _ = d.Broker.(electionPlanner)
	e.recovery, _ = d.Broker.(recoverer)
	e.damage, _ = d.Broker.(damageHandler)
	e.racks, _ = d.Broker.(rackReporter)
	e.spread, _ = d.Broker.(spreader)
	e.stats, _ = d.Broker.(topicMeasurer)
	e.owners, _ = d.Broker.(ownerAware)
	e.pages, _ = d.Groups.(groupPager)
	e.overviews, _ = d.Groups.(groupOverviews)
	e.acks, _ = d.Groups.(ackOrderer)
	e.sessions, _ = d.Security.(sessionEnder)
	e.denials, _ = d.Security.(denialCounter)
	e.transactions, _ = d.Transactions.(ownedTransactions)
	e.coordinators, _ = d.Transactions.(coordinatorFinder)
	e.jobs, _ = d.Queues.(queueJobs)
	e.contentTypes, _ = d.Queues.(contentTypeGate)
	e.passwords, _ = d.Security.(passwordChanger)
	e.configs, _ = d.Broker.(configChecker)
	e.keys, _ = d.Broker.(keyPlacer)
	e.resizes, _ = d.Broker.(topicResizer)
	e.copies, _ = d.Queues.(stateCopier)
	e.eraser, _ = d.Broker.(keyEraser)
	e.controls, _ = d.Queues.(jobControls)
	return e
}
