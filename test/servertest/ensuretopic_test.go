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
	deleter, creator := c.Nodes[controller-1].Broker, c.Nodes[controller%3].Broker
	spec := server.TopicSpec{Name: "t", Partitions: 1, ReplicationFactor: 1}
	for round := range 20 {
		created, err := true, error(nil)
		if round%2 == 0 {
			_, err = creator.CreateTopic(t.Context(), spec)
		} else {
			_, created, err = creator.EnsureTopic(t.Context(), spec)
		}
		if err != nil || !created {
			t.Fatalf("round %d: created %v, %v", round, created, err)
		}
		if err := deleter.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
	}
}
