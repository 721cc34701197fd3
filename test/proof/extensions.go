package proof

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/storage/record"
)

// The wrappers forward the optional methods of the released interfaces, so that tests run the same code as
// a node. Around a fake that lacks a method, they imitate the adapter's fallback. See also owners.go.

// auditor forwards the audit methods of the Security of either adapter.
type auditor struct{ security any }

func (j auditor) Previewing() bool {
	a, ok := j.security.(auth.Auditor)
	return ok && a.Previewing()
}

func (j auditor) RecordDenial(d auth.Denial) {
	if a, ok := j.security.(auth.Auditor); ok {
		a.RecordDenial(d)
	}
}

func (j auditor) RecordChange(who *auth.Identity, detail string, outcomeUnknown bool) {
	if a, ok := j.security.(interface {
		RecordChange(*auth.Identity, string, bool)
	}); ok {
		a.RecordChange(who, detail, outcomeUnknown)
	}
}

// LoginRequired counts as a check of whether the cluster is enforced, as Accounts does.
func (j *httpJudge) LoginRequired() bool {
	j.book.askState()
	if p, ok := j.Security.(interface{ LoginRequired() bool }); ok {
		return p.LoginRequired()
	}
	return j.Security.Accounts().Policy.Enforced
}

func (j *httpJudge) RefusalsDropped() int {
	if c, ok := j.Security.(interface{ RefusalsDropped() int }); ok {
		return c.RefusalsDropped()
	}
	return 0
}

type quotaQueue interface {
	Queue(who *auth.Identity, clientID, kind string) time.Duration
	TakeTurn(who *auth.Identity, clientID, kind string)
}

func (j *httpJudge) Queue(who *auth.Identity, clientID, kind string) time.Duration {
	if q, ok := j.Security.(quotaQueue); ok {
		return q.Queue(who, clientID, kind)
	}
	return j.Throttle(who, clientID, kind, 0)
}

func (j *httpJudge) TakeTurn(who *auth.Identity, clientID, kind string) {
	if q, ok := j.Security.(quotaQueue); ok {
		q.TakeTurn(who, clientID, kind)
	}
}

func (j *httpBroker) ExtendedCursors() bool {
	b, ok := j.Broker.(interface{ ExtendedCursors() bool })
	return !ok || b.ExtendedCursors()
}

func (j *httpJudge) EndSessionsOf(ctx context.Context, who *auth.Identity, name string) error {
	ender, ok := j.Security.(interface {
		EndSessionsOf(ctx context.Context, who *auth.Identity, name string) error
	})
	if !ok {
		return errors.ErrUnsupported
	}
	return ender.EndSessionsOf(ctx, who, name)
}

func (j *httpJudge) ChangePassword(ctx context.Context, who *auth.Identity, name string, p security.PasswordSpec, validateOnly bool,
) (security.PasswordResult, error) {
	if s, ok := j.Security.(*security.Service); ok {
		return s.ChangePassword(ctx, who, name, p, validateOnly)
	}
	return security.PasswordResult{}, errors.ErrUnsupported
}

func (j *httpJudge) SigningKeys() [][]byte {
	if s, ok := j.Security.(*security.Service); ok {
		return s.SigningKeys()
	}
	return nil
}

func (j *httpJudge) IssuerOf(who *auth.Identity, state *tls.ConnectionState, expires time.Time) (security.Issuer, time.Time, error) {
	if s, ok := j.Security.(*security.Service); ok {
		return s.IssuerOf(who, state, expires)
	}
	return security.Issuer{}, expires, errors.ErrUnsupported
}

func (j *httpJudge) CatchUp(ctx context.Context, issuer security.Issuer) error {
	return j.Security.(*security.Service).CatchUp(ctx, issuer)
}

// HolderOf, like CatchUp, is called only for a URL that a key of SigningKeys has verified.
func (j *httpJudge) HolderOf(issuer security.Issuer, key []byte, expires time.Time, from netip.Addr) *auth.Identity {
	return j.Security.(*security.Service).HolderOf(issuer, key, expires, from)
}

// PlanUpload is an optional method, and part of choosing partitions.
func (j *httpBroker) PlanUpload(ctx context.Context, req server.UploadRequest) (*server.UploadPlan, error) {
	j.touch(ctx, "Broker.ChoosePartition", req.Topic.Name)
	u, ok := j.Broker.(interface {
		PlanUpload(ctx context.Context, req server.UploadRequest) (*server.UploadPlan, error)
	})
	if !ok {
		return nil, nil
	}
	return u.PlanUpload(ctx, req)
}

// ProducerRatio is an optional method, which concerns no resource.
func (j *httpBroker) ProducerRatio() float64 {
	if b, ok := j.Broker.(*server.Broker); ok {
		return b.ProducerRatio()
	}
	return 0
}

// BorrowProducers is an optional method, which concerns no resource.
func (j *httpBroker) BorrowProducers(ctx context.Context) (partition.ProducerSeq, func(), error) {
	if b, ok := j.Broker.(*server.Broker); ok {
		return b.BorrowProducers(ctx)
	}
	return partition.ProducerSeq{}, nil, errors.ErrUnsupported
}

// ListOffsets is an optional method: without it the API calls Offsets for each partition. It
// needs the same permissions.
func (j *httpBroker) ListOffsets(ctx context.Context, list []server.PartitionOffsets, confirm bool) {
	checked := ""
	for _, p := range list {
		if p.Topic != "" && p.Topic != checked {
			j.touch(ctx, "Broker.Offsets", p.Topic)
			checked = p.Topic
		}
	}
	if b, ok := j.Broker.(interface {
		ListOffsets(context.Context, []server.PartitionOffsets, bool)
	}); ok {
		b.ListOffsets(ctx, list, confirm)
	}
}

// ListRemoteTimes is an optional method: without it the API calls RecordForTime for each partition.
func (j *httpBroker) ListRemoteTimes(ctx context.Context, list []server.TimeLookup) {
	for _, l := range list {
		j.touch(ctx, "Broker.RecordForTime", l.Topic)
	}
	if b, ok := j.Broker.(interface {
		ListRemoteTimes(context.Context, []server.TimeLookup)
	}); ok {
		b.ListRemoteTimes(ctx, list)
	}
}

// IsRemote is an optional method. It returns no data, so it needs no permission.
func (j *httpBroker) IsRemote(req server.ReadRequest) bool {
	b, ok := j.Broker.(interface{ IsRemote(server.ReadRequest) bool })
	return ok && b.IsRemote(req)
}

// ReadRemote is an optional method: without it the API calls Read for each partition.
func (j *httpBroker) ReadRemote(ctx context.Context, list server.RemoteReads) {
	for i := range list.Reads {
		j.touch(ctx, "Broker.Read", list.Reads[i].Request.Topic)
	}
	if b, ok := j.Broker.(interface {
		ReadRemote(context.Context, server.RemoteReads)
	}); ok {
		b.ReadRemote(ctx, list)
	}
}

// KeyBatch is an optional method: without it the API calls KeyOffset, and then Read.
func (j *httpBroker) KeyBatch(ctx context.Context, topic string, p int32, key []byte) (int64, bool, server.ReadResult, error) {
	b, ok := j.Broker.(interface {
		KeyBatch(context.Context, string, int32, []byte) (int64, bool, server.ReadResult, error)
	})
	if !ok {
		offset, live, err := j.KeyOffset(ctx, topic, p, key)
		return offset, live, server.ReadResult{}, err
	}
	j.touch(ctx, "Broker.KeyOffset", topic)
	j.touch(ctx, "Broker.Read", topic)
	return b.KeyBatch(ctx, topic, p, key)
}

// Racks forwards an optional method. Like Cluster, it needs no permission.
func (j *httpBroker) Racks() server.RackReport {
	b, ok := j.Broker.(interface{ Racks() server.RackReport })
	if !ok {
		return server.RackReport{}
	}
	return b.Racks()
}

// Recover is an optional method.
func (j *httpBroker) Recover(ctx context.Context, topic string, dryRun bool) ([]server.Recovery, error) {
	j.touch(ctx, "Broker.Recover", "")
	b, ok := j.Broker.(interface {
		Recover(ctx context.Context, topic string, dryRun bool) ([]server.Recovery, error)
	})
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return b.Recover(ctx, topic, dryRun)
}

// damageHandler has the optional methods for damaged records.
type damageHandler interface {
	Integrity() server.Integrity
	RecoverDamage(ctx context.Context, topic string, dryRun bool) []server.DamageRecovery
}

// Integrity needs no permission, because the API hides the topics that the user may not describe.
func (j *httpBroker) Integrity() server.Integrity {
	if b, ok := j.Broker.(damageHandler); ok {
		return b.Integrity()
	}
	return server.Integrity{}
}

// RecoverDamage is a part of Recover.
func (j *httpBroker) RecoverDamage(ctx context.Context, topic string, dryRun bool) []server.DamageRecovery {
	j.touch(ctx, "Broker.Recover", "")
	if b, ok := j.Broker.(damageHandler); ok {
		return b.RecoverDamage(ctx, topic, dryRun)
	}
	return nil
}

// spreader has the optional methods of the spread routes.
type spreader interface {
	PlanSpread(ctx context.Context) (server.SpreadPlan, error)
	StartSpread(ctx context.Context, o server.SpreadOptions) (server.SpreadPlan, error)
	SpreadStatus(ctx context.Context) (server.SpreadStatus, error)
	StopSpread(ctx context.Context) (server.SpreadStatus, error)
}

func (j *httpBroker) PlanSpread(ctx context.Context) (server.SpreadPlan, error) {
	j.touch(ctx, "Broker.PlanSpread", "")
	if b, ok := j.Broker.(spreader); ok {
		return b.PlanSpread(ctx)
	}
	return server.SpreadPlan{}, errors.ErrUnsupported
}

func (j *httpBroker) StartSpread(ctx context.Context, o server.SpreadOptions) (server.SpreadPlan, error) {
	j.touch(ctx, "Broker.StartSpread", "")
	if b, ok := j.Broker.(spreader); ok {
		return b.StartSpread(ctx, o)
	}
	return server.SpreadPlan{}, errors.ErrUnsupported
}

func (j *httpBroker) SpreadStatus(ctx context.Context) (server.SpreadStatus, error) {
	j.touch(ctx, "Broker.SpreadStatus", "")
	if b, ok := j.Broker.(spreader); ok {
		return b.SpreadStatus(ctx)
	}
	return server.SpreadStatus{}, errors.ErrUnsupported
}

func (j *httpBroker) StopSpread(ctx context.Context) (server.SpreadStatus, error) {
	j.touch(ctx, "Broker.StopSpread", "")
	if b, ok := j.Broker.(spreader); ok {
		return b.StopSpread(ctx)
	}
	return server.SpreadStatus{}, errors.ErrUnsupported
}

// watcher has the optional methods with which reads wait for single partitions.
type watcher interface {
	Watch(topic string, p int32, changed func()) (cancel func(), err error)
	ReadWatched(context.Context, server.ReadRequest) (res server.ReadResult, outdated bool, err error)
	WatchMatches(server.MatchRequest) *server.MatchWatch
	TopicsVersion() uint64
	CutOff() bool
	CheckLeader(ctx context.Context, topic string, p int32) error
}

// watchingBroker is an httpBroker over a watcher. Its methods need the permissions of Subscribe and Read.
type watchingBroker struct {
	*httpBroker
	watcher
}

// withWatcher adds the methods of a watcher if the broker has them.
func (j *httpBroker) withWatcher() api.Broker {
	if w, ok := j.Broker.(watcher); ok {
		return watchingBroker{j, w}
	}
	return j
}

func (j watchingBroker) Watch(topic string, p int32, changed func()) (cancel func(), err error) {
	j.touch(context.Background(), "Broker.Subscribe", topic)
	return j.watcher.Watch(topic, p, changed)
}

func (j watchingBroker) WatchMatches(req server.MatchRequest) *server.MatchWatch {
	j.touch(context.Background(), "Broker.Subscribe", req.Topic)
	return j.watcher.WatchMatches(req)
}

func (j watchingBroker) ReadWatched(ctx context.Context, req server.ReadRequest) (res server.ReadResult, outdated bool, err error) {
	j.touch(ctx, "Broker.Read", req.Topic)
	return j.watcher.ReadWatched(ctx, req)
}

// withSCRAM adds AlterSCRAM if the Security has it.
func (j *kafkaJudge) withSCRAM() kafka.Security {
	if a, ok := j.Security.(kafka.SCRAMAlterer); ok {
		return struct {
			*kafkaJudge
			kafka.SCRAMAlterer
		}{j, a}
	}
	return j
}

func (j *kafkaJudge) Accounts() *auth.Accounts {
	if s, ok := j.Security.(interface{ Accounts() *auth.Accounts }); ok {
		return s.Accounts()
	}
	return nil
}

// CheckConfigChanges reveals only the cluster's version, so it needs no permission.
func (j *kafkaBroker) CheckConfigChanges(ctx context.Context, changes map[string]*string) error {
	if b, ok := j.Broker.(interface {
		CheckConfigChanges(context.Context, map[string]*string) error
	}); ok {
		return b.CheckConfigChanges(ctx, changes)
	}
	return nil
}

func (j *kafkaBroker) GroupConfigs(group string) map[string]string {
	if b, ok := j.Broker.(*server.Broker); ok {
		return b.GroupConfigs(group)
	}
	return nil
}

func (j *kafkaBroker) ConfiguredGroups() []string {
	if b, ok := j.Broker.(*server.Broker); ok {
		return b.ConfiguredGroups()
	}
	return nil
}

func (j *kafkaBroker) AlterGroupConfigs(ctx context.Context, group string, validateOnly bool, change func(map[string]string) error) error {
	if b, ok := j.Broker.(*server.Broker); ok {
		return b.AlterGroupConfigs(ctx, group, validateOnly, change)
	}
	return server.ErrInvalidConfig
}

func (j *kafkaLogs) RemoteOffsets(topic string, p int32) (localStart, remoteEnd int64, err error) {
	j.book.touch(context.Background(), "Logs.RemoteOffsets", topic)
	if l, ok := j.Logs.(interface {
		RemoteOffsets(string, int32) (int64, int64, error)
	}); ok {
		return l.RemoteOffsets(topic, p)
	}
	o, err := j.Logs.Offsets(topic, p)
	return o.LogStart, -1, err
}

func (j *kafkaLogs) NoteRejected(topic string, id server.TopicID, p int32, h *record.Header, cause error) {
	if l, ok := j.Logs.(interface {
		NoteRejected(string, server.TopicID, int32, *record.Header, error)
	}); ok {
		l.NoteRejected(topic, id, p, h, cause)
	}
}

func (j *httpTransactions) Coordinates(id string) bool {
	f, ok := j.Transactions.(interface{ Coordinates(string) bool })
	return !ok || f.Coordinates(id)
}

// CheckConfigChanges needs no permission, as over Kafka.
func (j *httpBroker) CheckConfigChanges(ctx context.Context, changes map[string]*string) error {
	if b, ok := j.Broker.(interface {
		CheckConfigChanges(context.Context, map[string]*string) error
	}); ok {
		return b.CheckConfigChanges(ctx, changes)
	}
	return nil
}

// The state of the node's contact with the cluster needs no permission.

func (j *kafkaLogs) Excluded() bool {
	l, ok := j.Logs.(*server.LedLogs)
	return ok && l.Excluded()
}

func (j *kafkaLogs) LeaderInDoubt(topic string, p int32) bool {
	l, ok := j.Logs.(*server.LedLogs)
	return ok && l.LeaderInDoubt(topic, p)
}

func (j *kafkaLogs) AfterExcluded(f func()) (stop func() bool) {
	if l, ok := j.Logs.(*server.LedLogs); ok {
		return l.AfterExcluded(f)
	}
	return func() bool { return false }
}

func (j *httpBroker) CheckGrowth(name string, g server.Growth) error {
	j.touch(context.Background(), "Broker.AddPartitions", name)
	if b, ok := j.Broker.(*server.Broker); ok {
		return b.CheckGrowth(name, g)
	}
	return errors.ErrUnsupported
}

func (j *httpBroker) SetReplicationFactor(ctx context.Context, topic string, factor int, throttle int64, validateOnly bool) error {
	j.touch(ctx, "Broker.ReassignThrottled", "")
	if b, ok := j.Broker.(*server.Broker); ok {
		return b.SetReplicationFactor(ctx, topic, factor, throttle, validateOnly)
	}
	return errors.ErrUnsupported
}
