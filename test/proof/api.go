package proof

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/security"
)

// API is api.New, with proof. Without a Security everybody may do everything, and is
// asked about all the same.
func API(t testing.TB, d api.Deps) http.Handler {
	book := New(t)
	if d.Security == nil {
		d.Security = Open()
	}
	d.Security = &httpJudge{Security: d.Security, auditor: auditor{d.Security}, book: book}
	broker := &httpBroker{
		judged: judged{d.Broker, book}, judgedRecords: judgedRecords{d.Broker, book.as("Broker")}, httpRest: httpRest{d.Broker},
	}
	d.Broker = broker.withWatcher()
	d.Groups = &httpGroups{Groups: d.Groups, book: book}
	d.Transactions = &httpTransactions{Transactions: d.Transactions, book: book}
	if d.Queues != nil {
		d.Queues = &httpQueues{Queues: d.Queues, book: book}
	}
	if d.Schedules != nil {
		d.Schedules = &httpSchedules{Schedules: d.Schedules, book: book}
	}
	h := api.New(d)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, end := book.Begin(r.Context())
		defer end()
		h.ServeHTTP(w, r.WithContext(ctx))
	})
}

// Open is the Security of a cluster that is open and has no users.
func Open() *security.Service {
	return security.New(security.Options{
		Metadata: nothing{}, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Lenient: true,
	})
}

// nothing is metadata without an entry, where nothing can be changed.
type nothing struct{}

func (nothing) View(f func(*meta.Image)) { f(meta.NewImage()) }
func (nothing) Propose(context.Context, meta.Command) (meta.Result, error) {
	return meta.Result{}, server.ErrUnavailable
}
func (nothing) Quorum(context.Context) (raft.Quorum, error) { return raft.Quorum{}, nil }
func (nothing) Await(context.Context, uint64) error         { return nil }

// httpJudge notes what the API asks.
type httpJudge struct {
	api.Security
	auditor
	book *Book
}

func (j *httpJudge) HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (
	*auth.Identity, error,
) {
	who, err := j.Security.HTTP(ctx, header, from, state)
	if err == nil && who.Admin() {
		j.book.askState() // nobody can see whether the role is looked at
	}
	return who, err
}

// Accounts is looked at where a route needs the role admin, which holds only once the
// cluster is enforced.
func (j *httpJudge) Accounts() *auth.Accounts {
	j.book.askState()
	return j.Security.Accounts()
}

func (j *httpJudge) Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	j.book.ask(op, on)
	return j.Security.Allowed(who, op, on)
}

func (j *httpJudge) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	j.book.ask(op, on)
	return j.Security.AllowedQuietly(who, op, on)
}

func (j *httpJudge) Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	j.book.ask(op, on)
	return j.Security.Granted(who, op, on)
}

// httpRest are the methods of api.Broker that nothing below takes proof for.
type httpRest struct{ api.Broker }

type httpBroker struct {
	judged
	judgedRecords
	httpRest
}

func (j *httpBroker) EnsureTopic(ctx context.Context, spec server.TopicSpec) (t server.Topic, created bool, err error) {
	j.touch(ctx, "Broker.EnsureTopic", spec.Name)
	return j.Broker.EnsureTopic(ctx, spec)
}

func (j *httpBroker) Partitions(ctx context.Context, topic string) ([]server.PartitionInfo, error) {
	j.touch(ctx, "Broker.Partitions", topic)
	return j.Broker.Partitions(ctx, topic)
}

// TopicStats is not a method of api.Broker: the API looks for it with a type assertion.
func (j *httpBroker) TopicStats(ctx context.Context, topics []server.Topic) []server.TopicStats {
	m, ok := j.Broker.(interface {
		TopicStats(context.Context, []server.Topic) []server.TopicStats
	})
	if !ok {
		return nil
	}
	for _, t := range topics {
		j.touch(ctx, "Broker.Partitions", t.Name) // it reveals the same figures
	}
	return m.TopicStats(ctx, topics)
}

func (j *httpBroker) Partition(ctx context.Context, topic string, p int32) (server.PartitionInfo, error) {
	j.touch(ctx, "Broker.Partition", topic)
	return j.Broker.Partition(ctx, topic, p)
}

func (j *httpBroker) ResolveSpec(ctx context.Context, spec server.TopicSpec, autoCreate bool) (server.Topic, error) {
	j.touch(ctx, "Broker.ResolveSpec", spec.Name)
	if autoCreate && !spec.ValidateOnly {
		j.book.touchNew(ctx, j.Broker, "Broker.ResolveSpec/create", spec.Name)
	}
	return j.Broker.ResolveSpec(ctx, spec, autoCreate)
}

func (j *httpBroker) ChoosePartition(ctx context.Context, t server.Topic, key []byte, idempotencyKey string) (int32, error) {
	j.touch(ctx, "Broker.ChoosePartition", t.Name)
	return j.Broker.ChoosePartition(ctx, t, key, idempotencyKey)
}

func (j *httpBroker) Leader(topic string, p int32) (server.Leader, error) {
	j.touch(context.Background(), "Broker.Leader", topic)
	return j.Broker.Leader(topic, p)
}

func (j *httpBroker) Append(ctx context.Context, topic string, p int32, r partition.RecordAppend) (
	server.Placed, *replica.Pending, error,
) {
	j.touch(ctx, "Broker.Append", topic)
	return j.Broker.Append(ctx, topic, p, r)
}

func (j *httpBroker) BeginRecord(ctx context.Context, topic string, p int32, r partition.RecordAppend) (
	*replica.Pending, error,
) {
	j.touch(ctx, "Broker.BeginRecord", topic)
	return j.Broker.BeginRecord(ctx, topic, p, r)
}

func (j *httpBroker) SetFence(ctx context.Context, topic string, p int32, token string, expect *string) (int64, error) {
	j.touch(ctx, "Broker.SetFence", topic)
	return j.Broker.SetFence(ctx, topic, p, token, expect)
}

func (j *httpBroker) Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	j.touch(ctx, "Broker.Offsets", topic)
	return j.Broker.Offsets(ctx, topic, p)
}

func (j *httpBroker) Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error) {
	j.touch(ctx, "Broker.Confirmed", topic)
	return j.Broker.Confirmed(ctx, topic, p)
}

func (j *httpBroker) OffsetForTime(ctx context.Context, topic string, p int32, ts int64) (
	offset, timestamp int64, ok bool, err error,
) {
	j.touch(ctx, "Broker.OffsetForTime", topic)
	return j.Broker.OffsetForTime(ctx, topic, p, ts)
}

// RecordForTime is an optional method: without it the API uses OffsetForTime.
func (j *httpBroker) RecordForTime(ctx context.Context, topic string, p int32, q server.TimeQuery) (
	offset, timestamp int64, ok bool, err error,
) {
	j.touch(ctx, "Broker.RecordForTime", topic)
	f, ok := j.Broker.(interface {
		RecordForTime(ctx context.Context, topic string, p int32, q server.TimeQuery) (int64, int64, bool, error)
	})
	if !ok {
		return 0, 0, false, errors.ErrUnsupported
	}
	return f.RecordForTime(ctx, topic, p, q)
}

func (j *httpBroker) KeyOffset(ctx context.Context, topic string, p int32, key []byte) (int64, bool, error) {
	j.touch(ctx, "Broker.KeyOffset", topic)
	return j.Broker.KeyOffset(ctx, topic, p, key)
}

// KeyOffsets is an optional method: without it the API asks for one key at a time.
func (j *httpBroker) KeyOffsets(ctx context.Context, topic string, p int32, from int64, keys [][]byte) (
	[]partition.KeyState, error,
) {
	j.touch(ctx, "Broker.KeyOffsets", topic)
	f, ok := j.Broker.(interface {
		KeyOffsets(ctx context.Context, topic string, p int32, from int64, keys [][]byte) ([]partition.KeyState, error)
	})
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return f.KeyOffsets(ctx, topic, p, from, keys)
}

func (j *httpBroker) Node(id server.NodeID) (server.NodeInfo, error) {
	j.touch(context.Background(), "Broker.Node", "")
	return j.Broker.Node(id)
}

func (j *httpBroker) Moving(ctx context.Context, leaving server.NodeID) (int64, error) {
	j.touch(ctx, "Broker.Moving", "")
	return j.Broker.Moving(ctx, leaving)
}

func (j *httpBroker) Load(ctx context.Context) []server.NodeLoad {
	j.touch(ctx, "Broker.Load", "")
	return j.Broker.Load(ctx)
}

func (j *httpBroker) DrainNode(ctx context.Context, id server.NodeID, replicas bool, throttle int64) (server.NodeInfo, error) {
	j.touch(ctx, "Broker.DrainNode", "")
	return j.Broker.DrainNode(ctx, id, replicas, throttle)
}

func (j *httpBroker) EndDrain(ctx context.Context, id server.NodeID) (server.NodeInfo, error) {
	j.touch(ctx, "Broker.EndDrain", "")
	return j.Broker.EndDrain(ctx, id)
}

func (j *httpBroker) RemoveNode(ctx context.Context, id server.NodeID) error {
	j.touch(ctx, "Broker.RemoveNode", "")
	return j.Broker.RemoveNode(ctx, id)
}

func (j *httpBroker) MoveController(ctx context.Context, id server.NodeID) error {
	j.touch(ctx, "Broker.MoveController", "")
	return j.Broker.MoveController(ctx, id)
}

func (j *httpBroker) ElectPreferred(ctx context.Context, topic string) (int, error) {
	j.touch(ctx, "Broker.ElectPreferred", "")
	return j.Broker.ElectPreferred(ctx, topic)
}

func (j *httpBroker) ReassignThrottled(ctx context.Context, topic string, p int32, replicas []server.NodeID, throttle int64) (
	server.PartitionInfo, error,
) {
	j.touch(ctx, "Broker.ReassignThrottled", "")
	return j.Broker.ReassignThrottled(ctx, topic, p, replicas, throttle)
}

// PlanUnclean is an optional method.
func (j *httpBroker) PlanUnclean(ctx context.Context, topic string, p int32, leader server.NodeID) (server.UncleanPlan, error) {
	j.touch(ctx, "Broker.PlanUnclean", "")
	b, ok := j.Broker.(interface {
		PlanUnclean(ctx context.Context, topic string, p int32, leader server.NodeID) (server.UncleanPlan, error)
	})
	if !ok {
		return server.UncleanPlan{}, errors.ErrUnsupported
	}
	return b.PlanUnclean(ctx, topic, p, leader)
}

func (j *httpBroker) BackupMetadata(ctx context.Context) (server.BackupMetadata, error) {
	j.touch(ctx, "Broker.BackupMetadata", "")
	return j.Broker.BackupMetadata(ctx)
}

func (j *httpBroker) KnownMetadata() server.BackupMetadata {
	j.touch(context.Background(), "Broker.KnownMetadata", "")
	return j.Broker.KnownMetadata()
}

func (j *httpBroker) BackupPoint(ctx context.Context, topic string, p int32) (replica.Point, error) {
	j.touch(ctx, "Broker.BackupPoint", "")
	return j.Broker.BackupPoint(ctx, topic, p)
}

func (j *httpBroker) Copy(topic string, p int32, from int64, maxBytes int) (server.Copy, error) {
	j.touch(context.Background(), "Broker.Copy", "")
	return j.Broker.Copy(topic, p, from, maxBytes)
}

func (j *httpBroker) BeginRestore(ctx context.Context, id string, m server.BackupMetadata) (resumed bool, err error) {
	j.touch(ctx, "Broker.BeginRestore", "")
	return j.Broker.BeginRestore(ctx, id, m)
}

func (j *httpBroker) RestoreTopic(ctx context.Context, t server.BackupTopic) (server.Topic, error) {
	j.touch(ctx, "Broker.RestoreTopic", "")
	return j.Broker.RestoreTopic(ctx, t)
}

func (j *httpBroker) EndRestore(ctx context.Context) error {
	j.touch(ctx, "Broker.EndRestore", "")
	return j.Broker.EndRestore(ctx)
}

func (j *httpBroker) BeginRestorePartition(ctx context.Context, topic string, p int32, start int64, state []byte) (int64, error) {
	j.touch(ctx, "Broker.BeginRestorePartition", "")
	return j.Broker.BeginRestorePartition(ctx, topic, p, start, state)
}

func (j *httpBroker) RestorePartition(ctx context.Context, topic string, p int32, batches []byte) (int64, error) {
	j.touch(ctx, "Broker.RestorePartition", "")
	return j.Broker.RestorePartition(ctx, topic, p, batches)
}

func (j *httpBroker) EndRestorePartition(ctx context.Context, topic string, p int32, end int64) error {
	j.touch(ctx, "Broker.EndRestorePartition", "")
	return j.Broker.EndRestorePartition(ctx, topic, p, end)
}

type httpGroups struct {
	api.Groups
	book *Book
}

// topics judges the topics that a call about a group names.
func (j *httpGroups) topics(ctx context.Context, method string, offsets []coordinator.Committed) {
	for i := range offsets {
		j.book.touch(ctx, method+"/topics", offsets[i].Topic)
	}
}

func (j *httpGroups) Attend(ctx context.Context, a coordinator.Attendance) (coordinator.Seat, error) {
	j.book.touch(ctx, "Groups.Attend", a.Group)
	for _, topic := range a.Attend.Topics {
		j.book.touch(ctx, "Groups.Attend/topics", topic)
	}
	for i := range a.Acks {
		j.book.touch(ctx, "Groups.Attend/topics", a.Acks[i].Topic)
	}
	return j.Groups.Attend(ctx, a)
}

// OrderedAcks tells of the cluster's release only.
func (j *httpGroups) OrderedAcks() bool {
	o, ok := j.Groups.(interface{ OrderedAcks() bool })
	return ok && o.OrderedAcks()
}

func (j *httpGroups) Watch(ctx context.Context, id string, h group.Heartbeat, wait time.Duration) error {
	j.book.touch(ctx, "Groups.Watch", id)
	return j.Groups.Watch(ctx, id, h, wait)
}

func (j *httpGroups) Commit(ctx context.Context, who coordinator.Committer, offsets []coordinator.Committed) error {
	j.book.touch(ctx, "Groups.Commit", who.Group)
	j.topics(ctx, "Groups.Commit", offsets)
	return j.Groups.Commit(ctx, who, offsets)
}

func (j *httpGroups) CommitIn(ctx context.Context, who coordinator.Committer, in coordinator.InTransaction,
	offsets []coordinator.Committed,
) error {
	j.book.touch(ctx, "Groups.CommitIn", who.Group)
	j.topics(ctx, "Groups.CommitIn", offsets)
	return j.Groups.CommitIn(ctx, who, in, offsets)
}

func (j *httpGroups) Home(ctx context.Context, id string) (int32, error) {
	j.book.touch(ctx, "Groups.Home", id)
	return j.Groups.Home(ctx, id)
}

func (j *httpGroups) Reset(ctx context.Context, id string, offsets []coordinator.Committed) error {
	j.book.touch(ctx, "Groups.Reset", id)
	j.topics(ctx, "Groups.Reset", offsets)
	return j.Groups.Reset(ctx, id, offsets)
}

func (j *httpGroups) Leave(ctx context.Context, id, memberID string) error {
	j.book.touch(ctx, "Groups.Leave", id)
	return j.Groups.Leave(ctx, id, memberID)
}

func (j *httpGroups) Delete(ctx context.Context, id string) error {
	j.book.touch(ctx, "Groups.Delete", id)
	return j.Groups.Delete(ctx, id)
}

func (j *httpGroups) Describe(ctx context.Context, id string) (coordinator.Description, error) {
	j.book.touch(ctx, "Groups.Describe", id)
	d, err := j.Groups.Describe(ctx, id)
	j.topics(ctx, "Groups.Describe", d.Offsets)
	return d, err
}

func (j *httpGroups) List(ctx context.Context) ([]*group.Metadata, error) {
	list, err := j.Groups.List(ctx)
	for _, md := range list {
		j.book.touch(ctx, "Groups.List", md.Group)
	}
	return list, err
}

// Overviews is an optional method: without it lists tell no lag.
func (j *httpGroups) Overviews(ctx context.Context, ids []string) []coordinator.Overview {
	o, ok := j.Groups.(interface {
		Overviews(ctx context.Context, ids []string) []coordinator.Overview
	})
	if !ok {
		return nil
	}
	list := o.Overviews(ctx, ids)
	topics := make(map[string]bool)
	for i := range list {
		j.book.touch(ctx, "Groups.Overviews", list[i].Group)
		for _, t := range list[i].Topics {
			topics[t.Topic] = true
		}
	}
	for topic := range topics {
		j.book.touch(ctx, "Groups.Overviews/topics", topic)
	}
	return list
}

// Page is an optional method: without it the API lists all groups.
func (j *httpGroups) Page(ctx context.Context, l coordinator.Listing) ([]*group.Metadata, error) {
	p, ok := j.Groups.(interface {
		Page(ctx context.Context, l coordinator.Listing) ([]*group.Metadata, error)
	})
	if !ok {
		list, err := j.List(ctx)
		return l.Cut(list), err
	}
	list, err := p.Page(ctx, l)
	for _, md := range list {
		j.book.touch(ctx, "Groups.Page", md.Group)
	}
	return list, err
}
