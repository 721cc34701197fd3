package kafka_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// agreeing wraps Transactions to simulate a rolling upgrade: until ready is set, not all nodes support transactions.
type agreeing struct {
	kafka.Transactions
	ready *atomic.Bool
}

func (a agreeing) Ready() bool { return a.ready.Load() }

// A node advertises the transaction APIs even before all nodes support them, because clients
// cache the ApiVersions response.
func TestTransactionsAreAdvertisedBeforeNodesAgree(t *testing.T) {
	t.Parallel()
	var ready atomic.Bool
	b := startWith(t, func(o *kafka.Options) { o.Transactions = agreeing{o.Transactions, &ready} })
	b.topic(t, "t", 1, nil)
	r, req := b.raw(t), kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 4, "test", "1"
	before := r.body(r.send(req))

	// Transactional writes are rejected for now, because a node of an older release could not read them.
	commit := r.ask((&requirement{version: 5}).request(28, "t")).(*kmsg.TxnOffsetCommitResponse)
	wantCode(t, commit.Topics[0].Partitions[0].ErrorCode, kerr.CoordinatorNotAvailable)
	markers := r.ask((&requirement{version: 1}).request(27, "t")).(*kmsg.WriteTxnMarkersResponse)
	wantCode(t, markers.Markers[0].Topics[0].Partitions[0].ErrorCode, kerr.InvalidRequest)

	ready.Store(true)
	if after := r.body(r.send(req)); !bytes.Equal(before, after) {
		t.Errorf("ApiVersions has changed:\n%x\n%x", before, after)
	}
}

func TestListConfigResources(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b := startWith(t, guarded(g))
	b.topic(t, "hidden", 1, nil)
	b.topic(t, "shown", 1, nil)
	g.grant(allow(auth.DescribeConfigs, auth.Cluster, ""), allow(auth.Describe, auth.Topic, "shown"))
	r := b.as(t, "alice")
	for _, tt := range []struct {
		version int16
		types   []int8
		want    []string
		code    *kerr.Error
	}{
		{version: 0},
		{version: 1, want: []string{"BROKER 1", "TOPIC shown"}},
		{version: 1, types: []int8{2}, want: []string{"TOPIC shown"}},
		{version: 1, types: []int8{8, 16, 32}},
		{version: 1, types: []int8{2, 99}, code: kerr.UnsupportedVersion},
	} {
		req := kmsg.NewPtrListConfigResourcesRequest()
		req.Version, req.ResourceTypes = tt.version, tt.types
		resp := r.ask(req).(*kmsg.ListConfigResourcesResponse)
		wantCode(t, resp.ErrorCode, tt.code)
		var got []string
		for _, c := range resp.ConfigResources {
			got = append(got, fmt.Sprint(kmsg.ConfigResourceType(c.Type), " ", c.Name))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("version %d, types %v: %v, want %v", tt.version, tt.types, got, tt.want)
		}
	}
}

func TestUpdateFeatures(t *testing.T) {
	t.Parallel()
	r := startWith(t, bare).raw(t)
	for _, tt := range []struct {
		feature     string
		level       int16
		upgradeType int8
		code        *kerr.Error
	}{
		{"transaction.version", 2, 1, nil},
		{"transaction.version", 3, 1, kerr.InvalidUpdateVersion},
		{"transaction.version", 0, 2, kerr.InvalidUpdateVersion},
		{"transaction.version", 2, 0, kerr.InvalidUpdateVersion},
		{"metadata.version", 2, 1, kerr.InvalidUpdateVersion},
		{"metadata.version", 25, 1, nil},
		{"kraft.version", 1, 1, kerr.InvalidUpdateVersion},
	} {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.Version = 1
		req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
			{Feature: tt.feature, MaxVersionLevel: tt.level, UpgradeType: tt.upgradeType},
		}
		resp := r.ask(req).(*kmsg.UpdateFeaturesResponse)
		if wantCode(t, resp.ErrorCode, tt.code); (len(resp.Results) == 1) != (tt.code == nil) {
			t.Errorf("%+v: results %+v", tt, resp.Results)
		}
	}
}

// remotePartition is a Broker that reports node 2 as the only replica of partition 1 of every topic.
type remotePartition struct{ kafka.Broker }

func (b remotePartition) PartitionState(topic string, p int32) (server.PartitionInfo, error) {
	info, err := b.Broker.PartitionState(topic, p)
	if p == 1 {
		info.Replicas = []server.NodeID{2}
	}
	return info, err
}

func TestAlterReplicaLogDirs(t *testing.T) {
	t.Parallel()
	b := startWith(t, func(o *kafka.Options) {
		o.Broker, o.Settings = remotePartition{o.Broker}, []kafka.Setting{{Name: "log.dirs", Value: "/data"}}
	})
	b.topic(t, "t", 3, nil)
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Version, req.Dirs = 2, []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: "/data", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0, 1, 9}}}},
		{Dir: "/other", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{2}}}},
	}
	resp := b.raw(t).ask(req).(*kmsg.AlterReplicaLogDirsResponse)
	want := []int16{0, kerr.ReplicaNotAvailable.Code, kerr.UnknownTopicOrPartition.Code, kerr.LogDirNotFound.Code}
	if got := codes(reflect.ValueOf(resp)); len(resp.Topics) != 1 || !slices.Equal(got, want) {
		t.Errorf("%+v, want one topic with codes %v", resp.Topics, want)
	}
}
