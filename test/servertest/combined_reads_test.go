package servertest

import (
	"bytes"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

func TestCombinedReadsEqualSeparateOnes(t *testing.T) {
	parallel(t)
	c := startDiskCluster(t, 2, nil, nil)
	leader, front := c.Nodes[0], c.Nodes[1]
	const partitions = 6
	if _, err := leader.Broker.CreateTopic(t.Context(), server.TopicSpec{
		Name: "t", Assignment: slices.Repeat([][]server.NodeID{{1}}, partitions), Configs: map[string]string{"cleanup.policy": "compact"},
	}); err != nil {
		t.Fatal(err)
	}
	for i := range 40 {
		if a := call(t, leader, fmt.Sprint("PUT /v1/topics/t/keys/k", i%25), fmt.Sprint("v", i)); a.StatusCode >= 300 {
			t.Fatalf("%d %s", a.StatusCode, a.body)
		}
	}
	call(t, front, "DELETE /v1/topics/t/keys/k3", "").want(t, http.StatusNoContent)
	for _, path := range []string{
		"keys", "keys?limit=7", "keys?prefix=k1", "keys/k1", "keys/k20", "records?from=earliest", "records?from=earliest&limit=9",
		"records?order=time&from=earliest", "records?order=newest", "records?tail=2", "records?from=earliest&key=k4",
	} {
		want := call(t, leader, "GET /v1/topics/t/"+path, "").want(t, http.StatusOK)
		if got := call(t, front, "GET /v1/topics/t/"+path, "").want(t, http.StatusOK); !bytes.Equal(got.body, want.body) {
			t.Errorf("%s\nfront:  %s\nleader: %s", path, got.body, want.body)
		}
	}
	call(t, front, "GET /v1/topics/t/keys/k3", "").want(t, http.StatusNotFound)

	readAll := func(list server.RemoteReads) (known, latest int) {
		for p := range int32(partitions) {
			req := server.ReadRequest{Topic: "t", Partition: p, MaxBytes: 1 << 20}
			if list.Reads = append(list.Reads, server.RemoteRead{Request: req}); !front.Broker.IsRemote(req) || leader.Broker.IsRemote(req) {
				t.Errorf("partition %d is remote only at the front node", p)
			}
		}
		front.Broker.ReadRemote(t.Context(), list)
		for _, r := range list.Reads {
			if !r.Known {
				continue
			}
			known, latest = known+1, latest+len(r.Latest)
			if want, err := leader.Broker.Read(t.Context(), r.Request); err != nil || !reflect.DeepEqual(r.Result, want) {
				t.Errorf("got %+v, want %+v: %v", r.Result, want, err)
			}
		}
		return known, latest
	}
	if known, latest := readAll(server.RemoteReads{MaxBytes: 1 << 20, MaxKeys: 100}); known != partitions || latest != 24 {
		t.Errorf("%d partitions with %d keys", known, latest)
	}
	if known, _ := readAll(server.RemoteReads{MaxBytes: 1}); known != 1 {
		t.Errorf("%d partitions were read beyond the limit", known-1)
	}

	placed, _ := front.Broker.PlaceKey("t", []byte("k1"))
	offset, live, res, err := front.Broker.KeyBatch(t.Context(), "t", placed.Partitions[0], []byte("k1"))
	want, _ := leader.Broker.Read(t.Context(), server.ReadRequest{
		Topic: "t", Partition: placed.Partitions[0], Offset: offset, Isolation: partition.ReadUncommitted,
	})
	if err != nil || !live || !reflect.DeepEqual(res, want) {
		t.Errorf("got %+v, want %+v: %v", res, want, err)
	}
}
