package proof

import (
	"context"
	"testing"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/partition"
)

// Kafka has a listener ask for proof. The Security is required. The Book has to be
// told when requests begin and end.
func Kafka(t testing.TB, o *kafka.Options) *Book {
	book := New(t)
	o.Security = (&kafkaJudge{Security: o.Security, auditor: auditor{o.Security}, book: book}).withSCRAM()
	o.Broker = &kafkaBroker{judged: judged{o.Broker, book}, kafkaRest: kafkaRest{o.Broker}}
	o.Logs = &kafkaLogs{judgedRecords: judgedRecords{o.Logs, book.as("Logs")}, logsRest: logsRest{o.Logs}, book: book}
	if o.Followers != nil {
		o.Followers = &kafkaFollowers{followers: o.Followers, book: book}
	}
	if o.Groups != nil {
		o.Groups = &kafkaGroups{Groups: o.Groups, book: book}
	}
	if o.Transactions != nil {
		o.Transactions = &kafkaTransactions{Transactions: o.Transactions, book: book}
	}
	return book
}

// kafkaJudge notes what the listener asks. What a connection remembers of its last
// verdict would be no proof for a request: it is asked anew each time.
type kafkaJudge struct {
	kafka.Security
	auditor
	book *Book
}

// Version is another one each time, so that no verdict is kept.
func (j *kafkaJudge) Version() uint64 {
	j.book.mu.Lock()
	defer j.book.mu.Unlock()
	j.book.clock++
	return uint64(j.book.clock)
}

func (j *kafkaJudge) Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	j.book.ask(op, on)
	return j.Security.Allowed(who, op, on)
}

func (j *kafkaJudge) AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	j.book.ask(op, on)
	return j.Security.AllowedQuietly(who, op, on)
}

func (j *kafkaJudge) Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool {
	j.book.ask(op, on)
	return j.Security.Granted(who, op, on)
}

// kafkaRest are the methods of kafka.Broker that nothing below takes proof for.
type kafkaRest struct{ kafka.Broker }

type kafkaBroker struct {
	judged
	kafkaRest
}

func (j *kafkaBroker) JustDeleted(name string) bool {
	j.touch(context.Background(), "Broker.JustDeleted", name)
	return j.Broker.JustDeleted(name)
}

func (j *kafkaBroker) PartitionStates(topic string) ([]server.PartitionInfo, error) {
	j.touch(context.Background(), "Broker.PartitionStates", topic)
	return j.Broker.PartitionStates(topic)
}

// DescribeConfigs of configs that belong to no topic shows only node configs, and so needs their permission.
func (j *kafkaBroker) DescribeConfigs(t server.Topic) []server.ConfigEntry {
	if t.Name != "" || t.ID != (server.TopicID{}) || t.Configs == nil {
		j.touch(context.Background(), "Broker.DescribeConfigs", t.Name)
	} else {
		j.touch(context.Background(), "Broker.NodeConfigs", "")
	}
	return j.Broker.DescribeConfigs(t)
}

func (j *kafkaBroker) NodeConfigs(id server.NodeID) map[string]string {
	j.touch(context.Background(), "Broker.NodeConfigs", "")
	return j.Broker.NodeConfigs(id)
}

func (j *kafkaBroker) AlterNodeConfigs(ctx context.Context, id server.NodeID, changes map[string]*string, validateOnly bool) error {
	j.touch(ctx, "Broker.AlterNodeConfigs", "")
	return j.Broker.AlterNodeConfigs(ctx, id, changes, validateOnly)
}

func (j *kafkaBroker) Reassign(ctx context.Context, topic string, p int32, replicas []server.NodeID) (server.PartitionInfo, error) {
	j.touch(ctx, "Broker.Reassign", "")
	return j.Broker.Reassign(ctx, topic, p, replicas)
}

func (j *kafkaBroker) LogSizes() []server.LogSize {
	j.touch(context.Background(), "Broker.LogSizes", "")
	return j.Broker.LogSizes()
}

func (j *kafkaBroker) DiskSpace() (total, free int64, err error) {
	j.touch(context.Background(), "Broker.DiskSpace", "")
	return j.Broker.DiskSpace()
}

func (j *kafkaBroker) Quorum(ctx context.Context) (raft.Quorum, error) {
	j.touch(ctx, "Broker.Quorum", "")
	return j.Broker.Quorum(ctx)
}

// logsRest are the methods of kafka.Logs that nothing below takes proof for.
type logsRest struct{ kafka.Logs }

type kafkaLogs struct {
	judgedRecords
	logsRest
	book *Book
}

func (j *kafkaLogs) Offsets(topic string, p int32) (partition.Offsets, error) {
	j.book.touch(context.Background(), "Logs.Offsets", topic)
	return j.Logs.Offsets(topic, p)
}

func (j *kafkaLogs) OffsetForTime(topic string, p int32, ts int64) (offset, timestamp int64, ok bool, err error) {
	j.book.touch(context.Background(), "Logs.OffsetForTime", topic)
	return j.Logs.OffsetForTime(topic, p, ts)
}

func (j *kafkaLogs) MaxTimestamp(topic string, p int32) (offset, timestamp int64, ok bool, err error) {
	j.book.touch(context.Background(), "Logs.MaxTimestamp", topic)
	return j.Logs.MaxTimestamp(topic, p)
}

func (j *kafkaLogs) EpochAt(topic string, p int32, offset int64) (int32, error) {
	j.book.touch(context.Background(), "Logs.EpochAt", topic)
	return j.Logs.EpochAt(topic, p, offset)
}

func (j *kafkaLogs) LeaderEpochEnd(topic string, p, epoch int32) (partition.EpochEnd, error) {
	j.book.touch(context.Background(), "Logs.LeaderEpochEnd", topic)
	return j.Logs.LeaderEpochEnd(topic, p, epoch)
}

func (j *kafkaLogs) ActiveProducers(topic string, p int32) ([]partition.ActiveProducer, error) {
	j.book.touch(context.Background(), "Logs.ActiveProducers", topic)
	return j.Logs.ActiveProducers(topic, p)
}

// kafkaFollowers requires the permission of Logs.Read for every method.
type kafkaFollowers struct {
	followers kafka.Followers
	book      *Book
}

func (j *kafkaFollowers) PreferredReplica(ctx context.Context, topic string, p int32, offset int64, rack string) server.NodeID {
	j.book.touch(ctx, "Logs.Read", topic)
	return j.followers.PreferredReplica(ctx, topic, p, offset, rack)
}

func (j *kafkaFollowers) Isolated() bool { return j.followers.Isolated() }

func (j *kafkaFollowers) OtherLeader(topic string, p int32) server.NodeID {
	j.book.touch(context.Background(), "Logs.Read", topic)
	return j.followers.OtherLeader(topic, p)
}

func (j *kafkaFollowers) FollowerOffsets(topic string, p int32, rack string) (partition.Offsets, bool) {
	j.book.touch(context.Background(), "Logs.Read", topic)
	return j.followers.FollowerOffsets(topic, p, rack)
}

func (j *kafkaFollowers) FollowerEpochEnd(topic string, p, epoch int32) (partition.EpochEnd, error) {
	j.book.touch(context.Background(), "Logs.Read", topic)
	return j.followers.FollowerEpochEnd(topic, p, epoch)
}

func (j *kafkaFollowers) ReadReplica(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
	j.book.touch(ctx, "Logs.Read", req.Topic)
	return j.followers.ReadReplica(ctx, req)
}

type kafkaGroups struct {
	kafka.Groups
	book *Book
}

func (j *kafkaGroups) Find(ctx context.Context, id string) (server.NodeID, error) {
	j.book.touch(ctx, "Groups.Find", id)
	return j.Groups.Find(ctx, id)
}

func (j *kafkaGroups) Join(ctx context.Context, id string, e group.Join) (group.Reply, error) {
	j.book.touch(ctx, "Groups.Join", id)
	return j.Groups.Join(ctx, id, e)
}

func (j *kafkaGroups) Sync(ctx context.Context, id string, e group.Sync) (group.Reply, error) {
	j.book.touch(ctx, "Groups.Sync", id)
	return j.Groups.Sync(ctx, id, e)
}

func (j *kafkaGroups) Heartbeat(ctx context.Context, id string, e group.Heartbeat) (group.Reply, error) {
	j.book.touch(ctx, "Groups.Heartbeat", id)
	return j.Groups.Heartbeat(ctx, id, e)
}

func (j *kafkaGroups) Leave(ctx context.Context, id string, e group.Leave) (group.Reply, error) {
	j.book.touch(ctx, "Groups.Leave", id)
	return j.Groups.Leave(ctx, id, e)
}

func (j *kafkaGroups) Home(ctx context.Context, id string) (int32, error) {
	j.book.touch(ctx, "Groups.Home", id)
	return j.Groups.Home(ctx, id)
}

func (j *kafkaGroups) Commit(ctx context.Context, who coordinator.Committer, offsets map[group.TopicPartition]group.Commit) error {
	j.book.touch(ctx, "Groups.Commit", who.Group)
	for at := range offsets {
		j.book.touch(ctx, "Groups.Commit/topics", at.Topic)
	}
	return j.Groups.Commit(ctx, who, offsets)
}

func (j *kafkaGroups) CommitIn(ctx context.Context, who coordinator.Committer, in coordinator.InTransaction,
	offsets map[group.TopicPartition]group.Commit,
) error {
	j.book.touch(ctx, "Groups.CommitIn", who.Group)
	for at := range offsets {
		j.book.touch(ctx, "Groups.CommitIn/topics", at.Topic)
	}
	return j.Groups.CommitIn(ctx, who, in, offsets)
}

func (j *kafkaGroups) Undecided(ctx context.Context, id string) (map[group.TopicPartition]bool, error) {
	j.book.touch(ctx, "Groups.Undecided", id)
	return j.Groups.Undecided(ctx, id)
}

func (j *kafkaGroups) OffsetsFor(ctx context.Context, who coordinator.Committer) (map[group.TopicPartition]group.Commit, error) {
	j.book.touch(ctx, "Groups.OffsetsFor", who.Group)
	return j.Groups.OffsetsFor(ctx, who)
}

func (j *kafkaGroups) ConsumerHeartbeat(ctx context.Context, id string, e group.ConsumerHeartbeat) (group.Reply, error) {
	j.book.touch(ctx, "Groups.ConsumerHeartbeat", id)
	return j.Groups.ConsumerHeartbeat(ctx, id, e)
}

func (j *kafkaGroups) DeleteOffsets(ctx context.Context, id string, which []group.TopicPartition) ([]error, error) {
	j.book.touch(ctx, "Groups.DeleteOffsets", id)
	for i := range which {
		j.book.touch(ctx, "Groups.DeleteOffsets/topics", which[i].Topic)
	}
	return j.Groups.DeleteOffsets(ctx, id, which)
}

func (j *kafkaGroups) Delete(ctx context.Context, id string) error {
	j.book.touch(ctx, "Groups.Delete", id)
	return j.Groups.Delete(ctx, id)
}

func (j *kafkaGroups) Describe(ctx context.Context, id string) (*group.Metadata, error) {
	j.book.touch(ctx, "Groups.Describe", id)
	return j.Groups.Describe(ctx, id)
}

func (j *kafkaGroups) List(ctx context.Context) ([]*group.Metadata, error) {
	list, err := j.Groups.List(ctx)
	for _, md := range list {
		j.book.touch(ctx, "Groups.List", md.Group)
	}
	return list, err
}
