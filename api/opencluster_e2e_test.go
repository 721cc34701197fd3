package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// In an open cluster, the audit log needs an ACL or the admin role on every route.
func TestAuditLogInAnOpenCluster(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.Unchecked())
	admin, bob := header{"Authorization", n.Administrator()}, header{"Authorization", n.Login("bob")}
	const topic = "/v1/topics/__audit"
	wait.Until(t, "the audit log", func() bool {
		return strings.Contains(string(call(t, n, "GET "+topic+"/records?from=earliest", nil, admin).body), "bob")
	})
	reads := []string{
		"GET " + topic, "GET " + topic + "/records?from=earliest", "GET " + topic + "/partitions/0/records/0",
		"GET /v1/records?topics=__audit&from=earliest", "GET " + topic + "/partitions/0/copy?offset=0", "GET " + topic + "/partitions/0/backup",
		"GET /v1/topics/%5F_audit/partitions/0/copy?offset=0",
	}
	changes := []string{
		"POST " + topic + "/records", "DELETE " + topic, "PATCH " + topic, "DELETE " + topic + "/partitions/0/records?before=1",
		"PUT " + topic + "/partitions/0/restore?start=0", "PUT " + topic + "/partitions/0/fence", "POST " + topic + "/partitions",
	}
	denied := func(requests []string, headers ...header) {
		t.Helper()
		for _, request := range requests {
			if a := call(t, n, request, nil, headers...); a.StatusCode != http.StatusForbidden {
				t.Errorf("%s with %d headers: %s %s", request, len(headers), a.Status, a.body)
			}
		}
	}
	for _, headers := range [][]header{nil, {bob}} {
		denied(reads, headers...)
		denied(changes, headers...)
		denied([]string{"GET " + topic + "/keys"}, headers...)
		call(t, n, "POST /v1/groups/g/poll", []byte(`{"topics":["__audit"]}`), append(headers, asJSON)...).want(http.StatusForbidden)
		if a := call(t, n, "GET /v1/topics", nil, headers...); a.StatusCode != http.StatusOK || strings.Contains(string(a.body), "__audit") {
			t.Errorf("the list of topics: %s %s", a.Status, a.body)
		}
		call(t, n, "GET /v1/cluster/backup", nil, headers...).want(http.StatusOK)
	}
	call(t, n, "POST /v1/acls", []byte(`{"principal":"User:bob","type":"topic","name":"__audit","operation":"read"}`), asJSON, admin).
		want(http.StatusCreated)
	for _, request := range reads {
		call(t, n, request, nil, bob).want(http.StatusOK)
	}
	denied(changes, bob)

	client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client)
	if err != nil || len(all.Topics) != 0 {
		t.Errorf("an anonymous pattern subscription finds %+v, %v", all, err)
	}
	offsets := kmsg.NewPtrListOffsetsRequest()
	offsets.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: "__audit", Partitions: []kmsg.ListOffsetsRequestTopicPartition{kmsg.NewListOffsetsRequestTopicPartition()},
	}}
	listed, err := offsets.RequestWith(t.Context(), client.SeedBrokers()[0])
	if err != nil || listed.Topics[0].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
		t.Errorf("anonymous ListOffsets: %+v, %v", listed, err)
	}
}
