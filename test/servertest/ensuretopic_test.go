package servertest

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server"
)

// A conflict shows a config's value only to users who may describe configs.
func TestTopicConflictHidesConfigValues(t *testing.T) {
	parallel(t)
	d := openRelease(t, "227633b", "data")
	call(t, d.Node, "PUT /v1/security", `{"enforced":true}`, jsonType, d.as("alice")).want(t, http.StatusOK)
	for user, status := range map[string]int{"alice": http.StatusConflict, "bob": http.StatusForbidden} {
		a := call(t, d.Node, "PUT /v1/topics/lowest", `{"configs":{"segment.bytes":"70000"}}`, jsonType, d.as(user)).
			want(t, status)
		if strings.Contains(string(a.body), "65536") != (user == "alice") {
			t.Errorf("%s gets %s", user, a.body)
		}
	}
}

func TestDeletedNameIsFreeAtEveryNode(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, NoSync())
	controller := c.Nodes[0].Broker.Cluster().Controller
	deleter, creator := c.Nodes[controller-1].Broker, c.Nodes[controller%3]
	for round := range 20 {
		if round%2 == 0 {
			call(t, creator, "PUT /v1/topics/t", `{"replication_factor":1}`, jsonType).want(t, http.StatusCreated)
		} else if _, err := creator.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: "t", ReplicationFactor: 1}); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if err := deleter.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
	}
}
