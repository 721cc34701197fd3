package kafka_test

import (
	"encoding/json"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/storage/record"
)

// bill is the usage that a request is charged to each quota: requests, bytes written, bytes
// read, and partitions created or deleted.
type bill struct{ requests, written, read, partitions int }

// billOf sends a request, and returns its response and the quota usage that it was charged.
func billOf(g *guard, r *raw, req kmsg.Request) (resp kmsg.Response, b bill) {
	g.change(func() { clear(g.counts) })
	resp = r.ask(req)
	return resp, bill{
		g.count(auth.RequestRate), g.count(auth.ProducerByteRate), g.count(auth.ConsumerByteRate), g.count(auth.ControllerMutationRate),
	}
}

func creating(name string, partitions int32) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.Topics = 7, []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: 1}}
	return req
}

func autoCreating(name string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.AllowAutoTopicCreation, req.Topics = 7, true, []kmsg.MetadataRequestTopic{{Topic: &name}}
	return req
}

// Each advertised API is charged to exactly the quotas that this test lists for it.
func TestEveryAPIIsCharged(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b := startWith(t, guarded(g))
	for name, partitions := range map[string]int32{"r": 1, "w": 1, "doomed": 3, "growing": 1} {
		b.topic(t, name, partitions, nil)
	}
	// The fake Security counts quota usage even for an administrator.
	r := b.as(t, "admin")
	r.put("r", 0, "x")
	// Start the group and transaction coordinators now, because some requests would otherwise wait for them.
	r.makeGroup("r")
	r.beginTransaction("w")
	size := len(batch(record.CodecNone, "x"))
	deletion, growth := kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewPtrCreatePartitionsRequest()
	deletion.Version, deletion.TopicNames = 5, []string{"doomed"}
	growth.Version, growth.Topics = 3, []kmsg.CreatePartitionsRequestTopic{{Topic: "growing", Count: 4}}
	type row struct {
		request kmsg.Request // if nil, the test builds a generic request
		bill
	}
	rows := map[kmsg.Key]row{
		kmsg.Produce:          {produceTo(9, "w", 0, batch(record.CodecNone, "x")), bill{1, size, 0, 0}},
		kmsg.Fetch:            {fetchFrom("r", 0, 0), bill{1, 0, size, 0}},
		kmsg.Metadata:         {autoCreating("implicit"), bill{1, 0, 0, 1}},
		kmsg.CreateTopics:     {creating("explicit", 2), bill{1, 0, 0, 2}},
		kmsg.DeleteTopics:     {deletion, bill{1, 0, 0, 3}},
		kmsg.CreatePartitions: {growth, bill{1, 0, 0, 3}},
	}
	for _, free := range []kmsg.Key{
		kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup,
		kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat,
	} {
		rows[free] = row{}
	}
	for _, plain := range []kmsg.Key{
		kmsg.ListOffsets, kmsg.InitProducerID, kmsg.OffsetForLeaderEpoch, kmsg.DeleteRecords, kmsg.DescribeProducers,
		kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.DescribeLogDirs, kmsg.AlterReplicaLogDirs,
		kmsg.UpdateFeatures, kmsg.ListConfigResources, kmsg.ElectLeaders, kmsg.AlterPartitionAssignments,
		kmsg.ListPartitionReassignments, kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.DescribeTopicPartitions,
		kmsg.DescribeGroups, kmsg.ListGroups, kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.ConsumerGroupDescribe,
		kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.WriteTxnMarkers, kmsg.TxnOffsetCommit,
		kmsg.DescribeTransactions, kmsg.ListTransactions, kmsg.DescribeACLs, kmsg.CreateACLs, kmsg.DeleteACLs,
		kmsg.DescribeClientQuotas, kmsg.AlterClientQuotas, kmsg.DescribeUserSCRAMCredentials, kmsg.AlterUserSCRAMCredentials,
		kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken, kmsg.DescribeDelegationToken,
		kmsg.ShareGroupDescribe, kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets,
		kmsg.ShareFetch, kmsg.ShareAcknowledge, // TestShareFetchIsCharged covers their byte charges
	} {
		rows[plain] = row{bill: bill{requests: 1}}
	}
	unseen, versions := maps.Clone(rows), permissionTable()
	for _, k := range r.ask(kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse).ApiKeys {
		key := kmsg.Key(k.ApiKey)
		want, ok := rows[key]
		delete(unseen, key)
		var got bill
		switch {
		case !ok:
			t.Errorf("%s has no row that says which quotas it is charged to", key.Name())
		case key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate:
			g.change(func() { clear(g.counts) })
			b.as(t, "alice")
			got.requests = g.count(auth.RequestRate)
		case want.request == nil:
			_, got = billOf(g, r, versions[k.ApiKey][0].request(k.ApiKey, "w"))
		default:
			_, got = billOf(g, r, want.request)
		}
		if got != want.bill {
			t.Errorf("%s is charged %+v, want %+v", key.Name(), got, want.bill)
		}
	}
	for key := range unseen {
		t.Errorf("%s has a row and is not advertised", key.Name())
	}
}

// A request that is denied, fails or is rejected by a quota is not charged to the byte and partition quotas.
func TestOnlyWhatIsServedIsCharged(t *testing.T) {
	t.Parallel()
	g := newGuard(allow(auth.Describe, auth.Topic, "t"))
	b := startWith(t, guarded(g))
	b.topic(t, "t", 1, nil)
	builder := record.NewBuilder(record.CodecNone)
	sequenced := func(seq int32) []byte {
		builder.Reset(0, 0)
		builder.SetProducer(7, 0, seq)
		builder.Append(time.Now().UnixMilli(), nil, []byte("x"), nil)
		return builder.Build(nil)
	}
	first := sequenced(0)
	for _, tt := range []struct {
		name, user, overdrawn string
		request               kmsg.Request
		err                   *kerr.Error
		want                  bill
	}{
		{"denied", "alice", "", produceTo(9, "t", 0, first), kerr.TopicAuthorizationFailed, bill{requests: 1}},
		{"unknown partition", "admin", "", produceTo(9, "t", 5, first), kerr.UnknownTopicOrPartition, bill{requests: 1}},
		{"stored", "admin", "", produceTo(9, "t", 0, first), nil, bill{requests: 1, written: len(first)}},
		{"duplicate", "admin", "", produceTo(9, "t", 0, first), nil, bill{requests: 1}},
		{"out of order", "admin", "", produceTo(9, "t", 0, sequenced(9)), kerr.OutOfOrderSequenceNumber, bill{requests: 1}},
		{"existing topic", "admin", "", creating("t", 9), kerr.TopicAlreadyExists, bill{requests: 1}},
		{"creation over the quota", "admin", auth.ControllerMutationRate, creating("new", 1), kerr.ThrottlingQuotaExceeded, bill{}},
		{"Metadata over the quota", "admin", auth.ControllerMutationRate, autoCreating("new"), kerr.LeaderNotAvailable, bill{requests: 1}},
		{"Fetch over the quota", "admin", auth.ConsumerByteRate, fetchFrom("t", 0, 0), nil, bill{}},
	} {
		// Use a new connection for each case, because the node stops reading from a throttled one.
		r := b.as(t, tt.user)
		g.change(func() { g.waits = map[string]time.Duration{tt.overdrawn: time.Minute} })
		resp, got := billOf(g, r, tt.request)
		var want int16
		if tt.err != nil {
			want = tt.err.Code
		}
		if code := slices.Max(codes(reflect.ValueOf(resp))); got != tt.want || code != want {
			t.Errorf("%s: charged %+v, want %+v: %v", tt.name, got, tt.want, kerr.ErrorForCode(code))
		}
		if millis, _ := resp.(kmsg.ThrottleResponse).Throttle(); (millis > 0) != (tt.overdrawn != "") {
			t.Errorf("%s: throttled for %d ms", tt.name, millis)
		}
	}
	if _, err := b.Broker.Topic("new"); err == nil {
		t.Error("a topic was created over the quota")
	}
}

// rationed is a guard (the fake Security) whose quotas are enforced by a real security.Service.
type rationed struct {
	*guard
	quotas *security.Service
}

func (r rationed) Throttle(who *auth.Identity, client, kind string, n int) time.Duration {
	return r.quotas.Throttle(who, client, kind, n)
}

func (r rationed) Allowance(who *auth.Identity, client, kind string) int {
	return r.quotas.Allowance(who, client, kind)
}

// fixedMetadata is a read-only security.Metadata that always shows the same metadata image.
type fixedMetadata struct {
	security.Metadata
	image *meta.Image
}

func (m fixedMetadata) View(f func(*meta.Image)) { f(m.image) }

// A producer and a consumer that try to exceed their byte rate quotas achieve those rates,
// provided that they wait for the throttle time in each response.
func TestKafkaClientsGetTheirQuota(t *testing.T) {
	t.Parallel()
	const rate, size, seconds = 10_000, 5000, 30
	quota := auth.Quota{User: "alice", Limits: map[string]float64{auth.ProducerByteRate: rate, auth.ConsumerByteRate: rate}}
	value, err := json.Marshal(quota)
	if err != nil {
		t.Fatal(err)
	}
	image := meta.NewImage()
	entry := &meta.SetEntry{Space: auth.QuotaSpace, Key: quota.Key(), Value: value}
	if _, _, _, err := image.Apply(1, meta.Encode(meta.Request{ID: meta.ID{1}, Version: image.Version()}, entry)); err != nil {
		t.Fatal(err)
	}
	var millis atomic.Int64
	b := startWith(t, guarded(rationed{newGuard(allow(auth.All, auth.Topic, "t")), security.New(security.Options{
		Metadata: fixedMetadata{image: image}, Logger: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return time.UnixMilli(millis.Load()) },
	})}))
	b.topic(t, "t", 1, nil)
	records := batch(record.CodecNone, string(make([]byte, size)))
	// Each request uses a new connection, because a throttled connection waits in real time, not by the fake clock.
	for _, client := range []struct {
		name    string
		request func(*raw) (bytes int, throttle int32)
	}{
		{"producer", func(r *raw) (int, int32) {
			resp := r.ask(produceTo(9, "t", 0, records)).(*kmsg.ProduceResponse)
			wantCode(t, resp.Topics[0].Partitions[0].ErrorCode, nil)
			return len(records), resp.ThrottleMillis
		}},
		{"consumer", func(r *raw) (int, int32) {
			fetch := fetchFrom("t", 0, 0)
			fetch.Topics[0].Partitions[0].PartitionMaxBytes = 1 << 20
			resp := r.ask(fetch).(*kmsg.FetchResponse)
			return len(resp.Topics[0].Partitions[0].RecordBatches), resp.ThrottleMillis
		}},
	} {
		served := 0
		for end := millis.Load() + seconds*1000; millis.Load() < end; {
			bytes, throttle := client.request(b.as(t, "alice"))
			served += bytes
			millis.Add(max(int64(throttle), 1000*size/(2*rate)))
		}
		if percent := 100 * served / (rate * seconds); percent < 90 || percent > 110 {
			t.Errorf("the %s gets %d%% of its quota", client.name, percent)
		}
	}
}
