package kafka

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/storage/record"
)

// extensions holds optional methods of the Broker, Logs and Security. They are separate because adding methods to those
// public interfaces would break existing implementations. A field is nil if the implementation lacks the method, so a
// wrapper must forward these methods. extensions_test.go checks that the node's own types have them.
type extensions struct {
	configs    configChecker     // if nil, validate-only requests do not check that older nodes can read a config
	groups     groupConfigStore  // if nil, only share groups have configs
	rejections rejectionTracker  // if nil, a producer's later batches can overtake a rejected one
	tiers      tierLocator       // if nil, ListOffsets reports that no record is in tiered storage
	scram      SCRAMAlterer      // if nil, a user's SCRAM credentials are changed one by one, not atomically
	denials    auth.Auditor      // if nil, denials are not recorded
	changes    changeAuditor     // if nil, changes of queues are not recorded
	accounts   accountSource     // if nil, a queue's DeadLetterOwner does not record when its user was created
	exclusion  exclusionReporter // never nil
}

type configChecker interface {
	CheckConfigChanges(ctx context.Context, changes map[string]*string) error
}

type groupConfigStore interface {
	GroupConfigs(group string) map[string]string
	ConfiguredGroups() []string
	AlterGroupConfigs(ctx context.Context, group string, validateOnly bool, change func(configs map[string]string) error) error
}

type rejectionTracker interface {
	NoteRejected(topic string, id server.TopicID, p int32, h *record.Header, cause error)
}

type tierLocator interface {
	RemoteOffsets(topic string, p int32) (localStart, remoteEnd int64, err error)
}

type changeAuditor interface {
	RecordChange(who *auth.Identity, detail string, outcomeUnknown bool)
}

type accountSource interface{ Accounts() *auth.Accounts }

func extensionsOf(o *Options) (e extensions) {
	e.configs, _ = o.Broker.(configChecker)
	e.groups, _ = o.Broker.(groupConfigStore)
	e.rejections, _ = o.Logs.(rejectionTracker)
	e.tiers, _ = o.Logs.(tierLocator)
	e.scram, _ = o.Security.(SCRAMAlterer)
	e.denials, _ = o.Security.(auth.Auditor)
	e.changes, _ = o.Security.(changeAuditor)
	e.accounts, _ = o.Security.(accountSource)
	e.exclusion = neverExcluded{}
	if x, ok := o.Logs.(exclusionReporter); ok {
		e.exclusion = x
	}
	return e
}
